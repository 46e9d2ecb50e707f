//! Runtimes: the node must publish the handler of the pod's class, and must not refuse its image.
//! Its agent must know the fields that the pod uses.

use super::{Refusal, Rule};
use crate::cluster::NodeEntry;
use crate::shape::{Handler, NodeConstraint};
use pontoon_types::node_features::Features;

pub fn admits(constraint: &NodeConstraint, node: &NodeEntry) -> bool {
    has_handler(constraint, node)
        && !refuses_image(constraint, node)
        && lacking(constraint, node).is_empty()
}

fn lacking(constraint: &NodeConstraint, node: &NodeEntry) -> Features {
    constraint.features.intersection(node.description.lacking)
}

fn refuses_image(constraint: &NodeConstraint, node: &NodeEntry) -> bool {
    constraint.uses_host_image && node.description.refuses_host_image
}

fn has_handler(constraint: &NodeConstraint, node: &NodeEntry) -> bool {
    match &constraint.handler {
        Handler::Default => true,
        // A node of another program may list none. Then only the class's selector decides.
        Handler::Named(handler) => {
            let handlers = &node.description.handlers;
            handlers.is_empty() || handlers.contains(handler)
        }
        Handler::UnknownClass(_) => false,
    }
}

pub fn refusal(constraint: &NodeConstraint, node: &NodeEntry) -> Option<Refusal> {
    if refuses_image(constraint, node) {
        let words = "node(s) refused image: host (--host-image off)";
        return Some(Refusal::new(Rule::Runtime, words));
    }
    let fields = lacking(constraint, node);
    if !fields.is_empty() {
        let words = format!("node(s) had an agent that is too old for {fields}");
        return Some(Refusal::new(Rule::Runtime, words));
    }
    if has_handler(constraint, node) {
        return None;
    }
    let words = match &constraint.handler {
        Handler::UnknownClass(class) => {
            format!("node(s) were refused because RuntimeClass {class:?} does not exist")
        }
        Handler::Named(handler) => format!("node(s) didn't have the runtime handler {handler:?}"),
        Handler::Default => return None,
    };
    Some(Refusal::new(Rule::Runtime, words))
}
