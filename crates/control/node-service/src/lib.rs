//! The agents' side of the server: one session for each node, and tunnels into its pods.
//!
//! The agent dials. Its session brings down the pods bound to the node with what they refer to, and
//! every service with its endpoints; up come heartbeats, pod statuses and events. Logs, exec and
//! port-forward go through tunnels that the agent opens when its session says so.
//!
//! What the leader decides about volumes and images is in `volume-control`, `image-control` and
//! `successors`. This crate only carries their orders.
//!
//! Invariants:
//! - a session writes only to its own Node and CSINode, and to the pods, claims, volumes, replicas and
//!   ResourceSlices on it; beyond that, it only reports whether Deployments are idle;
//! - a node has one session on a server: a newer one ends the older, unless it is a clone's;
//! - liveness is soft state: heartbeats are not written, and reach the leader from whichever server
//!   has the session;
//! - any server reaches any connected node.

mod calls;
mod connected;
mod dispatcher;
mod feed;
mod health;
mod host;
#[doc(hidden)]
pub mod internal;
pub mod limits;
mod metrics;
mod others;
mod past;
mod pod_routes;
mod policies;
mod reports;
mod service;
mod services;
mod session;
mod signals;
mod topics;
mod tunnels;
mod usage;

pub use health::liveness::NodeLiveness;
pub use health::testimony::PeerPath;
pub use host::Host;
pub use others::{Alone, Others};
pub use reports::claims::Source;
pub use service::NodeService;
pub use service::streams::{ExecOptions, LogOptions, LogStream};
pub use tunnels::Tunnel;
pub use usage::Readings;
