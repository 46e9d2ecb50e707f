//! exec and attach over SPDY, as client-go speaks them. The client opens one stream for each of the
//! command's, one for errors, and with a terminal one for its size. The command starts when all are
//! open.
//!
//! The versions are those of `k8s.io/kubelet/pkg/cri/streaming/remotecommand`: the third brings the
//! stream for sizes, and the fourth tells how a command ended as a Status.

use super::{Output, Wanted, last_words, output, resize};
use crate::error::VerbError;
use crate::limits::{SPDY_OPEN_TIMEOUT, TERMINAL_SIZE_BYTES, TUNNEL_FRAMES};
use crate::respond;
use crate::rest::spdy::{self, Decoder, Encoder, Frame};
use crate::rest::upgrade::{Connection, Receive};
use crate::rest::websocket::End;
use bytes::Bytes;
use pontoon_node_service::Tunnel;
use pontoon_wire::internal::node::v1 as wire;
use serde_json::Value;
use std::collections::BTreeMap;
use std::future::pending;
use tokio::sync::{mpsc, watch};
use wire::tunnel_frame::Frame as Carried;

/// A version of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version(u8);

pub(super) const VERSIONS: [(&str, Version); 4] = [
    ("v4.channel.k8s.io", Version(4)),
    ("v3.channel.k8s.io", Version(3)),
    ("v2.channel.k8s.io", Version(2)),
    ("channel.k8s.io", Version(1)),
];

/// What a stream is for. The stream for errors comes first: a client of the first version does not
/// wait for it once the others have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Error,
    Stdin,
    Stdout,
    Stderr,
    Resize,
}

const ROLES: [(&str, Role); 5] = [
    ("error", Role::Error),
    ("stdin", Role::Stdin),
    ("stdout", Role::Stdout),
    ("stderr", Role::Stderr),
    ("resize", Role::Resize),
];

/// The numbers of the streams that the client has opened.
type Opened = BTreeMap<Role, u32>;

/// Starts a command when the client has opened its streams, and carries it until it ends or either
/// side goes.
pub(super) async fn talk(
    connection: Connection,
    version: Version,
    wanted: Wanted,
    start: impl Future<Output = Result<Tunnel, VerbError>>,
) {
    let (out, messages) = mpsc::channel(TUNNEL_FRAMES);
    let (input, said) = mpsc::channel(TUNNEL_FRAMES);
    let (opened, known) = watch::channel(Opened::new());
    let streams = Streams {
        decoder: Decoder::default(),
        encoder: Encoder::default(),
        out: out.downgrade(),
        opened,
        input,
        sizes: Vec::new(),
    };
    let command = Command {
        version,
        wanted,
        opened: known,
        out,
    };
    // The conversation is complete when the command has dropped the way out.
    let running = async {
        Box::pin(command.run(start, said)).await;
        pending().await
    };
    Box::pin(connection.talk(messages, streams, running)).await;
}

/// The client's half of the streams.
struct Streams {
    decoder: Decoder,
    encoder: Encoder,
    out: mpsc::WeakSender<Bytes>,
    opened: watch::Sender<Opened>,
    input: mpsc::Sender<Carried>,
    /// The beginning of a size whose end is still to come.
    sizes: Vec<u8>,
}

impl Receive for Streams {
    async fn take(&mut self, content: Bytes) -> Result<(), End> {
        self.decoder.push(&content);
        let broken = |error: spdy::Malformed| End::Broken(error.to_string());
        while let Some(frame) = self.decoder.next().map_err(broken)? {
            match frame {
                Frame::Open {
                    stream,
                    headers,
                    last,
                } => {
                    self.open(stream, &headers).await;
                    self.data(stream, Bytes::new(), last).await?;
                }
                Frame::Data {
                    stream,
                    bytes,
                    last,
                } => self.data(stream, bytes, last).await?,
                Frame::Reset { stream } => self.data(stream, Bytes::new(), true).await?,
                Frame::Ping(number) => send(&self.out, spdy::ping(number)).await,
                Frame::GoAway => return Err(End::Complete),
            }
        }
        Ok(())
    }
}

/// What comes after the command's end is not answered.
async fn send(out: &mpsc::WeakSender<Bytes>, frame: Bytes) {
    if let Some(out) = out.upgrade() {
        let _ = out.send(frame).await;
    }
}

impl Streams {
    async fn open(&mut self, stream: u32, headers: &[(String, String)]) {
        let name = spdy::header(headers, "streamType");
        let role = ROLES.iter().find(|(known, _)| *known == name);
        let role = role.map(|(_, role)| *role).filter(|role| {
            let opened = self.opened.borrow();
            !opened.contains_key(role) && !opened.values().any(|other| *other == stream)
        });
        let Some(role) = role else {
            return send(&self.out, spdy::reset(stream)).await;
        };
        // The reply comes first: a client drops what it gets before.
        send(&self.out, self.encoder.reply(stream)).await;
        self.opened.send_modify(|opened| {
            opened.insert(role, stream);
        });
    }

    async fn data(&mut self, stream: u32, bytes: Bytes, last: bool) -> Result<(), End> {
        let is = |role| self.opened.borrow().get(&role) == Some(&stream);
        let mut frames = Vec::new();
        if is(Role::Stdin) {
            frames.extend((!bytes.is_empty()).then_some(Carried::Stdin(bytes)));
            frames.extend(last.then_some(Carried::StdinClosed(true)));
        } else if is(Role::Resize) {
            self.sizes.extend_from_slice(&bytes);
            frames.extend(newest_size(&mut self.sizes)?);
        }
        for frame in frames {
            // A command that has ended takes nothing more; its last words are on their way.
            let _ = self.input.send(frame).await;
        }
        Ok(())
    }
}

/// Takes the whole sizes out of what was received. They are JSON, one after the other.
fn newest_size(received: &mut Vec<u8>) -> Result<Option<Carried>, End> {
    let mut values = serde_json::Deserializer::from_slice(received).into_iter::<Value>();
    let sizes = values.by_ref().map_while(Result::ok);
    let newest = sizes.filter_map(|size| resize(&size)).last();
    let taken = values.byte_offset();
    received.drain(..taken);
    if received.len() > TERMINAL_SIZE_BYTES {
        return Err(End::Broken("a terminal's size cannot be read".to_owned()));
    }
    Ok(newest)
}

/// The command's half of the streams.
struct Command {
    version: Version,
    wanted: Wanted,
    opened: watch::Receiver<Opened>,
    out: mpsc::Sender<Bytes>,
}

impl Command {
    async fn run(
        mut self,
        start: impl Future<Output = Result<Tunnel, VerbError>>,
        said: mpsc::Receiver<Carried>,
    ) {
        let started = match self.await_streams().await {
            Ok(()) => start.await,
            Err(error) => Err(error),
        };
        let status = match started {
            Ok(tunnel) => self.carry(tunnel, said).await,
            Err(error) => respond::status(&error),
        };
        if let Some(words) = last_words(&status, self.version >= Version(4)) {
            self.write(Role::Error, words.as_bytes()).await;
        }
        let streams: Vec<u32> = self.opened.borrow().values().copied().collect();
        for stream in streams {
            let _ = self.out.send(spdy::data(stream, &[], true)).await;
        }
    }

    /// Kubelet only counts them, so a client works whose streams are others than it has asked for.
    async fn await_streams(&mut self) -> Result<(), VerbError> {
        let wanted = self.wanted;
        let resizes = wanted.tty && self.version >= Version(3);
        let all = [true, wanted.stdin, wanted.stdout, wanted.stderr, resizes];
        let count = all.into_iter().filter(|is_wanted| *is_wanted).count();
        let opened = self.opened.wait_for(|opened| opened.len() >= count);
        match tokio::time::timeout(SPDY_OPEN_TIMEOUT, opened).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(VerbError::BadRequest(format!(
                "timed out waiting for client to create streams: the request asks for {count}"
            ))),
        }
    }

    /// Gives the Status of the command's end.
    async fn carry(&self, tunnel: Tunnel, mut said: mpsc::Receiver<Carried>) -> Value {
        let (send, mut receive, _open) = tunnel.split();
        let up = async {
            while let Some(frame) = said.recv().await {
                if self.wanted.takes(&frame) {
                    let _ = send.send(wire::TunnelFrame { frame: Some(frame) }).await;
                }
            }
            pending().await
        };
        let down = async {
            loop {
                match output(&mut receive, self.wanted).await {
                    Output::Stdout(bytes) => self.write(Role::Stdout, &bytes).await,
                    Output::Stderr(bytes) => self.write(Role::Stderr, &bytes).await,
                    Output::Ended(status) => return status,
                }
            }
        };
        tokio::select! {
            status = down => status,
            never = up => never,
        }
    }

    async fn write(&self, role: Role, bytes: &[u8]) {
        let stream = self.opened.borrow().get(&role).copied();
        if let Some(stream) = stream {
            // What ends with the client need not be told to it.
            let _ = self.out.send(spdy::data(stream, bytes, false)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_however_frames_cut_them() {
        let size = |width, height| Some(Carried::Resize(wire::Resize { width, height }));
        let mut received = Vec::new();
        let mut take = |text: &str| {
            received.extend_from_slice(text.as_bytes());
            newest_size(&mut received).ok()
        };
        assert_eq!(take("{\"Width\":8"), Some(None));
        assert_eq!(take("0,\"Height\":24}\n{\"Wi"), Some(size(80, 24)));
        let two = "dth\":1,\"Height\":2}\n{\"Width\":3,\"Height\":4}\n";
        assert_eq!(take(two), Some(size(3, 4)));
        assert_eq!(take(&"?".repeat(TERMINAL_SIZE_BYTES + 1)), None);
    }
}
