//! What the agent's loops have seen of the node, as it goes into the node's conditions.
//!
//! A condition is true while something is wrong. One that nobody has looked at yet is absent, so
//! that "false" always rests on an observation.

use pontoon_types::internal::reports::UNREACHABLE_NODES;
use serde_json::Value;
use std::collections::BTreeMap;
use tokio::sync::watch;

/// The latest result of one look.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Observation {
    /// Whether something is wrong.
    pub(crate) holds: bool,
    /// Whether the node is not Ready meanwhile.
    pub(crate) unready: bool,
    /// One word in CamelCase.
    pub(crate) reason: &'static str,
    /// What was seen and its likely cause. A cure follows after "Next: ".
    pub(crate) message: String,
}

/// Observations by the type of their condition.
pub(crate) type Observed = watch::Sender<BTreeMap<&'static str, Observation>>;

impl Observation {
    /// One that leaves the node Ready.
    pub(crate) const fn new(holds: bool, reason: &'static str, message: String) -> Self {
        Self {
            holds,
            unready: false,
            reason,
            message,
        }
    }
}

impl super::Cluster {
    /// Notes a result. A change reaches the server at once.
    pub(crate) fn observe(&self, type_: &'static str, seen: Observation) {
        self.observed
            .send_if_modified(|all| all.insert(type_, seen.clone()).as_ref() != Some(&seen));
    }

    /// Adds the unreachable nodes to their condition, in the list at `pointer`. Kubernetes' type of
    /// a condition has no field for them.
    pub(crate) fn with_unreachable(&self, json: Vec<u8>, pointer: &str) -> Vec<u8> {
        let nodes = self.unreachable.read().join(",");
        if !nodes.is_empty()
            && let Ok(mut whole) = serde_json::from_slice::<Value>(&json)
            && let Some(Value::Array(all)) = whole.pointer_mut(pointer)
            && let Some(condition) = all.iter_mut().find(|it| it["type"] == "PodsUnreachable")
        {
            condition[UNREACHABLE_NODES] = nodes.into();
            return whole.to_string().into();
        }
        json
    }
}
