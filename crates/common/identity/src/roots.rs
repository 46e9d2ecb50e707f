//! The authorities that one side trusts. They can change while connections live, and a connection
//! that rests on an authority that is withdrawn ends.

use crate::limits::{WITHDRAWN_LINGER, WITHDRAWN_QUIET};
use crate::tls::{TlsError, provider};
use jiff::Timestamp;
use pontoon_world::World;
use rustls::RootCertStore;
use rustls::server::WebPkiClientVerifier;
use rustls_pki_types::{CertificateDer, UnixTime};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// The authorities to trust. A clone shares them, and so does every configuration made of them.
#[derive(Debug, Clone)]
pub struct Roots(watch::Sender<Trusted>);

#[derive(Debug, Clone)]
struct Trusted {
    certificates: Arc<[CertificateDer<'static>]>,
    store: Arc<RootCertStore>,
}

/// What was trusted when a handshake began.
#[derive(Debug, Clone)]
pub struct Guard {
    before: Trusted,
    changes: watch::Receiver<Trusted>,
    world: World,
}

/// A connection that breaks after its authority was withdrawn.
pub struct Guarded<S> {
    stream: S,
    /// `None` once it has ended.
    withdrawn: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    is_busy: Arc<AtomicBool>,
}

impl Roots {
    /// Trusts each of the certificates as an authority.
    ///
    /// # Errors
    /// [`TlsError::Root`].
    pub fn new<'a>(
        certificates: impl IntoIterator<Item = &'a CertificateDer<'static>>,
    ) -> Result<Self, TlsError> {
        Ok(Self(watch::Sender::new(Trusted::of(certificates)?)))
    }

    /// Trusts these in place of the present ones, from the next handshake on.
    ///
    /// # Errors
    /// [`TlsError::Root`], also when there are none. The present ones stay.
    pub fn replace<'a>(
        &self,
        certificates: impl IntoIterator<Item = &'a CertificateDer<'static>>,
    ) -> Result<(), TlsError> {
        let trusted = Trusted::of(certificates)?;
        if trusted.store.is_empty() {
            return Err(TlsError::Root(rustls::Error::NoCertificatesPresented));
        }
        if trusted.certificates != self.certificates() {
            self.0.send_replace(trusted);
        }
        Ok(())
    }

    /// What is trusted at present.
    #[must_use]
    pub fn certificates(&self) -> Arc<[CertificateDer<'static>]> {
        self.0.borrow().certificates.clone()
    }

    pub(crate) fn store(&self) -> Arc<RootCertStore> {
        self.0.borrow().store.clone()
    }

    /// Whether a client's chain is valid at this time.
    pub(crate) fn vouches(&self, chain: &[CertificateDer<'static>], at: Timestamp) -> bool {
        self.0.borrow().vouches(chain, at)
    }

    /// Take it before the handshake, so that no change passes unseen.
    pub(crate) fn guard(&self, world: &World) -> Guard {
        let mut changes = self.0.subscribe();
        let before = changes.borrow_and_update().clone();
        Guard {
            before,
            changes,
            world: world.clone(),
        }
    }
}

impl Trusted {
    fn of<'a>(
        certificates: impl IntoIterator<Item = &'a CertificateDer<'static>>,
    ) -> Result<Self, TlsError> {
        let certificates: Arc<[_]> = certificates.into_iter().cloned().collect();
        let mut store = RootCertStore::empty();
        for certificate in certificates.iter() {
            store.add(certificate.clone()).map_err(TlsError::Root)?;
        }
        Ok(Self {
            certificates,
            store: Arc::new(store),
        })
    }

    /// The signatures decide. Whoever has the old key can write any issuer's name into a chain.
    fn vouches(&self, chain: &[CertificateDer<'static>], at: Timestamp) -> bool {
        let seconds = u64::try_from(at.as_second()).unwrap_or(0);
        let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let verifier = WebPkiClientVerifier::builder_with_provider(self.store.clone(), provider());
        let found = verifier.build().ok().zip(chain.split_first());
        found.is_some_and(|(verifier, (own, others))| {
            verifier.verify_client_cert(own, others, now).is_ok()
        })
    }
}

impl Guard {
    /// Guards the connection of a client or a member that showed this chain. A connection without
    /// one ends with any withdrawal, because a token of the same generation may keep a watch open.
    pub fn around<S>(mut self, stream: S, chain: Vec<CertificateDer<'static>>) -> Guarded<S> {
        let is_busy = Arc::new(AtomicBool::new(true));
        let busy = is_busy.clone();
        let withdrawn = async move {
            self.withdrawal(&chain).await;
            // A request that is on its way gets its answer.
            let latest = Instant::now() + WITHDRAWN_LINGER;
            while busy.swap(false, Ordering::Relaxed) && Instant::now() < latest {
                sleep(WITHDRAWN_QUIET).await;
            }
        };
        Guarded {
            stream,
            withdrawn: Some(Box::pin(withdrawn)),
            is_busy,
        }
    }

    async fn withdrawal(&mut self, chain: &[CertificateDer<'static>]) {
        while self.changes.changed().await.is_ok() {
            let now = self.changes.borrow_and_update().clone();
            let mut before = self.before.certificates.iter();
            let is_less = before.any(|root| !now.certificates.contains(root));
            if is_less && !now.vouches(chain, self.world.now()) {
                return;
            }
            self.before = now;
        }
        std::future::pending().await
    }
}

impl<S> std::fmt::Debug for Guarded<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Guarded").finish_non_exhaustive()
    }
}

impl<S> Guarded<S> {
    /// Both directions look: a peer that only reads must not keep its connection.
    fn check(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if let Some(withdrawn) = &mut self.withdrawn
            && withdrawn.as_mut().poll(cx).is_pending()
        {
            return Ok(());
        }
        self.withdrawn = None;
        Err(io::Error::new(
            io::ErrorKind::ConnectionAborted,
            "the certificate authorities were replaced",
        ))
    }

    fn noted<T>(&self, polled: Poll<T>) -> Poll<T> {
        if polled.is_ready() {
            self.is_busy.store(true, Ordering::Relaxed);
        }
        polled
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Guarded<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(cx)?;
        let polled = Pin::new(&mut self.stream).poll_read(cx, buf);
        self.noted(polled)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Guarded<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check(cx)?;
        let polled = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.noted(polled)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::Authorities;
    use tokio::io::AsyncReadExt as _;

    #[tokio::test]
    async fn a_withdrawal_ends_all_connections_but_those_of_the_authority_that_stays() {
        let world = World::real();
        let [old, new] = [(); 2].map(|()| Authorities::generate(&world).unwrap().cluster);
        let roots = Roots::new([old.certificate(), new.certificate()]).unwrap();
        let chain =
            |of: &crate::ClusterAuthority| of.administrator(world.now()).unwrap().chain().to_vec();
        let [first, anonymous, stays] = [chain(&old), Vec::new(), chain(&new)].map(|chain| {
            let (ours, theirs) = tokio::io::duplex(1);
            let mut guarded = roots.guard(&world).around(ours, chain);
            (tokio::spawn(async move { guarded.read_u8().await }), theirs)
        });
        roots.replace([new.certificate()]).unwrap();
        for (read, _theirs) in [first, anonymous] {
            let error = read.await.unwrap().unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::ConnectionAborted);
        }
        let (read, mut theirs) = stays;
        tokio::io::AsyncWriteExt::write_u8(&mut theirs, 7)
            .await
            .unwrap();
        assert_eq!(read.await.unwrap().unwrap(), 7);
    }
}
