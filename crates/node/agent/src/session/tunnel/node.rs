//! Tunnels to the node itself, for the `proxy` part of a Node. The agent answers in kubelet's place,
//! also when that port is switched off.

use super::listeners::ListenersError;
use super::{Frame, Gone, Tunnel, Tunnels, carry_bytes, carry_stream};
use crate::limits::{FORWARD_CONNECT_TIMEOUT, LOG_CHUNK_BYTES};
use crate::pods::Pods;
use crate::usage::Meter;
use crate::usage::pages::{self, Body};
use hyper::{Method, Request, Response, StatusCode};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use pontoon_wire::AGENT_PORT;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::net::TcpStream;

/// Carries a connection to a port at the node's address. What listens only on a loopback address is
/// not reached, as in Kubernetes.
pub(super) async fn serve(node: &Tunnels, port: u32, tunnel: &mut Tunnel) -> Result<Frame, Gone> {
    if port == AGENT_PORT {
        let (ours, theirs) = tokio::io::duplex(LOG_CHUNK_BYTES);
        let (pods, meter) = (node.pods.clone(), node.meter.clone());
        let pages = service_fn(move |request| page(pods.clone(), meter.clone(), request));
        // It ends with the other half of the connection.
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(theirs), pages));
        return carry_stream(ours, tunnel).await;
    }
    let Ok(port) = u16::try_from(port) else {
        return Ok(Frame::Error(format!("{port} is not a port")));
    };
    let connect = TcpStream::connect((node.dataplane.node_address(), port));
    let connected = tokio::time::timeout(FORWARD_CONNECT_TIMEOUT, connect).await;
    match connected.unwrap_or_else(|late| Err(late.into())) {
        Ok(stream) => carry_bytes(stream, tunnel).await,
        Err(error) => Ok(Frame::Error(format!("port {port} of the node: {error}"))),
    }
}

async fn page(
    pods: Arc<Pods>,
    meter: Arc<Meter>,
    request: Request<Incoming>,
) -> Result<Response<Body>, Infallible> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return Ok(pages::text(StatusCode::METHOD_NOT_ALLOWED, "only GET\n"));
    }
    let path = request.uri().path();
    let Some(uid) = path.strip_prefix("/listeners/") else {
        return Ok(pages::get(&meter, path).await);
    };
    let listeners = match pods.view(uid) {
        Some(view) => super::listeners::of(&view).await,
        None => Err(ListenersError::NoPod),
    };
    Ok(match listeners {
        Ok(listeners) => pages::json(listeners.to_string()),
        Err(why) => pages::text(StatusCode::CONFLICT, why.to_string()),
    })
}
