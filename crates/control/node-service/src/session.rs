//! One agent's session, from Hello to its end.

pub(crate) mod settled;

use crate::calls::down;
use crate::calls::node_of;
use crate::connected::{Connected, Handle};
use crate::dispatcher::{Dispatcher, News, Subscription};
use crate::feed::{Capabilities, NodeFeed};
use crate::health::Health;
use crate::limits::{HEARTBEAT, SESSION_MESSAGES, TUNNEL_OPEN, VOLUME_ORDER_PERIOD};
use crate::metrics::OpenSession;
use crate::others::Others;
use crate::pod_routes::Encoding;
use crate::reports::Reporter;
use crate::reports::backlog::Backlog;
use crate::session::settled::Progress;
use crate::topics::Topics;
use crate::topics::encryption::Standing;
use crate::usage::UsageRelay;
use bytes::Bytes;
use futures::stream::{BoxStream, TryStreamExt as _};
use pontoon_administration::internal::last_join;
use pontoon_objects::services::ServiceAddresses;
use pontoon_services::Digests;
use pontoon_state::{Replica, View};
use pontoon_wire::internal::node::v1 as wire;
use pontoon_wire::internal::{CAPABILITIES, compat};
use pontoon_world::World;
use serde_json::Value;
use std::collections::hash_map::Entry;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Status};
use wire::down::Message as Down;
use wire::up::Message as Up;

pub(crate) type Incoming = BoxStream<'static, Result<wire::Up, Status>>;
pub(crate) type Receiver = mpsc::Receiver<Result<Box<wire::Down>, Status>>;
type Sender = mpsc::Sender<Result<Box<wire::Down>, Status>>;

/// What an agent said when it began its session.
struct Told {
    boot_id: String,
    conditions: Bytes,
    capabilities: Capabilities,
    declared: wire::Capabilities,
    settles: bool,
    topics: Topics,
    /// Those of its services, if it takes differences.
    digests: Option<Box<Digests>>,
}

/// What it has said last.
struct Said {
    encryption: Standing,
    conditions: Bytes,
    /// `None` when the agent does not say how far its rules are.
    settled: Option<Progress>,
}

/// Begins and runs the sessions of this server.
pub(crate) struct Sessions {
    pub(crate) replica: Arc<dyn Replica>,
    pub(crate) world: World,
    pub(crate) others: Arc<dyn Others>,
    pub(crate) addresses: ServiceAddresses,
    pub(crate) cluster_domain: String,
    pub(crate) connected: Connected,
    pub(crate) reporter: Arc<Reporter>,
    pub(crate) health: Arc<Health>,
    pub(crate) usage: Arc<UsageRelay>,
    pub(crate) dispatcher: Dispatcher,
    pub(crate) settled: Arc<settled::Settled>,
    pub(crate) starting_sessions: Semaphore,
    pub(crate) sending_sessions: Semaphore,
    pub(crate) stopping: CancellationToken,
}

impl Sessions {
    pub(crate) async fn greet(
        self: &Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Receiver, Status> {
        let node = node_of(&request)?;
        let source = request
            .extensions()
            .get::<crate::reports::claims::Source>()
            .copied();
        let (metadata, _, mut up) = request.into_parts();
        let hello = tokio::time::timeout(TUNNEL_OPEN, up.try_next())
            .await
            .map_err(|_| Status::deadline_exceeded("Hello did not come"))??;
        let Some(Up::Hello(mut hello)) = hello.and_then(|up| up.message) else {
            return Err(Status::invalid_argument("a session begins with Hello"));
        };
        if hello.node_name != node {
            return Err(Status::permission_denied(format!(
                "the certificate is that of node {node:?}, not of {:?}",
                hello.node_name
            )));
        }
        compat::upgrade_hello(&mut hello, &metadata);
        let declared = hello.capabilities.unwrap_or_default();
        let digests = hello.service_digests.as_ref().map(|sent| {
            let unreadable = || Status::invalid_argument("the digests of services cannot be read");
            Digests::decode(sent).map(Box::new).ok_or_else(unreadable)
        });
        let digests = digests.transpose()?;
        let boot_id = boot_id_of(&hello.node);
        if Box::pin(self.health.is_clone(&node, &boot_id)).await? {
            self.health.report_clone(&node, source);
            return Err(Status::already_exists(format!(
                "another machine runs as node {node}"
            )));
        }
        let _turn = self.starting_sessions.acquire().await;
        let mut sent: Value = serde_json::from_slice(&hello.node).map_err(|error| {
            Status::invalid_argument(format!("Hello's Node cannot be read: {error}"))
        })?;
        if *self.health.cut_off.borrow() {
            return Err(Status::unavailable(
                "this server does not reach the cluster's leader",
            ));
        }
        let encryption = Standing::of(&self.replica.view(), &hello.topics);
        encryption.correct(sent.pointer_mut("/status/conditions"));
        let pod_cidr = Box::pin(self.reporter.register(&node, source, &sent)).await?;
        let (sender, receiver) = mpsc::channel(SESSION_MESSAGES);
        let welcome = self.welcome(pod_cidr);
        sender
            .send(Ok(down(Down::Welcome(welcome)).into()))
            .await
            .map_err(|_| Status::cancelled("the agent went"))?;
        let conditions = sent["status"]["conditions"].to_string();
        let agent = Told {
            boot_id,
            conditions: conditions.into(),
            capabilities: Capabilities {
                routes: hello.routes.then(|| Encoding::of(&hello)),
                tokens: hello.tokens,
                claims: hello
                    .topics
                    .iter()
                    .any(|it| it == pontoon_api::reservations::TOPIC),
                rehearsals: declared.rehearsals,
                encryption,
            },
            settles: hello.settles,
            topics: Topics::new(&node, &hello.topics, declared),
            declared,
            digests,
        };
        let agent = self.clone().run(node, up, sender, agent);
        tokio::spawn(agent);
        Ok(receiver)
    }
}

/// Empty when the Node names none.
fn boot_id_of(node: &[u8]) -> String {
    let node: Value = serde_json::from_slice(node).unwrap_or_default();
    let boot_id = node["status"]["nodeInfo"]["bootID"].as_str();
    boot_id.unwrap_or_default().to_owned()
}

impl Sessions {
    fn welcome(&self, pod_cidr: String) -> wire::Welcome {
        wire::Welcome {
            cluster_domain: self.cluster_domain.clone(),
            service_cidr: self.addresses.cidr(),
            pod_cidr,
            dns_address: self.addresses.dns_address().to_string(),
            heartbeat_millis: u32::try_from(HEARTBEAT.as_millis()).unwrap_or(u32::MAX),
            awaits_nodes: true,
            capabilities: Some(CAPABILITIES),
        }
    }

    /// Lives as long as the session: until the agent goes, a newer session comes, or the server
    /// stops.
    async fn run(self: Arc<Self>, node: String, up: Incoming, sender: Sender, told: Told) {
        let ended = CancellationToken::new();
        let handle = Handle {
            down: sender.clone(),
            ended: ended.clone(),
            boot_id: told.boot_id.clone(),
            joined: last_join(&self.replica.view(), &node),
            capabilities: told.declared,
        };
        let mut said = Said {
            encryption: told.capabilities.encryption,
            conditions: told.conditions,
            settled: told.settles.then(|| Progress::new(&self.settled)),
        };
        if let Some(older) = self.connected.lock().insert(node.clone(), handle) {
            older.ended.cancel();
        }
        let _open = OpenSession::new();
        self.heard(&node);
        tracing::info!(node, "the node's agent is connected");
        let why = tokio::select! {
            why = self.receive(&node, up, &sender, &mut said) => why,
            why = self.follow(&node, &sender, (told.capabilities, told.topics, told.digests)) => match why {
                Err(why) => why,
            },
            () = ended.cancelled() => Status::aborted("a newer session of this node began"),
            () = self.health.loses_node(&node, &told.boot_id) => Status::aborted("another machine registered as this node"),
            () = self.stopping.cancelled() => Status::unavailable("the server is stopping"),
            () = self.health.is_cut_off() => Status::unavailable("this server does not reach the cluster's leader"),
        };
        tracing::info!(
            node,
            why = why.message(),
            "the node's agent is disconnected"
        );
        if let Entry::Occupied(entry) = self.connected.lock().entry(node)
            && entry.get().down.same_channel(&sender)
        {
            entry.remove();
        }
        // A full queue means that nobody reads: then the end of the stream says enough.
        let _ = sender.try_send(Err(why));
    }

    fn heard(&self, node: &str) {
        self.health
            .liveness
            .beat(node, self.world.clock().monotonic());
    }

    /// Takes what the agent sends.
    async fn receive(
        self: &Arc<Self>,
        node: &str,
        mut up: Incoming,
        sender: &Sender,
        said: &mut Said,
    ) -> Status {
        let (backlog, waiting) = Backlog::new();
        let reading = async move {
            while let Some(wire::Up { message }) = up.try_next().await? {
                self.heard(node);
                self.take(node, message, (sender, &backlog), said).await?;
            }
            Ok(())
        };
        let ended = tokio::try_join!(reading, self.reporter.write_backlog(node, waiting, sender));
        (ended.err()).unwrap_or_else(|| Status::ok("the agent ended the session"))
    }

    async fn take(
        self: &Arc<Self>,
        node: &str,
        message: Option<Up>,
        (sender, backlog): (&Sender, &Backlog),
        said: &mut Said,
    ) -> Result<(), Status> {
        match message {
            Some(Up::Heartbeat(heartbeat))
                if heartbeat.conditions.is_empty() && !self.reporter.is_doubted(node) => {}
            Some(Up::Heartbeat(heartbeat)) => {
                // Without any nothing changed for the agent; but who took the node for silent is
                // told that it is not.
                if !heartbeat.conditions.is_empty() {
                    said.conditions = said.encryption.corrected(heartbeat.conditions);
                }
                // Rare steps are boxed: every session holds this future.
                Box::pin(self.reporter.conditions(node, &said.conditions)).await?;
            }
            Some(Up::Statuses(batch)) => backlog.add(batch.reports, Vec::new()).await,
            Some(Up::Events(batch)) => backlog.add(Vec::new(), batch.events).await,
            Some(Up::Volume(report)) => Box::pin(self.reporter.write_volume(node, &report)).await?,
            Some(Up::Usage(json)) => self.usage.take_usage(node, json),
            Some(Up::Settled(settled)) => {
                if let Some(progress) = &mut said.settled {
                    progress.set(settled.revision);
                }
            }
            Some(Up::AwaitNodes(asked)) => self.await_nodes(asked.revision, sender.clone()),
            Some(Up::Hello(_)) => return Err(Status::invalid_argument("Hello comes once")),
            None => {}
        }
        Ok(())
    }

    /// Sends what concerns the node: the present, then changes as they are applied here.
    async fn follow(
        &self,
        node: &str,
        sender: &Sender,
        asked: (Capabilities, Topics, Option<Box<Digests>>),
    ) -> Result<Infallible, Status> {
        let encryption = asked.0.encryption;
        let check = |view: &View| match encryption.is_outdated(view) {
            true => Err(Status::aborted("encryption between nodes was switched")),
            false => Ok(()),
        };
        let newest = self.replica.read().await.map(|view| view.revision());
        let newest = newest.map_err(|error| Status::unavailable(error.to_string()))?;
        let subscribed = self.dispatcher.subscribe(node, asked.1.names(), newest);
        let (mut subscription, _) = subscribed.await?;
        let news = self.news_in_turn(&mut subscription).await?;
        check(&news.view)?;
        let (mut feed, mut messages) = NodeFeed::begin(node, asked, subscription, news);
        let mut repeat = tokio::time::interval(VOLUME_ORDER_PERIOD);
        loop {
            for message in messages {
                let sent = sender.send(Ok(message.into())).await;
                sent.map_err(|_| Status::cancelled("the agent went"))?;
            }
            let repeats = tokio::select! {
                () = feed.subscription.woken() => false,
                _ = repeat.tick(), if feed.has_orders() => true,
            };
            let mut news = self.news_in_turn(&mut feed.subscription).await?;
            check(&news.view)?;
            if repeats {
                repeat.reset();
                feed.repeat_orders(&mut news);
            }
            messages = feed.changes(news);
        }
    }

    /// Sessions queue here and not in the runtime, where pings and heartbeats would wait behind them.
    /// One that waits holds no view, and then sends more at once.
    async fn news_in_turn(&self, subscription: &mut Subscription) -> Result<News, Status> {
        let _turn = self.sending_sessions.acquire().await;
        tokio::task::yield_now().await;
        (subscription.news()).ok_or_else(|| Status::unavailable("the store is closing"))
    }
}
