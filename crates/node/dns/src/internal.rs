//! What the other crates of Pontoon need. It promises nothing.

pub use crate::handler::confined::ConfinedPod;
pub use crate::limits::FAILED_NAMES_COUNT;
pub use crate::lookups::{LookupReport, WatchedPod};
pub use crate::networks::NetworkPod;
