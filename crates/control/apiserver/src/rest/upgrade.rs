//! The switch from HTTP for exec, attach and port-forward, to WebSocket or to SPDY, and the loop
//! that carries bytes over either.
//!
//! The headers of the switch to SPDY are those of `k8s.io/apimachinery/pkg/util/httpstream`. What
//! the bytes mean is each stream's own matter.

use super::answer::Answer;
use super::websocket::{self, End, Socket, listed};
use crate::error::VerbError;
use crate::limits::{SPDY_CLOSE_TIMEOUT, SPDY_IDLE_TIMEOUT, SPDY_READ_BYTES};
use crate::request::Target;
use bytes::{Bytes, BytesMut};
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt as _, StreamExt as _};
use http::header::{CONNECTION, UPGRADE};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;

const SPDY: &str = "SPDY/3.1";
const PROTOCOL: HeaderName = HeaderName::from_static("x-stream-protocol-version");

/// A client's wish to switch.
pub(super) enum Handshake {
    WebSocket(websocket::Handshake),
    Spdy(SpdyHandshake),
}

/// A client's wish to switch to SPDY.
pub(super) struct SpdyHandshake {
    upgrade: OnUpgrade,
    offered: Vec<String>,
}

/// An open connection.
pub(super) enum Connection {
    WebSocket(Box<Socket>),
    Spdy(TokioIo<Upgraded>),
}

/// What takes a client's bytes apart.
pub(super) trait Receive {
    /// Takes the content of a message, or the next bytes of SPDY.
    ///
    /// # Errors
    /// How the conversation ends with it.
    fn take(&mut self, content: Bytes) -> impl Future<Output = Result<(), End>> + Send;

    /// Whether it carries nothing, so that a client that is silent for long may be sent away.
    fn is_idle(&self) -> bool {
        false
    }
}

impl Handshake {
    /// Reads the request's headers.
    ///
    /// # Errors
    /// 400 when they ask for neither protocol, or the connection cannot switch.
    pub(super) fn read(method: &Method, parts: &mut Parts) -> Result<Self, VerbError> {
        if method == Method::GET && websocket::is_asked(&parts.headers) {
            return websocket::Handshake::read(parts).map(Self::WebSocket);
        }
        if !websocket::asks_for(&parts.headers, SPDY) {
            return Err(VerbError::BadRequest("Upgrade request required".into()));
        }
        let bad = |why: &str| VerbError::BadRequest(format!("unable to upgrade: {why}"));
        let offered: Vec<String> = listed(&parts.headers, PROTOCOL)
            .map(str::to_owned)
            .collect();
        if offered.is_empty() {
            return Err(bad("X-Stream-Protocol-Version is required"));
        }
        let upgrade = parts.extensions.remove::<OnUpgrade>();
        Ok(Self::Spdy(SpdyHandshake {
            upgrade: upgrade.ok_or_else(|| bad("it needs HTTP/1.1"))?,
            offered,
        }))
    }
}

impl SpdyHandshake {
    /// The first protocol offered that is known here.
    ///
    /// # Errors
    /// 403 when there is none, as in Kubernetes.
    pub(super) fn choose<P: Copy>(
        &self,
        target: &Target,
        known: &[(&'static str, P)],
    ) -> Result<(&'static str, P), VerbError> {
        let mut offered = self.offered.iter();
        let found = offered.find_map(|offered| known.iter().find(|(name, _)| name == offered));
        found.copied().ok_or_else(|| {
            let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
            target.forbidden(format!(
                "unable to upgrade: unable to negotiate protocol: client supports [{}], server accepts [{}]",
                self.offered.join(" "),
                names.join(" ")
            ))
        })
    }

    /// Agrees to the switch, and talks once it is done.
    pub(super) fn accept<F>(
        self,
        protocol: &'static str,
        talk: impl FnOnce(Connection) -> F + Send + 'static,
    ) -> Answer
    where
        F: Future<Output = ()> + Send,
    {
        let mut headers = HeaderMap::new();
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(UPGRADE, HeaderValue::from_static(SPDY));
        headers.insert(PROTOCOL, HeaderValue::from_static(protocol));
        tokio::spawn(async move {
            match self.upgrade.await {
                Ok(upgraded) => talk(Connection::Spdy(TokioIo::new(upgraded))).await,
                Err(error) => tracing::debug!(%error, "a client did not switch to SPDY"),
            }
        });
        Answer::switching(headers)
    }
}

impl Connection {
    /// Sends `messages` and hands on what the client says, until there are no more messages, the
    /// client goes, or `stop` comes.
    pub(super) async fn talk(
        self,
        mut messages: mpsc::Receiver<Bytes>,
        mut receive: impl Receive,
        stop: impl Future<Output = End>,
    ) {
        let (mut writer, mut reader) = self.split();
        let down = async {
            while let Some(message) = messages.recv().await {
                writer.send(message).await?;
            }
            Some(End::Complete)
        };
        let up = async {
            loop {
                let end = match timeout(SPDY_IDLE_TIMEOUT, reader.next()).await {
                    Ok(content) => receive.take(content?).await.err(),
                    Err(_) => receive
                        .is_idle()
                        .then(|| End::Broken("the connection was not used".to_owned())),
                };
                if end.is_some() {
                    return end;
                }
            }
        };
        let end = tokio::select! {
            end = down => end,
            end = up => end,
            end = stop => Some(end),
        };
        // What they carry ends before the goodbye, which may take long.
        drop((messages, receive));
        if let Some(end) = end {
            close(writer, reader, end).await;
        }
    }

    fn split(self) -> (Writer, Reader) {
        match self {
            Self::WebSocket(socket) => {
                let (sink, stream) = (*socket).split();
                (Writer::WebSocket(sink), Reader::WebSocket(stream))
            }
            Self::Spdy(io) => {
                let (read, write) = tokio::io::split(io);
                (Writer::Spdy(write), Reader::Spdy(read))
            }
        }
    }
}

enum Writer {
    WebSocket(SplitSink<Socket, Message>),
    Spdy(WriteHalf<TokioIo<Upgraded>>),
}

enum Reader {
    WebSocket(SplitStream<Socket>),
    Spdy(ReadHalf<TokioIo<Upgraded>>),
}

impl Writer {
    /// `None` when the client is gone.
    async fn send(&mut self, bytes: Bytes) -> Option<()> {
        match self {
            Self::WebSocket(sink) => sink.send(Message::Binary(bytes)).await.ok(),
            Self::Spdy(io) => {
                io.write_all(&bytes).await.ok()?;
                io.flush().await.ok()
            }
        }
    }
}

impl Reader {
    /// `None` when the client is gone.
    async fn next(&mut self) -> Option<Bytes> {
        match self {
            Self::WebSocket(stream) => loop {
                if let Message::Binary(content) = stream.next().await?.ok()? {
                    return Some(content);
                }
            },
            Self::Spdy(io) => {
                let mut bytes = BytesMut::with_capacity(SPDY_READ_BYTES);
                let count = io.read_buf(&mut bytes).await.ok()?;
                (count > 0).then(|| bytes.freeze())
            }
        }
    }
}

/// Ends this half, and reads on until the client has ended its own: to drop the connection while
/// something of the client's is on its way would reset it, and lose what the client has not read
/// yet.
async fn close(writer: Writer, reader: Reader, end: End) {
    match (writer, reader) {
        (Writer::WebSocket(sink), Reader::WebSocket(stream)) => {
            if let Ok(socket) = sink.reunite(stream) {
                websocket::close(socket, end).await;
            }
        }
        (Writer::Spdy(mut io), mut reader) => {
            if let End::Broken(why) = end {
                return tracing::debug!(why, "a connection of SPDY is closed");
            }
            let goodbye = async {
                if io.shutdown().await.is_ok() {
                    while reader.next().await.is_some() {}
                }
            };
            let _ = timeout(SPDY_CLOSE_TIMEOUT, goodbye).await;
        }
        (Writer::WebSocket(_), Reader::Spdy(_)) => {}
    }
}
