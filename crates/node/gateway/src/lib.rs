//! The data plane of Ingress and Gateway API.
//!
//! A [`Gateway`] serves a table of `pontoon_routes`. It knows no objects of Kubernetes. On a node it
//! runs in a process of its own, which the agent controls through a [`Supervisor`].
//!
//! Invariants:
//! - a request sees one table from its start to its end, and no change closes a busy connection;
//! - a pod gets a path that leads to the same rule as the normalised one, in a message framed here;
//! - a request passes an authentication only on its clear consent;
//! - a request that may have reached a pod is sent again only if its method is idempotent;
//! - a connection and its connections to pods stay on one thread.

mod access_log;
mod answer;
mod basic_auth;
mod client;
mod client_limit;
mod compat;
mod cors;
mod escaping;
mod exchange;
mod filter;
mod former;
mod forward;
mod forward_auth;
#[doc(hidden)]
pub mod fuzz;
mod gateway;
mod headers;
mod hold;
mod hosts;
mod limits;
mod linger;
pub mod metrics;
mod password;
mod path;
mod pod;
mod pod_tls;
mod ports;
mod process;
mod refusal;
mod replace;
mod request;
mod request_trace;
mod rule;
mod service;
mod settings;
mod sleep;
mod table;
mod template;
mod tls;
mod traffic;
mod udp;
mod upload;
mod usage;

pub use compat::Change;
pub use gateway::Gateway;
pub use process::{Supervisor, process_main};
pub use settings::Settings;

#[doc(hidden)]
pub mod internal {
    pub use crate::gateway::{Change, set_counts_traffic, take_traffic};
    pub use crate::metrics::route_metrics;
    pub use crate::process::supervisor::apply;
    pub use crate::traffic::{
        BadGateway, Latency, Outcome, OutcomeCount, RouteKey, TrafficSamples,
    };
}

/// A connection with or without TLS.
trait Stream: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin {}

impl<T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin> Stream for T {}

#[cfg(test)]
mod tests;
