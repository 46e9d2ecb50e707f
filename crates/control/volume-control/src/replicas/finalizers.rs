//! Keeps the finalizers of a former primary's pods from blocking their successors. It is pure.
//!
//! Such a pod is marked as failed, which frees its ReadWriteOncePod PVCs, its affinity and its place
//! in a `Recreate` Deployment. A StatefulSet needs its name too, and waits as in Kubernetes.

use super::plan::Step;
use super::publish::amend;
use jiff::Timestamp;
use pontoon_api::internal::conditions::{self, Conditions as _};
use pontoon_objects::json::set_condition;
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Stop};
use serde_json::{Value, json};

const REASON: &str = "VolumeTakenOver";

/// Whether a pod is deleted, and waits only for finalizers.
pub(super) fn is_held(pod: &Value) -> bool {
    pod["metadata"]["deletionGracePeriodSeconds"] == 0
}

pub(super) fn release(draft: &mut Draft<'_>, step: &Step<'_>) -> Result<(), Stop> {
    let (primary, now) = (&step.record.config().primary, draft.request.now);
    for &pod in step.workload.pods.iter().filter(|it| it.meta().deleting) {
        let current = Current::of(pod.as_object())?;
        let is_elsewhere = pod
            .meta()
            .node
            .as_deref()
            .is_some_and(|it| it != primary.as_str());
        if is_elsewhere && is_held(&current.value) && !is_marked(&current.value) {
            amend(draft, &current, marked(current.value.clone(), primary, now))?;
        }
    }
    Ok(())
}

fn marked(mut pod: Value, primary: &str, now: Timestamp) -> Value {
    if pod["status"]["phase"] != "Succeeded" {
        pod["status"]["phase"] = json!("Failed");
    }
    let message = format!("node {primary} has taken its volume over");
    set_condition(&mut pod, conditions::disruption(REASON, &message, now));
    pod
}

fn is_marked(pod: &Value) -> bool {
    pod.conditions().iter().any(|it| it["reason"] == REASON)
}
