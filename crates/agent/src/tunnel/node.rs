//! Tunnels to the node itself, for the `proxy` part of a Node. The agent answers in kubelet's place,
//! without opening a port.

use super::{Frame, Gone, Tunnel, carry_bytes, carry_stream};
use crate::context::Context;
use crate::limits::{FORWARD_CONNECT_TIMEOUT, LOG_CHUNK_BYTES};
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request, Response, StatusCode};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use pontoon_telemetry::Metrics;
use pontoon_wire::AGENT_PORT;
use tokio::net::TcpStream;

/// Carries a connection to a port at the node's address. What listens only on a loopback address is
/// not reached, as in Kubernetes.
pub(super) async fn serve(
    context: &Context,
    port: u32,
    tunnel: &mut Tunnel,
) -> Result<Frame, Gone> {
    if port == AGENT_PORT {
        let (ours, theirs) = tokio::io::duplex(LOG_CHUNK_BYTES);
        let pages = service_fn(|request| std::future::ready(page(&request)));
        // It ends with the other half of the connection.
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(theirs), pages));
        return carry_stream(ours, tunnel).await;
    }
    let Ok(port) = u16::try_from(port) else {
        return Ok(Frame::Error(format!("{port} is not a port")));
    };
    let connect = TcpStream::connect((context.dataplane.node_address(), port));
    let connected = tokio::time::timeout(FORWARD_CONNECT_TIMEOUT, connect).await;
    match connected.unwrap_or_else(|late| Err(late.into())) {
        Ok(stream) => carry_bytes(stream, tunnel).await,
        Err(error) => Ok(Frame::Error(format!("port {port} of the node: {error}"))),
    }
}

fn page(request: &Request<Incoming>) -> hyper::http::Result<Response<String>> {
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    let (code, text) = match request.uri().path() {
        _ if !reads => (StatusCode::METHOD_NOT_ALLOWED, "only GET\n".to_owned()),
        "/healthz" => (StatusCode::OK, "ok".to_owned()),
        "/metrics" => (StatusCode::OK, Metrics::install().render()),
        _ => (
            StatusCode::NOT_FOUND,
            "a node has /healthz and /metrics\n".to_owned(),
        ),
    };
    Response::builder()
        .status(code)
        .header(CONTENT_TYPE, pontoon_telemetry::metrics::CONTENT_TYPE)
        .body(text)
}
