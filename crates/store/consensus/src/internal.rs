//! What other crates of Pontoon need, and no release promises.

pub use crate::commits::commit_fault;
pub use crate::majority::outage;
pub use crate::rollback::{rollback_fault, stall_fault};
pub use crate::timing::set_election_timer;
