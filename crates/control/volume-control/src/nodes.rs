//! The port to the nodes of moves and replicas. The simulation has nodes of its own.

use bytes::Bytes;
use pontoon_leader::internal::async_trait;
use pontoon_objects::VerbError;
use pontoon_wire::internal::node::v1::move_order::Order;
use pontoon_wire::internal::node::v1::{MoveReport, ReceiveVolume};
use std::sync::atomic::AtomicU64;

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

/// Sums over the volumes of an attempt.
#[derive(Debug, Default)]
pub struct Counters {
    /// What the files take.
    pub total_bytes: AtomicU64,
    /// What both nodes have read. The first pass reads each byte on each.
    pub read_bytes: AtomicU64,
    /// What the source has sent since the last pass began.
    pub sent_bytes: AtomicU64,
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
