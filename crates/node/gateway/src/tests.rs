//! A gateway between clients and pods of this process, on the loopback interface.
#![allow(clippy::unwrap_used)]

mod authentication;
mod bad_input;
mod faults;
mod protocols;
mod relays;
mod routing;
mod sleep;
mod traffic;

use crate::gateway::{Shared, trusting};
use crate::ports::{Placement, Ports, Sockets};
use crate::{Change, Gateway, Settings, Stream};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use pontoon_fixtures::PATIENCE;
use pontoon_routes::{Backend, Entry, Filter, Match, Rule, Site, Target, Text};
use rustls::RootCertStore;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

struct Pod {
    address: SocketAddr,
    connections: Arc<AtomicUsize>,
}

async fn pod<F: Future<Output = ()> + Send + 'static>(
    serve: impl Fn(TcpStream) -> F + Send + 'static,
) -> Pod {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let pod = Pod {
        address: listener.local_addr().unwrap(),
        connections: Arc::default(),
    };
    let connections = Arc::clone(&pod.connections);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            connections.fetch_add(1, SeqCst);
            tokio::spawn(serve(stream));
        }
    });
    pod
}

/// Answers with its name and the request as it arrived. It never answers `/hang`.
async fn echo_on(stream: Box<dyn Stream>, name: &'static str) {
    let service = service_fn(move |request: Request<Incoming>| async move {
        let (head, body) = request.into_parts();
        if head.uri.path() == "/hang" {
            std::future::pending::<()>().await;
        }
        let body = body.collect().await?.to_bytes();
        let body = String::from_utf8_lossy(&body);
        let text = format!(
            "<{name}> {} {} {:?} {:?} [{body}]",
            head.method, head.uri, head.version, head.headers
        );
        hyper::Result::Ok(Response::new(Full::new(Bytes::from(text.replace('"', "")))))
    });
    let builder = hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
    let _ = builder
        .serve_connection(TokioIo::new(stream), service)
        .await;
}

async fn echo(name: &'static str) -> Pod {
    pod(move |stream| echo_on(Box::new(stream), name)).await
}

/// Reads the head of a request, says these lines and closes the connection.
async fn replying(answer: &str) -> Pod {
    let answer = Arc::<str>::from(answer);
    pod(move |mut stream| {
        let answer = Arc::clone(&answer);
        async move {
            hear(&mut stream, "\r\n\r\n").await;
            say(&mut stream, &answer).await;
        }
    })
    .await
}

fn target(service: &str) -> Target {
    Target {
        namespace: "default".into(),
        service: service.into(),
        port: String::new(),
    }
}

fn backend(service: &str, weight: u32) -> Backend {
    Backend {
        weight,
        target: Some(target(service)),
        ..Backend::default()
    }
}

/// A rule for the service `web`.
fn rule(prefix: &str, filters: Vec<Filter>) -> Rule {
    Rule {
        source: "Ingress/default/web".into(),
        matches: Match {
            path: Some(Text::Segments(prefix.into())),
            ..Match::default()
        },
        filters,
        backends: vec![backend("web", 1)],
        ..Rule::default()
    }
}

fn site(rules: Vec<Rule>) -> Site {
    Site {
        port: 80,
        hosts: [(String::new(), rules)].into(),
        ..Site::default()
    }
}

fn shared(settings: &Settings, roots: RootCertStore) -> Shared {
    Shared::new(
        settings,
        vec![tokio::runtime::Handle::current()],
        &trusting(roots),
        None,
    )
    .unwrap()
}

fn plain_shared() -> Shared {
    shared(&Settings::default(), RootCertStore::empty())
}

fn serving(rules: Vec<Rule>, pods: &[SocketAddr]) -> Gateway {
    serving_with(plain_shared(), rules, pods)
}

/// It has one rule, for all paths.
fn routing_to(pods: &[SocketAddr]) -> Gateway {
    serving(vec![rule("/", vec![])], pods)
}

/// Its one pod is the [`echo`] `a`.
async fn echoing(rules: Vec<Rule>) -> Gateway {
    serving(rules, &[echo("a").await.address])
}

fn serving_with(shared: Shared, rules: Vec<Rule>, pods: &[SocketAddr]) -> Gateway {
    let gateway = Gateway::new(shared, Ports::new(Placement::Loopback, Sockets::new()));
    gateway.put_rules(rules);
    gateway.point("web", pods);
    gateway
}

impl Gateway {
    fn put(&self, key: &str, entry: Entry) -> Vec<String> {
        self.apply(Change {
            entries: vec![(key.into(), Some(entry))],
            ..Change::default()
        })
    }

    fn put_rules(&self, rules: Vec<Rule>) -> Vec<String> {
        self.put("site", Entry::Site(site(rules)))
    }

    fn clear(&self) {
        self.apply(Change {
            all: true,
            ..Change::default()
        });
    }

    async fn until_requests(&self, count: usize) {
        until(async || self.shared.requests.load(SeqCst) == count).await;
    }

    async fn until_rung(&self) {
        until(async || self.shared.bell.heard.recv(&mut [0]).is_ok()).await;
    }

    fn point(&self, service: &str, pods: &[SocketAddr]) {
        self.apply(Change {
            endpoints: vec![(target(service), pods.into())],
            ..Change::default()
        });
    }

    async fn dial(&self, port: u16) -> TcpStream {
        TcpStream::connect(self.address(port).unwrap())
            .await
            .unwrap()
    }

    /// `more` is further headers, an empty line and the body.
    async fn ask(&self, line: &str, more: &str) -> String {
        let request = format!("{line} HTTP/1.1\nHost: a.test\nConnection: close\n{more}");
        talk(self.dial(80).await, &request).await
    }

    async fn get(&self, path: &str) -> String {
        self.ask(&format!("GET {path}"), "\n").await
    }
}

async fn say(stream: &mut impl Stream, lines: &str) {
    stream
        .write_all(lines.replace('\n', "\r\n").as_bytes())
        .await
        .unwrap();
}

/// Reads up to the end of `mark`, or of the connection.
async fn hear(stream: &mut impl Stream, mark: &str) -> String {
    let mut text = String::new();
    while !text.ends_with(mark)
        && let Ok(byte) = tokio::time::timeout(PATIENCE, stream.read_u8())
            .await
            .unwrap()
    {
        text.push(byte.into());
    }
    text
}

/// Sends lines, and reads to the end of the connection.
async fn talk(mut stream: impl Stream, lines: &str) -> String {
    say(&mut stream, lines).await;
    let mut text = String::new();
    tokio::time::timeout(PATIENCE, stream.read_to_string(&mut text))
        .await
        .unwrap()
        .unwrap();
    text
}

async fn http2(stream: impl Stream + 'static) -> h2::client::SendRequest<Bytes> {
    let stream: Box<dyn Stream> = Box::new(stream);
    let (sender, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    sender.ready().await.unwrap()
}

/// Sends one request on a new HTTP/2 connection.
async fn send_http2(
    stream: impl Stream + 'static,
    request: Request<()>,
    is_whole: bool,
) -> (h2::client::ResponseFuture, h2::SendStream<Bytes>) {
    http2(stream).await.send_request(request, is_whole).unwrap()
}

async fn until(holds: impl AsyncFnMut() -> bool) {
    pontoon_fixtures::until("the gateway's state", holds).await;
}

/// Lets so much time pass at once.
async fn wait(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[track_caller]
fn has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text:.2000}");
}

#[track_caller]
fn lacks(text: &str, part: &str) {
    assert!(!text.contains(part), "{part:?} is in {text:.2000}");
}
