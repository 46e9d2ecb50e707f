//! What other crates of Pontoon need. It promises nothing.

pub use crate::failed_flow::FailedFlow;
pub use crate::floating::precedence::{Precedence, Precedences};
pub use crate::floating::stable_address;
pub use crate::peer_node::PeerNode;
