//! What other crates of Pontoon need, and no release promises.

pub use crate::expiry::expiry_warning;
pub use crate::flow_control::{FlowControl, LocalWork, ProcessorShare};
pub use crate::key_proof::KeyProof;
pub use crate::kubeconfig::text::KubeconfigText;
pub use crate::prompt::send_promptly;
pub use crate::tls::nodes::{NODE_PROTOCOL, node_client};

/// The reason of a revocation that also tells the node to end its pods.
pub const MACHINE_REMOVED: &str = "the machine was removed";
