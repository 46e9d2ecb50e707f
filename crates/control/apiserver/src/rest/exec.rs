//! exec and attach. Over WebSocket, as kubectl speaks them, each message begins with the number of
//! its channel. `streams.rs` has them over SPDY.
//!
//! The subprotocols are `channel.k8s.io` and its later versions: version 4 tells how a command
//! ended as a Status, version 5 lets the client close a channel. The commands themselves run
//! through the node's tunnels, as those over gRPC do.

mod streams;

use super::Asked;
use super::answer::Answer;
use super::query::Query;
use super::upgrade::Handshake;
use super::websocket::{self, End, Socket, channelled};
use crate::error::{VerbError, bad_request};
use crate::gates::WatchPermit;
use crate::request::{Freshness, Target, Verb};
use crate::respond;
use crate::server::ApiServer;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::{SinkExt as _, StreamExt as _};
use pontoon_node_service::{ExecOptions, Tunnel};
use pontoon_state::Object;
use pontoon_wire::internal::node::v1 as wire;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::{self, Message};
use wire::tunnel_frame::Frame;

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const ERROR: u8 = 3;
const RESIZE: u8 = 4;
/// Followed by the number of a channel that the client closes; version 5 only.
const CLOSE: u8 = 255;

/// How messages are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Dialect {
    /// Binary messages; otherwise text, with a digit for the channel and base64 behind it.
    binary: bool,
    /// Whether the end of a command is told as a Status; otherwise errors alone, as text.
    status: bool,
    /// Whether the client may close a channel.
    closes: bool,
}

const fn dialect(binary: bool, status: bool, closes: bool) -> Dialect {
    Dialect {
        binary,
        status,
        closes,
    }
}

/// What a client gets that offers no subprotocol.
const PLAIN: Dialect = dialect(true, false, false);

const DIALECTS: [(&str, Dialect); 5] = [
    ("v5.channel.k8s.io", dialect(true, true, true)),
    ("v4.channel.k8s.io", dialect(true, true, false)),
    ("v4.base64.channel.k8s.io", dialect(false, true, false)),
    ("channel.k8s.io", PLAIN),
    ("base64.channel.k8s.io", dialect(false, false, false)),
];

/// A request to reach into a pod that may do so, and can switch protocols.
pub(super) struct Entered {
    pub(super) permit: WatchPermit,
    pub(super) pod: Arc<Object>,
    /// 400 for a request that cannot switch. Every other reason comes before this error:
    /// after a refusal kubectl asks again over SPDY, and shows only the second answer.
    pub(super) handshake: Result<Handshake, VerbError>,
}

/// Looks up the pod for a caller who may use this subresource of it.
///
/// # Errors
/// 403, 404.
pub(super) async fn enter(
    server: &Arc<ApiServer>,
    mut asked: Asked,
    target: &Target,
) -> Result<Entered, VerbError> {
    let (verbs, caller) = (&server.verbs, &asked.caller);
    let permit = server.gates.watch(&caller.identity)?;
    // What the method is does not matter: it changes what runs in the pod.
    verbs.permit_verb(caller, Verb::Create, target).await?;
    let pod = verbs.get_unchecked(target, Freshness::Newest).await?;
    if target.subresource == "portforward" {
        verbs.admit_connection(caller, target, json!({})).await?;
    }
    Ok(Entered {
        permit,
        pod,
        handshake: Handshake::read(&asked.method, &mut asked.parts),
    })
}

/// Which of the command's streams the client wants.
#[derive(Debug, Clone, Copy)]
struct Wanted {
    stdin: bool,
    stdout: bool,
    stderr: bool,
    tty: bool,
}

impl Wanted {
    /// Whether what a client says goes on to the node.
    const fn takes(self, frame: &Frame) -> bool {
        self.stdin || !matches!(frame, Frame::Stdin(_) | Frame::StdinClosed(_))
    }
}

/// Serves exec or attach.
///
/// # Errors
/// As exec over gRPC; 400 for a request that cannot switch protocols, or that wants none of the
/// streams.
pub(super) async fn answer(
    server: &Arc<ApiServer>,
    asked: Asked,
    target: &Target,
    query: &Query,
) -> Result<Answer, VerbError> {
    let caller = asked.caller.clone();
    let Entered {
        permit,
        pod,
        handshake,
    } = enter(server, asked, target).await?;
    let tty = query.flag("tty");
    let wanted = Wanted {
        stdin: query.flag("stdin"),
        stdout: query.flag("stdout"),
        // A terminal has one stream.
        stderr: query.flag("stderr") && !tty,
        tty,
    };
    let options = ExecOptions {
        container: query.get("container").unwrap_or("").to_owned(),
        command: query.all("command").map(str::to_owned).collect(),
        stdin: wanted.stdin,
        tty,
    };
    let options = server
        .verbs
        .admit_exec(&caller, target, options, None)
        .await?;
    let nodes = server.nodes.used_by(&caller.identity);
    // Over SPDY the command starts after the switch, when an error can have no code of HTTP.
    if !matches!(handshake, Ok(Handshake::WebSocket(_))) {
        nodes.check_entry(&pod, Some(&options.container)).await?;
    }
    let handshake = handshake?;
    if !(wanted.stdin || wanted.stdout || wanted.stderr) {
        return Err(bad_request(
            "you must specify at least 1 of stdin, stdout, stderr",
        ));
    }
    let attaches = target.subresource == "attach";
    let start = Box::pin(async move {
        if attaches {
            nodes.attach(&pod, options).await
        } else {
            nodes.exec(&pod, options).await
        }
    });
    match handshake {
        Handshake::WebSocket(handshake) => {
            let chosen = handshake.choose(&DIALECTS)?;
            let tunnel = start.await?;
            let (name, dialect) = chosen.map_or((None, PLAIN), |(name, it)| (Some(name), it));
            Ok(handshake.accept(name.as_deref(), move |socket| {
                talk(socket, tunnel, dialect, wanted, permit)
            }))
        }
        Handshake::Spdy(handshake) => {
            let (name, version) = handshake.choose(target, &streams::VERSIONS)?;
            Ok(handshake.accept(name, move |connection| async move {
                let _permit = permit;
                streams::talk(connection, version, wanted, start).await;
            }))
        }
    }
}

impl Dialect {
    fn write(self, channel: u8, bytes: &[u8]) -> Message {
        if self.binary {
            return Message::Binary(channelled(channel, bytes));
        }
        let mut text = String::from(char::from(b'0' + channel));
        STANDARD.encode_string(bytes, &mut text);
        Message::text(text)
    }

    /// What a client's message means for the node; `None` for nothing.
    fn read(self, message: Message) -> Option<Frame> {
        let mut bytes = match message {
            Message::Binary(bytes) => bytes,
            Message::Text(text) => text.into(),
            _ => return None,
        };
        if bytes.is_empty() {
            return None;
        }
        let first = bytes.split_to(1)[0];
        if self.closes && first == CLOSE {
            return (*bytes == [STDIN]).then_some(Frame::StdinClosed(true));
        }
        let (channel, bytes) = if self.binary {
            (first, bytes)
        } else {
            let decoded = STANDARD.decode(&bytes).ok()?;
            (first.wrapping_sub(b'0'), Bytes::from(decoded))
        };
        match channel {
            STDIN => Some(Frame::Stdin(bytes)),
            RESIZE => resize(&serde_json::from_slice(&bytes).ok()?),
            _ => None,
        }
    }
}

/// A terminal's size, as clients write it.
fn resize(size: &Value) -> Option<Frame> {
    let side = |name: &str| u32::try_from(size[name].as_u64()?).ok();
    Some(Frame::Resize(wire::Resize {
        width: side("Width")?,
        height: side("Height")?,
    }))
}

/// What tells how a command ended: the whole Status, or in older protocols an error's text alone.
fn last_words(status: &Value, is_whole: bool) -> Option<String> {
    if is_whole {
        return Some(status.to_string());
    }
    status["message"].as_str().map(str::to_owned)
}

/// What a command says.
enum Output {
    Stdout(Bytes),
    Stderr(Bytes),
    /// With the Status of its end.
    Ended(Value),
}

/// The next thing of a command that the client wants.
async fn output(receive: &mut mpsc::Receiver<wire::TunnelFrame>, wanted: Wanted) -> Output {
    let error = loop {
        match receive.recv().await.and_then(|frame| frame.frame) {
            Some(Frame::Stdout(bytes)) if wanted.stdout => return Output::Stdout(bytes),
            Some(Frame::Stderr(bytes)) if wanted.stderr => return Output::Stderr(bytes),
            Some(Frame::ExitCode(code)) => return Output::Ended(exited(code)),
            Some(Frame::Error(error)) => break VerbError::Internal(error),
            Some(Frame::Lost(why)) => break VerbError::Unavailable(why),
            Some(_) => {}
            None => break VerbError::Unavailable("the node's end of the stream broke off".into()),
        }
    };
    Output::Ended(respond::status(&error))
}

/// The Status of a command that ended with this code.
fn exited(code: i32) -> Value {
    if code == 0 {
        return json!({"metadata": {}, "status": "Success"});
    }
    json!({
        "metadata": {}, "status": "Failure", "reason": "NonZeroExitCode",
        "message": format!("command terminated with non-zero exit code: exit status {code}"),
        "details": {"causes": [{"reason": "ExitCode", "message": code.to_string()}]},
    })
}

/// Carries one command until it ends, or either side goes.
async fn talk(
    socket: Socket,
    tunnel: Tunnel,
    dialect: Dialect,
    wanted: Wanted,
    _permit: WatchPermit,
) {
    let (send, mut receive, _open) = tunnel.split();
    let (mut sink, mut received) = socket.split();
    let down = async {
        // An empty message says that the connection stands.
        let first = match wanted {
            Wanted { stdout: true, .. } => STDOUT,
            Wanted { stderr: true, .. } => STDERR,
            _ => ERROR,
        };
        sink.send(dialect.write(first, &[])).await?;
        let status = loop {
            match output(&mut receive, wanted).await {
                Output::Stdout(bytes) => sink.send(dialect.write(STDOUT, &bytes)).await?,
                Output::Stderr(bytes) => sink.send(dialect.write(STDERR, &bytes)).await?,
                Output::Ended(status) => break status,
            }
        };
        if let Some(words) = last_words(&status, dialect.status) {
            sink.send(dialect.write(ERROR, words.as_bytes())).await?;
        }
        Ok::<_, tungstenite::Error>(())
    };
    let up = async {
        while let Some(Ok(message)) = received.next().await {
            let Some(frame) = dialect.read(message).filter(|frame| wanted.takes(frame)) else {
                continue;
            };
            // A command that has ended takes nothing more; its last words are on their way.
            let frame = wire::TunnelFrame { frame: Some(frame) };
            let _ = send.send(frame).await;
        }
    };
    let said = tokio::select! {
        said = down => said.is_ok(),
        () = up => false,
    };
    if said && let Ok(socket) = sink.reunite(received) {
        websocket::close(socket, End::Complete).await;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_message_is_the_number_of_its_channel_and_its_bytes() {
        let (binary, text) = (DIALECTS[0].1, DIALECTS[2].1);
        assert_eq!(
            binary.write(STDOUT, b"hi"),
            Message::Binary("\x01hi".into())
        );
        assert_eq!(text.write(STDOUT, b"hi"), Message::text("1aGk="));
        let stdin = Some(Frame::Stdin("hi".into()));
        assert_eq!(binary.read(Message::Binary("\0hi".into())), stdin);
        assert_eq!(text.read(Message::text("0aGk=")), stdin);
        let close = Message::Binary(Bytes::from_static(&[CLOSE, STDIN]));
        assert_eq!(binary.read(close.clone()), Some(Frame::StdinClosed(true)));
        assert_eq!(
            DIALECTS[1].1.read(close),
            None,
            "version 4 knows no such signal"
        );
        let resize = Message::Binary("\x04{\"Width\":80,\"Height\":24}".into());
        let size = wire::Resize {
            width: 80,
            height: 24,
        };
        assert_eq!(binary.read(resize), Some(Frame::Resize(size)));
        assert_eq!(binary.read(Message::Binary(Bytes::new())), None);
    }
}
