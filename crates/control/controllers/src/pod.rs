//! Facts of pods that several controllers ask for.

use crate::clock;
use crate::node_health::suspicion::Suspicion;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Node, Pod, PodSpec, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use pontoon_objects::summaries::{Phase, PodSummary};
use pontoon_state::{DecodeError, Object, Stored, View};
use pontoon_types::internal::conditions::Conditions as _;
use pontoon_types::internal::restart::Outcome;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use pontoon_api::pod::{is_terminal, node};

/// A pod as plans count it. It costs no parsing, unless the pod has changed.
#[derive(Debug, Clone)]
pub(crate) struct Summarized<'a> {
    pub(crate) stored: Stored<'a, Pod>,
    /// `None` also when it is gone from the cluster.
    pub(crate) node: Option<Stored<'a, Node>>,
    pub(crate) summary: Arc<PodSummary>,
    /// [`Suspicion::for_spares`] of its node.
    pub(crate) suspicion: Option<Suspicion>,
    /// Whether it is Ready, on a node that is not suspected.
    pub(crate) is_ready: bool,
}

impl<'a> Summarized<'a> {
    pub(crate) fn of(view: &'a View, stored: Stored<'a, Pod>) -> Result<Self, DecodeError> {
        let summary: Arc<PodSummary> = stored.summary()?;
        let node = stored
            .meta()
            .node
            .as_ref()
            .and_then(|name| view.of::<Node>().find("", name));
        let suspicion = node.and_then(|node| Suspicion::of(view, node.as_object()));
        Ok(Self {
            stored,
            node,
            is_ready: summary.is_ready && suspicion.as_ref().is_none_or(|it| !it.holds),
            summary,
            suspicion: node.and_then(|node| Suspicion::for_spares(view, node.as_object())),
        })
    }

    /// Whether it counts towards a number of replicas.
    pub(crate) fn is_active(&self) -> bool {
        !self.summary.is_terminal() && !self.stored.meta().deleting
    }

    /// As [`availability`].
    pub(crate) fn availability(&self, min_ready: i32, now: Timestamp) -> Availability {
        if lacks_nothing(self.summary.outcome) {
            return Availability::Available;
        }
        let since = counted_from(self.summary.ready_since, now, || {
            outline(self.stored.as_object())
                .ok()?
                .metadata
                .creation_timestamp
        });
        available(self.is_ready, since, min_ready, now)
    }
}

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
    let Outline { metadata, status } = object.select()?;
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

/// When its condition Ready last changed.
pub(crate) fn readiness_changed(pod: &Pod) -> Option<&Time> {
    pod.condition("Ready")?.last_transition_time.as_ref()
}

/// Whether the pod is Ready.
pub(crate) fn is_ready(pod: &Pod) -> bool {
    pontoon_api::pod::is_ready(pod.conditions())
}

/// Whether the pod has been Ready for `min_ready` seconds at `now`; if not yet, how long it takes.
pub(crate) fn availability(pod: &Pod, min_ready: i32, now: Timestamp) -> Availability {
    let ready = pod.condition("Ready");
    if lacks_nothing(ready.and_then(|it| Outcome::from_reason(it.reason.as_deref()?))) {
        return Availability::Available;
    }
    let since = ready.and_then(|it| it.last_transition_time.as_ref());
    let created = || pod.metadata.creation_timestamp.clone();
    let since = counted_from(since.map(|time| time.0), now, created);
    available(is_ready(pod), since, min_ready, now)
}

/// When a pod became Ready. If a wrong clock wrote that time, the pod's creation stands in.
fn counted_from(
    ready: Option<Timestamp>,
    now: Timestamp,
    created: impl FnOnce() -> Option<Time>,
) -> Option<Timestamp> {
    if clock::is_ahead(ready?, now) {
        return created().map(|time| time.0).or(ready);
    }
    ready
}

/// A pod that has completed or was stopped under `pontoon/restart` counts as available.
const fn lacks_nothing(outcome: Option<Outcome>) -> bool {
    matches!(outcome, Some(Outcome::Completed | Outcome::Stopped))
}

fn available(
    is_ready: bool,
    since: Option<Timestamp>,
    min_ready: i32,
    now: Timestamp,
) -> Availability {
    if is_ready && min_ready <= 0 {
        return Availability::Available;
    }
    let Some(since) = since.filter(|_| is_ready) else {
        return Availability::NotReady;
    };
    let wait = SignedDuration::from_secs(i64::from(min_ready)) - now.duration_since(since);
    if wait <= SignedDuration::ZERO || clock::is_ahead(since, now) {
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

/// Whether nothing of a pod runs yet, and it is meant to.
pub(crate) fn is_pending(pod: Stored<'_, Pod>) -> bool {
    let summary = pod.summary::<PodSummary>();
    !pod.meta().deleting && summary.is_ok_and(|it| it.phase == Phase::Pending)
}

/// Whether the pod is being deleted.
pub(crate) fn is_deleting(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

pub(crate) fn created(pod: &Pod) -> Option<Timestamp> {
    pod.metadata.creation_timestamp.as_ref().map(|time| time.0)
}

/// Whether the pod counts towards a number of replicas.
pub(crate) fn is_active(pod: &Pod) -> bool {
    !is_terminal(pod) && !is_deleting(pod)
}

/// When a pod came to its node: when it was placed, or made with a node.
pub(crate) fn arrived(pod: &Pod) -> Option<Timestamp> {
    pod.condition("PodScheduled")
        .filter(|condition| condition.status == "True")
        .and_then(|condition| condition.last_transition_time.as_ref())
        .or(pod.metadata.creation_timestamp.as_ref())
        .map(|time| time.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_that_is_ready_since_a_time_far_in_the_future_waits_from_its_creation() {
        const FAR: i64 = 60 * 86_400;
        let now = Timestamp::UNIX_EPOCH;
        let at = |seconds| now + SignedDuration::from_secs(seconds);
        let judged = |is_ready, created, ready| {
            let since = counted_from(Some(at(ready)), now, || Some(Time(at(created))));
            available(is_ready, since, 3, now)
        };
        let waits = |seconds| Availability::In(Duration::from_secs(seconds));
        assert_eq!(judged(true, -9, 2), waits(5));
        assert_eq!(judged(true, -1, FAR), waits(2));
        assert_eq!(judged(true, -9, FAR), Availability::Available);
        assert_eq!(judged(true, FAR, FAR), Availability::Available);
        assert_eq!(judged(false, -9, FAR), Availability::NotReady);
    }
}
