//! The API server: REST and gRPC fronts over one verb layer, and the fan-out of watches. It also serves
//! the calls of [`pontoon_node_service`] and [`pontoon_administration`].
//!
//! It reads and writes the store through [`pontoon_state::Replica`] only. In memory it keeps what
//! it can lose: views for the pages of lists, and encoded events. Most rules
//! of a kind are in [`pontoon_api::Kind`]. Those that need the store are in
//! [`pontoon_objects`]. Subresources such as `binding` and `scale` are served here.
//!
//! Invariants:
//! - both fronts go through [`verbs`], and differ in encoding only;
//! - an error becomes a Status or a code in [`respond`] and nowhere else;
//! - every write is conditional on what it was made from;
//! - nobody is waited for: a slow watcher is dropped, a full server says 429;
//! - without a client certificate or a token a caller may read health and version, and join with a
//!   join token; nothing else.

pub mod admit;
pub mod audit;
pub mod authenticate;
pub mod authorize;
mod beside;
mod body_deadline;
pub mod bootstrap;
mod compat;
pub mod error;
mod fanout;
mod gates;
pub mod gauges;
pub mod grpc;
mod isolation;
mod issuer;
pub mod limits;
mod local_server;
mod metrics;
mod outage;
mod outbound;
pub mod planner;
mod pod_output;
pub mod request;
mod request_span;
pub mod respond;
pub mod rest;
mod reviews;
pub mod selection;
pub mod serve;
pub mod server;
mod sessions;
mod tool;
pub mod verbs;
mod volume_usage;

pub use bootstrap::bootstrap;
pub use compat::{node_service, registrar};
pub use error::VerbError;
pub use local_server::LocalServer;
pub use planner::Planner;
pub use pontoon_administration::{Registrar, RegistrarError};
pub use pontoon_node_service::{Alone, NodeLiveness, NodeService, Others, PeerPath};
pub use pontoon_objects::services;
pub use serve::serve;
pub use server::{ApiServer, Parts};
