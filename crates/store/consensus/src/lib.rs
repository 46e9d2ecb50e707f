//! Replication with Raft: proposals go in, applied state comes out. One member and several members
//! run the same code.
//!
//! No other crate uses openraft. [`Consensus`] is a replica and implements the port of `state`.
//! [`serve`] answers the other replicas over `raft.v1`. The stored form of entries (`durable`) and
//! the messages between replicas (`messages`) are separate schemas.
//!
//! This crate does not know what commands mean (`state`), how bytes reach the disk (`storage`), or
//! how members prove who they are (`identity`).
//!
//! Invariants:
//! - a proposal gets its outcome only when it is durable on a majority and applied at the replica
//!   that was asked;
//! - a proposal is sent again only when it was certainly not done;
//! - a replica is `ready` to lead only when it has applied an entry of its own term, and each term
//!   has one leader;
//! - a read sees everything that was acknowledged before it began, and does not depend on a clock;
//! - a replica whose state differs from a majority serves nothing, does not vote and does not lead;
//! - a replica does not vote for a log that lacks an entry which it has heard to be committed;
//! - a follower without disk space takes no entries, and a leader with a full or slow disk hands
//!   leadership over to a member with a better one;
//! - a message is refused if it is for another cluster or member, or if its sender is not who it
//!   claims to be.

mod agreement;
mod arrivals;
mod batcher;
mod beside;
mod commits;
mod compat;
mod config;
mod congestion;
mod consensus;
mod copies;
pub mod disk;
mod durable;
mod expiry;
mod fit;
mod forward;
mod health;
mod held;
mod inspect;
mod intake;
#[doc(hidden)]
pub mod internal;
mod keys;
pub mod limits;
mod log_store;
mod majority;
mod membership;
mod messages;
pub mod metrics;
mod network;
mod outgoing;
mod peers;
mod propose;
mod read;
mod reclaim;
mod rollback;
mod seal;
mod server;
mod service;
mod space;
mod state_machine;
mod stopped;
#[cfg(test)]
mod suite;
mod timing;
mod tls;
pub mod transport;
mod trim;
mod types;
mod waiters;

pub use beside::{PeerError, UnreachablePeer, dial_peer};
pub use config::{Config, Tuning};
pub use consensus::{Consensus, OpenError};
pub use disk::Disk;
pub use held::Held;
pub use inspect::Inspection;
pub use majority::{NoMajority, is_majority};
pub use membership::{MembershipError, Standing};
pub use seal::Sealed;
pub use server::serve;
pub use service::Service;
pub use tls::TlsParts;
