//! Gives the crate `volume-control` its port to the nodes.

use super::transfer::Ends;
use super::{Inner, NodeService};
use bytes::Bytes;
use pontoon_leader::internal::async_trait;
use pontoon_objects::VerbError;
use pontoon_volume_control::internal::{self as volumes, MoveError, Nodes, Transfer};
use pontoon_wire::internal::pontoon::v1::{StartMovesRequest, VolumeMove};

#[async_trait]
impl Nodes for Inner {
    async fn connect(&self, from: &str, to: &str) -> Result<Box<dyn Transfer>, MoveError> {
        Ok(Box::new(Ends::open(&self.tunnels, from, to).await?))
    }

    async fn record(&self, node: &str, events: &[Bytes]) {
        self.reporter.write_events(node, events).await;
    }
}

impl NodeService {
    /// Begins the moves from a node, and gives all that run.
    pub async fn start_moves(
        &self,
        order: &StartMovesRequest,
    ) -> Result<Vec<VolumeMove>, VerbError> {
        volumes::start_moves(&self.inner.reporter.store(), order, volumes::Locked::Refuse).await
    }

    /// Gives a move when it is newer than a revision, or after a second.
    pub async fn await_move(
        &self,
        name: &str,
        after: u64,
    ) -> Result<Option<VolumeMove>, VerbError> {
        volumes::await_move(&*self.inner.replica, name, after).await
    }

    /// Carries moves out while this server leads. It runs until the server stops.
    pub async fn drive_moves(self) {
        let inner = self.inner;
        let task = volumes::run_moves(inner.runner(), inner.world.clone(), inner.clone());
        inner.stopping.run_until_cancelled(task).await;
    }
}

/// Keeps replicated volumes served while this server leads. It runs until the server stops.
pub async fn drive_replicas(NodeService { inner, .. }: NodeService) {
    let (runner, world) = (inner.runner(), inner.world.clone());
    let task = volumes::run_replicas(runner, world, inner.clone(), inner.clone());
    inner.stopping.run_until_cancelled(task).await;
}
