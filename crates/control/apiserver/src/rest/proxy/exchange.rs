//! One HTTP request through a tunnel, with TLS if the program wants it. When both sides switch to
//! another protocol, such as WebSocket, their bytes are carried until they end.

use super::{BUFFER_BYTES, carry};
use crate::error::VerbError;
use crate::limits::{ABORT_DELAY, TUNNEL_OPEN};
use axum::body::Body;
use http::{Request, Response, StatusCode};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use pontoon_node_service::Tunnel;
use rustls::pki_types::ServerName;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// Sends a request and gives the answer, whose body comes as it is read.
///
/// # Errors
/// 503 when the program is not reached or does not speak HTTP.
pub(crate) async fn send(
    tunnel: Tunnel,
    request: Request<Body>,
    tls: bool,
) -> Result<Response<Body>, VerbError> {
    let (stream, far_end) = tokio::io::duplex(BUFFER_BYTES);
    let carrying = tokio::spawn(carry(tunnel, far_end));
    let answered = Box::pin(async {
        if !tls {
            return speak(stream, request).await;
        }
        // An address in place of a name: the program gets no SNI, as in Kubernetes.
        let name = ServerName::from(IpAddr::V4(Ipv4Addr::LOCALHOST));
        let connector = TlsConnector::from(pontoon_identity::unverified::client());
        let stream = timeout(TUNNEL_OPEN, connector.connect(name, stream)).await??;
        speak(stream, request).await
    });
    let error = match answered.await {
        Ok(response) => return Ok(response),
        Err(error) => error,
    };
    let why = match timeout(ABORT_DELAY, carrying).await {
        Ok(Ok(Some(of_node))) => of_node,
        _ => error.to_string(),
    };
    Err(VerbError::Unavailable(format!(
        "error trying to reach service: {why}"
    )))
}

async fn speak(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    mut request: Request<Body>,
) -> io::Result<Response<Body>> {
    let client = request.extensions_mut().remove::<OnUpgrade>();
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(io::Error::other)?;
    // It ends with the answer's last byte, or when the client goes.
    tokio::spawn(connection.with_upgrades());
    let mut response = sender
        .send_request(request)
        .await
        .map_err(io::Error::other)?;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        let client = client.ok_or_else(|| io::Error::other("it switched protocols unasked"))?;
        tokio::spawn(join(client, hyper::upgrade::on(&mut response)));
    }
    Ok(response.map(Body::new))
}

async fn join(client: OnUpgrade, program: OnUpgrade) {
    let Ok((client, program)) = tokio::try_join!(client, program) else {
        return;
    };
    let (mut client, mut program) = (TokioIo::new(client), TokioIo::new(program));
    if let Err(error) = tokio::io::copy_bidirectional(&mut client, &mut program).await {
        tracing::debug!(%error, "a connection through the proxy broke");
    }
}
