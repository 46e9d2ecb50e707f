//! Connections that are open, by whose they are: whoever is revoked is refused at the next
//! handshake, and loses what is open.
//!
//! What is revoked is read from the records whenever they change, once for everybody; a handshake
//! looks it up, and a request costs nothing.

use crate::fanout::Ended;
use crate::limits::{CUT_DELAY, REFUSALS_LOGGED, REFUSALS_PERIOD, REVOCATION_PAUSE};
use crate::server::ApiServer;
use parking_lot::Mutex;
use pontoon_administration::revoked;
use pontoon_identity::{CertificateSummary, Revocations, Revoked};
use pontoon_state::View;
use pontoon_state::records::REVOCATIONS;
use pontoon_telemetry::Seldom;
use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// The open connections of a server. A clone shares them.
#[derive(Clone)]
pub(crate) struct Sessions(Arc<Shared>);

struct Shared {
    revocations: Revocations,
    open: Mutex<HashMap<u64, Open>>,
    next: AtomicU64,
    refusals: Seldom,
}

struct Open {
    summary: CertificateSummary,
    address: String,
    cut: CancellationToken,
}

impl Sessions {
    /// None are open; what the view says is revoked.
    pub(crate) fn new(view: &View) -> Self {
        let revocations = Revocations::default();
        revocations.replace(revoked(view));
        Self(Arc::new(Shared {
            revocations,
            open: Mutex::default(),
            next: AtomicU64::new(0),
            refusals: Seldom::new(REFUSALS_LOGGED, REFUSALS_PERIOD),
        }))
    }

    /// For the handshakes.
    pub(crate) fn revocations(&self) -> Revocations {
        self.0.revocations.clone()
    }

    /// Whether a refused connection is to be told in the log, and how many were not told before it.
    pub(crate) fn tell(&self, why: &'static str, now: Duration) -> Option<u64> {
        self.0.refusals.admit(why, now)
    }

    /// Registers a connection after its handshake. If the client showed a certificate, revoking
    /// that certificate closes the connection.
    pub(crate) fn open<S>(
        &self,
        stream: S,
        summary: Option<CertificateSummary>,
        address: &str,
    ) -> Connection<S> {
        let cut = CancellationToken::new();
        let number = summary.map(|summary| {
            let number = self.0.next.fetch_add(1, Ordering::Relaxed);
            let open = Open {
                summary: summary.clone(),
                address: address.to_owned(),
                cut: cut.clone(),
            };
            self.0.open.lock().insert(number, open);
            // Between its handshake and its entry here it may have been revoked, and the cutting
            // have passed it by.
            if self.0.revocations.has(&summary) {
                cut.cancel();
            }
            number
        });
        Connection {
            stream,
            ended: Box::pin(cut.clone().cancelled_owned()),
            cut,
            registration: number.map(|number| Registration {
                sessions: self.clone(),
                number,
            }),
        }
    }

    /// Takes up what is revoked, and cuts whom it concerns: a moment later, so that the answer to
    /// whoever revoked themselves is sent.
    fn apply(&self, revoked: Revoked) {
        self.0.revocations.replace(revoked);
        let mut cuts = Vec::new();
        for open in self.0.open.lock().values() {
            if self.0.revocations.has(&open.summary) && !open.cut.is_cancelled() {
                tracing::warn!(bearer = %open.summary, from = open.address, "a connection is cut: its certificate was revoked");
                cuts.push(open.cut.clone());
            }
        }
        if !cuts.is_empty() {
            tokio::spawn(async move {
                tokio::time::sleep(CUT_DELAY).await;
                cuts.iter().for_each(CancellationToken::cancel);
            });
        }
    }
}

/// Follows the records until the server stops.
pub(crate) async fn keep(server: Arc<ApiServer>) {
    let sessions = &server.sessions;
    let follow = async {
        loop {
            let replica = &server.verbs.replica;
            let view = replica.view();
            sessions.apply(revoked(&view));
            let subscribed = server
                .verbs
                .fanout
                .subscribe(replica, REVOCATIONS, view.revision());
            // A view keeps all its objects.
            drop(view);
            let Some(mut changes) = subscribed else {
                // The topic began behind this view: the next one is newer.
                tokio::time::sleep(Duration::from_millis(10)).await;
                continue;
            };
            loop {
                match changes.next().await {
                    Ok(_) => {
                        sessions.apply(revoked(&replica.view()));
                        // Each join writes a record, and each pass reads all of them.
                        let count = replica.view().count(REVOCATIONS, None);
                        let count = u32::try_from(count).unwrap_or(u32::MAX);
                        tokio::time::sleep((REVOCATION_PAUSE * count).min(CUT_DELAY)).await;
                    }
                    Err(Ended::Behind) => break,
                    Err(Ended::Closed) => return,
                }
            }
        }
    };
    server.stopping.run_until_cancelled(follow).await;
}

/// The entry of a connection among those that are open; dropping it removes the entry.
struct Registration {
    sessions: Sessions,
    number: u64,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.sessions.0.open.lock().remove(&self.number);
    }
}

/// An open connection, which breaks when it is cut: also what was made of it (an upgrade to another
/// protocol).
pub(crate) struct Connection<S> {
    stream: S,
    ended: Pin<Box<WaitForCancellationFutureOwned>>,
    cut: CancellationToken,
    registration: Option<Registration>,
}

impl<S> Connection<S> {
    fn check(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let cut = self.registration.is_some() && self.ended.as_mut().poll(cx).is_ready();
        if cut {
            return Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the client's certificate was revoked",
            ));
        }
        Ok(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Connection<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Connection<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.cut.is_cancelled() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.cut.is_cancelled() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
