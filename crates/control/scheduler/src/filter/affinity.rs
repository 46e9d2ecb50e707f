//! Node selector and required node affinity.

use super::{Refusal, Rule};
use crate::cluster::NodeEntry;
use crate::shape::NodeConstraint;

pub fn admits(constraint: &NodeConstraint, node: &NodeEntry) -> bool {
    constraint.selects(node.name.as_str(), &node.description.labels)
}

pub fn refusal(constraint: &NodeConstraint, node: &NodeEntry) -> Option<Refusal> {
    let words = "node(s) didn't match Pod's node affinity/selector";
    (!admits(constraint, node)).then(|| Refusal::new(Rule::Affinity, words))
}
