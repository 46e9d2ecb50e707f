//! Streams from nodes and to clients: readers that stop, streams that break, and WebSocket.

use crate::node::{Agent, tunnels::answer_tunnels, with_pod};
use crate::suite::admin;
use crate::suite::grpc::channel;
use crate::suite::stage::Stage;
use axum::body::Body;
use futures::{SinkExt as _, StreamExt as _};
use http::{Method, StatusCode};
use pontoon_apiserver::serve::{Service, serve_stream};
use pontoon_wire::TUNNEL_ENDS;
use pontoon_wire::node::v1 as wire;
use pontoon_wire::pontoon::v1 as client;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{self, Message};
use tokio_tungstenite::{WebSocketStream, client_async};
use tonic::{Code, Request};
use wire::down::Message as Down;
use wire::tunnel_frame::Frame;

const LOG: &str = "/api/v1/namespaces/default/pods/p/log";

fn frame(frame: Frame) -> wire::TunnelFrame {
    wire::TunnelFrame { frame: Some(frame) }
}

/// Opens tunnels as an agent does; `speak` sends the frames of each. Gives the acknowledgements.
pub fn serving<F>(
    agent: Agent,
    says_how: bool,
    speak: impl Fn(mpsc::Sender<wire::TunnelFrame>) -> F + Send + 'static,
) -> mpsc::Receiver<u64>
where
    F: Future<Output = ()> + Send + 'static,
{
    let nodes = agent.nodes.clone();
    let (mut opened, acked) = session(agent);
    tokio::spawn(async move {
        while let Some(open) = opened.recv().await {
            let (send, frames) = mpsc::channel(16);
            send.send(frame(Frame::Open(open.tunnel_id))).await.unwrap();
            let mut request = Request::new(ReceiverStream::new(frames));
            if says_how {
                let value = "1".parse().unwrap();
                request.metadata_mut().insert(TUNNEL_ENDS, value);
            }
            let (mut nodes, speaking) = (nodes.clone(), speak(send));
            tokio::spawn(async move {
                let mut input = nodes.tunnel(request).await.unwrap().into_inner();
                speaking.await;
                while let Ok(Some(_)) = input.message().await {}
            });
        }
    });
    acked
}

/// Reads an agent's session: tunnels go to the receiver, and acknowledgements too.
pub fn session(mut agent: Agent) -> (mpsc::Receiver<wire::OpenTunnel>, mpsc::Receiver<u64>) {
    let (tunnels, opened) = mpsc::channel(64);
    let (acks, acked) = mpsc::channel(64);
    tokio::spawn(async move {
        while let Ok(Some(message)) = agent.down.message().await {
            match message.message {
                Some(Down::OpenTunnel(open)) => tunnels.send(open).await.unwrap(),
                Some(Down::StatusAck(ack)) => acks.send(ack.sequence).await.unwrap(),
                _ => {}
            }
        }
        // Its other half keeps the session open.
        drop(agent);
    });
    (opened, acked)
}

#[tokio::test(start_paused = true)]
async fn sixty_readers_that_stop_hold_up_nobody() {
    let (stage, created, agent) = with_pod().await;
    let up = agent.up.clone();
    // As an agent does that has its tunnels on the session's connection.
    let mut acked = serving(agent, false, |send| async move {
        let chunk = bytes::Bytes::from(vec![b'x'; 32 << 10]);
        while send.send(frame(Frame::Stdout(chunk.clone()))).await.is_ok() {}
    });
    let mut unread = Vec::new();
    for _ in 0..60 {
        let answer = stage.rest.open(Method::GET, LOG, &[], "").await;
        assert_eq!(answer.status(), StatusCode::OK);
        unread.push(answer);
    }
    // Time goes on only when nothing else can: everything that may be sent is sent.
    tokio::time::sleep(Duration::from_secs(60)).await;
    let report = Agent::report_of(&created, json!({"phase": "Running"}), false);
    up.send(report).await.unwrap();
    let ack = tokio::time::timeout(Duration::from_secs(1), acked.recv()).await;
    assert_eq!(ack.expect("the session goes on"), Some(7));
    // One who reads is served beside them.
    let answer = stage.rest.open(Method::GET, LOG, &[], "").await;
    let mut body = answer.into_body().into_data_stream();
    let mut read = 0;
    while read < 8 << 20 {
        let chunk = tokio::time::timeout(Duration::from_secs(1), body.next()).await;
        read += chunk.expect("the log goes on").unwrap().unwrap().len();
    }
}

/// A node that answers every tunnel with what `speak` sends.
async fn speaking<F>(
    says_how: bool,
    speak: impl Fn(mpsc::Sender<wire::TunnelFrame>) -> F + Send + 'static,
) -> Stage
where
    F: Future<Output = ()> + Send + 'static,
{
    let (stage, _, agent) = with_pod().await;
    serving(agent, says_how, speak);
    stage
}

/// A node whose logs are one line, and then end as `says_how` and `last` have it.
async fn logging(says_how: bool, last: Option<Frame>) -> Stage {
    speaking(says_how, move |send| {
        let frames = [Some(Frame::Stdout("half\n".into())), last.clone()];
        async move {
            for last in frames.into_iter().flatten() {
                send.send(frame(last)).await.unwrap();
            }
        }
    })
    .await
}

async fn read_all(body: Body) -> (String, bool) {
    let mut body = body.into_data_stream();
    let mut text = String::new();
    while let Some(chunk) = body.next().await {
        match chunk {
            Ok(bytes) => text.push_str(std::str::from_utf8(&bytes).unwrap()),
            Err(_) => return (text, false),
        }
    }
    (text, true)
}

#[tokio::test(start_paused = true)]
async fn a_log_that_breaks_off_is_an_error_to_whoever_reads_it() {
    let stage = logging(true, None).await;
    let answer = stage.rest.open(Method::GET, LOG, &[], "").await;
    assert_eq!(answer.status(), StatusCode::OK);
    let (text, whole) = read_all(answer.into_body()).await;
    assert!(text.starts_with("half\n"), "{text}");
    assert!(!whole, "the body is aborted");
    let mut pods = client::pods_client::PodsClient::new(channel(stage.server, Some(admin())));
    let request = client::LogsRequest {
        pod: "p".into(),
        ..Default::default()
    };
    let mut chunks = pods.logs(request).await.unwrap().into_inner();
    assert_eq!(chunks.message().await.unwrap().unwrap().data, "half\n");
    let status = chunks.message().await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable, "{status:?}");
    assert!(status.message().contains("node n1"), "{status:?}");
}

#[tokio::test(start_paused = true)]
async fn a_whole_log_ends_well_whichever_way_its_agent_ends_tunnels() {
    for (says_how, last) in [(true, Some(Frame::ExitCode(0))), (false, None)] {
        let stage = logging(says_how, last).await;
        let answer = stage.rest.open(Method::GET, LOG, &[], "").await;
        assert_eq!(
            read_all(answer.into_body()).await,
            ("half\n".to_owned(), true)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_stops_breaks_logs_off() {
    let stage = speaking(true, |send| async move {
        let half = frame(Frame::Stdout("half\n".into()));
        send.send(half).await.unwrap();
        send.closed().await;
    })
    .await;
    let path = format!("{LOG}?follow=true");
    let answer = stage.rest.open(Method::GET, &path, &[], "").await;
    stage.server.end();
    assert!(!read_all(answer.into_body()).await.1, "the body is aborted");
}

type Socket = WebSocketStream<DuplexStream>;

/// Opens a WebSocket; gives the subprotocol that was chosen.
async fn open(
    stage: &Stage,
    path: &str,
    protocols: &str,
) -> Result<(Socket, Option<String>), tungstenite::Error> {
    let (ours, theirs) = tokio::io::duplex(1 << 16);
    let service = Service::new(stage.server.clone());
    tokio::spawn(serve_stream(service, theirs, Some(admin())));
    let mut request = format!("ws://server{path}").into_client_request().unwrap();
    if !protocols.is_empty() {
        let protocols = protocols.parse().unwrap();
        request
            .headers_mut()
            .insert("sec-websocket-protocol", protocols);
    }
    let (socket, answer) = client_async(request, ours).await?;
    let chosen = answer.headers().get("sec-websocket-protocol");
    Ok((
        socket,
        chosen.map(|chosen| chosen.to_str().unwrap().to_owned()),
    ))
}

/// The status with which the server refuses a WebSocket.
async fn refusal(stage: &Stage, path: &str, protocols: &str) -> StatusCode {
    match open(stage, path, protocols).await {
        Err(tungstenite::Error::Http(refused)) => refused.status(),
        _ => panic!("{path} is not refused"),
    }
}

/// The next message that is not one of the protocol's own.
async fn next(socket: &mut Socket) -> Message {
    let next = tokio::time::timeout(Duration::from_secs(10), socket.next()).await;
    next.expect("a message comes").unwrap().unwrap()
}

#[tokio::test]
async fn a_watch_over_websocket_is_one_event_a_message() {
    let stage = Stage::new().await;
    let maps = stage.maps();
    let named =
        |name: &str| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
    maps.made(named("first")).await;
    let path = "/api/v1/namespaces/default/configmaps?watch=true&fieldSelector=metadata.name!=kube-root-ca.crt";
    let (mut socket, protocol) = open(&stage, path, "base64.binary.k8s.io").await.unwrap();
    assert_eq!(protocol.as_deref(), Some("base64.binary.k8s.io"));
    maps.made(named("second")).await;
    for name in ["first", "second"] {
        let Message::Text(text) = next(&mut socket).await else {
            panic!("events are text")
        };
        let event: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(event["type"], "ADDED");
        assert_eq!(event["object"]["metadata"]["name"], name);
    }
    // A server that stops says goodbye.
    stage.server.end();
    let Message::Close(Some(close)) = next(&mut socket).await else {
        panic!("the server says goodbye")
    };
    assert_eq!(close.code, CloseCode::Normal);
}

#[tokio::test]
async fn what_is_refused_over_http_is_refused_over_websocket() {
    let stage = Stage::new().await;
    for (path, code) in [
        ("/api/v1/nothings?watch=true", 404),
        ("/api/v1/configmaps?watch=true&labelSelector=((", 400),
        ("/api/v1/namespaces/default/pods/none/log", 404),
        (
            "/api/v1/namespaces/default/pods/none/exec?command=ls&stdout=true",
            404,
        ),
    ] {
        assert_eq!(refusal(&stage, path, "").await, code, "{path}");
    }
}

#[tokio::test]
async fn logs_over_websocket_are_bytes_or_base64() {
    let stage = logging(true, Some(Frame::ExitCode(0))).await;
    for (protocols, first, text) in [
        ("", Message::binary(""), Message::binary("half\n")),
        (
            "binary.k8s.io",
            Message::binary(""),
            Message::binary("half\n"),
        ),
        (
            "base64.binary.k8s.io",
            Message::text(""),
            Message::text("aGFsZgo="),
        ),
    ] {
        let (mut socket, protocol) = open(&stage, LOG, protocols).await.unwrap();
        assert_eq!(protocol.as_deref().unwrap_or(""), protocols);
        assert_eq!(next(&mut socket).await, first);
        assert_eq!(next(&mut socket).await, text);
        assert!(
            matches!(next(&mut socket).await, Message::Close(Some(close)) if close.code == CloseCode::Normal)
        );
    }
    let stage = logging(true, None).await;
    let (mut socket, _) = open(&stage, LOG, "").await.unwrap();
    next(&mut socket).await;
    next(&mut socket).await;
    let Message::Close(Some(close)) = next(&mut socket).await else {
        panic!("the server says goodbye")
    };
    assert_eq!(close.code, CloseCode::Error, "{close:?}");
}

#[tokio::test]
async fn a_command_runs_over_websocket_as_kubectl_asks_for_it() {
    let (stage, _, agent) = with_pod().await;
    tokio::spawn(answer_tunnels(agent));
    let path = "/api/v1/namespaces/default/pods/p/exec?command=echo&command=hi&stdin=true&stdout=true&stderr=true";
    let (mut socket, protocol) = open(&stage, path, "v5.channel.k8s.io, v4.channel.k8s.io")
        .await
        .unwrap();
    assert_eq!(protocol.as_deref(), Some("v5.channel.k8s.io"));
    assert_eq!(next(&mut socket).await, Message::binary("\x01"));
    assert_eq!(next(&mut socket).await, Message::binary("\x01echo hi"));
    socket.send(Message::binary("\0typed")).await.unwrap();
    assert_eq!(next(&mut socket).await, Message::binary("\x02typed"));
    socket.send(Message::binary(&b"\xff\0"[..])).await.unwrap();
    let Message::Binary(end) = next(&mut socket).await else {
        panic!("the end is a message")
    };
    assert_eq!(end[0], 3);
    let status: Value = serde_json::from_slice(&end[1..]).unwrap();
    assert_eq!(status["reason"], "NonZeroExitCode");
    assert_eq!(status["details"]["causes"][0]["message"], "3");
    assert!(matches!(next(&mut socket).await, Message::Close(_)));
    let without = "/api/v1/namespaces/default/pods/p/exec?command=ls";
    assert_eq!(refusal(&stage, without, "").await, 400);
}

#[tokio::test]
async fn a_port_is_forwarded_over_websocket_as_kubectl_asks_for_it() {
    // Two streams are opened, whose headers are compressed: `streamtype` error and data, `port` 80,
    // `requestid` 0.
    const ERROR: &[u8] = b"\x80\x03\x00\x01\x00\x00\x00\x3c\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x78\xf9\xe3\xc6\xa7\xc2\x02\x25\x3a\x48\
        \xf9\x5b\x04\x4a\xab\x4c\x16\x06\x40\x92\xb3\x08\x12\x5b\x99\xa0\x54\xcc\x68\x00\x4e\x87\x25\x45\xa9\x89\xb9\xd0\xa2\x86\x35\x15\
        \x14\x11\x00\x00\x00\x00\xff\xff";
    const DATA: &[u8] = b"\x80\x03\x00\x01\x00\x00\x00\x16\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x22\x4b\x2b\xa8\x94\x4a\x04\x00\x00\x00\xff\xff";
    let (stage, _, agent) = with_pod().await;
    tokio::spawn(answer_tunnels(agent));
    let path = "/api/v1/namespaces/default/pods/p/portforward";
    let offered = "SPDY/3.1+portforward.k8s.io";
    let (mut socket, protocol) = open(&stage, path, offered).await.unwrap();
    assert_eq!(protocol.as_deref(), Some(offered));
    for (open, stream) in [(ERROR, 1), (DATA, 3)] {
        socket.send(Message::binary(open)).await.unwrap();
        let reply = next(&mut socket).await.into_data();
        assert_eq!((&reply[..4], reply[11]), (&b"\x80\x03\x00\x02"[..], stream));
    }
    let ping = Message::binary(&b"\x00\x00\x00\x03\x00\x00\x00\x04ping"[..]);
    socket.send(ping.clone()).await.unwrap();
    assert_eq!(next(&mut socket).await, ping);
    let close = |stream| Message::binary(vec![0, 0, 0, stream, 1, 0, 0, 0]);
    socket.send(close(3)).await.unwrap();
    assert_eq!(next(&mut socket).await, close(3));
    assert_eq!(next(&mut socket).await, close(1));
}

#[tokio::test]
async fn ports_that_a_request_names_have_channels_of_their_own() {
    let (stage, _, agent) = with_pod().await;
    tokio::spawn(answer_tunnels(agent));
    let path = "/api/v1/namespaces/default/pods/p/portforward?ports=80";
    let (mut socket, _) = open(&stage, path, "v4.channel.k8s.io").await.unwrap();
    for channel in [0, 1] {
        let port = Message::binary(vec![channel, 80, 0]);
        assert_eq!(next(&mut socket).await, port);
    }
    let ping = Message::binary("\0ping");
    socket.send(ping.clone()).await.unwrap();
    assert_eq!(next(&mut socket).await, ping);
    let path = "/api/v1/namespaces/default/pods/p/portforward?ports=x";
    assert_eq!(refusal(&stage, path, "v4.channel.k8s.io").await, 400);
}
