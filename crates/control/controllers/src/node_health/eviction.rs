//! Pods that leave a node because they do not tolerate its taints, or not for longer.
//!
//! A pod's time begins when both the taint and the pod are on the node. Both times are in the
//! store, so that a new leader goes on with them. (Kubernetes' taint manager has them in memory,
//! and begins anew after a restart.)

use crate::controller::{Intent, Plan, PlanError};
use crate::pod;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Node, Pod, PodSpec, Taint, Toleration};
use pontoon_scheduler::tolerates;
use pontoon_state::{Object, View};
use pontoon_types::internal::conditions::disruption;
use std::sync::Arc;
use std::time::Duration;

/// Deletes the pods that no longer tolerate a NoExecute taint of the node, and looks again when the
/// next one's time is up.
pub(super) fn evict(
    plan: &mut Plan,
    view: &View,
    object: &Arc<Object>,
    node: &Node,
    now: Timestamp,
) -> Result<(), PlanError> {
    let taints = node.spec.iter().flat_map(|it| it.taints.iter().flatten());
    let taints = Vec::from_iter(taints.filter(|it| it.effect == "NoExecute").cloned());
    if taints.is_empty() {
        return Ok(());
    }
    for pod_object in view
        .on_node(&object.key.name)
        .filter(|pod| !pod.meta.deleting)
    {
        let pod: Pod = pod_object.decode()?;
        match leaves_in(&pod, &taints, now) {
            None => {}
            Some(wait) if wait.is_zero() => {
                plan.tell(
                    pod_object,
                    "TaintManagerEviction",
                    format!("Marking for deletion Pod {}", pod_object.key.path()),
                );
                plan.writes.push(Intent::evict(
                    pod_object,
                    disruption(
                        "DeletionByTaintManager",
                        "Taint manager: deleting due to NoExecute taint",
                        now,
                    ),
                ));
            }
            Some(wait) => plan.look_again(wait),
        }
    }
    Ok(())
}

/// How long a pod may stay; `None` for ever. The shortest of its matching tolerations counts
/// (Kubernetes' taint manager).
fn leaves_in(pod: &Pod, taints: &[Taint], now: Timestamp) -> Option<Duration> {
    let tolerations = pod
        .spec
        .as_ref()
        .and_then(|spec| spec.tolerations.clone())
        .unwrap_or_default();
    let mut leaves: Option<Duration> = None;
    for taint in taints {
        let matching: Vec<&Toleration> = tolerations
            .iter()
            .filter(|toleration| tolerates(toleration, taint))
            .collect();
        if matching.is_empty() {
            return Some(Duration::ZERO);
        }
        let Some(seconds) = matching
            .iter()
            .filter_map(|toleration| toleration.toleration_seconds)
            .min()
        else {
            continue;
        };
        let since = taint.time_added.as_ref().map_or(now, |time| time.0);
        let since = pod::arrived(pod).map_or(since, |arrived| arrived.max(since));
        let wait = SignedDuration::from_secs(seconds.max(0)) - now.duration_since(since);
        let wait = Duration::try_from(wait).unwrap_or_default();
        leaves = Some(leaves.map_or(wait, |leaves| leaves.min(wait)));
    }
    leaves
}

/// Whether a pod is never evicted from a node that does not answer.
pub(crate) fn stays_on_lost_node(spec: &PodSpec) -> bool {
    let lost = Taint {
        key: super::UNREACHABLE.into(),
        effect: "NoExecute".into(),
        ..Taint::default()
    };
    let all = spec.tolerations.iter().flatten();
    let mut matching = all.filter(|it| tolerates(it, &lost)).peekable();
    matching.peek().is_some() && matching.all(|it| it.toleration_seconds.is_none())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::UNREACHABLE;
    use super::*;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use serde_json::json;

    fn taint(key: &str, seconds_ago: i64, now: Timestamp) -> Taint {
        let since = now - SignedDuration::from_secs(seconds_ago);
        serde_json::from_value(
            json!({"key": key, "effect": "NoExecute", "timeAdded": since.to_string()}),
        )
        .unwrap()
    }

    fn pod(tolerations: serde_json::Value) -> Pod {
        serde_json::from_value(
            json!({"metadata": {}, "spec": {"containers": [], "tolerations": tolerations}}),
        )
        .unwrap()
    }

    #[test]
    fn a_pod_without_a_toleration_leaves_at_once() {
        let now: Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        for key in [UNREACHABLE, "maintenance"] {
            let left = leaves_in(&pod(json!([])), &[taint(key, 0, now)], now);
            assert_eq!(left, Some(Duration::ZERO), "{key}");
        }
    }

    #[test]
    fn a_toleration_says_how_long() {
        let now: Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        let silent = [taint(UNREACHABLE, 2, now)];
        let tolerates = |seconds: serde_json::Value| {
            pod(
                json!([{"key": UNREACHABLE, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds}]),
            )
        };
        assert_eq!(
            leaves_in(&tolerates(json!(5)), &silent, now),
            Some(Duration::from_secs(3))
        );
        assert_eq!(
            leaves_in(&tolerates(json!(0)), &silent, now),
            Some(Duration::ZERO)
        );
        assert_eq!(leaves_in(&tolerates(json!(null)), &silent, now), None);
        assert_eq!(
            leaves_in(&pod(json!([{"operator": "Exists"}])), &silent, now),
            None
        );
    }

    #[test]
    fn a_pod_that_came_after_the_taint_has_its_whole_time() {
        let now: Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        let mut pod =
            pod(json!([{"key": "maintenance", "operator": "Exists", "tolerationSeconds": 60}]));
        let since = |seconds| Some(Time(now - SignedDuration::from_secs(seconds)));
        let old = [taint("maintenance", 3_600, now)];
        pod.metadata.creation_timestamp = since(50);
        assert_eq!(leaves_in(&pod, &old, now), Some(Duration::from_secs(10)));
        let bound =
            json!([{"type": "PodScheduled", "status": "True", "lastTransitionTime": since(20)}]);
        pod.status = serde_json::from_value(json!({"conditions": bound})).unwrap();
        assert_eq!(leaves_in(&pod, &old, now), Some(Duration::from_secs(40)));
    }
}
