//! A typed client of `pontoon.v1`. The CLI and the agents use it.
//!
//! [`Transport`] is a connection that changes to another server when its own fails. [`Client`] has
//! the verbs, with objects as JSON. [`Collection`] has the same verbs with the types of Kubernetes.
//! [`watcher`] keeps a reader up to date, whatever happens to the connection.
//!
//! This crate does not know the formats of stored data.
//!
//! Invariants:
//! - a read is repeated at another server; a write is repeated only under its first request id, or
//!   when it certainly did nothing;
//! - every call has a deadline; a stream has one for its start, and keepalive after that;
//! - every buffer has a limit: a reader that stops reading stops the sender.

pub mod api;
mod authorities;
pub mod backups;
mod cluster;
mod compose_versions;
mod epochs;
pub mod error;
mod exchange;
mod failover;
pub mod history;
pub mod http_proxy;
pub mod images;
#[doc(hidden)]
pub mod internal;
pub mod limits;
mod log_range;
mod maintenance;
mod moves;
mod past;
mod pulse;
mod recovery;
pub mod sets;
pub mod sign_in;
mod signals;
mod status;
pub mod streams;
pub mod target;
pub mod transport;
pub mod typed;
pub mod watcher;

pub use api::{Client, DeleteOptions, Listing, Selection};
pub use error::ClientError;
/// The messages of `pontoon.v1`, as calls take and give them: what uses this crate needs no other
/// for them.
pub use pontoon_wire::pontoon::v1 as messages;
pub use transport::Transport;
pub use typed::Collection;
