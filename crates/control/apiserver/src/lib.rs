//! The API server: REST and gRPC fronts over one verb layer, the fan-out of watches, the sessions
//! of agents, and the records of the cluster itself (servers, tokens, revocations: [`registrar`]).
//!
//! It reads and writes the store through [`pontoon_state::Replica`] only. In memory it keeps what
//! it can lose: views for the pages of lists, encoded events, which nodes are connected. Most rules
//! of a kind are in [`pontoon_api::Kind`]. Here are those that need the store or the request:
//! addresses of services, bindings and evictions of pods, `scale`, the end of namespaces.
//!
//! Invariants:
//! - both fronts go through [`verbs`], and differ in encoding only;
//! - an error becomes a Status or a code in [`respond`] and nowhere else;
//! - every write is conditional on what it was made from;
//! - nobody is waited for: a slow watcher is dropped, a full server says 429;
//! - without a client certificate or a token a caller may read health and version, and join with a
//!   join token; nothing else.

mod accounts;
pub mod admit;
pub mod audit;
pub mod authenticate;
pub mod authorize;
mod beside;
pub mod bootstrap;
pub mod error;
mod fanout;
mod gates;
pub mod gauges;
pub mod grpc;
pub mod limits;
mod local_server;
mod metrics;
pub mod node_service;
mod outbound;
pub mod planner;
pub mod registrar;
pub mod request;
pub mod respond;
pub mod rest;
mod reviews;
pub mod selection;
pub mod serve;
pub mod server;
mod sessions;
mod tool;
pub mod verbs;

pub use bootstrap::bootstrap;
pub use error::VerbError;
pub use local_server::LocalServer;
pub use node_service::{Alone, NodeLiveness, NodeService, Others, PeerPath};
pub use planner::Planner;
pub use pontoon_objects::services;
pub use registrar::{Registrar, RegistrarError};
pub use serve::serve;
pub use server::{ApiServer, Parts};
