//! What network policies mean, and what a node must know to enforce them. The crate is pure.
//!
//! [`judge`] decides one connection, straight from the policies. A [`Tracker`] turns the same
//! policies into the [`Fact`]s of one node. Tests compare the kernel's answers to both.
//!
//! The name server and the HTTP gateway are parts of the agent. For policies they are pods of
//! `kube-system`, where Kubernetes has them.
//!
//! [`encryption`] has what servers and nodes tell each other to encrypt between nodes.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

pub mod encryption;

mod compile;
mod endpoint;
mod fact;
mod memory;
mod policy;
mod tracker;
mod verdict;

pub use endpoint::{Endpoint, GATEWAY_LABEL, Labels, NAME_SERVER_LABEL, Name, SYSTEM_NAMESPACE};
pub use fact::{
    Addresses, Fact, Id, Member, OWN_NAME_SERVER, Permit, Permits, Ports, Subject, TOPIC,
};
pub use memory::MemoryCluster;
pub use policy::{Direction, Policy, Protocol, RESOURCE};
pub use tracker::{Cluster, Touched, Tracker};
pub use verdict::{Connection, End, Verdict, dns_advice, judge};

#[cfg(test)]
mod tests;
