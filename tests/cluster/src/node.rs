//! A node whose pods echo: a log says the names of pod and container, a command says its input back
//! and exits with its last word, a port gives back what it gets.
use hyper_util::rt::TokioIo;
use pontoon_apiserver::{
    ApiServer,
    authenticate::agent,
    serve::{Service, serve_stream},
};
use pontoon_wire::node::v1 as wire;
use pontoon_wire::pontoon::v1::{Image, ImagesResponse, PullProgress};
use prost::Message as _;
use serde_json::json;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};
use wire::{
    down::Message as Down, images_tunnel::Order, nodes_client::NodesClient, open_tunnel::Request,
    tunnel_frame::Frame, up::Message as Up,
};

/// Begins the node's session, and answers for its pods until the server goes.
pub async fn connect(server: &Arc<ApiServer>, name: &str) {
    let mut nodes = NodesClient::new(channel(server, name));
    let (up, receiver) = mpsc::channel(1);
    let node =
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": {}});
    let hello = wire::Hello {
        node_name: name.to_owned(),
        node: node.to_string().into(),
        handlers: vec!["process".to_owned()],
        routes: false,
        settles: false,
        tokens: false,
        topics: Vec::new(),
    };
    let hello = wire::Up {
        message: Some(Up::Hello(hello)),
    };
    up.send(hello).await.unwrap();
    let answer = nodes.session(ReceiverStream::new(receiver)).await.unwrap();
    let mut down = answer.into_inner();
    let first = down.message().await.unwrap().unwrap();
    assert!(matches!(first.message, Some(Down::Welcome(_))));
    tokio::spawn(async move {
        // The session lasts as long as its sender.
        let _up = up;
        while let Ok(Some(message)) = down.message().await {
            if let Some(Down::OpenTunnel(open)) = message.message {
                tokio::spawn(answer_tunnel(nodes.clone(), open));
            }
        }
    });
}

fn channel(server: &Arc<ApiServer>, name: &str) -> Channel {
    let (service, identity) = (Service::new(server.clone()), agent(name));
    Endpoint::from_static("http://pipe").connect_with_connector_lazy(tower::service_fn(
        move |_: http::Uri| {
            let (service, identity) = (service.clone(), identity.clone());
            async move {
                let (ours, theirs) = tokio::io::duplex(1 << 20);
                tokio::spawn(serve_stream(service, theirs, Some(identity)));
                Ok::<_, std::io::Error>(TokioIo::new(ours))
            }
        },
    ))
}

async fn answer_tunnel(mut nodes: NodesClient<Channel>, open: wire::OpenTunnel) {
    let (send, frames) = mpsc::channel(16);
    let say = async |frame| {
        let frame = wire::TunnelFrame { frame: Some(frame) };
        // A client that left needs no answer.
        let _ = send.send(frame).await;
    };
    say(Frame::Open(open.tunnel_id)).await;
    let answer = nodes.tunnel(ReceiverStream::new(frames)).await.unwrap();
    let mut input = answer.into_inner();
    match open.request.unwrap() {
        Request::Logs(logs) => {
            let pod = logs.pod_uid.trim_start_matches("uid-");
            let from = format!("{pod}/{}", logs.container);
            say(Frame::Stdout(format!("{from} one\n{from} two\n").into())).await;
            say(Frame::ExitCode(0)).await;
        }
        Request::Exec(exec) => {
            say(Frame::Stderr(exec.container.into())).await;
            while exec.stdin
                && let Ok(Some(message)) = input.message().await
            {
                match message.frame {
                    Some(Frame::Stdin(bytes)) => say(Frame::Stdout(bytes)).await,
                    Some(Frame::StdinClosed(_)) => break,
                    _ => {}
                }
            }
            let code = exec.command.last().and_then(|word| word.parse().ok());
            say(Frame::ExitCode(code.unwrap_or(0))).await;
        }
        Request::Images(images) => {
            let mut archive = Vec::new();
            while matches!(images.order, Some(Order::Load(_)))
                && let Ok(Some(message)) = input.message().await
                && let Some(Frame::Stdin(piece)) = message.frame
            {
                archive.extend_from_slice(&piece);
            }
            let name = match images.order {
                Some(Order::Pull(name) | Order::Remove(name)) => name,
                _ if archive == b"latest" => "docker.io/library/web:latest".to_owned(),
                _ => "docker.io/library/web:1".to_owned(),
            };
            let progress = PullProgress {
                text: "unpacking".to_owned(),
                ..PullProgress::default()
            };
            say(Frame::Stderr(progress.encode_to_vec().into())).await;
            let image = Image {
                runtime: "process".to_owned(),
                names: vec![name],
                digest: format!("sha256:{}", "0a".repeat(32)),
                size_bytes: archive.len() as u64,
            };
            let answer = ImagesResponse {
                images: vec![image],
            };
            say(Frame::Stdout(answer.encode_to_vec().into())).await;
            say(Frame::ExitCode(0)).await;
        }
        Request::Forward(_) => {
            while let Ok(Some(message)) = input.message().await {
                match message.frame {
                    Some(Frame::Stdin(bytes)) => say(Frame::Stdout(bytes)).await,
                    _ => break,
                }
            }
        }
    }
    drop(send);
    while let Ok(Some(_)) = input.message().await {}
}
