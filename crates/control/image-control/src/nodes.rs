//! The port to the nodes.

use k8s_openapi::api::core::v1::NodeCondition;
use pontoon_objects::VerbError;
use pontoon_wire::internal::node::v1::InspectTunnel;
use pontoon_wire::internal::pontoon::v1::InspectedImage;

/// Why a node has not done an order.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// No stream to it was opened.
    #[error(transparent)]
    Unreachable(#[from] VerbError),
    /// It says this, or its stream broke.
    #[error("{0}")]
    Failed(String),
    /// Its answer cannot be decoded.
    #[error(transparent)]
    Malformed(#[from] prost::DecodeError),
    /// Its stream ended without a result.
    #[error("it gave no answer")]
    NoAnswer,
}

/// What images need beside the store.
#[tonic::async_trait]
pub trait Nodes: Send + Sync {
    /// Asks a node which image a pod would run.
    async fn inspect(&self, node: &str, order: InspectTunnel) -> Result<InspectedImage, NodeError>;
    /// Takes a name from a node's images.
    async fn remove(&self, node: &str, name: &str) -> Result<(), NodeError>;
    /// Writes a condition of a Node.
    async fn set_condition(&self, node: &str, condition: NodeCondition) -> Result<(), VerbError>;
}
