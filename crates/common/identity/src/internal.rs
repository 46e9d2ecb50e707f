//! What other crates of Pontoon need, and no release promises.

pub use crate::expiry::expiry_warning;
pub use crate::flow_control::{FlowControl, LocalWork, ProcessorShare};
pub use crate::key_proof::KeyProof;
pub use crate::kubeconfig::text::KubeconfigText;
pub use crate::prompt::send_promptly;
pub use crate::revocation::MACHINE_REMOVED;
pub use crate::tls::nodes::{NODE_PROTOCOL, node_client};
