//! What a replica keeps on disk: the Raft log, the applied state, and its snapshots.
//!
//! RocksDB holds the state. No other crate uses RocksDB. A data directory has these entries:
//!
//! - `LOCK`, `format`: who has it open, and which format it has ([`DataDir`]);
//! - `log/`, `synced`: the Raft log with vote and purge point, and how far it is durable ([`Log`]);
//! - `state/`: generations of the applied state, of which one is live ([`StateStore`]);
//! - `snapshots/`: the last complete snapshot, and those that are being made or received
//!   ([`Snapshots`]);
//! - `damaged`, `damaged-*/`: a note that the data is damaged, and damaged data that was set aside
//!   ([`damage`]).
//!
//! This crate does not know what an entry means, who votes, or when to purge. `consensus` does.
//!
//! Invariants:
//! - an append is reported as durable only after its bytes are synced, and a vote counts as saved
//!   only then;
//! - a log does not open if it lost anything that it reported as durable, or if it holds a byte
//!   that it did not write;
//! - after a failed sync, nothing more is written;
//! - the content of entries and objects is on disk only in encrypted form, and each is bound to its
//!   place ([`seal`]);
//! - a snapshot is complete and verified before anything refers to it, and it replaces the state in
//!   one step.

mod bad_block;
pub mod checkpoint;
pub mod damage;
pub mod data_dir;
mod database;
pub mod disk;
pub mod error;
#[doc(hidden)]
pub mod internal {
    //! What other crates of Pontoon need, and no release promises.
    pub use crate::kv::reclaim::reclaim;
}
pub mod kv;
pub mod limits;
pub mod log;
pub mod metrics;
pub mod seal;

pub use checkpoint::{Incoming, Manifest, Snapshot, Snapshots};
pub use data_dir::{DataDir, Identity};
pub use error::{LogDamaged, Lost, OpenError, StorageError};
pub use kv::{Resealed, StateStore};
pub use log::{Log, Position, Record};
pub use seal::{Seal, SealError};
