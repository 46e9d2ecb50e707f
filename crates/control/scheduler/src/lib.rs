//! Pure placement of pods: filter, score, explain.
//!
//! [`Cluster`] knows the free resources of each node. It takes whole objects (nodes, pods, runtime
//! classes, services) in any order. [`schedule`] places waiting pods on it. Each placement counts
//! at once, so the next pod sees it. The rules are those of the default profile of kube-scheduler.
//! [`schedule_judged`] lets the caller add a rule, by which pods get their devices.
//!
//! For each change of the store, a driver passes nodes, pods, runtime classes and services to the
//! [`Cluster`], and pods also to the [`Queue`]. It passes the returned [`Wake`] to [`Queue::wake`].
//!
//! When pods are due, it calls [`Queue::take`], [`schedule`] and [`Queue::answer`], and proposes
//! the bindings. For a binding that was written, it calls [`Cluster::confirm`]. For a refused one,
//! it calls [`Cluster::forget`], then [`Queue::wake`] with the result, and [`Queue::retry`].
//!
//! This crate reads no clock, no store and no random numbers. It keeps no timers and writes no
//! bindings. For preemption it says which pods must go ([`Cluster::victims`]), and
//! [`rebalance`] says which pods would be better on another node.
//!
//! Invariants ([`invariant`] checks the first three):
//! - the used resources of a node are exactly the sum of the pods on it;
//! - a pod counts on one node at most, and a placed pod is never placed again;
//! - a placement never uses more than a node has;
//! - a pod waits only if every node was checked and refused;
//! - the same inputs with the same seed give the same placements.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

pub mod cluster;
mod compat;
pub mod explain;
mod filter;
pub mod invariant;
mod ledger;
pub mod limits;
mod node;
pub mod pending;
mod place;
pub mod queue;
pub mod rebalance;
pub mod requests;
mod score;
mod selector;
pub mod shape;
mod slots;
pub mod suitability;
pub mod volumes;
pub mod wake;

pub use cluster::Cluster;
pub use explain::Explanation;
pub use pending::{PendingPod, is_pending, unsupported};
pub use place::judged::{Judge, schedule_judged};
pub use place::{Decision, schedule};
pub use queue::Queue;
pub use shape::tolerates;
pub use wake::Wake;
