//! The servers' side of backups in a target: the schedule, retention, checks and restores.
//!
//! A target has one restic repository for the cluster's objects and one for each claim. A backup
//! copies the volumes first and the objects last. The objects include this crate's records, so each
//! backup says itself which snapshots belong to it, and with which keys they open. It waits only
//! briefly for volumes: follow-ups add the slow and the retried ones (`rounds.rs`).
//!
//! Nodes copy the volumes. This crate gives them jobs, and passes their files on to the target.
//!
//! Invariants:
//! - all state is in records, and the leader's writes are fenced, so the next leader continues;
//! - no answer has the passphrase or the credentials, and a node gets only the key of its job;
//! - only the cluster that owns a target writes to it, and it thins out only its own backups;
//! - the newest crash-consistent copy of a claim stays while the claim exists or a backup has it;
//! - the copies of a group are recorded in one write, and all are crash-consistent or none is;
//! - nothing is removed from a repository while a node has a backup job for it;
//! - a restore fills a new volume and deletes one that has data only on request, and a claim is not
//!   bound before its volume is whole.

mod catalog;
mod claims;
mod compat;
mod context;
mod error;
mod groups;
mod host_paths;
mod images;
#[doc(hidden)]
pub mod internal;
mod leader;
mod limits;
mod metrics;
mod records;
mod recovery;
mod rehearsal;
mod repositories;
mod restore;
mod retention;
mod rounds;
mod schedule;
mod series;
mod service;
mod status;
mod target;

pub use context::{Backups, Right, Server};
pub use error::Error;
pub use recovery::Recovery;

#[cfg(test)]
mod tests;
