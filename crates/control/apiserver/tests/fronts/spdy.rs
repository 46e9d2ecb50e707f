//! exec, attach and port-forward over SPDY, by a client that sends what client-go sends.

use crate::node::with_pod;
use crate::streams::session;
use crate::suite::admin;
use bytes::BufMut as _;
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::limits::SPDY_OPEN_TIMEOUT;
use pontoon_apiserver::serve::{Service, serve_stream};
use pontoon_wire::node::v1 as wire;
use pontoon_wire::node::v1::nodes_client::NodesClient;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use wire::open_tunnel::Request;
use wire::tunnel_frame::Frame;

const SYN_STREAM: u32 = 0x8003_0001;
const SYN_REPLY: u32 = 0x8003_0002;
const RST_STREAM: u32 = 0x8003_0003;
const PING: u32 = 0x8003_0006;
const FIN: u8 = 1;
/// What client-go offers.
const ALL: &str =
    "v5.channel.k8s.io, v4.channel.k8s.io, v3.channel.k8s.io, v2.channel.k8s.io, channel.k8s.io";

/// A server with the pod `p`, and the number of commands that its node has started.
async fn stage() -> (Arc<ApiServer>, Arc<AtomicUsize>) {
    let (stage, _, agent) = with_pod().await;
    let nodes = agent.nodes.clone();
    let (mut opened, _) = session(agent);
    let commands = Arc::new(AtomicUsize::new(0));
    let counted = commands.clone();
    tokio::spawn(async move {
        while let Some(open) = opened.recv().await {
            if matches!(open.request, Some(Request::Exec(_))) {
                counted.fetch_add(1, Ordering::SeqCst);
            }
            tokio::spawn(echo(nodes.clone(), open));
        }
    });
    (stage.server, commands)
}

/// Repeats the input, and ends with it. A command says `bye` on stderr and fails then.
async fn echo(mut nodes: NodesClient<Channel>, open: wire::OpenTunnel) {
    let (send, frames) = mpsc::channel(16);
    let say = |frame| send.send(wire::TunnelFrame { frame: Some(frame) });
    say(Frame::Open(open.tunnel_id)).await.unwrap();
    let answer = nodes.tunnel(ReceiverStream::new(frames)).await;
    let mut input = answer.unwrap().into_inner();
    while let Ok(Some(next)) = input.message().await {
        let frames = match (next.frame.unwrap(), &open.request) {
            (Frame::Stdin(bytes), _) => vec![Frame::Stdout(bytes)],
            (Frame::Resize(size), _) => {
                let size = format!("{}x{}", size.width, size.height);
                vec![Frame::Stdout(size.into())]
            }
            (_, Some(Request::Exec(exec))) if !exec.attach => {
                vec![Frame::Stderr("bye".into()), Frame::ExitCode(3)]
            }
            _ => vec![Frame::ExitCode(0)],
        };
        for frame in frames {
            say(frame).await.unwrap();
        }
    }
}

struct Client {
    io: DuplexStream,
    /// The status line and the headers of the answer.
    head: String,
    streams: u32,
}

impl Client {
    async fn ask(server: &Arc<ApiServer>, request: &str, protocols: &str) -> Self {
        let (mut io, theirs) = tokio::io::duplex(1 << 16);
        let service = Service::new(server.clone());
        tokio::spawn(serve_stream(service, theirs, Some(admin())));
        let (method, part) = request.split_once(' ').unwrap();
        let request = format!(
            "{method} /api/v1/namespaces/default/pods/p/{part} HTTP/1.1\r\nHost: server\r\nConnection: Upgrade\r\n\
             Upgrade: SPDY/3.1\r\nX-Stream-Protocol-Version: {protocols}\r\nContent-Length: 0\r\n\r\n"
        );
        io.write_all(request.as_bytes()).await.unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(io.read_u8().await.unwrap().into());
        }
        Self {
            io,
            head,
            streams: 0,
        }
    }

    #[track_caller]
    fn speaks(&self, protocol: &str) {
        let head = &self.head;
        assert!(head.starts_with("HTTP/1.1 101"), "{head}");
        assert!(head.contains("upgrade: SPDY/3.1\r\n"), "{head}");
        let chosen = format!("x-stream-protocol-version: {protocol}\r\n");
        assert!(head.contains(&chosen), "{head}");
    }

    async fn send(&mut self, first: u32, flags: u8, content: &[u8]) {
        let mut frame = Vec::new();
        frame.put_u32(first);
        frame.put_u8(flags);
        frame.put_uint(content.len() as u64, 3);
        frame.put_slice(content);
        self.io.write_all(&frame).await.unwrap();
    }

    /// The first word of the next frame, its flags and its content. `None` when the server has
    /// closed the connection.
    async fn next(&mut self) -> Option<(u32, u8, Vec<u8>)> {
        let first = timeout(2 * SPDY_OPEN_TIMEOUT, self.io.read_u32()).await;
        let first = first.expect("the server says something").ok()?;
        let second = self.io.read_u32().await.unwrap();
        let mut content = vec![0; second as usize & 0xff_ffff];
        self.io.read_exact(&mut content).await.unwrap();
        Some((first, second.to_be_bytes()[0], content))
    }

    /// Opens a stream, with headers in a stored block of deflate. Gives its number, if it is
    /// accepted.
    async fn open(&mut self, kind: &str) -> Option<u32> {
        let stream = 2 * self.streams + 1;
        let mut headers = Vec::new();
        headers.put_u32(3);
        for text in ["streamtype", kind, "port", "80", "requestid", "0"] {
            headers.put_u32(text.len().try_into().unwrap());
            headers.put_slice(text.as_bytes());
        }
        let mut content = stream.to_be_bytes().to_vec();
        content.put_slice(&[0; 6]);
        if self.streams == 0 {
            content.put_slice(&[0x78, 0xf9, 0xe3, 0xc6, 0xa7, 0xc2]);
        }
        self.streams += 1;
        let length = u16::try_from(headers.len()).unwrap();
        content.put_u8(0);
        content.put_u16_le(length);
        content.put_u16_le(!length);
        content.put_slice(&headers);
        self.send(SYN_STREAM, 0, &content).await;
        let (answer, _, content) = self.next().await.unwrap();
        assert!([SYN_REPLY, RST_STREAM].contains(&answer));
        assert_eq!(content[..4], stream.to_be_bytes());
        (answer == SYN_REPLY).then_some(stream)
    }

    /// What each stream says until the connection ends. All streams must have ended before.
    async fn rest(&mut self) -> BTreeMap<u32, String> {
        let (mut open, mut ended) = (BTreeMap::<u32, String>::new(), BTreeMap::new());
        while let Some((stream, flags, content)) = self.next().await {
            *open.entry(stream).or_default() += std::str::from_utf8(&content).unwrap();
            if flags == FIN {
                ended.extend(open.remove_entry(&stream));
            }
        }
        assert_eq!(open, BTreeMap::new());
        ended
    }
}

const EXEC: &str = "POST exec?command=cat&stdin=true&stdout=true&stderr=true";

#[tokio::test(start_paused = true)]
async fn a_command_runs_in_every_version_of_the_protocol() {
    let (server, _) = stage().await;
    for (offered, chosen) in [
        (ALL, "v4.channel.k8s.io"),
        ("v3.channel.k8s.io", "v3.channel.k8s.io"),
        ("v2.channel.k8s.io, channel.k8s.io", "v2.channel.k8s.io"),
        ("channel.k8s.io", "channel.k8s.io"),
    ] {
        let mut client = Client::ask(&server, EXEC, offered).await;
        client.speaks(chosen);
        let error = client.open("error").await.unwrap();
        let stdin = client.open("stdin").await.unwrap();
        // Before the command has started.
        client.send(stdin, 0, b"typed").await;
        client.send(PING, 0, &[0, 0, 0, 1]).await;
        assert_eq!(client.next().await, Some((PING, 0, vec![0, 0, 0, 1])));
        assert_eq!(client.open("stdin").await, None);
        assert_eq!(client.open("other").await, None);
        client.send(stdin, FIN, b"").await;
        let stdout = client.open("stdout").await.unwrap();
        let stderr = client.open("stderr").await.unwrap();
        let said = client.rest().await;
        assert_eq!((&*said[&stdout], &*said[&stderr]), ("typed", "bye"));
        if offered == ALL {
            let status: Value = serde_json::from_str(&said[&error]).unwrap();
            assert_eq!(status["details"]["causes"][0]["message"], "3");
        } else {
            assert!(said[&error].starts_with("command terminated"), "{said:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_terminal_has_a_stream_for_its_size_from_the_third_version_on() {
    let (server, _) = stage().await;
    let attach = "GET attach?stdin=true&stdout=true&stderr=true&tty=true";
    for (protocol, resizes) in [("v3.channel.k8s.io", true), ("v2.channel.k8s.io", false)] {
        let mut client = Client::ask(&server, attach, protocol).await;
        client.speaks(protocol);
        let error = client.open("error").await.unwrap();
        let stdin = client.open("stdin").await.unwrap();
        let stdout = client.open("stdout").await.unwrap();
        if resizes {
            let resize = client.open("resize").await.unwrap();
            let size = b"{\"Width\":80,\"Height\":24}\n";
            client.send(resize, 0, size).await;
        }
        client.send(stdin, FIN, b"!").await;
        let said = client.rest().await;
        assert_eq!(said[&stdout], if resizes { "80x24!" } else { "!" });
        assert_eq!(said[&error], "");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_open_its_streams_is_sent_away_and_nothing_runs() {
    let (server, commands) = stage().await;
    let mut silent = Client::ask(&server, EXEC, ALL).await;
    let mut slow = Client::ask(&server, EXEC, ALL).await;
    let error = slow.open("error").await.unwrap();
    assert_eq!(silent.next().await, None);
    let said = slow.rest().await;
    assert!(said[&error].contains("timed out waiting"), "{said:?}");
    assert_eq!(commands.load(Ordering::SeqCst), 0);
}

#[tokio::test(start_paused = true)]
async fn what_is_not_spdy_ends_the_connection_at_once() {
    let (server, commands) = stage().await;
    let began = Instant::now();
    for (request, protocol) in [(EXEC, ALL), ("POST portforward", "portforward.k8s.io")] {
        for garbage in [
            &b"GET / HTTP/1.1\r\n\r\n"[..],
            b"\x80\x02\x00\x01\0\0\0\0",
            b"\x80\x03\x00\x01\0\0\0\x14\0\0\0\x01\0\0\0\0\0\0no headers",
        ] {
            let mut client = Client::ask(&server, request, protocol).await;
            assert!(client.head.starts_with("HTTP/1.1 101"), "{}", client.head);
            client.io.write_all(garbage).await.unwrap();
            assert_eq!(client.next().await, None);
        }
    }
    assert!(began.elapsed() < SPDY_OPEN_TIMEOUT);
    assert_eq!(commands.load(Ordering::SeqCst), 0);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_cannot_be_served_is_refused_before_the_switch() {
    let (server, _) = stage().await;
    for (request, protocols, code) in [
        (EXEC, "", 400),
        (EXEC, "v5.channel.k8s.io", 403),
        ("POST portforward", ALL, 403),
        ("POST exec?command=ls", ALL, 400),
        ("POST exec?command=ls&stdout=1&container=nope", ALL, 400),
    ] {
        let head = Client::ask(&server, request, protocols).await.head;
        assert!(head.starts_with(&format!("HTTP/1.1 {code}")), "{head}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_port_is_forwarded_one_connection_after_the_other() {
    let (server, _) = stage().await;
    let mut client = Client::ask(&server, "POST portforward", "portforward.k8s.io").await;
    client.speaks("portforward.k8s.io");
    for _ in 0..2 {
        let error = client.open("error").await.unwrap();
        client.send(error, FIN, b"").await;
        let data = client.open("data").await.unwrap();
        client.send(data, FIN, b"ping").await;
        assert_eq!(client.next().await, Some((data, 0, b"ping".into())));
        assert_eq!(client.next().await, Some((data, FIN, Vec::new())));
        assert_eq!(client.next().await, Some((error, FIN, Vec::new())));
    }
}
