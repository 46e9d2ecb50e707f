//! What network policies mean, and what a node must know to enforce them. The crate is pure.
//!
//! [`judge`] decides one connection, straight from the policies. An [`Evaluator`] turns the same
//! policies into the [`Fact`]s of every node. Tests compare verdicts with what a kernel does with facts.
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
#[doc(hidden)]
pub mod internal;

mod cluster;
mod compat;
mod compile;
mod endpoint;
mod evaluator;
mod fact;
mod index;
mod memory;
mod pod_addresses;
mod policy;
mod snapshot;
mod verdict;

pub use cluster::{Cluster, Touched};
#[allow(deprecated)]
pub use compat::Tracker;
pub use endpoint::{Endpoint, GATEWAY_LABEL, Labels, NAME_SERVER_LABEL, Name, SYSTEM_NAMESPACE};
pub use evaluator::Evaluator;
pub use fact::{
    Addresses, Fact, Id, Member, OWN_NAME_SERVER, Permit, Permits, Ports, Subject, TOPIC,
};
pub use memory::MemoryCluster;
pub use policy::{Direction, Policy, Protocol, RESOURCE};
pub use snapshot::Snapshot;
pub use verdict::{Connection, End, Verdict, dns_advice, judge};

#[cfg(test)]
mod tests;
