//! One port for everything: TLS with ALPN, HTTP/2 and HTTP/1.1, REST and gRPC told apart by content
//! type.
//!
//! Every limit of the protocols is set here and comes from [`crate::limits`], none is left to a
//! library's default.

mod leaving;

use crate::authenticate::Identity;
use crate::gates::Visitor;
use crate::limits::{
    DRAIN_TIMEOUT, HANDSHAKE_TIMEOUT, HEADER_BYTES, HEADER_TIMEOUT, HTTP2_CONNECTION_WINDOW_BYTES,
    HTTP2_LOCAL_RESETS, HTTP2_PENDING_RESETS, HTTP2_STREAM_WINDOW_BYTES, HTTP2_STREAMS, KEEP_ALIVE,
    KEEP_ALIVE_TIMEOUT,
};
use crate::metrics::{Open, certificate_used, handshake_refused};
use crate::request_span::RequestSpan;
use crate::server::ApiServer;
use crate::sessions::{self, Connection};
use crate::tool::Tool;
use crate::{audit, grpc, rest};
use axum::body::Body;
use futures::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use pontoon_identity::internal::expiry_warning;
use pontoon_identity::roots::Guarded;
use pontoon_identity::{CertificateSummary, Port, tls, told};
use pontoon_node_service::Source;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument as _;

/// Answers requests of one server, of either front.
#[derive(Clone)]
pub struct Service {
    server: Arc<ApiServer>,
    services: grpc::Services,
    /// The client's address, in the copy that serves one connection.
    from: Option<std::net::IpAddr>,
    /// Whether that is the address which the client has dialled, so that it runs on this machine.
    is_from_here: bool,
    /// The client's certificate, in that copy.
    shown: Option<Arc<CertificateSummary>>,
    /// A random number of the connection, in that copy.
    connection: Option<u64>,
    /// What the connection counts as, in that copy.
    visitor: Option<Arc<Visitor>>,
}

impl Service {
    /// Both fronts of a server.
    #[must_use]
    pub fn new(server: Arc<ApiServer>) -> Self {
        let services = grpc::Services::new(&server);
        Self {
            server,
            services,
            from: None,
            is_from_here: false,
            shown: None,
            connection: None,
            visitor: None,
        }
    }

    /// Answers one request, which carries the sender's [`Identity`] in its extensions if it has
    /// one.
    pub async fn answer(&self, request: Request<Body>) -> Response<Body> {
        if let Some(epoch) = request.headers().get(pontoon_wire::NEWER_EPOCH)
            && let Some(local) = self.server.local.get()
        {
            let epoch = epoch.to_str().unwrap_or_default();
            match request
                .extensions()
                .get::<Identity>()
                .and_then(Identity::node)
            {
                Some(node) => local.hear_of_stray(node.as_str(), Some(epoch), self.from),
                None => local.hear_of_epoch(epoch, self.from),
            }
        }
        let is_grpc = is_grpc(&request);
        let traced = RequestSpan::begin(&request, is_grpc, self.from);
        let span = traced.span.clone();
        let tool = Tool::of(&request, self.connection);
        let response = match audit::Entry::open(&self.server, &request, self.from) {
            None => {
                tool.scope(self.answer_in_span(request, is_grpc))
                    .instrument(span)
                    .await
            }
            Some(entry) => {
                let answer = Box::pin(
                    tool.scope(self.answer_in_span(request, is_grpc))
                        .instrument(span),
                );
                entry.around(answer, audit::status).await
            }
        };
        traced.end(response)
    }

    async fn answer_in_span(&self, mut request: Request<Body>, is_grpc: bool) -> Response<Body> {
        if let Some(visitor) = &self.visitor {
            visitor.asks();
            request.extensions_mut().insert(visitor.clone());
        }
        if !is_grpc {
            let mut warning = None;
            if let Some(shown) = &self.shown {
                let now = self.server.verbs.world.now();
                certificate_used(shown.validity.not_after.duration_since(now));
                warning = expiry_warning(shown, now);
            }
            // Apart, so that a call of the other front does not make room for all that this one may
            // have to remember.
            let mut response = Box::pin(rest::handle(self.server.clone(), request)).await;
            if let Some(text) = warning
                && let Ok(value) = http::HeaderValue::from_str(&format!("299 - \"{text}\""))
            {
                response.headers_mut().append(http::header::WARNING, value);
            }
            return response;
        }
        if let Some(shown) = &self.shown
            && request.uri().path() == "/pontoon.v1.Join/Renew"
        {
            request.extensions_mut().insert(shown.clone());
        }
        if let Some(from) = self.from
            && matches!(
                request.uri().path(),
                "/node.v1.Nodes/Session" | "/node.v1.Nodes/CheckClone"
            )
        {
            let source = match self.is_from_here || from.to_canonical().is_loopback() {
                true => Source::ThisMachine(from.to_canonical()),
                false => Source::Address(from.to_canonical()),
            };
            request.extensions_mut().insert(source);
        }
        grpc::door::pass(&self.server, &self.services, request).await
    }
}

fn is_grpc(request: &Request<Body>) -> bool {
    let media = request
        .headers()
        .get(CONTENT_TYPE)
        .map_or(&b""[..], |value| value.as_bytes());
    media.starts_with(b"application/grpc")
}

/// Serves a listener until `stop` is cancelled, then lets requests that run finish. The client's
/// certificate says who asks.
pub async fn serve(
    server: Arc<ApiServer>,
    listener: TcpListener,
    tls: tls::Server,
    stop: CancellationToken,
) {
    accept_boxed(server, listener, tls, stop).await;
}

/// Boxed, so that the future is compiled in this crate and not in its caller's (ADR 24).
#[inline(never)]
fn accept_boxed(
    server: Arc<ApiServer>,
    listener: TcpListener,
    tls: tls::Server,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(accept(server, listener, tls, stop))
}

async fn accept(
    server: Arc<ApiServer>,
    listener: TcpListener,
    tls: tls::Server,
    stop: CancellationToken,
) {
    let tls = tls.refusing(server.revocations());
    let service = Service::new(server.clone());
    let graceful = GracefulShutdown::new();
    // A server can have several listeners.
    server.started.call_once(|| {
        tokio::spawn(crate::bootstrap::maintain(server.clone()));
        tokio::spawn(server.nodes.clone().drive_moves());
        tokio::spawn(pontoon_node_service::internal::drive_prefetches(
            server.nodes.clone(),
        ));
        tokio::spawn(pontoon_node_service::internal::drive_replicas(
            server.nodes.clone(),
        ));
        tokio::spawn(crate::verbs::history::keep(server.clone()));
        tokio::spawn(sessions::keep(server.clone()));
        tokio::spawn(rest::extensions::keep(server.clone()));
    });
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        let (stream, address) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                // Out of file descriptors, most likely: it passes, and spinning would not help.
                tracing::warn!(%error, "a connection could not be accepted");
                tokio::time::sleep(std::time::Duration::from_millis(50)).await;
                continue;
            }
        };
        let (visitor, dismissed) = Visitor::arrive(&server.gates, address.ip());
        let (tls, mut service, watcher) = (tls.clone(), service.clone(), graceful.watcher());
        (service.from, service.visitor) = (Some(address.ip()), Some(visitor));
        service.is_from_here = stream.local_addr().is_ok_and(|it| it.ip() == address.ip());
        tokio::spawn(async move {
            let _counted = Open::connection();
            tokio::select! {
                () = converse(service, &tls, stream, address, watcher) => {}
                () = dismissed => {}
            }
        });
    }
    drop(listener);
    server.stopping.cancel();
    if tokio::time::timeout(DRAIN_TIMEOUT, graceful.shutdown())
        .await
        .is_err()
    {
        tracing::warn!("connections were still busy when the server stopped");
    }
}

/// Serves one connection to its end.
async fn converse(
    mut service: Service,
    tls: &tls::Server,
    stream: TcpStream,
    address: SocketAddr,
    watcher: Watcher,
) {
    // Boxed, so that the connection does not keep the room for it.
    let handshake = Box::pin(handshake(&service.server, tls, stream, address));
    let Some((stream, identity, shown)) = handshake.await else {
        return;
    };
    if let Some((visitor, identity)) = service.visitor.as_ref().zip(identity.as_ref()) {
        // Beyond the team's share, each request is told so.
        let _ = visitor.recognize(&service.server.gates, identity);
    }
    service.shown = shown.map(Arc::new);
    let runtime = runtime_of(&service.server, identity.as_ref()).cloned();
    let server = service.server.clone();
    let connection = Box::pin(connection(&builder(), stream, service, identity).into_owned());
    let served = async move {
        if let Err(error) = leaving::serve(server, watcher, connection).await {
            tracing::debug!(%error, "a connection ended with an error");
        }
    };
    match runtime {
        Some(runtime) => _ = AbortOnDropHandle::new(runtime.spawn(served)).await,
        None => served.await,
    }
}

/// The runtime for a client's connection, unless that is the listener's.
fn runtime_of<'a>(server: &'a ApiServer, identity: Option<&Identity>) -> Option<&'a Handle> {
    identity?.node().and(server.node_runtime.get())
}

/// The same socket, polled by `runtime`. Otherwise each packet would wake two threads.
fn registered(socket: &TcpStream, runtime: &Handle) -> std::io::Result<TcpStream> {
    let _entered = runtime.enter();
    TcpStream::from_std(socket.as_fd().try_clone_to_owned()?.into())
}

async fn handshake(
    server: &ApiServer,
    tls: &tls::Server,
    stream: TcpStream,
    address: SocketAddr,
) -> Option<(
    Box<Connection<Guarded<TlsStream<TcpStream>>>>,
    Option<Identity>,
    Option<CertificateSummary>,
)> {
    // Answers are written whole: waiting for more bytes to fill a packet only costs time.
    let _ = pontoon_identity::internal::send_promptly(&stream);
    let handshake = tls.handshake();
    let accept = TlsAcceptor::from(handshake.config.clone())
        .accept(stream)
        .into_fallible();
    let mut stream = match tokio::time::timeout(HANDSHAKE_TIMEOUT, accept).await {
        Ok(Ok(stream)) => stream,
        Ok(Err((error, stream))) => {
            let refusal = handshake.refusal(&error, Port::Api);
            refuse(server, &address, refusal.label, &refusal.detail);
            told::farewell(stream).await;
            return None;
        }
        Err(_) => {
            let detail = format!("no TLS handshake within {HANDSHAKE_TIMEOUT:?}");
            refuse(server, &address, "timeout", &detail);
            return None;
        }
    };
    let chain = stream.get_ref().1.peer_certificates();
    let chain = chain.unwrap_or_default().to_vec();
    let identity = (chain.first()).and_then(|leaf| Identity::of_certificate(leaf).ok());
    if let Some(runtime) = runtime_of(server, identity.as_ref())
        && let Ok(socket) = registered(stream.get_ref().0, runtime)
    {
        *stream.get_mut().0 = socket;
    }
    let summary = handshake.shown().cloned();
    let stream = handshake.guard.around(stream, chain);
    let stream = server
        .sessions
        .open(stream, summary.clone(), &address.to_string());
    Some((Box::new(stream), identity, summary))
}

/// Counts a handshake that came to nothing, and says why in the log, unless much of that is said
/// already.
fn refuse(server: &ApiServer, address: &SocketAddr, label: &'static str, detail: &str) {
    handshake_refused(label);
    if label == "gone" {
        // Whoever only looks whether the port is open.
        tracing::debug!(from = %address, detail, "a TLS handshake failed");
        return;
    }
    let now = server.verbs.world.clock().monotonic();
    if let Some(held_back) = server.sessions.tell(label, now) {
        tracing::warn!(from = %address, reason = label, detail, held_back, "a connection to the API's port is refused");
    }
}

/// The protocols with every limit set.
fn builder() -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(usize::try_from(HEADER_BYTES).unwrap_or(usize::MAX))
        .half_close(false)
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(HTTP2_STREAMS)
        .max_pending_accept_reset_streams(HTTP2_PENDING_RESETS)
        .max_local_error_reset_streams(HTTP2_LOCAL_RESETS)
        .max_header_list_size(HEADER_BYTES)
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .initial_stream_window_size(HTTP2_STREAM_WINDOW_BYTES)
        .initial_connection_window_size(HTTP2_CONNECTION_WINDOW_BYTES);
    builder
}

type Answering = std::pin::Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

/// One connection, whose every request is its identity's.
fn connection<S>(
    builder: &Builder<TokioExecutor>,
    stream: S,
    mut service: Service,
    identity: Option<Identity>,
) -> hyper_util::server::conn::auto::UpgradeableConnection<
    '_,
    TokioIo<S>,
    impl hyper::service::Service<
        Request<Incoming>,
        Response = Response<Body>,
        Error = Infallible,
        Future = Answering,
    > + use<S>,
    TokioExecutor,
>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    service.connection = Some(service.server.verbs.world.entropy().u64());
    let service = Arc::new(service);
    let answer = move |request: Request<Incoming>| -> Answering {
        let (service, identity) = (service.clone(), identity.clone());
        let mut request = request.map(Body::new);
        if let Some(identity) = identity {
            request.extensions_mut().insert(identity);
        }
        Box::pin(async move { Ok(service.answer(request).await) })
    };
    builder.serve_connection_with_upgrades(TokioIo::new(stream), service_fn(answer))
}

/// Serves one stream that needs no TLS (a pipe in tests, a tunnel that is already one) as
/// `identity`.
pub async fn serve_stream<S>(service: Service, stream: S, identity: Option<Identity>)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let builder = builder();
    if let Err(error) = connection(&builder, stream, service, identity).await {
        tracing::debug!(%error, "a connection ended with an error");
    }
}
