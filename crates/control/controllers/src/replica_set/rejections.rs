//! Back-off for a set whose pods nodes reject. Without it, a template with the `nodeName` of a full
//! node makes Failed pods as fast as the cluster can write.

use crate::controller::PlanError;
use crate::limits::{REJECTION_BACKOFF_LONGEST, REJECTION_WINDOW};
use crate::node_health::suspicion::left;
use crate::pod;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Object, View};
use std::collections::BTreeSet;
use std::time::Duration;

/// How agents and kubelets begin `status.message`. The reason differs with the cause.
const REJECTED: &str = "Pod was rejected";

/// How long the set must still wait before it makes pods. Pods of the same second are one attempt.
/// A later pod that is Ready ends the series.
pub(super) fn backoff(
    view: &View,
    set: &Object,
    now: Timestamp,
) -> Result<Option<Duration>, PlanError> {
    let mut attempts = BTreeSet::new();
    for stored in view.of::<Pod>().owned_by(&set.meta.uid) {
        if stored.summary::<PodSummary>()?.is_terminal() {
            let pod = pod::outline(&stored.object())?;
            let message = pod.status.as_ref().and_then(|it| it.message.as_deref());
            if message.is_some_and(|it| it.starts_with(REJECTED))
                && let Some(created) = pod::created(&pod)
                && left(created, REJECTION_WINDOW, now).is_some()
            {
                attempts.insert(created);
            }
        }
    }
    if attempts.is_empty() {
        return Ok(None);
    }
    for stored in view.of::<Pod>().owned_by(&set.meta.uid) {
        if stored.summary::<PodSummary>()?.is_ready
            && let Some(created) = pod::created(&pod::outline(&stored.object())?)
            && created <= now
        {
            attempts.retain(|attempt| *attempt >= created);
        }
    }
    let last = attempts.pop_last();
    let wait = Duration::from_secs(1 << attempts.len().min(16)).min(REJECTION_BACKOFF_LONGEST);
    Ok(last.and_then(|last| left(last, wait, now)))
}
