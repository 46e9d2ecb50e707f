//! A whole agent with a runtime and a data plane in memory, a server that the test plays, and time
//! that stands still until nothing else is left to do.
#![allow(clippy::unwrap_used, missing_docs)]

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper_util::rt::TokioIo;
use ipnet::Ipv4Net;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateWaiting, Event, Pod, PodStatus, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_agent::{Agent, Config, Connection, Dial, Memory, Names, Reserve};
use pontoon_client::transport::Trace;
use pontoon_fixtures::{Edit as _, until};
use pontoon_network::fake::FakeDataplane;
use pontoon_runtime::fake::{FakeCall, FakeRuntime};
use pontoon_types::name::NodeName;
use pontoon_wire::node::v1::nodes_server::{Nodes, NodesServer};
use pontoon_wire::node::v1::{
    AccountToken, AccountTokenRequest, Assign, Down, Hello, Note, OpenTunnel, PodReport, StatusAck,
    Synced, TunnelFrame, Unassign, Up, Welcome, down, open_tunnel, tunnel_frame, up,
};
use pontoon_world::manual::SeededEntropy;
use pontoon_world::{Clock, World};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Endpoint;
use tonic::{Request, Response, Status, Streaming};

/// Time as tokio has it, which a test can pause. The time of day is ahead by so many seconds.
struct TokioClock(Instant, Arc<AtomicI64>);

impl Clock for TokioClock {
    fn now(&self) -> Timestamp {
        let ahead = self.1.load(Ordering::SeqCst);
        Timestamp::from_second(1_800_000_000 + ahead).unwrap() + self.0.elapsed()
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }
}

type Answers<T> = mpsc::Sender<Result<T, Status>>;
type Connections = mpsc::Sender<std::io::Result<tokio::io::DuplexStream>>;

/// What a server was asked.
#[derive(Debug, Default)]
pub struct Issued {
    /// Every note about the clock.
    pub clock_notes: tokio::sync::watch::Sender<Vec<bytes::Bytes>>,
    /// Every request for a token.
    pub requests: parking_lot::Mutex<Vec<AccountTokenRequest>>,
    /// Whether it issues none.
    pub refuses: AtomicBool,
}

struct FakeNodes {
    issued: Arc<Issued>,
    world: World,
    sessions: mpsc::Sender<(Streaming<Up>, Answers<Down>)>,
    tunnels: mpsc::Sender<(Streaming<TunnelFrame>, Answers<TunnelFrame>)>,
}

/// Gives both directions of a call to the test.
async fn hand_over<In, Out>(
    request: Request<Streaming<In>>,
    test: &mpsc::Sender<(Streaming<In>, Answers<Out>)>,
) -> Result<Response<ReceiverStream<Result<Out, Status>>>, Status> {
    let (sender, receiver) = mpsc::channel(64);
    let sent = test.send((request.into_inner(), sender)).await;
    sent.map_err(|_| Status::unavailable("over"))?;
    Ok(Response::new(ReceiverStream::new(receiver)))
}

#[tonic::async_trait]
impl Nodes for FakeNodes {
    type SessionStream = ReceiverStream<Result<Down, Status>>;
    type TunnelStream = ReceiverStream<Result<TunnelFrame, Status>>;

    async fn session(
        &self,
        request: Request<Streaming<Up>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        hand_over(request, &self.sessions).await
    }

    async fn tunnel(
        &self,
        request: Request<Streaming<TunnelFrame>>,
    ) -> Result<Response<Self::TunnelStream>, Status> {
        // This server has the released types, so it does not see the capabilities in Hello.
        assert!(request.metadata().contains_key(pontoon_wire::TUNNEL_ENDS));
        hand_over(request, &self.tunnels).await
    }

    async fn tell(&self, note: Request<Note>) -> Result<Response<Note>, Status> {
        let Note { topic, body } = note.into_inner();
        if topic != "clock" {
            return Err(Status::unimplemented("no such topic"));
        }
        self.issued.clock_notes.send_modify(|all| all.push(body));
        let body = self.world.now().as_second().to_string().into();
        Ok(Response::new(Note { topic, body }))
    }

    async fn account_token(
        &self,
        request: Request<AccountTokenRequest>,
    ) -> Result<Response<AccountToken>, Status> {
        if self.issued.refuses.load(Ordering::SeqCst) {
            return Err(Status::unavailable("no tokens today"));
        }
        let asked = request.into_inner();
        let issued = self.world.now().as_second();
        let claims = json!({"iat": issued, "exp": issued + asked.expiration_seconds});
        let claims = URL_SAFE_NO_PAD.encode(claims.to_string());
        self.issued.requests.lock().push(asked);
        Ok(Response::new(AccountToken {
            token: format!("h.{claims}.s"),
        }))
    }
}

/// The server's end of one session.
pub struct Session {
    up: Streaming<Up>,
    down: Answers<Down>,
    pub hello: Hello,
    pub events: Vec<Event>,
}

/// The server's end of one tunnel.
pub struct Tunnel {
    pub up: Streaming<TunnelFrame>,
    pub down: Answers<TunnelFrame>,
}

/// A server to which nobody's tunnels belong.
struct OtherNodes;

#[tonic::async_trait]
impl Nodes for OtherNodes {
    type SessionStream = ReceiverStream<Result<Down, Status>>;
    type TunnelStream = ReceiverStream<Result<TunnelFrame, Status>>;

    async fn session(
        &self,
        _: Request<Streaming<Up>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        Err(Status::unavailable("not here"))
    }

    async fn tunnel(
        &self,
        _: Request<Streaming<TunnelFrame>>,
    ) -> Result<Response<Self::TunnelStream>, Status> {
        Err(Status::not_found("nobody waits for this tunnel"))
    }

    async fn tell(&self, _: Request<Note>) -> Result<Response<Note>, Status> {
        Err(Status::unimplemented("no topics"))
    }

    async fn account_token(
        &self,
        _: Request<AccountTokenRequest>,
    ) -> Result<Response<AccountToken>, Status> {
        Err(Status::unavailable("not here"))
    }
}

/// Connections to the one server that the test plays, each a new one.
pub struct Lines {
    connections: Connections,
    elsewhere: Connections,
    /// Whether connections lead to another server from here on, as a load balancer may have it.
    pub strays: AtomicBool,
    away: Arc<AtomicBool>,
    /// How often the agent left the server it had.
    pub turned_away: AtomicUsize,
    /// Where it was told that servers are.
    pub learned: parking_lot::Mutex<Vec<String>>,
}

impl Dial for Lines {
    fn connection(&self) -> Connection {
        let connections = if self.strays.load(Ordering::SeqCst) {
            &self.elsewhere
        } else {
            &self.connections
        };
        let (connections, away) = (connections.clone(), Arc::clone(&self.away));
        let dial = tower::service_fn(move |_| {
            let (connections, away) = (connections.clone(), Arc::clone(&away));
            async move {
                if away.load(Ordering::SeqCst) {
                    return Err(std::io::Error::other("the server is away"));
                }
                let (ours, theirs) = tokio::io::duplex(1 << 16);
                let sent = connections.send(Ok(theirs)).await;
                sent.map_err(std::io::Error::other)?;
                Ok(TokioIo::new(ours))
            }
        });
        let channel = Endpoint::from_static("http://server").connect_with_connector_lazy(dial);
        InterceptedService::new(channel, Trace)
    }

    fn turn_away(&self) {
        self.turned_away.fetch_add(1, Ordering::SeqCst);
    }

    fn learn(&self, servers: &[String]) {
        *self.learned.lock() = servers.to_vec();
    }
}

/// The pods that a name server was told of, with the first domain that each tries.
#[derive(Debug, Default)]
pub struct Askers(pub parking_lot::Mutex<BTreeMap<IpAddr, String>>);

impl Names for Askers {
    fn upsert(&self, _: &Service, _: &[EndpointSlice]) {}

    fn remove(&self, _: &str, _: &str) {}

    fn pod_joined(&self, ip: IpAddr, searches: &[String]) {
        self.0.lock().insert(ip, searches[0].clone());
    }

    fn pod_left(&self, ip: IpAddr) {
        self.0.lock().remove(&ip);
    }
}

pub struct Stage {
    pub askers: Arc<Askers>,
    pub directory: tempfile::TempDir,
    pub world: World,
    /// Seconds by which the node's time of day is ahead of the server's.
    pub clock_ahead: Arc<AtomicI64>,
    pub runtime: FakeRuntime,
    pub dataplane: Arc<FakeDataplane>,
    pub server_away: Arc<AtomicBool>,
    pub lines: Arc<Lines>,
    pub issued: Arc<Issued>,
    sessions: mpsc::Receiver<(Streaming<Up>, Answers<Down>)>,
    tunnels: mpsc::Receiver<(Streaming<TunnelFrame>, Answers<TunnelFrame>)>,
}

impl Drop for Stage {
    /// Volumes in memory are mounts.
    fn drop(&mut self) {
        let _ = pontoon_agent::volumes::remove(self.directory.path());
    }
}

impl Stage {
    pub fn new() -> Self {
        let (sessions_in, sessions) = mpsc::channel(4);
        let (tunnels_in, tunnels) = mpsc::channel(4);
        let clock_ahead = Arc::new(AtomicI64::new(0));
        let entropy = Arc::new(SeededEntropy::new(1));
        let world_with =
            |ahead| World::new(Arc::new(TokioClock(Instant::now(), ahead)), entropy.clone());
        let world = world_with(Arc::clone(&clock_ahead));
        let issued = Arc::new(Issued::default());
        let nodes = FakeNodes {
            issued: issued.clone(),
            world: world_with(Arc::default()),
            sessions: sessions_in,
            tunnels: tunnels_in,
        };
        let server_away = Arc::new(AtomicBool::new(false));
        let lines = Lines {
            connections: serve(nodes),
            elsewhere: serve(OtherNodes),
            strays: AtomicBool::new(false),
            away: Arc::clone(&server_away),
            turned_away: AtomicUsize::new(0),
            learned: parking_lot::Mutex::default(),
        };
        let pods = Ipv4Net::new(Ipv4Addr::new(10, 1, 0, 0), 24).unwrap();
        Self {
            askers: Arc::default(),
            directory: tempfile::tempdir().unwrap(),
            runtime: runtime_in(world.clone()),
            dataplane: Arc::new(FakeDataplane::new(pods, Ipv4Addr::new(10, 96, 0, 10))),
            world,
            clock_ahead,
            server_away,
            lines: Arc::new(lines),
            issued,
            sessions,
            tunnels,
        }
    }

    /// A stage whose agent has its first session.
    pub async fn start() -> (Self, Agent, Session) {
        let mut stage = Self::new();
        let agent = stage.agent().await;
        let session = stage.session().await;
        (stage, agent, session)
    }

    /// As [`Self::start`], when the agent has reported this pod as ready.
    pub async fn running(pod: &Value) -> (Self, Agent, Session) {
        let (stage, agent, mut session) = Self::start().await;
        session.run(pod).await;
        (stage, agent, session)
    }

    pub async fn agent(&self) -> Agent {
        Agent::start(self.config()).await.unwrap()
    }

    /// Starts an agent on a machine that has lost all that ran on it.
    pub async fn reboot(&mut self) -> Agent {
        self.runtime = runtime_in(self.world.clone());
        self.agent().await
    }

    pub fn pod_directory(&self, name: &str) -> PathBuf {
        self.directory.path().join("pods").join(uid(name))
    }

    /// Waits until the runtime was asked to start so many containers.
    pub async fn until_started(&self, count: usize) {
        let starts = || self.runtime.count(FakeCall::StartContainer);
        until("containers start", async || starts() >= count).await;
    }

    pub fn config(&self) -> Config {
        Config {
            node: NodeName::new("n1"),
            directory: self.directory.path().to_owned(),
            memory: Memory::Kept,
            dial: self.lines.clone(),
            runtimes: vec![Arc::new(self.runtime.clone())],
            dataplane: self.dataplane.clone(),
            names: self.askers.clone(),
            world: self.world.clone(),
            labels: BTreeMap::from([("disk".to_owned(), "ssd".to_owned())]),
            reserve: Reserve {
                cpu_millis: 0,
                memory_bytes: 0,
            },
            pods: None,
            resolv_conf: "nameserver 192.0.2.53\n".to_owned(),
        }
    }

    /// Waits for the agent to dial and greets it.
    pub async fn session(&mut self) -> Session {
        let (mut up, down) = self.sessions.recv().await.unwrap();
        let Some(up::Message::Hello(hello)) = up.message().await.unwrap().unwrap().message else {
            panic!("the first message is not Hello");
        };
        let session = Session {
            up,
            down,
            hello,
            events: Vec::new(),
        };
        session
            .send(down::Message::Welcome(Welcome {
                cluster_domain: "cluster.test".to_owned(),
                service_cidr: "10.96.0.0/16".to_owned(),
                pod_cidr: "10.1.0.0/24".to_owned(),
                dns_address: "10.96.0.10".to_owned(),
                heartbeat_millis: 5_000,
                awaits_nodes: false,
            }))
            .await;
        session
    }

    /// Asks for a tunnel and waits for the agent to open it.
    pub async fn tunnel(&mut self, session: &Session, request: open_tunnel::Request) -> Tunnel {
        session
            .send(down::Message::OpenTunnel(OpenTunnel {
                tunnel_id: "t1".to_owned(),
                request: Some(request),
            }))
            .await;
        let (mut up, down) = self.tunnels.recv().await.unwrap();
        let first = up.message().await.unwrap().unwrap().frame;
        assert_eq!(first, Some(tunnel_frame::Frame::Open("t1".to_owned())));
        Tunnel { up, down }
    }
}

impl Session {
    /// The node as its first message has it.
    pub fn node(&self) -> Value {
        serde_json::from_slice(&self.hello.node).unwrap()
    }

    #[track_caller]
    pub fn assert_event(&self, part: &str) {
        let messages = Vec::from_iter(self.events.iter().flat_map(|it| &it.message));
        assert!(messages.iter().any(|it| it.contains(part)), "{messages:?}");
    }

    pub async fn send(&self, message: down::Message) {
        let message = Down {
            message: Some(message),
        };
        self.down.send(Ok(message)).await.unwrap();
    }

    /// Ends the session as a server does that is about to end, or cut off.
    pub async fn send_away(self) {
        let away = Status::unavailable("the server is stopping");
        self.down.send(Err(away)).await.unwrap();
    }

    pub async fn assign(&self, pod: &Value, references: &[Value]) {
        let references = references.iter().map(|r| r.to_string().into()).collect();
        self.send(down::Message::Assign(Assign {
            pod: pod.to_string().into(),
            references,
            trace: String::new(),
        }))
        .await;
    }

    pub async fn unassign(&self, name: &str) {
        self.send(down::Message::Unassign(Unassign {
            namespace: "default".to_owned(),
            name: name.to_owned(),
            uid: uid(name),
        }))
        .await;
    }

    pub async fn synced(&self) {
        self.send(down::Message::Synced(Synced { revision: 1 }))
            .await;
    }

    /// Waits for a heartbeat.
    pub async fn beat(&mut self) {
        while !matches!(
            self.up.message().await.unwrap().unwrap().message,
            Some(up::Message::Heartbeat(_))
        ) {}
    }

    /// The next reports, not acknowledged.
    pub async fn unheard(&mut self) -> Vec<PodReport> {
        loop {
            if let Some(up::Message::Statuses(batch)) =
                self.up.message().await.unwrap().unwrap().message
            {
                return batch.reports;
            }
        }
    }

    /// The next reports, acknowledged; events on the way are kept.
    async fn reports(&mut self) -> Vec<PodReport> {
        loop {
            match self.up.message().await.unwrap().unwrap().message {
                Some(up::Message::Statuses(batch)) => {
                    for report in &batch.reports {
                        let sequence = report.sequence;
                        self.send(down::Message::StatusAck(StatusAck { sequence }))
                            .await;
                    }
                    return batch.reports;
                }
                Some(up::Message::Events(batch)) => {
                    let events = batch.events.iter();
                    self.events
                        .extend(events.map(|json| serde_json::from_slice::<Event>(json).unwrap()));
                }
                _ => {}
            }
        }
    }

    /// Waits for a report of a pod that `wanted` accepts; an hour of the test's time at most.
    pub async fn until(&mut self, name: &str, wanted: impl Fn(&PodStatus) -> bool) -> PodStatus {
        let limit = Duration::from_secs(3600);
        let mut last = None;
        let found = tokio::time::timeout(limit, async {
            loop {
                for report in self.reports().await {
                    let status: PodStatus = serde_json::from_slice(&report.status).unwrap();
                    if report.name == name && wanted(&status) {
                        return status;
                    }
                    last = Some(status);
                }
            }
        })
        .await;
        found.unwrap_or_else(|_| panic!("no such report; the last was {last:#?}"))
    }

    /// Assigns a pod, and waits until it is ready.
    pub async fn run(&mut self, pod: &Value) -> PodStatus {
        self.assign(pod, &[]).await;
        let name = pod["metadata"]["name"].as_str().unwrap();
        self.until(name, is_ready).await
    }

    /// Waits until a pod is ready after so many restarts.
    pub async fn until_ready_after(&mut self, name: &str, count: i32) {
        let wanted = |it: &_| is_ready(it) && restarts(it) == count;
        self.until(name, wanted).await;
    }

    pub async fn until_waiting(&mut self, name: &str, reason: &str) -> PodStatus {
        let wanted = |it: &_| waiting(it).and_then(|it| it.reason).as_deref() == Some(reason);
        self.until(name, wanted).await
    }

    pub async fn until_phase(&mut self, name: &str, phase: &str) -> PodStatus {
        let wanted = |it: &PodStatus| it.phase.as_deref() == Some(phase);
        self.until(name, wanted).await
    }

    /// Waits for the report that a pod is removed from the node.
    pub async fn until_removed(&mut self, name: &str) -> PodStatus {
        loop {
            for report in self.reports().await {
                if report.name == name && report.removed {
                    return serde_json::from_slice(&report.status).unwrap();
                }
            }
        }
    }
}

impl Tunnel {
    /// Everything up to the end of the stream, as text, with the frame that ended it.
    pub async fn text(&mut self) -> (String, Option<tunnel_frame::Frame>) {
        let mut text = String::new();
        while let Some(frame) = self.up.message().await.unwrap() {
            match frame.frame {
                Some(tunnel_frame::Frame::Stdout(bytes) | tunnel_frame::Frame::Stderr(bytes)) => {
                    text.push_str(std::str::from_utf8(&bytes).unwrap());
                }
                other => return (text, other),
            }
        }
        (text, None)
    }
}

/// Starts a server, which takes the connections that are sent to it.
fn serve(nodes: impl Nodes) -> Connections {
    let (sender, connections) = mpsc::channel(4);
    let server = tonic::transport::Server::builder().add_service(NodesServer::new(nodes));
    tokio::spawn(server.serve_with_incoming(ReceiverStream::new(connections)));
    sender
}

fn runtime_in(world: World) -> FakeRuntime {
    FakeRuntime::new(Arc::new(move || world.now()))
}

/// Sends a frame down a tunnel.
pub async fn send(down: &Answers<TunnelFrame>, frame: tunnel_frame::Frame) {
    let frame = TunnelFrame { frame: Some(frame) };
    down.send(Ok(frame)).await.unwrap();
}

pub fn uid(name: &str) -> String {
    format!("uid-{name}")
}

/// A pod with one container `web`; `extra` is laid over its spec.
pub fn pod(name: &str, extra: Value) -> Value {
    let spec = json!({"nodeName": "n1", "restartPolicy": "Always", "containers": [{"name": "web", "image": "host"}]});
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "uid": uid(name)}, "spec": spec.with(extra)})
}

pub fn deleted(mut pod: Value) -> Value {
    pod["metadata"]["deletionTimestamp"] = json!("2027-01-15T08:00:30Z");
    pod["metadata"]["deletionGracePeriodSeconds"] = json!(30);
    pod
}

pub fn is_ready(status: &PodStatus) -> bool {
    let conditions = status.conditions.iter().flatten();
    conditions
        .into_iter()
        .any(|c| c.type_ == "Ready" && c.status == "True")
}

pub fn waiting(status: &PodStatus) -> Option<ContainerStateWaiting> {
    let container = status.container_statuses.as_ref()?.first()?;
    container.state.as_ref()?.waiting.clone()
}

pub fn restarts(status: &PodStatus) -> i32 {
    status.container_statuses.as_ref().unwrap()[0].restart_count
}

/// The pods that an agent's ledger holds.
pub fn ledger_of(directory: &Path) -> Vec<Pod> {
    let (_, contents) = pontoon_agent::ledger::Ledger::open(&directory.join("ledger")).unwrap();
    contents.pods.into_iter().map(|entry| entry.pod).collect()
}
