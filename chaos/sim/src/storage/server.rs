//! The product's backups and moves in one life of a member.

use super::calls::Call;
use super::target::SimTarget;
use super::transfer::SimNodes;
use super::{SharedSite, facts};
use crate::member::CLUSTER;
use pontoon_backups::internal::{for_clients, for_nodes, with_repositories};
use pontoon_backups::{Backups, Right};
use pontoon_identity::Identity;
use pontoon_leader::internal::Runner;
use pontoon_objects::history::Attribution;
use pontoon_objects::{Draft, NoWebhooks, Origin, Request, Start, Stop, User, VerbError, Writer};
use pontoon_state::Replica;
use pontoon_state::journal::Author;
use pontoon_volume_control::internal::{begin_moves, run_moves};
use pontoon_wire::internal::node::v1::{self as node, backups_server::Backups as _};
use pontoon_wire::internal::pontoon::v1::{self as wire, backups_server::Backups as _};
use pontoon_world::World;
use std::io::{Cursor, Read};
use std::sync::Arc;
use std::time::Duration;

/// Where the operator and the nodes call.
#[derive(Clone)]
pub struct Server {
    host: Host,
    writer: Writer,
    backups: Backups,
}

#[derive(Clone)]
struct Host {
    replica: Arc<dyn Replica>,
    world: World,
    site: SharedSite,
}

/// Starts the leader's tasks. They end with the runtime.
pub fn serve(replica: Arc<dyn Replica>, world: World, site: SharedSite) -> Server {
    let nodes = Arc::new(SimNodes(site.clone()));
    tokio::spawn(run_moves(
        Runner::new(replica.clone()),
        world.clone(),
        nodes,
    ));
    let writer = Writer::new(replica.clone(), Arc::new(NoWebhooks));
    let host = Host {
        replica: replica.clone(),
        world: world.clone(),
        site: site.clone(),
    };
    let port = Box::new(host.clone());
    let target = Box::new(SimTarget(site));
    let backups = with_repositories(
        (replica, writer.clone()),
        world,
        CLUSTER.into(),
        port,
        target,
    );
    tokio::spawn(backups.clone().run());
    Server {
        host,
        writer,
        backups,
    }
}

fn from_node<T>(node: &str, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.extensions_mut().insert(Identity {
        user: format!("system:node:{node}"),
        groups: vec!["system:nodes".into()],
        uid: String::new(),
        extra: Default::default(),
    });
    request
}

fn from_operator<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    (request.extensions_mut()).insert(crate::callers::caller().identity);
    request
}

impl Server {
    /// As a server writes what a node reports.
    pub async fn write(
        &self,
        step: impl FnMut(&mut Draft<'_>) -> Result<(), Stop> + Send,
    ) -> Result<(), VerbError> {
        Box::pin(
            self.writer
                .write(self.host.own_request(), Start::Newest, step),
        )
        .await
        .map(drop)
    }

    pub async fn restore(&self, asked: wire::RestoreRequest) -> anyhow::Result<wire::RestorePlan> {
        Ok(for_clients(self.backups.clone())
            .restore(from_operator(asked))
            .await?
            .into_inner())
    }

    pub async fn restores(&self) -> anyhow::Result<Vec<wire::RestoreProgress>> {
        let asked = from_operator(wire::FollowBackupsRequest::default());
        Ok(for_clients(self.backups.clone())
            .follow(asked)
            .await?
            .into_inner()
            .restores)
    }

    pub async fn answer(self, call: Call) -> anyhow::Result<()> {
        match call {
            Call::Write(_, write) => _ = self.host.replica.propose(write).await?.committed()?,
            Call::Backup | Call::Prune => {
                let mut request = from_operator(wire::StartBackupTaskRequest::default());
                request.get_mut().prune = matches!(call, Call::Prune);
                for_clients(self.backups).start(request).await?;
            }
            Call::Cancel => {
                let request = from_operator(wire::CancelBackupRequest {});
                for_clients(self.backups).cancel(request).await?;
            }
            Call::Drain(node, pods) => {
                let order = wire::StartMovesRequest {
                    node: node.into(),
                    pods,
                    unused: true,
                    ..Default::default()
                };
                let request = self.host.own_request();
                let begun =
                    (self.writer).write(request, Start::Newest, |it| begin_moves(it, &order));
                begun.await?;
            }
            Call::Begin(node, job) => {
                let request = from_node(node, node::BeginBackupJob { job });
                for_nodes(self.backups).begin(request).await?;
            }
            Call::Report(node, job, result) => {
                let report = node::BackupJobReport {
                    job,
                    result: Some(*result),
                    ..Default::default()
                };
                for_nodes(self.backups)
                    .report(from_node(node, report))
                    .await?;
            }
        }
        Ok(())
    }
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Server").finish_non_exhaustive()
    }
}

impl Host {
    fn own_request(&self) -> Request {
        Request::new(User::default(), Origin::Server, &self.world)
    }
}

#[async_trait::async_trait]
impl pontoon_backups::Server for Host {
    /// Without mistakes, only the records by which a restore finds the snapshots of volumes.
    async fn archive(&self) -> Result<Box<dyn Read + Send>, VerbError> {
        let view = self.replica.read().await?;
        let objects = view
            .iter()
            .filter(|it| &*it.key.resource != "events")
            .filter_map(|it| {
                let key = &it.key;
                Some((
                    format!("{}/{}/{}", key.resource, key.namespace, key.name),
                    it.value().ok()?,
                ))
            });
        let table = match self.site.lock().has_objects {
            true => objects.collect(),
            false => facts::table(&view, facts::SERIES, None),
        };
        Ok(Box::new(Cursor::new(serde_json::json!(table).to_string())))
    }

    async fn permit(&self, _: &Identity, _: Right<'_>) -> Result<(), VerbError> {
        Ok(())
    }

    fn request(&self, identity: &Identity) -> Result<Request, VerbError> {
        let (mut request, mut author) = (self.own_request(), Author::default());
        (author.user, author.time) = (identity.user.clone(), request.now.as_millisecond());
        (request.origin, request.attribution) =
            (Origin::Client, Attribution::of(&request.user, author, true));
        Ok(request)
    }

    fn heard(&self, node: &str) -> Option<Duration> {
        (!self.site.lock().off.contains(node)).then(|| self.world.clock().monotonic())
    }

    async fn peers(&self) -> Vec<(u64, Result<tonic::transport::Channel, tonic::Status>)> {
        Vec::new()
    }
}
