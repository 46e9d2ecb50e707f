//! etcd as a process, and a client of the three calls that are compared. Its messages hold the fields that are used.

use crate::server;
use anyhow::{Context as _, Result, bail};
use pontoon_launcher::Daemon;
use prost::bytes::Bytes;
use std::{
    ffi::OsStr,
    net::TcpListener,
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tokio_stream::StreamExt as _;
use tonic::{
    Request,
    client::Grpc,
    codegen::http::uri::PathAndQuery,
    transport::{Channel, Endpoint},
};
use tonic_prost::ProstCodec;

const READY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, PartialEq, prost::Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusRequest {}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct PutResponse {}

#[derive(Clone, PartialEq, prost::Message)]
struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "5")]
    value: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct WatchCreateRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    range_end: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    create: Option<WatchCreateRequest>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Event {
    #[prost(message, optional, tag = "2")]
    kv: Option<KeyValue>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct WatchResponse {
    #[prost(bool, tag = "3")]
    created: bool,
    #[prost(message, repeated, tag = "11")]
    events: Vec<Event>,
}

/// Members with their defaults, on loopback without TLS. Killed when dropped.
#[derive(Debug)]
pub struct Etcd(Vec<Member>);

#[derive(Debug)]
struct Member {
    daemon: Daemon,
    endpoint: String,
    _directory: Arc<TempDir>,
}

/// A port that was free a moment ago: etcd takes no listener, and does not say which port it got.
pub fn free_port() -> Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}

impl Etcd {
    /// Starts a cluster of `count` members of any version, and waits until each takes writes.
    pub async fn start_program(program: &OsStr, count: usize) -> Result<Self> {
        let mut urls = Vec::new();
        for _ in 0..count {
            let url = |port: u16| format!("http://127.0.0.1:{port}");
            urls.push((url(free_port()?), url(free_port()?)));
        }
        let cluster: Vec<String> = urls
            .iter()
            .enumerate()
            .map(|(nth, (_, peer))| format!("m{nth}={peer}"))
            .collect();
        let members = urls.iter().enumerate().map(|(nth, (client, peer))| {
            Member::spawn(program, nth, client, peer, &cluster.join(","))
        });
        let etcd = Self(members.collect::<Result<_>>()?);
        for member in 0..count {
            etcd.ready(member).await?;
        }
        Ok(etcd)
    }

    async fn ready(&self, member: usize) -> Result<()> {
        let deadline = Instant::now() + READY_TIMEOUT;
        while Instant::now() < deadline {
            if let Ok(mut client) = self.client(member).await
                && client.put("ready", "").await.is_ok()
            {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        bail!("etcd's member {member} was not ready within {READY_TIMEOUT:?}")
    }

    pub fn pids(&self) -> Vec<u32> {
        self.0.iter().filter_map(|it| it.daemon.pid()).collect()
    }

    /// Which member leads.
    pub async fn leader(&self) -> Result<usize> {
        for member in 0..self.0.len() {
            let mut client = self.client(member).await?;
            let status = client.call("/etcdserverpb.Maintenance/Status", StatusRequest {});
            let StatusResponse { header, leader } = status.await?;
            if leader == header.context("a status without a header")?.member_id {
                return Ok(member);
            }
        }
        bail!("no member of etcd leads")
    }

    /// Ends a member without a word, as a crash does.
    pub fn kill(&mut self, member: usize) {
        self.0[member].daemon.kill();
    }

    pub fn url(&self, member: usize) -> &str {
        &self.0[member].endpoint
    }

    /// A client with a connection of its own to a member; clones share it.
    pub async fn client(&self, member: usize) -> Result<Kv> {
        let endpoint = Endpoint::from_shared(self.0[member].endpoint.clone())?.tcp_nodelay(true);
        Ok(Kv(endpoint.connect().await?))
    }
}

impl Member {
    fn spawn(program: &OsStr, nth: usize, client: &str, peer: &str, cluster: &str) -> Result<Self> {
        let directory = server::directory()?;
        let mut command = Command::new(program);
        command
            .args(["--name", &format!("m{nth}")])
            .args(["--logger", "zap", "--log-level", "error"])
            .arg("--data-dir")
            .arg(directory.path().join("data"))
            .args(["--listen-client-urls", client])
            .args(["--advertise-client-urls", client])
            .args(["--listen-peer-urls", peer])
            .args(["--initial-advertise-peer-urls", peer])
            .args(["--initial-cluster", cluster])
            // Debian's says that some machines are unsupported otherwise.
            .env_remove("ETCD_UNSUPPORTED_ARCH");
        let daemon = Daemon::spawn(&mut command, directory.path().join("log"));
        Ok(Self {
            daemon: daemon.context("`make bench` installs etcd")?,
            endpoint: client.to_owned(),
            _directory: directory,
        })
    }
}

/// A client of etcd.
#[derive(Debug, Clone)]
pub struct Kv(Channel);

fn path(path: &'static str) -> PathAndQuery {
    PathAndQuery::from_static(path)
}

impl Kv {
    pub async fn put(&mut self, key: &str, value: &str) -> Result<()> {
        let request = PutRequest {
            key: key.to_owned().into(),
            value: value.to_owned().into(),
        };
        let PutResponse {} = self.call("/etcdserverpb.KV/Put", request).await?;
        Ok(())
    }

    async fn call<Q, A>(&mut self, method: &'static str, request: Q) -> Result<A>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        let mut grpc = Grpc::new(self.0.clone());
        grpc.ready().await?;
        let answer = grpc.unary(
            Request::new(request),
            path(method),
            ProstCodec::<Q, A>::default(),
        );
        Ok(answer.await?.into_inner())
    }

    /// A linearizable read.
    pub async fn get(&mut self, key: &str) -> Result<Option<Bytes>> {
        let key = key.to_owned().into();
        let asked = self.call("/etcdserverpb.KV/Range", RangeRequest { key });
        let RangeResponse { mut kvs } = asked.await?;
        Ok(kvs.pop().map(|kv| kv.value))
    }

    /// Waits until it watches all keys that begin with `prefix`, a letter; then gives them as they are written.
    pub async fn watch(&mut self, prefix: u8) -> Result<impl Stream + use<>> {
        let mut grpc = Grpc::new(self.0.clone());
        grpc.ready().await?;
        let create = WatchCreateRequest {
            key: vec![prefix].into(),
            range_end: vec![prefix + 1].into(),
        };
        let request = WatchRequest {
            create: Some(create),
        };
        let requests = tokio_stream::once(request).chain(tokio_stream::pending());
        let codec: ProstCodec<WatchRequest, WatchResponse> = ProstCodec::default();
        let answer = grpc
            .streaming(
                Request::new(requests),
                path("/etcdserverpb.Watch/Watch"),
                codec,
            )
            .await?;
        let mut responses = answer.into_inner();
        let first = responses.message().await?.context("the watch ended")?;
        anyhow::ensure!(first.created, "the watch was not made");
        Ok(responses.map(|response| {
            let events = response?.events.into_iter();
            let keys = events.filter_map(|event| Some(event.kv?.key));
            anyhow::Ok(
                keys.map(|key| String::from_utf8_lossy(&key).into_owned())
                    .collect(),
            )
        }))
    }
}

/// Names that were written, as a watch tells them.
pub trait Stream:
    tokio_stream::Stream<Item = Result<Vec<String>>> + Send + Unpin + 'static
{
}
impl<S: tokio_stream::Stream<Item = Result<Vec<String>>> + Send + Unpin + 'static> Stream for S {}
