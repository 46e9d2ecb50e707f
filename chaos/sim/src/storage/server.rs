//! The product's backups and moves in one life of a member.

use super::calls::Call;
use super::target::SimTarget;
use super::transfer::SimNodes;
use super::{SharedSite, facts};
use crate::member::CLUSTER;
use pontoon_backups::internal::{for_clients, for_nodes, run_with};
use pontoon_backups::{Backups, Right};
use pontoon_identity::Identity;
use pontoon_leader::internal::Runner;
use pontoon_objects::{NoWebhooks, Origin, Request, Start, User, VerbError, Writer};
use pontoon_state::Replica;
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
    };
    let port = Box::new(host.clone());
    let backups = Backups::new(replica, writer.clone(), world, CLUSTER.into(), port);
    let running = backups.clone();
    tokio::spawn(async move { run_with(running, &SimTarget(site)).await });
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

impl Server {
    pub(super) async fn answer(self, call: Call) -> anyhow::Result<()> {
        match call {
            Call::Write(_, write) => _ = self.host.replica.propose(write).await?.committed()?,
            Call::Backup | Call::Prune => {
                let mut request = tonic::Request::new(wire::StartBackupTaskRequest::default());
                request.get_mut().prune = matches!(call, Call::Prune);
                (request.extensions_mut()).insert(crate::callers::caller().identity);
                for_clients(self.backups).start(request).await?;
            }
            Call::Cancel => {
                let mut request = tonic::Request::new(wire::CancelBackupRequest {});
                (request.extensions_mut()).insert(crate::callers::caller().identity);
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
    /// Only the records by which a restore finds the snapshots of volumes.
    async fn archive(&self) -> Result<Box<dyn Read + Send>, VerbError> {
        let series = facts::table(&*self.replica.read().await?, facts::SERIES, None);
        Ok(Box::new(Cursor::new(serde_json::json!(series).to_string())))
    }

    async fn permit(&self, _: &Identity, _: Right<'_>) -> Result<(), VerbError> {
        Ok(())
    }

    fn request(&self, _: &Identity) -> Result<Request, VerbError> {
        Ok(self.own_request())
    }

    fn heard(&self, _: &str) -> Option<Duration> {
        Some(self.world.clock().monotonic())
    }

    async fn peers(&self) -> Vec<(u64, Result<tonic::transport::Channel, tonic::Status>)> {
        Vec::new()
    }
}
