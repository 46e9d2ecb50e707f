//! One endpoint: connections to it, and whether it can be reached.

use crate::Stream;
use crate::client::Client;
use crate::limits::{
    ANSWER_HEADERS_COUNT, BUFFER_BYTES, CONNECT_SHORT_TIMEOUT, DEAD_PEER_TIMEOUT, DEAD_POD_TIMEOUT,
    POOL_COUNT, POOL_FRESH_TIMEOUT, POOL_PERIOD, PROBE_PERIOD, STREAM_WINDOW_BYTES, STREAMS_COUNT,
};
use crate::pod_tls::{PodTls, with_abrupt_end};
use crate::ports::tune;
use crate::upload::Replay;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use socket2::SockRef;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, sleep, timeout};

/// Network policies know the gateway's packets by this mark.
pub(crate) const MARK: u32 = 0x0080_0000;

pub(crate) struct Pod {
    pub(crate) address: SocketAddr,
    /// The value of sticky cookies. It is the same on every node.
    pub(crate) id: u64,
    suspected: AtomicBool,
    retired: AtomicBool,
    /// One for each thread, from the first request on.
    pools: OnceLock<Box<[Pool]>>,
}

/// The last used connection is at the end. Threads share no cache line.
#[derive(Default)]
#[repr(align(64))]
struct Pool(Mutex<Vec<Pooled>>);

struct Pooled {
    kind: Kind,
    sender: Sender,
    used: Instant,
}

/// A request takes only a connection of its kind.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Kind {
    pub(crate) http2: bool,
    pub(crate) tls: bool,
    /// That of the rule's [`PodTls`].
    pub(crate) tls_id: Option<u128>,
    /// More may be sent than the pod's kernel takes while the pod does not read.
    pub(crate) bulky: bool,
}

pub(crate) enum Sender {
    Http1(http1::SendRequest<Replay>),
    /// It stays in the pool. Each request holds one reference.
    Http2(Arc<http2::SendRequest<Replay>>),
}

/// A connection while a request uses it.
pub(crate) struct Lease {
    pub(crate) sender: Sender,
    pub(crate) pod: Arc<Pod>,
    kind: Kind,
    worker: usize,
}

impl Pod {
    pub(crate) fn new(address: SocketAddr) -> Arc<Self> {
        let hash = digest(&SHA256, address.to_string().as_bytes());
        Arc::new(Self {
            address,
            id: hash
                .as_ref()
                .first_chunk()
                .copied()
                .map_or(0, u64::from_be_bytes),
            suspected: AtomicBool::new(false),
            retired: AtomicBool::new(false),
            pools: OnceLock::new(),
        })
    }

    pub(crate) fn is_sound(&self) -> bool {
        !self.suspected.load(Relaxed)
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.retired.load(Relaxed)
    }

    /// Leaves the pod out until a probe connects, so that no further request waits for it.
    pub(crate) fn suspect(self: &Arc<Self>) {
        if !self.suspected.swap(true, Relaxed) {
            self.retain(|_| false);
            tokio::spawn(probe(Arc::downgrade(self)));
        }
    }

    /// The pod has left its service, and may wait for its connections to close.
    pub(crate) fn retire(&self) {
        self.retired.store(true, Relaxed);
        self.retain(|_| false);
    }

    /// An open connection. One of HTTP/1 must have been used within `age` before `now`.
    pub(crate) fn reuse(
        self: &Arc<Self>,
        worker: usize,
        kind: Kind,
        now: Instant,
        age: Duration,
    ) -> Option<Lease> {
        let mut pool = self.pools.get()?[worker].0.lock();
        let at = pool.iter().rposition(|pooled| {
            pooled.kind == kind
                && match &pooled.sender {
                    Sender::Http1(sender) => sender.is_ready() && now - pooled.used < age,
                    Sender::Http2(sender) => {
                        sender.is_ready() && Arc::strong_count(sender) <= STREAMS_COUNT as usize
                    }
                }
        })?;
        pool[at].used = now;
        let sender = match &pool[at].sender {
            Sender::Http1(_) => pool.remove(at).sender,
            Sender::Http2(sender) => Sender::Http2(Arc::clone(sender)),
        };
        Some(Lease {
            sender,
            pod: Arc::clone(self),
            kind,
            worker,
        })
    }

    pub(crate) async fn open(
        self: &Arc<Self>,
        client: &Client,
        kind: Kind,
        own: Option<&PodTls>,
    ) -> io::Result<Lease> {
        let stream = self
            .connect(if kind.bulky {
                DEAD_PEER_TIMEOUT
            } else {
                DEAD_POD_TIMEOUT
            })
            .await?;
        let stream: Box<dyn Stream> = if kind.tls {
            let usual = client.shared.tls.to_pods(kind.http2);
            let tls = own.map_or_else(|| usual.clone(), |own| own.connector(usual));
            let name = own.and_then(|own| own.name.clone());
            let name = name.unwrap_or_else(|| self.address.ip().into());
            Box::new(with_abrupt_end(tls.connect(name, stream).await?))
        } else {
            Box::new(stream)
        };
        let sender = handshake(stream, kind).await.map_err(io::Error::other)?;
        self.pools.get_or_init(|| {
            tokio::spawn(sweep(Arc::downgrade(self)));
            client
                .shared
                .workers
                .iter()
                .map(|_| Pool::default())
                .collect()
        });
        if let Sender::Http2(sender) = &sender {
            self.keep(client.worker, kind, Sender::Http2(Arc::clone(sender)));
        }
        Ok(Lease {
            sender,
            pod: Arc::clone(self),
            kind,
            worker: client.worker,
        })
    }

    /// The connection breaks when the pod's kernel is silent for `dead`.
    pub(crate) async fn connect(&self, dead: Duration) -> io::Result<TcpStream> {
        let socket = match self.address {
            SocketAddr::V4(_) => TcpSocket::new_v4(),
            SocketAddr::V6(_) => TcpSocket::new_v6(),
        }?;
        // A node that may not set marks has no policies either.
        let _ = SockRef::from(&socket).set_mark(MARK);
        let stream = socket.connect(self.address).await?;
        tune(&SockRef::from(&stream), dead)?;
        Ok(stream)
    }

    fn keep(&self, worker: usize, kind: Kind, sender: Sender) {
        let Some(pools) = self.pools.get() else {
            return;
        };
        let mut pool = pools[worker].0.lock();
        if pool.len() == POOL_COUNT {
            pool.remove(0);
        }
        if !self.retired.load(Relaxed) {
            pool.push(Pooled {
                kind,
                sender,
                used: Instant::now(),
            });
        }
    }

    fn retain(&self, keep: impl Fn(&Pooled) -> bool) {
        for pool in self.pools.get().into_iter().flatten() {
            pool.0.lock().retain(&keep);
        }
    }
}

impl Lease {
    /// Gives the connection back after a whole answer.
    pub(crate) fn release(self) {
        let Self {
            sender: Sender::Http1(mut sender),
            pod,
            kind,
            worker,
        } = self
        else {
            return;
        };
        if sender.is_ready() {
            pod.keep(worker, kind, Sender::Http1(sender));
        } else if !sender.is_closed() {
            tokio::spawn(async move {
                if let Ok(Ok(())) = timeout(POOL_FRESH_TIMEOUT, sender.ready()).await {
                    pod.keep(worker, kind, Sender::Http1(sender));
                }
            });
        }
    }

    /// Keeps further requests off the connection.
    pub(crate) fn discard(self) {
        if let Sender::Http2(ours) = &self.sender {
            self.pod.retain(|pooled| !matches!(&pooled.sender, Sender::Http2(other) if Arc::ptr_eq(ours, other)));
        }
    }
}

async fn handshake(stream: Box<dyn Stream>, kind: Kind) -> hyper::Result<Sender> {
    let stream = TokioIo::new(stream);
    if kind.http2 {
        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .max_header_list_size(BUFFER_BYTES as u32)
            .max_send_buf_size(BUFFER_BYTES)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            // Clients that do not read must not use up the window of the others.
            .initial_connection_window_size(2 * STREAM_WINDOW_BYTES * STREAMS_COUNT)
            .handshake(stream)
            .await?;
        tokio::spawn(connection);
        return Ok(Sender::Http2(Arc::new(sender)));
    }
    let (sender, connection) = http1::Builder::new()
        .max_buf_size(BUFFER_BYTES)
        .max_headers(ANSWER_HEADERS_COUNT)
        .writev(false)
        .handshake(stream)
        .await?;
    tokio::spawn(connection.with_upgrades());
    Ok(Sender::Http1(sender))
}

async fn probe(pod: Weak<Pod>) {
    while let Some(pod) = pod.upgrade() {
        if let Ok(Ok(_)) = timeout(CONNECT_SHORT_TIMEOUT, pod.connect(DEAD_POD_TIMEOUT)).await {
            return pod.suspected.store(false, Relaxed);
        }
        drop(pod);
        sleep(PROBE_PERIOD).await;
    }
}

async fn sweep(pod: Weak<Pod>) {
    loop {
        sleep(POOL_PERIOD).await;
        let Some(pod) = pod.upgrade() else { return };
        pod.retain(|pooled| pooled.used.elapsed() < POOL_PERIOD);
    }
}
