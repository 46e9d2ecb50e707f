//! The local end: TLS with a certificate demanded, HTTP/2 and HTTP/1.1.

use crate::forward::Forwarder;
use crate::limits::{
    CONNECTION_WINDOW_BYTES, CONNECTIONS, DRAIN, HANDSHAKE, STREAM_WINDOW_BYTES, STREAMS,
};
use hyper::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use pontoon_identity::tls;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Serves until `stop`, then waits a little for what runs.
pub(crate) async fn serve(
    listener: TcpListener,
    tls: tls::Server,
    forwarder: Arc<Forwarder>,
    stop: &CancellationToken,
) {
    let places = Arc::new(Semaphore::new(CONNECTIONS));
    let connections = TaskTracker::new();
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        let Ok((stream, _)) = accepted else {
            // Out of file descriptors, most likely: it passes.
            tokio::time::sleep(Duration::from_millis(50)).await;
            continue;
        };
        // A client that finds no place is told so by the connection's end.
        let Ok(place) = places.clone().try_acquire_owned() else {
            continue;
        };
        let (tls, forwarder, stop) = (tls.clone(), forwarder.clone(), stop.clone());
        connections.spawn(async move {
            let _place = place;
            connection(&tls, stream, forwarder, stop).await;
        });
    }
    drop(listener);
    connections.close();
    if timeout(DRAIN, connections.wait()).await.is_err() {
        tracing::warn!("connections were still busy when the proxy stopped");
    }
}

async fn connection(
    tls: &tls::Server,
    stream: TcpStream,
    forwarder: Arc<Forwarder>,
    stop: CancellationToken,
) {
    // Answers are written whole: waiting for more bytes only costs time.
    let _ = stream.set_nodelay(true);
    let acceptor = TlsAcceptor::from(tls.handshake().config.clone());
    let Ok(Ok(stream)) = timeout(HANDSHAKE, acceptor.accept(stream)).await else {
        return;
    };
    let session = forwarder.fresh_id();
    let service = service_fn(move |mut request: Request<Incoming>| {
        name_run(request.headers_mut(), session.as_ref());
        let forwarder = forwarder.clone();
        async move { Ok::<_, Infallible>(forwarder.answer(request).await) }
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http2()
        .max_concurrent_streams(STREAMS)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    let serving = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
    let mut serving = std::pin::pin!(serving);
    let ended = tokio::select! {
        ended = serving.as_mut() => ended,
        () = stop.cancelled() => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "a connection ended with an error");
    }
}

/// Servers know a run of Helm by its connection, and the proxy shares its own among all clients. So
/// it names the run as kubectl does.
fn name_run(headers: &mut http::HeaderMap, session: Option<&http::HeaderValue>) {
    let agent = headers.get(http::header::USER_AGENT);
    let is_helm = agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Helm/"));
    if let Some(session) = session.filter(|_| is_helm) {
        headers.entry("kubectl-session").or_insert(session.clone());
    }
}
