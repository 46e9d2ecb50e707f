//! The table of services and endpoints that every node has, and how a server brings a node's table to
//! its own. `proto/node/v1/services.proto` has the messages.
//!
//! It is pure: no clock, no random numbers, no files, no sockets.
//!
//! Invariants:
//! - a difference has the size of what changed, whatever the size of its service;
//! - a difference applies only to the table that it was made for, and whole or not at all;
//! - a node needs no history to catch up, so any server can bring it up to date.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

mod compat;
mod difference;
mod hints;
pub mod limits;
mod local;
mod service;
mod slice;
mod table;
#[cfg(test)]
mod tests;

pub use difference::{Buckets, Difference, DifferenceError, Incoming, SharedTables, TOPIC};
pub use hints::{ZONE_LABEL, ZONE_TOPIC};
pub use local::LocalEndpoints;
pub use service::{Name, Service, Spec};
pub use slice::{Conditions, PodId, Slice};
pub use table::{Digests, Table};

use sha2::{Digest as _, Sha256};

/// The first eight bytes of a SHA-256.
fn truncated(hash: Sha256) -> u64 {
    let hash: [u8; 32] = hash.finalize().into();
    u64::from_le_bytes(std::array::from_fn(|at| hash[at]))
}
