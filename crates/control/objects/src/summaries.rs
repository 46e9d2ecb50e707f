//! The facts of pods and nodes that are asked of every change, or of many objects at once. Ask
//! [`View::summary`](pontoon_state::View::summary) for them: it reads each version once.

mod node;
mod pod;

pub use node::NodeSummary;
pub use pod::{NamedPort, Phase, PodSummary};
