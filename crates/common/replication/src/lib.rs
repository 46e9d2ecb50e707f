//! The protocol of a replicated volume (ADR 56): PacificA's primary and backup, with Raft as its
//! configuration manager. It moves no data. It is pure: no clock, no files, no sockets.
//!
//! Invariants, which `tests/model` checks:
//! - every current replica has every acknowledged write, unless its disk was rolled back;
//! - a primary acknowledges no write that it took after its successor began;
//! - if one disk is rolled back and another replica is current, every primary has the writes that
//!   were acknowledged before the last finished checkpoint began. Later ones can be lost. For the
//!   only current replica, just the floor and the reports that have arrived reveal a rollback;
//! - with three replicas, one fault and its repair leave a crash-consistent image beside the primary's;
//! - one restore of the cluster loses no write, as long as the disks remember their configs.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

mod cluster;
mod config;
mod leader;
mod primary;
mod progress;
mod replica;
mod report;

#[doc(hidden)]
pub mod internal {
    pub use crate::cluster::*;
    pub use crate::config::{Config, Epoch, Incarnation, Node, Nodes, Phase, Position};
    pub use crate::leader::{Decision, ForceError, Goal, Record, Wait};
    pub use crate::primary::{Deposed, Membership};
    pub use crate::progress::{Progress, Scrub};
    pub use crate::replica::{Admission, Condition, Hello, Intent, Refusal, ReplicaState};
    pub use crate::report::{Activity, Proposal, Report};
}
