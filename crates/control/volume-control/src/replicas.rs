//! The servers' side of replicated volumes (ADR 56).
//!
//! Each volume has a record. `assignment` tells it to the nodes, and `notes` stores their reports. The
//! leader's `task` commits what the pure `plan` drafts.
//!
//! Invariants:
//! - only the protocol chooses a primary, so a wrong clock or a wrong placement loses no write;
//! - one transaction promotes a replica, moves the PersistentVolume and removes the former pods;
//! - an image is retired only while the volume is redundant without it, or is being deleted;
//! - a healthy volume causes no write.

pub(crate) mod assignment;
mod finalizers;
mod images;
mod nodes;
mod notes;
mod placement;
mod plan;
mod publish;
mod reboot;
mod switchover;
mod task;
#[cfg(test)]
mod tests;
mod workload;

pub use notes::take_replica_note;
pub use reboot::prepare_replicas;
pub use task::run_replicas;

use pontoon_objects::{Origin, Request};
use pontoon_world::World;
use std::time::Duration;

/// It asks no webhook, because that may have run on the lost node.
fn request(world: &World) -> Request {
    Request::of_controller("volume-replicator", Origin::Server, world)
}

/// A beginning in the future means that a clock was set, and ends the wait.
fn has_passed(since: i64, wait: Duration, now: i64) -> bool {
    now < since || now.abs_diff(since) >= wait.as_secs()
}
