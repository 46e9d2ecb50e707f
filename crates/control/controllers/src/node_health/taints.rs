//! The taints that stand for a node's conditions.

use super::UNREACHABLE;
use super::suspicion::SUSPECTED;
use crate::controller::{Intent, PlanError};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Taint};
use pontoon_objects::internal::members;
use pontoon_state::Object;
use pontoon_types::internal::conditions::{Conditions as _, time};
use std::sync::Arc;

const NOT_READY: &str = "node.kubernetes.io/not-ready";
const UNSCHEDULABLE: &str = "node.kubernetes.io/unschedulable";
const NO_SCHEDULE: &str = "NoSchedule";
const NO_EXECUTE: &str = "NoExecute";

/// The taints for conditions that are True.
const TROUBLES: [(&str, &str); 5] = [
    (SUSPECTED, UNREACHABLE),
    ("MemoryPressure", "node.kubernetes.io/memory-pressure"),
    ("DiskPressure", "node.kubernetes.io/disk-pressure"),
    ("PIDPressure", "node.kubernetes.io/pid-pressure"),
    (
        "NetworkUnavailable",
        "node.kubernetes.io/network-unavailable",
    ),
];

/// What the taints of a node have to become.
pub(super) struct Changed {
    /// All of them.
    pub(super) taints: Vec<Taint>,
    /// Whether the node is given up for lost by this.
    pub(super) gives_up: bool,
}

/// Key and effect of each taint that the node's conditions ask for. Pods are driven away only if
/// `evicts`.
fn wanted(node: &Node, evicts: bool) -> Vec<(&'static str, &'static str)> {
    let mut wanted = Vec::new();
    let unready = match node.condition("Ready").map(|ready| ready.status.as_str()) {
        Some("True") => None,
        Some("Unknown") => Some(UNREACHABLE),
        // A node that has not said so yet is not ready either.
        Some(_) | None => Some(NOT_READY),
    };
    if let Some(key) = unready {
        wanted.push((key, NO_SCHEDULE));
        if evicts {
            wanted.push((key, NO_EXECUTE));
        }
    }

    for (kind, key) in TROUBLES {
        if node.is_true(kind) && !wanted.contains(&(key, NO_SCHEDULE)) {
            wanted.push((key, NO_SCHEDULE));
        }
    }
    let spec = node.spec.as_ref();
    if spec.and_then(|spec| spec.unschedulable) == Some(true) {
        wanted.push((UNSCHEDULABLE, NO_SCHEDULE));
    }
    wanted
}

/// Whether a taint is one that this controller sets and takes back.
fn is_ours(taint: &Taint) -> bool {
    let of_ready = [NOT_READY, UNREACHABLE].contains(&taint.key.as_str());
    let of_others = taint.key == UNSCHEDULABLE || TROUBLES.iter().any(|(_, key)| *key == taint.key);
    of_ready || (of_others && taint.effect == NO_SCHEDULE)
}

/// The taints that the node should have; `None` when it has them.
///
/// A taint that drives pods away gets the time at which it was first seen, if nobody gave it one:
/// that is when the time of pods that tolerate it for a while begins, whichever server leads.
pub(super) fn changed(node: &Node, evicts: bool, now: Timestamp) -> Option<Changed> {
    let time = time(now);
    let wanted = wanted(node, evicts);
    let before = node.spec.as_ref().and_then(|spec| spec.taints.as_deref());
    let before = before.unwrap_or_default();
    let is =
        |taint: &Taint, (key, effect): (&str, &str)| taint.key == key && taint.effect == effect;
    let mut taints: Vec<Taint> = before
        .iter()
        .filter(|taint| !is_ours(taint) || wanted.iter().any(|wanted| is(taint, *wanted)))
        .cloned()
        .collect();
    for taint in &mut taints {
        if taint.effect == NO_EXECUTE {
            taint.time_added.get_or_insert_with(|| time.clone());
        }
    }
    let mut gives_up = false;
    for (key, effect) in wanted {
        if before.iter().any(|taint| is(taint, (key, effect))) {
            continue;
        }
        gives_up |= (key, effect) == (UNREACHABLE, NO_EXECUTE);
        taints.push(Taint {
            key: key.into(),
            effect: effect.into(),
            value: None,
            time_added: Some(time.clone()),
        });
    }
    (taints != before).then_some(Changed { taints, gives_up })
}

/// Writes a node's taints.
pub(super) fn write(object: &Arc<Object>, taints: &[Taint]) -> Result<Intent, PlanError> {
    let mut value = object.value()?;
    members::put(&mut value["spec"], "taints", serde_json::to_value(taints)?);
    Ok(Intent::update(object, value))
}
