//! What a node and its pods use, and the kinds of `metrics.k8s.io` that serve it.

mod kinds;

pub use kinds::{GROUP, Metrics, NODES, PODS, total};
pub use pontoon_types::usage::*;
