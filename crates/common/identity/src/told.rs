//! Explains a refused client certificate. The server lets the client read the TLS alert, and the
//! client turns the alert into a message.
//!
//! In TLS 1.3 the server verifies that certificate when the client's handshake is over already: the alert comes with the first
//! bytes that are read, to code that knows nothing of certificates.

use crate::{Port, Refusal, tls};
use arc_swap::ArcSwapOption;
use jiff::Timestamp;
use rustls::ClientConfig;
use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::sync::watch;

/// How to tell, and what was told last. A clone shares it.
#[derive(Debug, Clone)]
pub struct Telling {
    config: Arc<ClientConfig>,
    port: Port,
    last: Arc<ArcSwapOption<String>>,
    replaced: watch::Sender<Option<Refusal>>,
}

impl Telling {
    /// Of connections to `port` that are made with `config`.
    #[must_use]
    pub fn new(config: Arc<ClientConfig>, port: Port) -> Self {
        Self {
            config,
            port,
            last: Arc::default(),
            replaced: watch::Sender::new(None),
        }
    }

    /// Why the last connection was refused, if nothing came over another since. A protocol above may be told of a refusal before it has
    /// asked anything, and knows only that the connection is gone.
    #[must_use]
    pub fn last(&self) -> Option<String> {
        self.last.load().as_deref().cloned()
    }

    /// Waits until a server says that another machine has taken this node's name.
    pub async fn replaced(&self) -> Refusal {
        let mut told = self.replaced.subscribe();
        loop {
            if let Some(refusal) = told.borrow_and_update().clone() {
                return refusal;
            }
            // The sender is ours, so the channel stays open.
            let _ = told.changed().await;
        }
    }

    /// As [`Telling::words`], when the server has proved who it is.
    fn words_of_server(&self, error: io::Error) -> io::Error {
        let Some(refusal) = Refusal::replaced(&error, tls::own(&self.config).as_ref()) else {
            return self.words(error);
        };
        self.last.store(Some(Arc::new(refusal.to_string())));
        self.replaced.send_replace(Some(refusal.clone()));
        refusal.into()
    }

    /// An error of the connection, in words where it has to do with certificates.
    #[must_use]
    pub fn words(&self, error: io::Error) -> io::Error {
        let own = tls::own(&self.config);
        // The time that this side judges the other's certificate by.
        let seconds = self.config.time_provider.current_time();
        let now = seconds.and_then(|now| i64::try_from(now.as_secs()).ok());
        let now = now.and_then(|now| Timestamp::from_second(now).ok());
        match Refusal::dialling(&error, own.as_ref(), self.port, now.unwrap_or_default()) {
            Some(refusal) => {
                self.last.store(Some(Arc::new(refusal.to_string())));
                refusal.into()
            }
            None => error,
        }
    }
}

/// A connection whose refusal is told in words.
#[derive(Debug)]
pub struct Told<S> {
    stream: S,
    telling: Telling,
    /// Whether anything came: the other side has accepted us then.
    heard: bool,
}

impl<S> Told<S> {
    /// On a connection whose handshake is over.
    pub const fn new(stream: S, telling: Telling) -> Self {
        Self {
            stream,
            telling,
            heard: false,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Told<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        if !self.heard && buf.filled().len() > before {
            self.heard = true;
            self.telling.last.store(None);
        }
        read.map_err(|error| self.telling.words_of_server(error))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Told<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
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
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

/// How long the other side may take to read why it is refused.
const FAREWELL_TIMEOUT: Duration = Duration::from_secs(1);

/// How much is read of what it still sends, in bytes.
const FAREWELL_BYTES: u64 = 256 << 10;

/// Ends a connection whose handshake failed so that the other side gets the alert: with unread bytes of its own on the way, closing at once
/// would reset the connection and throw the alert away.
pub async fn farewell(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let end = async {
        stream.shutdown().await?;
        let mut rest = stream.take(FAREWELL_BYTES);
        tokio::io::copy(&mut rest, &mut tokio::io::sink()).await
    };
    // What comes of it no longer matters.
    let _ = tokio::time::timeout(FAREWELL_TIMEOUT, end).await;
}
