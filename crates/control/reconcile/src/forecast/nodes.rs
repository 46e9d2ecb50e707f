//! The part of the nodes in a forecast: a bound pod turns ready at once, a deleted one ends at once.

use super::{PODS, Trial};
use crate::limits::START_TIME;
use crate::transaction::{seconds, set_condition};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::Part;
use pontoon_api::volume::{self, local};
use pontoon_controllers::Intent;
use pontoon_state::{Object, View};
use pontoon_world::World;
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

impl Trial<'_> {
    /// Ends the pods that are being deleted today: their places are free by the time it matters.
    pub(super) fn end_deleted_pods(&mut self) {
        let deleted = |pod: &&Arc<Object>| pod.meta.deleting;
        let view = self.view.clone();
        for pod in view.list(PODS, None).filter(deleted) {
            self.play_node(pod);
        }
    }

    /// Has the pods that are starting today turn ready, as those that the forecast makes: nobody would wait for them otherwise.
    pub(super) fn ready_starting_pods(&mut self) {
        let pods = self.view.list(PODS, None);
        let starting = pods.filter(|pod| is_starting(pod, self.given.now));
        let intents: Vec<Intent> = starting.filter_map(|pod| ready(pod, &self.world)).collect();
        if !intents.is_empty() {
            self.carry_out(intents);
        }
    }

    /// Confirms the size of a local volume, as its node would.
    pub(super) fn play_provisioner(&mut self, base: &Arc<Object>) {
        if let (Ok(typed), Ok(mut object)) = (base.decode(), base.value())
            && local::is_behind(&typed)
        {
            let bytes = volume::capacity(&typed).units();
            object["metadata"]["annotations"][local::BYTES] = bytes.to_string().into();
            self.carry_out(vec![Intent::Update {
                base: base.clone(),
                object,
                part: Part::Main,
            }]);
        }
    }

    /// Does what the pod's node would do about the pod as it is.
    pub(super) fn play_node(&mut self, pod: &Arc<Object>) {
        let Some(intent) = step(self.given.view, pod, &self.world) else {
            return;
        };
        self.carry_out(vec![intent]);
    }
}

fn step(today: &View, pod: &Arc<Object>, world: &World) -> Option<Intent> {
    if pod.meta.deleting {
        return pod
            .meta
            .finalizers
            .is_empty()
            .then(|| Intent::Remove(pod.clone()));
    }
    let runs_today = today
        .get(&pod.key)
        .is_some_and(|known| known.meta.uid == pod.meta.uid && known.meta.node.is_some());
    if pod.meta.node.is_none() || runs_today {
        return None;
    }
    let is_running = pod.value().ok()?["status"]["phase"] == "Running";
    (!is_running).then(|| ready(pod, world)).flatten()
}

/// What is read of a pod to tell whether it is starting.
#[derive(Deserialize)]
struct Standing {
    metadata: ObjectMeta,
    #[serde(default)]
    status: PodStatus,
}

/// Whether a node has only begun with a pod: nothing of it has ended or failed so far.
fn is_starting(pod: &Object, now: Timestamp) -> bool {
    if pod.meta.node.is_none() || pod.meta.deleting {
        return false;
    }
    let Ok(Standing { metadata, status }) = pod.decode() else {
        return false;
    };
    let is_young = metadata
        .creation_timestamp
        .and_then(|made| Duration::try_from(now.duration_since(made.0)).ok())
        .is_none_or(|age| age < START_TIME);
    let is_ready = status
        .conditions
        .iter()
        .flatten()
        .any(|condition| condition.type_ == "Ready" && condition.status == "True");
    let has_ended = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
    let mut containers = status.container_statuses.iter().flatten();
    is_young && !is_ready && !has_ended && !containers.any(has_failed)
}

fn has_failed(container: &ContainerStatus) -> bool {
    let state = container.state.as_ref();
    let waits_for = state
        .and_then(|state| state.waiting.as_ref())
        .and_then(|waiting| waiting.reason.as_deref());
    container.restart_count > 0
        || state.is_some_and(|state| state.terminated.is_some())
        || !matches!(
            waits_for,
            None | Some("ContainerCreating" | "PodInitializing")
        )
}

fn ready(pod: &Arc<Object>, world: &World) -> Option<Intent> {
    let mut object = pod.value().ok()?;
    object["status"]["phase"] = json!("Running");
    for condition in ["Initialized", "ContainersReady", "Ready"] {
        let condition: Value = json!({
            "type": condition, "status": "True", "lastProbeTime": null, "lastTransitionTime": seconds(world),
        });
        set_condition(&mut object, condition);
    }
    Some(Intent::Update {
        base: pod.clone(),
        object,
        part: Part::Status,
    })
}
