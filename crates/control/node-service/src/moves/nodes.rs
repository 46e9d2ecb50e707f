//! The port from the driver to the nodes of a move. The simulation has nodes of its own.

use super::transfer::{Counters, Tunnels};
use crate::Inner;
use bytes::Bytes;
use pontoon_leader::internal::async_trait;
use pontoon_objects::VerbError;
use pontoon_wire::node::v1::move_order::Order;
use pontoon_wire::node::v1::{MoveReport, ReceiveVolume};

/// Why an attempt of a move failed.
#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    /// A node cannot be reached, or has failed.
    #[error("{0}")]
    Node(String),
    /// The move or its objects have changed, so that it cannot go on.
    #[error("{0}")]
    Obstacle(String),
    /// A transaction was refused, or its outcome is unknown.
    #[error(transparent)]
    Store(#[from] VerbError),
}

/// What moves need beside the store.
#[async_trait]
pub trait Nodes: Send + Sync {
    /// Connects two nodes for one volume.
    async fn connect(&self, from: &str, to: &str) -> Result<Box<dyn Transfer>, MoveError>;
    /// Records Events in the name of a node. They may be lost.
    async fn record(&self, node: &str, events: &[Bytes]);
}

/// One volume on its way. The nodes stop when it is dropped.
#[async_trait]
pub trait Transfer: Send {
    /// Tells each node its volume.
    async fn begin(
        &mut self,
        source: &str,
        copy: ReceiveVolume,
        counters: &Counters,
    ) -> Result<(), MoveError>;
    /// Carries a pass until the destination has stored it, and gives its report.
    async fn pass(&mut self, order: Order, counters: &Counters) -> Result<MoveReport, MoveError>;
}

#[async_trait]
impl Nodes for Inner {
    async fn connect(&self, from: &str, to: &str) -> Result<Box<dyn Transfer>, MoveError> {
        Ok(Box::new(Tunnels::open(self, from, to).await?))
    }

    async fn record(&self, node: &str, events: &[Bytes]) {
        self.write_events(node, events).await;
    }
}
