//! The table by which a node routes HTTP and TLS from outside.
//!
//! Servers compile Ingresses, Gateways and routes into [`Entry`] values, and send them to nodes as
//! the topic [`TOPIC`]. The crate is pure. Fields that come later need `#[serde(default)]`.

mod table;

pub use table::*;

/// The topic of a node's session that carries the table.
pub const TOPIC: &str = "routes";
