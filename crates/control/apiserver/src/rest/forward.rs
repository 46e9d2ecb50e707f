//! port-forward, in two ways. Either way a connection has two streams: one for its
//! bytes, and one for the error that ends it. The bytes go through the node's tunnels, as those
//! over gRPC do.
//!
//! client-go speaks SPDY, by itself or inside WebSocket, and opens two streams for each connection.
//! Others, such as kube-rs, name ports in the request and get one connection to each: a message
//! begins with the number of its channel, 2N or 2N + 1 for port N of the request.

use super::Asked;
use super::answer::Answer;
use super::exec::{Entered, enter};
use super::query::Query;
use super::spdy::{self, Decoder, Encoder, Frame};
use super::upgrade::{Connection, Handshake, Receive};
use super::websocket::{End, channelled};
use crate::error::VerbError;
use crate::limits::{TUNNEL_FRAMES, TUNNELS_PER_NODE};
use crate::request::Target;
use crate::server::ApiServer;
use bytes::{Buf as _, Bytes};
use pontoon_node_service::{NodeService, Tunnel};
use pontoon_state::Object;
use pontoon_wire::internal::node::v1 as wire;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::mpsc;
use wire::tunnel_frame::Frame as Carried;

/// What a client speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dialect {
    Spdy,
    Channels,
}

const DIALECTS: [(&str, Dialect); 2] = [
    ("SPDY/3.1+portforward.k8s.io", Dialect::Spdy),
    ("v4.channel.k8s.io", Dialect::Channels),
];

/// What is spoken over SPDY without WebSocket.
const OVER_SPDY: [(&str, Dialect); 1] = [("portforward.k8s.io", Dialect::Spdy)];

/// Ports of one request at most: their channels are numbered with one byte.
const PORTS: usize = 64;

/// Serves a port-forward.
///
/// # Errors
/// As port-forward over gRPC; 400 for a subprotocol that is not known, or ports that are none.
pub(super) async fn answer(
    server: &Arc<ApiServer>,
    asked: Asked,
    target: &Target,
    query: &Query,
) -> Result<Answer, VerbError> {
    let nodes = server.nodes.used_by(&asked.caller.identity);
    let Entered {
        permit,
        pod,
        handshake,
    } = enter(server, asked, target).await?;
    if handshake.is_err() {
        nodes.check_entry(&pod, None).await?;
    }
    let handshake = handshake?;
    nodes.check_forward(&pod)?;
    let server = server.clone();
    let talk = move |connection, dialect, ports: Vec<u16>| async move {
        let _permit = permit;
        let (out, messages) = mpsc::channel(TUNNEL_FRAMES);
        let client = Client { nodes, pod, out };
        let stop = async {
            server.stopping.cancelled().await;
            End::Broken("the server is stopping".to_owned())
        };
        match dialect {
            Dialect::Spdy => {
                let streams = SpdyStreams::new(client);
                Box::pin(Connection::talk(connection, messages, streams, stop)).await;
            }
            Dialect::Channels => {
                let channels = Channels::open(&client, &ports);
                // The connections hold the way out from here on: it ends with the last of them.
                drop(client);
                Box::pin(Connection::talk(connection, messages, channels, stop)).await;
            }
        }
    };
    match handshake {
        Handshake::Spdy(handshake) => {
            let (name, dialect) = handshake.choose(target, &OVER_SPDY)?;
            Ok(handshake.accept(name, move |spdy| talk(spdy, dialect, Vec::new())))
        }
        Handshake::WebSocket(handshake) => {
            let (name, dialect) = match handshake.choose(&DIALECTS)? {
                Some((name, dialect)) => (Some(name), dialect),
                None => (None, Dialect::Channels),
            };
            let ports = match dialect {
                Dialect::Spdy => Vec::new(),
                Dialect::Channels => ports(query)?,
            };
            Ok(handshake.accept(name.as_deref(), move |socket| {
                talk(Connection::WebSocket(Box::new(socket)), dialect, ports)
            }))
        }
    }
}

/// The ports that a request names.
fn ports(query: &Query) -> Result<Vec<u16>, VerbError> {
    let named = query.all("ports").flat_map(|ports| ports.split(','));
    let ports: Option<Vec<u16>> = named
        .map(|port| port.parse().ok().filter(|port| *port > 0))
        .collect();
    match ports {
        Some(ports) if (1..=PORTS).contains(&ports.len()) => Ok(ports),
        _ => Err(VerbError::BadRequest(format!(
            "query parameter \"ports\" must name 1 to {PORTS} ports"
        ))),
    }
}

/// Where connections lead, and where what they say goes.
#[derive(Clone)]
struct Client {
    nodes: NodeService,
    pod: Arc<Object>,
    out: mpsc::Sender<Bytes>,
}

impl Client {
    async fn send(&self, messages: impl IntoIterator<Item = Bytes>) {
        for message in messages {
            // What ends with the client need not be told to it.
            let _ = self.out.send(message).await;
        }
    }

    /// Begins a connection; gives where its input goes. An empty piece ends the input.
    fn connect(&self, port: u16, streams: Streams) -> mpsc::Sender<Bytes> {
        let (input, said) = mpsc::channel(TUNNEL_FRAMES);
        tokio::spawn(forward(self.clone(), port, streams, said));
        input
    }
}

/// One port for each pair of channels.
struct Channels(Vec<mpsc::Sender<Bytes>>);

impl Channels {
    /// Begins every connection.
    fn open(client: &Client, ports: &[u16]) -> Self {
        let numbered = (0_u8..).step_by(2).zip(ports);
        let inputs = numbered.map(|(data, port)| client.connect(*port, Streams::Channels { data }));
        Self(inputs.collect())
    }
}

impl Receive for Channels {
    async fn take(&mut self, mut content: Bytes) -> Result<(), End> {
        let channel = content.try_get_u8().unwrap_or(u8::MAX);
        let input = self.0.get(usize::from(channel / 2));
        if let Some(input) = input.filter(|_| channel.is_multiple_of(2) && !content.is_empty()) {
            // A connection that has ended takes nothing more.
            let _ = input.send(content).await;
        }
        Ok(())
    }
}

/// client-go's streams.
struct SpdyStreams {
    client: Client,
    decoder: Decoder,
    encoder: Encoder,
    /// Streams for errors whose connection is still to come, by the client's number for both.
    errors: HashMap<String, u32>,
    inputs: HashMap<u32, mpsc::Sender<Bytes>>,
}

impl Receive for SpdyStreams {
    async fn take(&mut self, content: Bytes) -> Result<(), End> {
        self.decoder.push(&content);
        loop {
            match self.decoder.next() {
                Ok(Some(Frame::GoAway)) => return Err(End::Complete),
                Ok(Some(frame)) => self.frame(frame).await,
                Ok(None) => return Ok(()),
                Err(error) => return Err(End::Broken(error.to_string())),
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.inputs.values().all(mpsc::Sender::is_closed)
    }
}

impl SpdyStreams {
    fn new(client: Client) -> Self {
        Self {
            client,
            decoder: Decoder::default(),
            encoder: Encoder::default(),
            errors: HashMap::new(),
            inputs: HashMap::new(),
        }
    }

    async fn frame(&mut self, frame: Frame) {
        match frame {
            Frame::Open {
                stream, headers, ..
            } => self.open(stream, &headers).await,
            Frame::Data {
                stream,
                bytes,
                last,
            } => {
                let end = last.then(Bytes::new);
                let pieces = Some(bytes).filter(|bytes| !bytes.is_empty()).into_iter();
                if let Some(input) = self.inputs.get(&stream) {
                    for piece in pieces.chain(end) {
                        // A connection that has ended takes nothing more.
                        let _ = input.send(piece).await;
                    }
                }
            }
            Frame::Reset { stream } => {
                self.inputs.remove(&stream);
                self.errors.retain(|_, error| *error != stream);
            }
            Frame::Ping(number) => self.client.send([spdy::ping(number)]).await,
            Frame::GoAway => {}
        }
    }

    async fn open(&mut self, stream: u32, headers: &[(String, String)]) {
        let header = |name| spdy::header(headers, name);
        let (kind, number) = (header("streamType"), header("requestID"));
        let port = header("port").parse::<u16>().ok();
        self.inputs.retain(|_, input| !input.is_closed());
        let room = self.errors.len() + self.inputs.len() < TUNNELS_PER_NODE;
        let error = match kind {
            "error" => Some(stream),
            "data" => self.errors.remove(number),
            _ => None,
        };
        let (Some(port), Some(error), true) = (port, error, room) else {
            return self.client.send([spdy::reset(stream)]).await;
        };
        self.client.send([self.encoder.reply(stream)]).await;
        if error == stream {
            self.errors.insert(number.to_owned(), stream);
        } else {
            let data = stream;
            let input = self.client.connect(port, Streams::Spdy { data, error });
            self.inputs.insert(stream, input);
        }
    }
}

/// The two streams of one connection.
#[derive(Debug, Clone, Copy)]
enum Streams {
    Spdy {
        data: u32,
        error: u32,
    },
    /// The channel for errors is the next one.
    Channels {
        data: u8,
    },
}

impl Streams {
    fn data(self, bytes: &[u8]) -> Bytes {
        match self {
            Self::Spdy { data, .. } => spdy::data(data, bytes, false),
            Self::Channels { data } => channelled(data, bytes),
        }
    }

    /// What comes first: each channel says its port.
    fn begin(self, port: u16) -> Vec<Bytes> {
        match self {
            Self::Spdy { .. } => Vec::new(),
            Self::Channels { data } => {
                let channels = [data, data + 1];
                channels
                    .map(|channel| channelled(channel, &port.to_le_bytes()))
                    .into()
            }
        }
    }

    /// What tells that the connection is over, and how.
    fn end(self, failure: Option<&str>) -> Vec<Bytes> {
        match (self, failure) {
            (Self::Spdy { data, error }, None) => {
                vec![spdy::data(data, &[], true), spdy::data(error, &[], true)]
            }
            (Self::Spdy { data, error }, Some(why)) => {
                vec![spdy::data(error, why.as_bytes(), true), spdy::reset(data)]
            }
            (Self::Channels { .. }, None) => Vec::new(),
            (Self::Channels { data }, Some(why)) => vec![channelled(data + 1, why.as_bytes())],
        }
    }
}

/// Carries one connection to its end.
async fn forward(client: Client, port: u16, streams: Streams, said: mpsc::Receiver<Bytes>) {
    client.send(streams.begin(port)).await;
    let ended = match client.nodes.forward(&client.pod, port.into()).await {
        Ok(tunnel) => carry(&client, tunnel, streams, said).await,
        Err(error) => Err(error.to_string()),
    };
    let pod = &client.pod.key.name;
    let failure = ended
        .err()
        .map(|why| format!("error forwarding port {port} to pod {pod}: {why}"));
    client.send(streams.end(failure.as_deref())).await;
}

/// Carries bytes both ways until the pod's side ends, or the client gives the connection up.
///
/// # Errors
/// Why it broke off.
async fn carry(
    client: &Client,
    tunnel: Tunnel,
    streams: Streams,
    mut said: mpsc::Receiver<Bytes>,
) -> Result<(), String> {
    let (send, mut receive, _open) = tunnel.split();
    let up = async {
        while let Some(bytes) = said.recv().await {
            let frame = if bytes.is_empty() {
                Carried::StdinClosed(true)
            } else {
                Carried::Stdin(bytes)
            };
            let frame = wire::TunnelFrame { frame: Some(frame) };
            // A pod that takes nothing more may still have something to say.
            let _ = send.send(frame).await;
        }
    };
    let down = async {
        while let Some(frame) = receive.recv().await {
            match frame.frame {
                Some(Carried::Stdout(bytes)) => {
                    let sent = client.out.send(streams.data(&bytes)).await;
                    if sent.is_err() {
                        return Ok(());
                    }
                }
                Some(Carried::Error(why) | Carried::Lost(why)) => return Err(why),
                Some(Carried::ExitCode(_)) => return Ok(()),
                _ => {}
            }
        }
        Ok(())
    };
    tokio::select! {
        () = up => Ok(()),
        ended = down => ended,
    }
}
