//! One agent's session, from Hello to its end.

use super::backlog::Backlog;
use super::dispatcher::{News, Subscription};
use super::encryption::Standing;
use super::feed::{Capabilities, NodeFeed};
use super::settled::Progress;
use super::topics::Topics;
use super::{Handle, Inner, NodeService, down};
use crate::limits::{HEARTBEAT, SESSION_MESSAGES, TUNNEL_OPEN, VOLUME_ORDER_PERIOD};
use crate::metrics::OpenSession;
use bytes::Bytes;
use futures::future::BoxFuture;
use pontoon_administration::accounts::OfPod;
use pontoon_identity::Identity;
use pontoon_services::Digests;
use pontoon_state::View;
use pontoon_wire::node::v1 as wire;
use pontoon_wire::node::v1::nodes_server::Nodes;
use pontoon_wire::{SERVICE_DIGESTS, TUNNEL_ENDS};
use serde_json::Value;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use wire::down::Message as Down;
use wire::up::Message as Up;

type Receiver = mpsc::Receiver<Result<Box<wire::Down>, Status>>;
type Sender = mpsc::Sender<Result<Box<wire::Down>, Status>>;

/// What an agent said when it began its session.
struct Told {
    conditions: Bytes,
    capabilities: Capabilities,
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

/// The node whose agent sends a request.
fn node_of<T>(request: &Request<T>) -> Result<String, Status> {
    let identity = request
        .extensions()
        .get::<Identity>()
        .ok_or_else(|| Status::unauthenticated("Unauthorized"))?;
    let node = identity.node().ok_or_else(|| {
        Status::permission_denied(format!(
            "user {:?} is not a node; only agents open sessions",
            identity.user
        ))
    })?;
    Ok(node.as_str().to_owned())
}

impl NodeService {
    /// As [`Nodes::session`], with boxed messages: a channel keeps room for some dozens, in each session.
    ///
    /// # Errors
    /// When the caller is no node, its Hello is wrong, or its Node cannot be written.
    pub fn open_session(
        &self,
        request: Request<Streaming<wire::Up>>,
    ) -> BoxFuture<'_, Result<Receiver, Status>> {
        Box::pin(self.greet(request))
    }

    async fn greet(&self, request: Request<Streaming<wire::Up>>) -> Result<Receiver, Status> {
        let node = node_of(&request)?;
        let source = request.extensions().get::<super::Source>().copied();
        let digests = request.metadata().get_bin(SERVICE_DIGESTS).map(|sent| {
            let digests = sent.to_bytes().ok().and_then(|it| Digests::decode(&it));
            let unreadable = || Status::invalid_argument("the digests of services cannot be read");
            digests.map(Box::new).ok_or_else(unreadable)
        });
        let digests = digests.transpose()?;
        let routes = crate::pod_routes::Encoding::of(request.metadata());
        let mut up = request.into_inner();
        let hello = tokio::time::timeout(TUNNEL_OPEN, up.message())
            .await
            .map_err(|_| Status::deadline_exceeded("Hello did not come"))??;
        let Some(Up::Hello(hello)) = hello.and_then(|up| up.message) else {
            return Err(Status::invalid_argument("a session begins with Hello"));
        };
        if hello.node_name != node {
            return Err(Status::permission_denied(format!(
                "the certificate is that of node {node:?}, not of {:?}",
                hello.node_name
            )));
        }
        let _turn = self.inner.starting_sessions.acquire().await;
        let mut sent: Value = serde_json::from_slice(&hello.node).map_err(|error| {
            Status::invalid_argument(format!("Hello's Node cannot be read: {error}"))
        })?;
        if *self.inner.cut_off.borrow() {
            return Err(Status::unavailable(
                "this server does not reach the cluster's leader",
            ));
        }
        let encryption = Standing::of(&self.inner.replica.view(), &hello.topics);
        encryption.correct(sent.pointer_mut("/status/conditions"));
        let pod_cidr = Box::pin(self.inner.register(&node, source, &sent)).await?;
        let (sender, receiver) = mpsc::channel(SESSION_MESSAGES);
        let welcome = self.inner.welcome(pod_cidr);
        sender
            .send(Ok(down(Down::Welcome(welcome)).into()))
            .await
            .map_err(|_| Status::cancelled("the agent went"))?;
        let conditions = sent["status"]["conditions"].to_string();
        let agent = Told {
            conditions: conditions.into(),
            capabilities: Capabilities {
                routes: hello.routes.then_some(routes),
                tokens: hello.tokens,
                claims: hello
                    .topics
                    .iter()
                    .any(|it| it == pontoon_api::reservations::TOPIC),
                encryption,
            },
            settles: hello.settles,
            topics: Topics::new(&node, &hello.topics),
            digests,
        };
        let agent = self.inner.clone().run(node, up, sender, agent);
        tokio::spawn(agent);
        Ok(receiver)
    }
}

#[tonic::async_trait]
impl Nodes for NodeService {
    type SessionStream = ReceiverStream<Result<wire::Down, Status>>;
    type TunnelStream = ReceiverStream<Result<wire::TunnelFrame, Status>>;

    async fn session(
        &self,
        request: Request<Streaming<wire::Up>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let mut messages = self.open_session(request).await?;
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            while let Some(message) = messages.recv().await
                && sender.send(message.map(|it| *it)).await.is_ok()
            {}
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn tunnel(
        &self,
        request: Request<Streaming<wire::TunnelFrame>>,
    ) -> Result<Response<Self::TunnelStream>, Status> {
        let node = node_of(&request)?;
        let says_how = request.metadata().contains_key(TUNNEL_ENDS);
        let stream = self
            .inner
            .clone()
            .accept_tunnel(node, says_how, request.into_inner())
            .await?;
        Ok(Response::new(stream))
    }

    async fn tell(&self, request: Request<wire::Note>) -> Result<Response<wire::Note>, Status> {
        let node = node_of(&request)?;
        let mut note = request.into_inner();
        note.body = self.inner.take_note(&node, &note).await?;
        Ok(Response::new(note))
    }

    async fn account_token(
        &self,
        request: Request<wire::AccountTokenRequest>,
    ) -> Result<Response<wire::AccountToken>, Status> {
        let node = node_of(&request)?;
        let asked = OfPod::from(request.into_inner());
        let granted = self.inner.accounts.issue_to_node(&node, &asked).await?;
        Ok(Response::new(wire::AccountToken {
            token: granted.token,
        }))
    }
}

impl Inner {
    fn welcome(&self, pod_cidr: String) -> wire::Welcome {
        wire::Welcome {
            cluster_domain: self.cluster_domain.clone(),
            service_cidr: self.addresses.cidr(),
            pod_cidr,
            dns_address: self.addresses.dns_address().to_string(),
            heartbeat_millis: u32::try_from(HEARTBEAT.as_millis()).unwrap_or(u32::MAX),
            awaits_nodes: true,
        }
    }

    /// Lives as long as the session: until the agent goes, a newer session comes, or the server
    /// stops.
    async fn run(
        self: Arc<Self>,
        node: String,
        up: Streaming<wire::Up>,
        sender: Sender,
        told: Told,
    ) {
        let ended = CancellationToken::new();
        let handle = Handle {
            down: sender.clone(),
            ended: ended.clone(),
        };
        let mut said = Said {
            encryption: told.capabilities.encryption,
            conditions: told.conditions,
            settled: told.settles.then(|| Progress::new(&self.settled)),
        };
        if let Some(older) = self.sessions.lock().insert(node.clone(), handle) {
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
            () = self.stopping.cancelled() => Status::unavailable("the server is stopping"),
            () = self.is_cut_off() => Status::unavailable("this server does not reach the cluster's leader"),
        };
        tracing::info!(
            node,
            why = why.message(),
            "the node's agent is disconnected"
        );
        if !ended.is_cancelled() {
            self.sessions.lock().remove(&node);
        }
        // A full queue means that nobody reads: then the end of the stream says enough.
        let _ = sender.try_send(Err(why));
    }

    fn heard(&self, node: &str) {
        self.liveness.beat(node, self.world.clock().monotonic());
    }

    /// Takes what the agent sends.
    async fn receive(
        self: &Arc<Self>,
        node: &str,
        mut up: Streaming<wire::Up>,
        sender: &Sender,
        said: &mut Said,
    ) -> Status {
        let (backlog, waiting) = Backlog::new();
        let reading = async move {
            while let Some(wire::Up { message }) = up.message().await? {
                self.heard(node);
                self.take(node, message, (sender, &backlog), said).await?;
            }
            Ok(())
        };
        let ended = tokio::try_join!(reading, self.write_backlog(node, waiting, sender));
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
                if heartbeat.conditions.is_empty() && !self.is_doubted(node) => {}
            Some(Up::Heartbeat(heartbeat)) => {
                // Without any nothing changed for the agent; but who took the node for silent is
                // told that it is not.
                if !heartbeat.conditions.is_empty() {
                    said.conditions = said.encryption.corrected(heartbeat.conditions);
                }
                // Rare steps are boxed: every session holds this future.
                Box::pin(self.conditions(node, &said.conditions)).await?;
            }
            Some(Up::Statuses(batch)) => backlog.add(batch.reports, Vec::new()).await,
            Some(Up::Events(batch)) => backlog.add(Vec::new(), batch.events).await,
            Some(Up::Volume(report)) => Box::pin(self.write_volume(node, &report)).await?,
            Some(Up::Usage(json)) => self.take_usage(node, json),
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
