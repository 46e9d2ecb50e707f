//! Logs, exec and port-forward through a node's session.

use super::{Agent, pod};
use crate::suite::front::{Collection, Front as _};
use crate::suite::grpc::{Grpc, channel};
use crate::suite::rest::{PODS, Rest};
use crate::suite::{admin, server};
use pontoon_apiserver::ApiServer;
use pontoon_wire::node::v1 as wire;
use pontoon_wire::pontoon::v1 as client;
use serde_json::Value;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use wire::down::Message as Down;
use wire::tunnel_frame::Frame;

/// Answers every tunnel: a log with lines, a command with its input and exit code 3.
pub async fn answer_tunnels(mut agent: Agent) {
    while let Ok(Some(message)) = agent.down.message().await {
        let Some(Down::OpenTunnel(open)) = message.message else {
            continue;
        };
        let (send, frames) = mpsc::channel(16);
        let say = async |frame| {
            let frame = wire::TunnelFrame { frame: Some(frame) };
            send.send(frame).await.unwrap();
        };
        say(Frame::Open(open.tunnel_id)).await;
        let answer = agent.nodes.tunnel(ReceiverStream::new(frames)).await;
        let mut input = answer.unwrap().into_inner();
        match open.request.unwrap() {
            wire::open_tunnel::Request::Logs(logs) if logs.previous => {
                say(Frame::Error(
                    "previous terminated container \"c\" not found".into(),
                ))
                .await;
            }
            wire::open_tunnel::Request::Logs(logs) => {
                let text = format!("{} {}\n", logs.container, logs.tail_lines.unwrap_or(-1));
                say(Frame::Stdout(text.into())).await;
                say(Frame::ExitCode(0)).await;
            }
            wire::open_tunnel::Request::Exec(exec) => {
                say(Frame::Stdout(exec.command.join(" ").into())).await;
                while let Some(next) = input.message().await.unwrap() {
                    match next.frame.unwrap() {
                        Frame::Stdin(bytes) => say(Frame::Stderr(bytes)).await,
                        Frame::StdinClosed(_) => break,
                        other => panic!("{other:?}"),
                    }
                }
                say(Frame::ExitCode(3)).await;
            }
            other @ wire::open_tunnel::Request::Images(_) => panic!("{other:?}"),
            wire::open_tunnel::Request::Forward(_) => {
                while let Some(next) = input.message().await.unwrap() {
                    match next.frame.unwrap() {
                        Frame::Stdin(bytes) => say(Frame::Stdout(bytes)).await,
                        _ => break,
                    }
                }
            }
        }
        // Dropping the answer before the server has read everything would reset the stream.
        drop(send);
        while let Ok(Some(_)) = input.message().await {}
    }
}

#[tokio::test]
async fn logs_exec_and_port_forward_go_through_the_nodes_session() {
    let server = server().await;
    pods_are_reached(&server, &server).await;
}

/// Asks one server for pods whose node has its session with another, or with the same.
pub async fn pods_are_reached(asked: &Arc<ApiServer>, holder: &Arc<ApiServer>) {
    let front = Grpc::new(asked.clone(), admin());
    for pod in [pod("p", "n1"), pod("lost", "n9")] {
        let pods = Collection::new("pods", "default");
        front.create(&pods, "", &pod, false).await.unwrap();
    }
    let agent = Agent::ready(holder, "n1").await;
    let agent = tokio::spawn(answer_tunnels(agent));
    let rest = Rest::new(asked.clone(), admin());
    let logs = rest.get(&format!("{PODS}/p/log?tailLines=5")).await;
    assert_eq!((logs.code, logs.text.as_str()), (200, "c 5\n"));
    let previous = rest.get(&format!("{PODS}/p/log?previous=true")).await;
    assert_eq!(previous.code, 400, "{}", previous.text);
    assert_eq!(
        rest.get(&format!("{PODS}/p/log?container=nope")).await.code,
        400
    );
    assert_eq!(rest.get(&format!("{PODS}/lost/log")).await.code, 503);
    let exec = rest.get(&format!("{PODS}/p/exec?command=ls")).await;
    assert_eq!(exec.code, 400, "{}", exec.text);
    // kubectl asks in this way after a refusal, and shows only this answer.
    for (asked, code) in [
        ("lost/exec?command=ls", 503),
        ("p/exec?command=ls&container=nope", 400),
        ("p/exec?command=ls", 400),
    ] {
        let url = format!("{PODS}/{asked}");
        let exec = rest.post(&url, &Value::Null).await;
        assert_eq!(exec.code, code, "{asked}: {}", exec.text);
    }

    let mut pods = client::pods_client::PodsClient::new(channel(asked.clone(), Some(admin())));
    let start = client::ExecStart {
        pod: "p".into(),
        command: vec!["echo".into(), "hi".into()],
        stdin: true,
        ..Default::default()
    };
    let inputs = [
        client::exec_input::Input::Start(start),
        client::exec_input::Input::Stdin("typed".into()),
        client::exec_input::Input::StdinClosed(true),
    ];
    let inputs = inputs.map(|input| client::ExecInput { input: Some(input) });
    let answer = pods.exec(tokio_stream::iter(inputs)).await;
    let mut output = answer.unwrap().into_inner();
    let mut seen = Vec::new();
    while let Some(next) = output.message().await.unwrap() {
        seen.push(next.output.unwrap());
    }
    use client::exec_output::Output;
    assert_eq!(
        seen,
        [
            Output::Stdout("echo hi".into()),
            Output::Stderr("typed".into()),
            Output::ExitCode(3)
        ]
    );

    let start = client::ForwardStart {
        namespace: "default".into(),
        pod: "p".into(),
        port: 80,
    };
    let inputs = [
        client::forward_data::Data::Start(start),
        client::forward_data::Data::Bytes("ping".into()),
        client::forward_data::Data::Closed(true),
    ];
    let inputs = inputs.map(|data| client::ForwardData { data: Some(data) });
    let answer = pods.port_forward(tokio_stream::iter(inputs)).await;
    let mut output = answer.unwrap().into_inner();
    let first = output.message().await.unwrap().unwrap();
    assert_eq!(
        first.data,
        Some(client::forward_data::Data::Bytes("ping".into()))
    );
    agent.abort();
}
