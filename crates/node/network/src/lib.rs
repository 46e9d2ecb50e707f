//! Pod addresses, routes and service rules of one node.
//!
//! The port is [`dataplane::Dataplane`]. Through it, an agent gives each pod an address and a
//! network namespace, and tells the node which endpoints belong to which service address. There are
//! implementations for Linux (routed veth pairs with netlink, services as nftables verdict maps),
//! for pods that share the machine's network, for a node without any, for hollow nodes, and for
//! tests.
//!
//! The Linux implementation also makes the routes to the pods of other nodes, and encrypts what
//! takes them if the cluster wants that.
//!
//! This crate does not read the cluster's objects, start containers or answer DNS queries.
//!
//! Invariants:
//! - A pod uid keeps its address from its first `attach` to its `detach`, whichever process
//!   restarts in between: the address ledger is written before the kernel is changed.
//! - No two attached pods have the same address, and a freed address is used again as late as
//!   possible.
//! - Each change of service rules reaches the kernel as one transaction: a packet sees the old
//!   rules or the new ones.
//! - After `teardown` no namespace, interface, address, route, rule or mount of Pontoon is left.

pub mod conformance;
pub mod dataplane;
pub mod encryption;
pub mod exposure;
#[doc(hidden)]
mod failed_flow;
pub mod fake;
pub mod floating;
pub mod hollow;
pub mod host;
mod id_map;
pub mod interfaces;
#[doc(hidden)]
pub mod internal;
pub mod ledger;
pub mod limits;
pub mod linux;
pub mod metrics;
#[doc(hidden)]
mod peer_node;
pub mod probing;
mod ranges;
pub mod rootless;
pub mod unavailable;
pub mod upkeep;
