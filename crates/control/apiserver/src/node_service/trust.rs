//! What is believed of a node. Nothing that it says may change the pods of other nodes or speak for them.

use pontoon_objects::access::nodes::addresses::foreign_to_pods;
use pontoon_state::{Key, View};
use serde_json::Value;
use std::collections::BTreeSet;

/// Whether an event is about the node, about one of its pods, or about a claim in their namespaces.
pub(super) fn may_tell(view: &View, node: &str, event: &[u8]) -> bool {
    let event: Value = serde_json::from_slice(event).unwrap_or_default();
    let about = |member: &str| event["involvedObject"][member].as_str().unwrap_or_default();
    match about("kind") {
        // The namespace says where the event is stored.
        "Node" => about("name") == node && matches!(about("namespace"), "" | "default"),
        // The last events of a pod may come after its removal.
        "Pod" => view
            .get(&Key::new("pods", about("namespace"), about("name")))
            .map_or(!about("namespace").is_empty(), |pod| {
                pod.meta.node.as_deref() == Some(node)
            }),
        "PersistentVolumeClaim" => view
            .on_node(node)
            .any(|pod| *pod.key.namespace == *about("namespace")),
        _ => false,
    }
}

/// Puts the stored addresses back into a reported status where a new one is not the node's to give.
/// Services and network policies go by them.
pub(super) fn restrict_addresses(view: &View, node: &str, status: &mut Value, stored: &Value) {
    let foreign = foreign_to_pods(view, node, status, stored).into_iter();
    let fields: BTreeSet<&str> = foreign.map(|(field, _)| field).collect();
    for field in fields {
        tracing::warn!(
            node,
            field,
            "a pod's address is not its node's to give, and is dropped"
        );
        for member in [field, &format!("{field}s")] {
            keep_stored(status, stored, member);
        }
    }
}

/// Gives a member of a reported status its stored value, or none.
pub(super) fn keep_stored(status: &mut Value, stored: &Value, member: &str) {
    if let Some(status) = status.as_object_mut() {
        match stored.get(member) {
            Some(value) => status.insert(member.to_owned(), value.clone()),
            None => status.remove(member),
        };
    }
}
