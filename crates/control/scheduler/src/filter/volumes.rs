//! Persistent volumes: the node must reach a volume for each claim of the pod.

use super::{Refusal, Rule};
use crate::cluster::NodeEntry;
use crate::shape::NodeConstraint;

pub fn admits(constraint: &NodeConstraint, node: &NodeEntry) -> bool {
    constraint
        .volumes
        .assign(node.name.as_str(), &node.description.labels)
        .is_ok()
}

pub fn refusal(constraint: &NodeConstraint, node: &NodeEntry) -> Option<Refusal> {
    let assigned = constraint
        .volumes
        .assign(node.name.as_str(), &node.description.labels);
    Some(Refusal::new(Rule::Volumes, assigned.err()?.to_owned()))
}
