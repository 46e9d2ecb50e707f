//! The table by which a node routes HTTP, TLS, TCP and UDP from outside.
//!
//! Servers compile Ingresses, Gateways and routes into [`Entry`] values, and send them to nodes as
//! the topic [`TOPIC`]. The crate is pure.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

mod compat;
mod compile;
mod entry;
mod gateway;
mod guards;
pub mod hop_by_hop;
mod ingress;
mod limits;
pub mod object;
mod relay;
mod secrets;
mod services;
mod sites;
pub mod sleep;
mod status;
pub mod steps;
mod store;
mod table;
pub mod tenancy;

pub use compat::kinds::{Kind, Name, Query};
pub use compat::{Entry, Rule, Site};
pub use compile::{Compiled, Report};
pub use ingress::ingress_warnings;
pub use relay::Port;
pub use status::Stated;
pub use store::{CUSTOM_RESOURCES, Store};
pub use table::*;

#[doc(hidden)]
pub mod internal {
    pub use crate::compile::table;
    pub use crate::entry::{Entry, Relay, Rule, Site};
    pub use crate::store::Selection;
}

/// The topic of a node's session that carries the table.
pub const TOPIC: &str = "routes";

/// The controller that IngressClasses and GatewayClasses name.
pub const CONTROLLER: &str = "gateway.pontoon/controller";

/// If any node has this label with the value `true`, only such nodes serve. A LoadBalancer service
/// with it holds an address for gateways.
pub const GATEWAY_LABEL: &str = "pontoon/gateway";
