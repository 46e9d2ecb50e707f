//! A pod's conditions have several writers. Its node changes only its own.

use super::node::merge_conditions;
use serde_json::Value;

const LASTING: [&str; 5] = [
    "PodReadyToStartContainers",
    "Initialized",
    "Ready",
    "ContainersReady",
    "PodScheduled",
];

/// They go when a report does not have them.
const PASSING: [&str; 3] = [
    "PodResizePending",
    "PodResizeInProgress",
    "AllContainersRestarting",
];

/// Takes a node's conditions. Its report also has those of others, which may be outdated.
pub(super) fn merge(stored: &mut Value, sent: Vec<Value>) {
    let is_in =
        |list: &[&str], condition: &Value| list.iter().any(|name| condition["type"] == *name);
    if let Some(stored) = stored.as_array_mut() {
        stored.retain(|condition| !is_in(&PASSING, condition));
    }
    let own = sent.into_iter().filter(|one| {
        is_in(&LASTING, one)
            || is_in(&PASSING, one)
            || one["type"] == "DisruptionTarget" && one["reason"] == "TerminationByKubelet"
    });
    merge_conditions(stored, own);
}
