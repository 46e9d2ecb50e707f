//! Connections that can be cut in the middle, without either end being told: what a firewall does
//! that drops. And connections over which everything takes longer.

use parking_lot::Mutex;
use pontoon_consensus::transport::{Dialer, Stream, Tcp};
use std::collections::BTreeSet;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Which member reaches which address, and which not.
#[derive(Debug, Default)]
pub struct Cuts {
    cut: Mutex<BTreeSet<(u64, String)>>,
    stuck: Mutex<Vec<Waker>>,
    round_trip_ms: AtomicU64,
    /// Zero is no limit.
    bytes_per_second: Arc<AtomicU64>,
}

impl Cuts {
    /// Nothing passes from `from` to `address` from here on, or back on what `from` has opened.
    pub fn cut(&self, from: u64, address: &str) {
        self.cut.lock().insert((from, address.to_owned()));
    }

    /// On connections that are made from here on, an answer comes so much later.
    pub fn stretch(&self, round_trip: Duration) {
        let milliseconds = u64::try_from(round_trip.as_millis()).unwrap();
        self.round_trip_ms.store(milliseconds, Ordering::Relaxed);
    }

    /// Stretched connections carry no more from here on, behind a buffer without a limit.
    pub fn narrow(&self, bytes_per_second: u64) {
        self.bytes_per_second
            .store(bytes_per_second, Ordering::Relaxed);
    }

    /// Everything passes again, late.
    pub fn heal(&self) {
        self.cut.lock().clear();
        for waker in self.stuck.lock().drain(..) {
            waker.wake();
        }
    }

    fn is_cut(&self, edge: &(u64, String)) -> bool {
        self.cut.lock().contains(edge)
    }
}

/// A member's way to the others.
#[derive(Debug)]
pub struct Cuttable {
    pub me: u64,
    pub cuts: Arc<Cuts>,
}

#[async_trait::async_trait]
impl Dialer for Cuttable {
    async fn dial(&self, address: &str) -> io::Result<Stream> {
        let edge = (self.me, address.to_owned());
        if self.cuts.is_cut(&edge) {
            return std::future::pending().await;
        }
        let mut stream = Tcp.dial(address).await?;
        let round_trip = Duration::from_millis(self.cuts.round_trip_ms.load(Ordering::Relaxed));
        if !round_trip.is_zero() {
            // Whoever dials hears after a round trip that somebody listens.
            tokio::time::sleep(round_trip).await;
            stream = stretched(stream, round_trip / 2, &self.cuts.bytes_per_second);
        }
        Ok(Box::pin(Line {
            stream,
            edge,
            cuts: self.cuts.clone(),
        }))
    }
}

/// A connection on which everything arrives so much later.
fn stretched(stream: Stream, one_way: Duration, rate: &Arc<AtomicU64>) -> Stream {
    let (near, far) = tokio::io::duplex(1 << 20);
    let (from_near, to_near) = tokio::io::split(far);
    let (from_peer, to_peer) = tokio::io::split(stream);
    tokio::spawn(carry(from_near, to_peer, one_way, rate.clone()));
    tokio::spawn(carry(from_peer, to_near, one_way, rate.clone()));
    Box::pin(near)
}

async fn carry(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    one_way: Duration,
    rate: Arc<AtomicU64>,
) {
    let (sent, mut arriving) = mpsc::unbounded_channel();
    let sending = async move {
        let mut buffer = vec![0; 16 << 10];
        let mut left = Instant::now();
        while let Ok(read) = from.read(&mut buffer).await {
            let micros = (read as u64 * 1_000_000).checked_div(rate.load(Ordering::Relaxed));
            left = left.max(Instant::now()) + Duration::from_micros(micros.unwrap_or(0));
            let due = left + one_way;
            if read == 0 || sent.send((due, buffer[..read].to_vec())).is_err() {
                return;
            }
        }
    };
    let receiving = async move {
        while let Some((due, bytes)) = arriving.recv().await {
            tokio::time::sleep_until(due).await;
            if to.write_all(&bytes).await.is_err() || to.flush().await.is_err() {
                return;
            }
        }
        let _ = to.shutdown().await;
    };
    tokio::join!(sending, receiving);
}

struct Line {
    stream: Stream,
    edge: (u64, String),
    cuts: Arc<Cuts>,
}

impl Line {
    fn passes(&self, context: &Context<'_>) -> bool {
        if self.cuts.is_cut(&self.edge) {
            self.cuts.stuck.lock().push(context.waker().clone());
            return false;
        }
        true
    }
}

impl AsyncRead for Line {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.passes(context) {
            return Poll::Pending;
        }
        self.stream.as_mut().poll_read(context, buffer)
    }
}

impl AsyncWrite for Line {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        if !self.passes(context) {
            return Poll::Pending;
        }
        self.stream.as_mut().poll_write(context, buffer)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.as_mut().poll_shutdown(context)
    }
}
