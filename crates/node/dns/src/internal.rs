//! What the other crates of Pontoon need. It promises nothing.

pub use crate::handler::confined::ConfinedPod;
pub use crate::networks::NetworkPod;
