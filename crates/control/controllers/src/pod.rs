//! Facts of pods that several controllers ask for.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition, PodSpec, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use pontoon_state::{DecodeError, Object};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Deserialize)]
struct Outline {
    metadata: OutlineMeta,
    status: Option<PodStatus>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct OutlineMeta {
    annotations: Option<BTreeMap<String, String>>,
    creation_timestamp: Option<Time>,
    deletion_timestamp: Option<Time>,
    deletion_grace_period_seconds: Option<i64>,
}

/// A pod with only its status, node, times and annotations. It skips the spec and the managed
/// fields, which are most of a pod, so a plan can read thousands.
pub(crate) fn outline(object: &Object) -> Result<Pod, DecodeError> {
    let Outline { metadata, status } = object.decode()?;
    Ok(Pod {
        metadata: ObjectMeta {
            annotations: metadata.annotations,
            creation_timestamp: metadata.creation_timestamp,
            deletion_timestamp: metadata.deletion_timestamp,
            deletion_grace_period_seconds: metadata.deletion_grace_period_seconds,
            ..ObjectMeta::default()
        },
        spec: Some(PodSpec {
            node_name: object.meta.node.as_deref().map(str::to_owned),
            ..PodSpec::default()
        }),
        status,
    })
}

/// The statuses of its containers and init containers.
pub(crate) fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    let lists = pod
        .status
        .iter()
        .flat_map(|status| [&status.container_statuses, &status.init_container_statuses]);
    lists.flatten().flatten()
}

/// How often its containers were restarted, all together.
pub(crate) fn restarts(pod: &Pod) -> i32 {
    containers(pod)
        .map(|status| status.restart_count)
        .fold(0, i32::saturating_add)
}

/// The condition of a type, if the pod has it.
pub(crate) fn condition<'a>(pod: &'a Pod, kind: &str) -> Option<&'a PodCondition> {
    pod.status
        .as_ref()?
        .conditions
        .as_ref()?
        .iter()
        .find(|condition| condition.type_ == kind)
}

/// Whether the pod is Ready.
pub(crate) fn is_ready(pod: &Pod) -> bool {
    condition(pod, "Ready").is_some_and(|condition| condition.status == "True")
}

/// Whether the pod has been Ready for `min_ready` seconds at `now`; if not yet, how long it takes.
pub(crate) fn availability(pod: &Pod, min_ready: i32, now: Timestamp) -> Availability {
    let Some(ready) = condition(pod, "Ready").filter(|condition| condition.status == "True") else {
        return Availability::NotReady;
    };
    if min_ready <= 0 {
        return Availability::Available;
    }
    let Some(since) = ready.last_transition_time.as_ref() else {
        return Availability::NotReady;
    };
    let wait = SignedDuration::from_secs(i64::from(min_ready)) - now.duration_since(since.0);
    if wait <= SignedDuration::ZERO {
        Availability::Available
    } else {
        Availability::In(wait.unsigned_abs())
    }
}

/// See [`availability`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Availability {
    /// Not Ready at all.
    NotReady,
    /// Ready, and available after this long if it stays so.
    In(Duration),
    /// Ready for long enough.
    Available,
}

/// `status.phase`, `Pending` when unset.
pub(crate) fn phase(pod: &Pod) -> &str {
    pod.status
        .as_ref()
        .and_then(|status| status.phase.as_deref())
        .unwrap_or("Pending")
}

/// Whether the pod has ended for good.
pub(crate) fn is_terminal(pod: &Pod) -> bool {
    matches!(phase(pod), "Succeeded" | "Failed")
}

/// Whether the pod is being deleted.
pub(crate) fn is_deleting(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

/// Whether the pod counts towards a number of replicas.
pub(crate) fn is_active(pod: &Pod) -> bool {
    !is_terminal(pod) && !is_deleting(pod)
}

/// The node's name, if the pod is bound.
pub(crate) fn node(pod: &Pod) -> Option<&str> {
    pod.spec
        .as_ref()?
        .node_name
        .as_deref()
        .filter(|node| !node.is_empty())
}

/// When a pod came to its node: when it was placed, or made with a node.
pub(crate) fn arrived(pod: &Pod) -> Option<Timestamp> {
    condition(pod, "PodScheduled")
        .filter(|condition| condition.status == "True")
        .and_then(|condition| condition.last_transition_time.as_ref())
        .or(pod.metadata.creation_timestamp.as_ref())
        .map(|time| time.0)
}

/// The condition of a pod that is about to be deleted for its node's sake (KEP-3329).
pub(crate) fn disruption(reason: &str, message: &str, now: Timestamp) -> Value {
    json!({
        "type": "DisruptionTarget", "status": "True", "reason": reason, "message": message,
        "lastProbeTime": null, "lastTransitionTime": now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
    })
}
