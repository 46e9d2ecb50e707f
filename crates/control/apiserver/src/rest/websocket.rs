//! WebSocket (RFC 6455): the switch from HTTP, and sending until either side ends it.
//!
//! What messages mean is each stream's own matter. Frames, masks and pings are `tungstenite`'s.

use super::answer::Answer;
use crate::error::{VerbError, bad_request};
use crate::limits::{WEBSOCKET_CLOSE_TIMEOUT, WEBSOCKET_MESSAGE_BYTES};
use futures::{SinkExt as _, StreamExt as _};
use http::header::{
    CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{
    CloseFrame, Role, WebSocketConfig, frame::coding::CloseCode,
};
use tokio_tungstenite::tungstenite::{self, Message};

/// An open connection.
pub(super) type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// A client's wish to switch.
pub(super) struct Handshake {
    upgrade: OnUpgrade,
    accept: HeaderValue,
    offered: Vec<String>,
}

/// The items of a header that is a list.
pub(super) fn listed(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter();
    values
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .map(str::trim)
        .filter(|value| !value.is_empty())
}

/// Whether a request asks to switch to a protocol, as Kubernetes tells it.
pub(super) fn asks_for(headers: &HeaderMap, protocol: &str) -> bool {
    let has = |name, token: &str| listed(headers, name).any(|it| it.eq_ignore_ascii_case(token));
    has(UPGRADE, protocol) && has(CONNECTION, "upgrade")
}

/// Whether a request asks for a WebSocket.
pub(super) fn is_asked(headers: &HeaderMap) -> bool {
    asks_for(headers, "websocket")
}

impl Handshake {
    /// Reads the request's headers.
    ///
    /// # Errors
    /// 400 when they are not those of a WebSocket client, or the connection cannot switch.
    pub(super) fn read(parts: &mut Parts) -> Result<Self, VerbError> {
        let bad = |why: &str| bad_request(format!("unable to upgrade to WebSocket: {why}"));
        let version = parts.headers.get(SEC_WEBSOCKET_VERSION);
        if version.is_none_or(|version| version != "13") {
            return Err(bad("Sec-WebSocket-Version must be 13"));
        }
        let key = parts.headers.get(SEC_WEBSOCKET_KEY);
        let key = key.ok_or_else(|| bad("Sec-WebSocket-Key is missing"))?;
        let accept = HeaderValue::try_from(derive_accept_key(key.as_bytes()))
            .map_err(|_| bad("Sec-WebSocket-Key cannot be used"))?;
        let offered = listed(&parts.headers, SEC_WEBSOCKET_PROTOCOL);
        let offered = offered.map(str::to_owned).collect();
        let upgrade = parts.extensions.remove::<OnUpgrade>();
        Ok(Self {
            upgrade: upgrade.ok_or_else(|| bad("it needs HTTP/1.1"))?,
            accept,
            offered,
        })
    }

    /// The subprotocols that the client offers, the one it likes best first.
    pub(super) fn offered(&self) -> &[String] {
        &self.offered
    }

    /// The first subprotocol offered that is known here; `None` when none is offered.
    ///
    /// # Errors
    /// 400 when none of those offered is known.
    pub(super) fn choose<P: Copy>(
        &self,
        known: &[(&str, P)],
    ) -> Result<Option<(String, P)>, VerbError> {
        if self.offered.is_empty() {
            return Ok(None);
        }
        let mut found = self.offered.iter().filter_map(|offered| {
            let known = known.iter().find(|(name, _)| name == offered)?;
            Some((offered.clone(), known.1))
        });
        found.next().map(Some).ok_or_else(|| {
            let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
            bad_request(format!(
                "unable to upgrade to WebSocket: it offers the subprotocols [{}], and one of [{}] is needed",
                self.offered.join(", "),
                names.join(", ")
            ))
        })
    }

    /// Agrees to the switch, and talks once it is done.
    pub(super) fn accept<F>(
        self,
        protocol: Option<&str>,
        talk: impl FnOnce(Socket) -> F + Send + 'static,
    ) -> Answer
    where
        F: Future<Output = ()> + Send,
    {
        let mut headers = HeaderMap::new();
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(SEC_WEBSOCKET_ACCEPT, self.accept);
        if let Some(protocol) = protocol.and_then(|protocol| HeaderValue::try_from(protocol).ok()) {
            headers.insert(SEC_WEBSOCKET_PROTOCOL, protocol);
        }
        tokio::spawn(async move {
            match self.upgrade.await {
                Ok(upgraded) => {
                    let config = WebSocketConfig::default()
                        .max_message_size(Some(WEBSOCKET_MESSAGE_BYTES))
                        .max_frame_size(Some(WEBSOCKET_MESSAGE_BYTES));
                    let io = TokioIo::new(upgraded);
                    talk(WebSocketStream::from_raw_socket(io, Role::Server, Some(config)).await)
                        .await;
                }
                Err(error) => tracing::debug!(%error, "a client did not switch to WebSocket"),
            }
        });
        Answer::switching(headers)
    }
}

/// A message of Kubernetes' subprotocols with channels.
pub(super) fn channelled(channel: u8, bytes: &[u8]) -> bytes::Bytes {
    [&[channel], bytes].concat().into()
}

/// How a conversation ends.
pub(super) enum End {
    /// Everything was said.
    Complete,
    /// It broke off, and why.
    Broken(String),
}

impl End {
    fn frame(self) -> CloseFrame {
        let (code, reason) = match self {
            Self::Complete => (CloseCode::Normal, String::new()),
            Self::Broken(why) => (CloseCode::Error, why),
        };
        // A close frame has room for 123 bytes of reason.
        let end = reason.floor_char_boundary(123);
        CloseFrame {
            code,
            reason: reason[..end].into(),
        }
    }
}

/// Says goodbye, and reads on until the client has said the same: to drop the connection while
/// something of the client's is on its way would reset it, and lose what the client has not read
/// yet.
pub(super) async fn close(mut socket: Socket, end: End) {
    let goodbye = async {
        if socket.close(Some(end.frame())).await.is_ok() {
            while let Some(Ok(_)) = socket.next().await {}
        }
    };
    let _ = tokio::time::timeout(WEBSOCKET_CLOSE_TIMEOUT, goodbye).await;
}

/// Sends messages until there are no more or the client goes; what the client says is ignored.
pub(super) async fn tell(
    mut socket: Socket,
    messages: impl futures::Stream<Item = Result<Message, String>> + Send,
) {
    let (mut sink, mut received) = socket.split();
    let telling = async {
        let mut messages = std::pin::pin!(messages);
        while let Some(message) = messages.next().await {
            match message {
                Ok(message) => sink.send(message).await?,
                Err(why) => return Ok(End::Broken(why)),
            }
        }
        Ok::<_, tungstenite::Error>(End::Complete)
    };
    let end = tokio::select! {
        end = telling => end.ok(),
        () = async { while let Some(Ok(_)) = received.next().await {} } => None,
    };
    if let Some(end) = end
        && let Ok(whole) = sink.reunite(received)
    {
        socket = whole;
        close(socket, end).await;
    }
}
