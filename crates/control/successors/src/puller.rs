//! The port to the nodes.

use pontoon_identity::places::Holder;
use pontoon_leader::internal::async_trait;
use pontoon_wire::internal::node::v1::Assign;

/// Why a node lacks the images of a pod.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PullError {
    /// The node cannot be reached, or says this.
    #[error("{0}")]
    Node(String),
    /// Its stream ended without a result.
    #[error("it gave no answer")]
    NoAnswer,
    /// The pod was deleted before its turn.
    #[error("the pod is gone")]
    PodGone,
}

/// What prefetches need beside the store.
#[async_trait]
pub trait Puller: Send + Sync {
    /// Has a node pull the images of a pod and keep them for a while.
    async fn pull(&self, node: &str, holder: Holder, pod: Assign) -> Result<(), PullError>;
}
