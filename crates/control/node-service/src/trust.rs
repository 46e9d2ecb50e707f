//! What is believed of a node. Nothing that it says may change the pods of other nodes or speak for them.

use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use pontoon_objects::access::nodes::addresses::foreign_to_pods;
use pontoon_state::View;
use serde_json::Value;
use std::collections::BTreeSet;

/// Whether an event is about the node, about one of its pods, or about a claim in their namespaces.
pub(super) fn may_tell(view: &View, node: &str, about: &ObjectReference) -> bool {
    let [kind, namespace, name] =
        [&about.kind, &about.namespace, &about.name].map(|it| it.as_deref().unwrap_or_default());
    match kind {
        // The namespace says where the event is stored.
        "Node" => name == node && matches!(namespace, "" | "default"),
        // The last events of a pod may come after its removal.
        "Pod" => view
            .of::<Pod>()
            .find(namespace, name)
            .map_or(!namespace.is_empty(), |pod| {
                pod.meta().node.as_deref() == Some(node)
            }),
        "PersistentVolumeClaim" => view
            .of::<Pod>()
            .on_node(node)
            .any(|pod| *pod.key().namespace == *namespace),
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
