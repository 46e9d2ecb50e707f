//! The node's session with a server: assignments and services come down, statuses, events and
//! heartbeats go up.
//!
//! It is dialled again whenever it is lost, at another server: at once when the session had stood,
//! with a wait that doubles when servers refuse. Meanwhile everything on the node goes on, and no
//! report is lost: what was not acknowledged is sent again. The session has a connection of its
//! own: the bytes of logs and commands travel on another one (see `tunnel`).

use crate::context::Context;
use crate::ledger::Settings;
use crate::limits::{
    HEARTBEAT_DEFAULT, HOLLOW_TURNS_COUNT, PULSE_PERIOD, RECONNECT_FIRST, RECONNECT_MAX,
    SESSION_STOOD, SESSION_UP_COUNT, TELL_AGAIN, WELCOME_TIMEOUT,
};
use crate::metrics;
use crate::node;
use crate::pods::Pods;
use crate::tunnel::{Lines, Tunnels};
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::NodeCondition;
use pontoon_client::Transport;
use pontoon_identity::authority::generations::Announcement;
use pontoon_services::{DifferenceError, Incoming};
use pontoon_wire::node::v1::nodes_client::NodesClient;
use pontoon_wire::node::v1::{AwaitNodes, Down, Heartbeat, Hello, Settled, Up, Welcome, down, up};
use pontoon_wire::{MAX_MESSAGE_BYTES, POD_ROUTES, SERVICE_DIGESTS};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::metadata::MetadataValue;

pub use pontoon_client::transport::Connection;

/// How servers are reached.
pub trait Dial: Send + Sync {
    /// A connection of its own, made when first used: to the server that was reached last, or else
    /// to another.
    fn connection(&self) -> Connection;

    /// The server that was reached last is of no use at present: the next connection begins with
    /// another.
    fn turn_away(&self);

    /// Where the cluster says its servers are.
    fn learn(&self, servers: &[String]);

    /// The range of pod addresses that the cluster gives the node, told at each greeting.
    fn learn_range(&self, _pod_cidr: &str) {}

    /// The file with the epoch of the newest cluster that was reached (ADR 28).
    fn epoch_file(&self) -> Option<std::path::PathBuf> {
        None
    }

    /// Trusts the announced authorities, and gets a certificate of the newest. A dial whose owner
    /// keeps its certificates has nothing to do.
    fn follow<'a>(&'a self, _announced: &'a Announcement) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// TLS for the node's own port: it shows the node's certificate, and verifies those of callers
    /// by the cluster's authorities. `None` for a dial whose owner keeps its certificates.
    fn accepting(&self) -> Option<pontoon_identity::tls::Server> {
        None
    }

    /// Why a server refused the node's certificate, if that is the last that was heard of any.
    fn refusal(&self) -> Option<String> {
        None
    }
}

impl Dial for Transport {
    fn connection(&self) -> Connection {
        self.separate()
    }

    fn turn_away(&self) {
        Self::turn_away(self);
    }

    fn learn(&self, servers: &[String]) {
        Self::learn(self, servers);
    }

    fn refusal(&self) -> Option<String> {
        Self::refusal(self)
    }
}

/// Why a session ended.
#[derive(Debug, thiserror::Error)]
enum SessionError {
    #[error("the server refused or dropped the session: {}", pontoon_client::error::words(.0))]
    Status(#[from] tonic::Status),
    #[error("the server ended the session")]
    Ended,
    #[error("the server did not greet in time")]
    Silent,
    #[error("the server's first message was no greeting")]
    NoGreeting,
    #[error("the server stopped answering together with another node")]
    Lost,
    #[error("the cluster gives the node another range of pod addresses")]
    OtherRange,
    #[error("the routes to other nodes cannot be read")]
    Routes(#[source] prost::DecodeError),
    #[error(transparent)]
    Services(#[from] DifferenceError),
}

pub(crate) struct Session {
    pub(crate) context: Arc<Context>,
    pub(crate) pods: Arc<Pods>,
    pub(crate) tunnels: Arc<Tunnels>,
    pub(crate) dial: Arc<dyn Dial>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) paths: watch::Receiver<crate::paths::Report>,
    /// Whether a session is up and everything has been named: for readiness of the node and for
    /// tests.
    pub(crate) synced: watch::Sender<bool>,
}

impl Session {
    /// Keeps a session for as long as the agent lives.
    pub(crate) async fn run(self) {
        let mut wait = RECONNECT_FIRST;
        let mut told = None;
        loop {
            let began = self.context.world.clock().monotonic();
            let error = match self.once().await {
                Ok(never) => match never {},
                Err(error) => error,
            };
            // A server that is too busy to sync a node is not asked again at once.
            let was_synced = self.synced.send_replace(false);
            self.context.others.end();
            self.context.line.send_replace(None);
            self.dial.turn_away();
            let lasted = self.context.world.clock().monotonic().saturating_sub(began);
            if was_synced && lasted > SESSION_STOOD {
                wait = RECONNECT_FIRST;
            }
            let error = self.dial.refusal().unwrap_or_else(|| error.to_string());
            // A node that is refused hears the same for as long as nobody does something about it.
            let now = self.context.world.clock().monotonic();
            let fresh = told
                .as_ref()
                .is_none_or(|(before, since)| *before != error || now >= *since + TELL_AGAIN);
            if fresh {
                tracing::warn!(error, "no session with a server; pods and services go on");
                told = Some((error, now));
            } else {
                tracing::debug!(error, ?wait, "there is still no session with a server");
            }
            tokio::time::sleep(self.context.world.entropy().jitter(wait)).await;
            wait = (wait * 2).min(RECONNECT_MAX);
        }
    }

    async fn once(&self) -> Result<std::convert::Infallible, SessionError> {
        let now = self.context.world.now();
        let conditions = node::conditions(&self.context, &[], now).await;
        let (up, requests) = mpsc::channel(SESSION_UP_COUNT);
        let hello = self.hello(conditions.clone()).await;
        // The channel is empty and has room.
        let _ = up.try_send(Up {
            message: Some(up::Message::Hello(hello)),
        });
        let connection = self.dial.connection();
        let mut client = NodesClient::new(connection.clone())
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        let mut request = tonic::Request::new(ReceiverStream::new(requests));
        let digests = MetadataValue::from_bytes(&self.context.services.digests().encode());
        request.metadata_mut().insert_bin(SERVICE_DIGESTS, digests);
        let routes = self.context.nodes.digest();
        let routes = routes.map_or(MetadataValue::from_static(""), MetadataValue::from);
        request.metadata_mut().insert(POD_ROUTES, routes);
        let answer = client.session(request);
        let answer = tokio::time::timeout(WELCOME_TIMEOUT, answer).await;
        let mut down = answer.map_err(|_| SessionError::Silent)??.into_inner();
        let heartbeat = self.greeted(&mut down).await?;
        self.context.line.send_replace(Some(connection.clone()));
        let lines = Arc::new(Lines::new(connection, Arc::clone(&self.dial)));
        let reading = self.read(&mut down, &lines, up.downgrade());
        // A task of its own, so that a slow runtime delays no heartbeat. It ends with the session.
        let mut measuring = tokio::task::JoinSet::new();
        measuring.spawn(crate::usage::report(Arc::clone(&self.pods), up.clone()));
        if self.context.default_runtime().uses_files() {
            measuring.spawn(crate::clock::compare(Arc::clone(&self.context)));
        }
        let sending = self.send(up, heartbeat, conditions);
        tokio::select! {
            error = reading => Err(error),
            error = sending => Err(error),
            () = crate::paths::server_is_lost(&self.context, self.paths.clone()) => Err(SessionError::Lost),
        }
    }

    async fn hello(&self, conditions: Vec<NodeCondition>) -> Hello {
        let node = node::object(&self.context, &self.labels, conditions).await;
        let node = serde_json::to_vec(&node).expect("Kubernetes' types can always be written");
        Hello {
            node_name: self.context.node.as_str().to_owned(),
            node: node.into(),
            handlers: self.context.runtimes.keys().cloned().collect(),
            routes: self.context.dataplane.routes_to_nodes(),
            settles: true,
            tokens: true,
            topics: [
                self.context.topics.names(),
                vec![pontoon_types::reservations::TOPIC.to_owned()],
            ]
            .concat(),
        }
    }

    async fn greeted(&self, down: &mut Streaming<Down>) -> Result<Duration, SessionError> {
        let first = tokio::time::timeout(WELCOME_TIMEOUT, down.message()).await;
        let first = first.map_err(|_| SessionError::Silent)??;
        let Some(down::Message::Welcome(welcome)) = first.ok_or(SessionError::Ended)?.message
        else {
            return Err(SessionError::NoGreeting);
        };
        metrics::session_welcomed();
        tracing::info!(pod_cidr = welcome.pod_cidr, "a server welcomed this node");
        let heartbeat = match welcome.heartbeat_millis {
            0 => HEARTBEAT_DEFAULT,
            millis => Duration::from_millis(u64::from(millis)),
        };
        self.context.others.begin(welcome.awaits_nodes);
        self.dial.learn_range(&welcome.pod_cidr);
        self.keep_settings(welcome);
        // A pod that started now would get an address of another node.
        if !crate::upkeep::observe(&self.context) {
            return Err(SessionError::OtherRange);
        }
        self.pods.begin_session();
        self.context.topics.begin_session();
        self.context.services.begin_session();
        self.context.reporter.resend();
        Ok(heartbeat)
    }

    fn keep_settings(&self, welcome: Welcome) {
        let settings = Settings {
            cluster_domain: welcome.cluster_domain,
            service_cidr: welcome.service_cidr,
            pod_cidr: welcome.pod_cidr,
            dns_address: welcome.dns_address,
        };
        let mut known = self.context.settings.write();
        if known.as_ref() != Some(&settings) {
            self.context.ledger.put_settings(&settings);
            *known = Some(settings);
        }
    }

    async fn read(
        &self,
        down: &mut Streaming<Down>,
        lines: &Arc<Lines>,
        up: mpsc::WeakSender<Up>,
    ) -> SessionError {
        let Context {
            node,
            nodes,
            services,
            ledger,
            options,
            ..
        } = &*self.context;
        let mut incoming = Incoming::new(options.hollow_tables.clone().unwrap_or_default());
        loop {
            match down.message().await {
                Ok(Some(Down {
                    message: Some(down::Message::Facts(facts)),
                })) if facts.topic == pontoon_services::TOPIC => {
                    if let Err(error) = services.take_difference(&mut incoming, &facts, ledger) {
                        return error.into();
                    }
                }
                Ok(Some(Down {
                    message: Some(down::Message::Facts(facts)),
                })) if facts.topic == POD_ROUTES => {
                    if let Err(error) = nodes.take_shared(&facts, node.as_str(), ledger) {
                        return SessionError::Routes(error);
                    }
                }
                Ok(Some(message)) => self.take(message, lines, &up).await,
                Ok(None) => return SessionError::Ended,
                Err(status) => return SessionError::Status(status),
            }
        }
    }

    async fn take(&self, down: Down, lines: &Arc<Lines>, up: &mpsc::WeakSender<Up>) {
        match down.message {
            Some(down::Message::Assign(assign)) => {
                if self.context.options.hollow_tables.is_some() {
                    hollow_turn().await;
                }
                self.pods.assign(assign).await;
            }
            Some(down::Message::Unassign(unassign)) => self.pods.unassign(&unassign.uid).await,
            Some(down::Message::Synced(synced)) => {
                self.pods.synced().await;
                self.context
                    .services
                    .synced(&self.context.ledger, synced.revision);
                self.synced.send_replace(true);
            }
            Some(down::Message::Service(update)) => {
                (self.context.services).take_update(&update, &self.context.ledger);
            }
            Some(down::Message::OpenTunnel(open)) => {
                Arc::clone(&self.tunnels).open(open, Arc::clone(lines));
            }
            Some(down::Message::StatusAck(ack)) => {
                self.context.reporter.acknowledged(ack.sequence);
            }
            Some(down::Message::Servers(servers)) => self.dial.learn(&servers.urls),
            Some(down::Message::Nodes(update)) => {
                self.context.nodes.update(&update, &self.context.ledger);
            }
            Some(down::Message::NodesSettled(settled)) => {
                self.context.others.settled(settled.revision);
            }
            Some(down::Message::Volume(order)) => {
                Arc::clone(&self.context.provisioner).take(order, up.clone());
            }
            Some(down::Message::Facts(facts)) => self.context.take_facts(facts).await,
            // A second greeting says nothing new; DNS hosts are reserved.
            Some(down::Message::Welcome(_) | down::Message::DnsHost(_)) | None => {}
        }
    }

    async fn send(
        &self,
        up: mpsc::Sender<Up>,
        heartbeat: Duration,
        mut conditions: Vec<NodeCondition>,
    ) -> SessionError {
        let (reporter, others) = (&self.context.reporter, &self.context.others);
        let (mut settled, mut asked) = (self.context.services.settled(), others.asked());
        let mut told_settled = None;
        let mut closed = self.context.admission.closed.subscribe();
        let mut observed = self.context.observed.subscribe();
        let mut ticks = tokio::time::interval(heartbeat);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut pulses = tokio::time::interval(PULSE_PERIOD);
        pulses.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let has_witnesses = !self.context.nodes.is_empty();
            let messages = tokio::select! {
                biased;
                Ok(()) = closed.changed() => [Some(self.beat(&mut conditions).await), None],
                Ok(()) = observed.changed() => [Some(self.beat(&mut conditions).await), None],
                () = reporter.ready() => {
                    let statuses = reporter.take_statuses().map(up::Message::Statuses);
                    let events = reporter.take_events().map(up::Message::Events);
                    [statuses, events]
                }
                Ok(()) = settled.changed() => {
                    let revision = settled.borrow_and_update().revision;
                    let is_news = told_settled.replace(revision) != Some(revision);
                    [is_news.then_some(up::Message::Settled(Settled { revision })), None]
                }
                Ok(()) = asked.changed() => {
                    let revision = *asked.borrow_and_update();
                    [Some(up::Message::AwaitNodes(AwaitNodes { revision })), None]
                }
                () = self.context.pressure.began.notified() => [Some(self.beat(&mut conditions).await), None],
                _ = ticks.tick() => [Some(self.beat(&mut conditions).await), None],
                _ = pulses.tick(), if has_witnesses => [Some(up::Message::Heartbeat(Heartbeat::default())), None],
            };
            for message in messages.into_iter().flatten() {
                let message = Up {
                    message: Some(message),
                };
                if up.send(message).await.is_err() {
                    return SessionError::Ended;
                }
            }
        }
    }

    async fn beat(&self, conditions: &mut Vec<NodeCondition>) -> up::Message {
        let now = self.context.world.now();
        let present = node::conditions(&self.context, conditions, now).await;
        let changed = !node::same(conditions, &present);
        *conditions = present;
        let json = if changed {
            serde_json::to_vec(conditions).expect("Kubernetes' types can always be written")
        } else {
            Vec::new()
        };
        up::Message::Heartbeat(Heartbeat {
            conditions: json.into(),
        })
    }
}

/// The hollow nodes of a process start their pods in turns. If all started at once, their connections
/// would miss their pings behind that work.
async fn hollow_turn() {
    static TURNS: Semaphore = Semaphore::const_new(HOLLOW_TURNS_COUNT);
    let _turn = TURNS.acquire().await;
    tokio::task::yield_now().await;
}
