//! One connection of a client, from its first byte to its end.

use crate::escaping::Escaping;
use crate::gateway::Shared;
use crate::limits::{
    BUFFER_BYTES, CANCELS_COUNT, CLIENT_IDLE_SHORT_TIMEOUT, CLIENT_IDLE_TIMEOUT, DEAD_PEER_TIMEOUT,
    GREETING_TIMEOUT, STREAMS_COUNT, TRIES_COUNT, WATCH_PERIOD,
};
use crate::linger::Linger;
use crate::ports::Door;
use crate::rule::Backends;
use crate::service::Service;
use crate::table::Tls;
use crate::{Stream, headers, request, tls};
use http::{HeaderValue, Request, Version};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use pontoon_routes::Port;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, Ordering::Relaxed};
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::server::StartHandshake;

/// The first byte of every TLS connection, and of no request.
const HANDSHAKE: u8 = 0x16;

pub(crate) struct Client {
    pub(crate) shared: Arc<Shared>,
    pub(crate) door: Arc<Door>,
    pub(crate) worker: usize,
    pub(crate) address: IpAddr,
    pub(crate) dialled: IpAddr,
    pub(crate) address_text: HeaderValue,
    pub(crate) port_text: HeaderValue,
    /// `None` without TLS, and empty if the client named no server.
    pub(crate) server_name: Option<String>,
    /// Its requests that wait for a pod.
    pub(crate) waiting: AtomicI32,
    /// Whether a request has made progress since the last check.
    pub(crate) moved: AtomicBool,
    cancels: AtomicU32,
    http2: AtomicBool,
    _place: OwnedSemaphorePermit,
}

enum Greeted {
    Http(Box<dyn Stream>),
    /// With the bytes that were read.
    Pass(TcpStream, Vec<u8>, Arc<Service>),
    Done,
}

/// An error is the client's affair: it sees its connection end.
pub(crate) async fn serve(
    stream: std::net::TcpStream,
    shared: Arc<Shared>,
    door: Arc<Door>,
    worker: usize,
    place: OwnedSemaphorePermit,
) -> io::Result<()> {
    let address = stream.peer_addr()?.ip().to_canonical();
    let mut client = Client {
        address,
        dialled: stream.local_addr()?.ip().to_canonical(),
        address_text: headers::text_of(address),
        port_text: door.port.into(),
        shared,
        door,
        worker,
        server_name: None,
        waiting: AtomicI32::new(0),
        moved: AtomicBool::new(false),
        cancels: AtomicU32::new(0),
        http2: AtomicBool::new(false),
        _place: place,
    };
    let stream = TcpStream::from_std(stream)?;
    let patience = if client.shared.is_crowded() {
        CLIENT_IDLE_SHORT_TIMEOUT
    } else {
        GREETING_TIMEOUT
    };
    // The boxes keep a connection small until it needs more.
    match timeout(patience, client.greet(stream)).await?? {
        Greeted::Http(stream) => Box::pin(Arc::new(client).speak_http(stream)).await,
        Greeted::Pass(stream, read, service) => {
            Box::pin(pass(stream, read, &service, &client.shared)).await?
        }
        Greeted::Done => {}
    }
    Ok(())
}

impl Greeted {
    fn pass(stream: TcpStream, read: Vec<u8>, backends: &Backends) -> Self {
        let service = backends.choose().and_then(|it| it.service.clone());
        service.map_or(Self::Done, |service| Self::Pass(stream, read, service))
    }
}

impl Client {
    /// The client has left a request before its answer.
    pub(crate) fn cancel(&self) {
        self.cancels.fetch_add(1, Relaxed);
    }

    async fn greet(&mut self, stream: TcpStream) -> io::Result<Greeted> {
        // The pod of a TCP listener may speak first, so nothing is read here.
        let port = Port::Tcp(self.door.port);
        if let Some(backends) = self.shared.table.load().relay(port, self.dialled) {
            return Ok(Greeted::pass(stream, Vec::new(), backends));
        }
        let mut first = [0];
        stream.peek(&mut first).await?;
        match first {
            [HANDSHAKE] => Box::pin(self.greet_tls(stream)).await,
            _ => Ok(Greeted::Http(Box::new(Linger::new(stream)))),
        }
    }

    async fn greet_tls(&mut self, mut stream: TcpStream) -> io::Result<Greeted> {
        let (accepted, read) = tls::hello(&mut stream).await?;
        let hello = accepted.client_hello();
        let name = hello
            .server_name()
            .unwrap_or_default()
            .trim_end_matches('.')
            .to_ascii_lowercase();
        let table = self.shared.table.load_full();
        if hello.alpn().is_some_and(|offered| offered.eq([tls::ACME]))
            && let Some(certificate) = table.proving_certificate(&name)
        {
            let config = self.shared.tls.proving(certificate);
            let handshake = StartHandshake::from_parts(accepted, Linger::new(stream));
            handshake.into_stream(config).await?.shutdown().await?;
            return Ok(Greeted::Done);
        }
        let Some(sites) = table.secure_sites(self) else {
            return Ok(Greeted::Done);
        };
        let certificate = match sites.matching(&name).next().map(|(site, _)| &site.tls) {
            Some(Tls::Pass(backends)) => return Ok(Greeted::pass(stream, read, backends)),
            Some(Tls::Terminate(keys)) => {
                tls::choose(keys.iter().filter_map(|key| table.certificate(key)), &hello)
            }
            Some(Tls::None) | None => None,
        };
        let config = self.shared.tls.serving(certificate);
        drop((table, read));
        self.server_name = Some(name);
        let handshake = StartHandshake::from_parts(accepted, Linger::new(stream));
        Ok(Greeted::Http(Box::new(
            handshake.into_stream(config).await?,
        )))
    }

    async fn speak_http(self: Arc<Self>, stream: Box<dyn Stream>) {
        let mut builder = auto::Builder::new(TokioExecutor::new());
        builder.http1().max_buf_size(BUFFER_BYTES).writev(false);
        builder
            .http2()
            .max_concurrent_streams(STREAMS_COUNT)
            .max_pending_accept_reset_streams(STREAMS_COUNT as usize)
            .max_header_list_size(BUFFER_BYTES as u32)
            .max_send_buf_size(BUFFER_BYTES);
        let client = Arc::clone(&self);
        let service = service_fn(move |request: Request<_>| {
            client
                .http2
                .store(request.version() == Version::HTTP_2, Relaxed);
            request::serve(Arc::clone(&client), request)
        });
        let stream = TokioIo::new(Escaping::new(stream));
        let mut connection = pin!(builder.serve_connection_with_upgrades(stream, service));
        let mut check = pin!(sleep(WATCH_PERIOD));
        let (mut idle, mut patience) = (Duration::ZERO, GREETING_TIMEOUT);
        loop {
            let floods = std::future::poll_fn(|_| {
                // The connection wakes this task with each frame.
                if self.cancels.load(Relaxed) > CANCELS_COUNT {
                    ().into()
                } else {
                    std::task::Poll::Pending
                }
            });
            tokio::select! {
                biased;
                () = floods => return,
                () = &mut check => check.as_mut().reset(Instant::now() + WATCH_PERIOD),
                _ = &mut connection => return,
            }
            self.cancels.store(0, Relaxed);
            idle += WATCH_PERIOD;
            if self.moved.swap(false, Relaxed) || self.waiting.load(Relaxed) > 0 {
                (idle, patience) = (Duration::ZERO, CLIENT_IDLE_TIMEOUT);
            }
            let patience = if self.shared.is_crowded() {
                CLIENT_IDLE_SHORT_TIMEOUT
            } else {
                patience
            };
            let drains = self.door.is_closed()
                && (self.http2.load(Relaxed) || idle >= CLIENT_IDLE_SHORT_TIMEOUT);
            if idle >= patience + WATCH_PERIOD {
                return;
            } else if idle >= patience || drains {
                connection.as_mut().graceful_shutdown();
            }
        }
    }
}

/// Joins the client with a pod. Each direction ends by itself.
async fn pass(
    mut outer: TcpStream,
    read: Vec<u8>,
    service: &Service,
    shared: &Shared,
) -> io::Result<()> {
    let mut visit = service.gate.visit();
    let mut inner = loop {
        visit.hold(shared).await.map_err(io::Error::other)?;
        if let Some(inner) = connect(service).await {
            break inner;
        } else if !visit.pause(shared).await {
            return Ok(());
        }
    };
    inner.write_all(&read).await?;
    drop(read);
    tokio::io::copy_bidirectional(&mut outer, &mut inner)
        .await
        .map(drop)
}

async fn connect(service: &Service) -> Option<TcpStream> {
    let mut unreachable = Vec::new();
    while unreachable.len() < TRIES_COUNT
        && let Some(pod) = service.next(&unreachable, unreachable.last().copied())
    {
        let patience = service.patience(unreachable.len());
        if let Ok(Ok(inner)) = timeout(patience, pod.connect(DEAD_PEER_TIMEOUT)).await {
            return Some(inner);
        }
        pod.suspect();
        unreachable.push(pod.address);
    }
    None
}
