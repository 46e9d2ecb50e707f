//! What is believed of a node. Nothing that it says may change the pods of other nodes or speak for them.

use super::ranges::{PodRanges, claim_key};
use pontoon_state::{Key, View};
use serde_json::Value;

/// Whether an event is about the node, about one of its pods, or about a claim in their namespaces.
pub(super) fn may_tell(view: &View, node: &str, event: &[u8]) -> bool {
    let event: Value = serde_json::from_slice(event).unwrap_or_default();
    let about = |member: &str| event["involvedObject"][member].as_str().unwrap_or_default();
    match about("kind") {
        "Node" => about("name") == node,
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

/// The addresses that the pods of one node may have. Services and network policies go by them.
pub(super) struct Addresses<'a> {
    pub(super) ranges: &'a PodRanges,
    pub(super) view: &'a View,
    pub(super) node: &'a str,
}

impl Addresses<'_> {
    /// Takes the addresses out of a reported status if a new one is from another range of the pod network.
    pub(super) fn restrict(&self, status: &mut Value, stored: &Value) {
        let listed = status["podIPs"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|entry| &entry["ip"]);
        let is_foreign = listed
            .chain([&status["podIP"]])
            .filter(|address| **address != stored["podIP"])
            .filter_map(|address| self.ranges.containing(address.as_str()?))
            .any(|range| !self.is_own(&range));
        if is_foreign && let Some(status) = status.as_object_mut() {
            tracing::warn!(
                node = self.node,
                "a pod's address is outside its node's range and is dropped"
            );
            status.remove("podIP");
            status.remove("podIPs");
        }
    }

    fn is_own(&self, range: &str) -> bool {
        // The claim is small, and outlives a Node that was deleted. Other programs give ranges without one.
        let value = |key: Key| {
            self.view
                .get(&key)
                .and_then(|object| object.value().ok())
                .unwrap_or_default()
        };
        value(claim_key(range))["node"] == self.node
            || value(Key::new("nodes", "", self.node))["spec"]["podCIDR"] == range
    }
}
