//! The states of a pod that decide whether it needs a successor, and that successor. It is pure.

use crate::placement::is_pinned;
use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::Pod;
use pontoon_objects::internal::readable;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Stored, View};

/// Whether it has not ended, and is not being deleted.
pub fn is_active(pod: &Stored<'_, Pod>) -> bool {
    !pod.meta().deleting
        && pod
            .summary::<PodSummary>()
            .is_ok_and(|it| !it.is_terminal())
}

/// Whether its condition `Ready` is true.
pub fn is_ready(pod: &Stored<'_, Pod>) -> bool {
    pod.summary::<PodSummary>().is_ok_and(|it| it.is_ready)
}

/// Whether it is not ready yet, and the scheduler has not refused it.
pub fn is_starting(pod: &Stored<'_, Pod>) -> bool {
    if pod.meta().node.is_some() {
        return !is_ready(pod);
    }
    let conditions = readable(pod.content()).and_then(|it| it.status?.conditions);
    conditions
        .into_iter()
        .flatten()
        .all(|it| it.reason.as_deref() != Some("Unschedulable"))
}

/// The ready pods of a node.
pub fn serving<'v>(view: &'v View, node: &str) -> Vec<Stored<'v, Pod>> {
    let pods = view.of::<Pod>().on_node(node);
    pods.filter(is_active).filter(is_ready).collect()
}

/// The pod that its controller would give to the scheduler.
pub fn replacement(view: &View, stored: Stored<'_, Pod>) -> Option<Pod> {
    let owner = stored
        .controller()
        .filter(|it| &*it.kind != "DaemonSet" && !is_pinned(view, stored))?;
    let mut pod = readable(stored.content())?;
    pod.status = None;
    let spec = pod.spec.as_mut()?;
    (spec.node_name, spec.scheduler_name) = (None, None);
    if &*owner.kind == "ReplicaSet" {
        // A rebalance ties a pod to its node, but not the next pod of the set.
        let set = view
            .of::<ReplicaSet>()
            .find(&stored.key().namespace, &owner.name)?;
        spec.affinity = readable(set.content())?.spec?.template?.spec?.affinity;
    }
    Some(pod)
}
