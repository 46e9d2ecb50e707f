//! What Pontoon's other crates need of this one. It may change in any release.

pub mod memory;

pub use crate::admission::client_events::is_altered_event;
pub use crate::quota::rules::Quota;
