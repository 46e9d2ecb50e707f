//! The part of the nodes in a forecast: a bound pod turns ready at once, a deleted one ends at once.

use super::Trial;
use crate::limits::START_TIME;
use crate::transaction::{seconds, set_condition};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::Part;
use pontoon_api::volume::{self, local};
use pontoon_controllers::Intent;
use pontoon_objects::internal::prefetch::{Prefetch, State};
use pontoon_objects::summaries::{Phase, PodSummary};
use pontoon_state::records::Record as _;
use pontoon_state::{DecodeError, Object, Stored, View};
use pontoon_world::World;
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

impl Trial<'_> {
    /// Ends the pods that are being deleted today: their places are free by the time it matters.
    pub(super) fn end_deleted_pods(&mut self) {
        let view = self.view.clone();
        for pod in view.of::<Pod>().list(None).filter(|it| it.meta().deleting) {
            self.play_node(&pod.object());
        }
    }

    /// Has the pods that are starting today turn ready, as those that the forecast makes: nobody would wait for them otherwise.
    pub(super) fn ready_starting_pods(&mut self) {
        let (view, mut intents) = (self.view.clone(), Vec::new());
        for pod in view.of::<Pod>().list(None) {
            if self.or_warn(is_starting(pod, self.given.now)) == Some(true) {
                intents.extend(self.or_warn(ready(&pod.object(), &self.world)));
            }
        }
        if !intents.is_empty() {
            self.carry_out(intents);
        }
    }

    /// Confirms the size of a local volume, as its node would.
    pub(super) fn play_provisioner(&mut self, base: &Arc<Object>) {
        if let Some(typed) = self.or_warn(base.content())
            && local::is_behind(&typed)
            && let Some(mut object) = self.or_warn(base.value())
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

    /// Takes it that all images can be pulled.
    pub(super) fn play_prefetch(&mut self, object: &Object) {
        if &*object.key.resource == Prefetch::RESOURCE
            && let Some(mut record) = Prefetch::read(object)
            && record.state == State::Pulling
        {
            record.state = State::Waived;
            let form = record.encoded(&object.key.name);
            self.submit(pontoon_state::Transaction::default().put(object.key.clone(), form));
        }
    }

    /// Does what the pod's node would do about the pod as it is.
    pub(super) fn play_node(&mut self, pod: &Arc<Object>) {
        if let Some(Some(intent)) = self.or_warn(step(self.given.view, pod, &self.world)) {
            self.carry_out(vec![intent]);
        }
    }

    /// An object that cannot be read is left as it is, and the forecast says so.
    fn or_warn<T>(&mut self, read: Result<T, DecodeError>) -> Option<T> {
        if let Err(error) = &read {
            self.warnings.insert(error.to_string());
        }
        read.ok()
    }
}

fn step(today: &View, pod: &Arc<Object>, world: &World) -> Result<Option<Intent>, DecodeError> {
    if pod.meta.deleting {
        let is_free = pod.meta.finalizers.is_empty();
        return Ok(is_free.then(|| Intent::Remove(pod.clone())));
    }
    let known = today.stored(&pod.key).map(Stored::meta);
    let runs_today = known.is_some_and(|it| it.uid == pod.meta.uid && it.node.is_some());
    if pod.meta.node.is_none() || runs_today {
        return Ok(None);
    }
    let is_running = today.summary::<PodSummary>(pod)?.phase == Phase::Running;
    (!is_running).then(|| ready(pod, world)).transpose()
}

/// What is read of a pod to tell whether it is starting.
#[derive(Deserialize)]
struct Standing {
    metadata: ObjectMeta,
    #[serde(default)]
    status: PodStatus,
}

/// Whether a node has only begun with a pod: nothing of it has ended or failed so far.
fn is_starting(pod: Stored<'_, Pod>, now: Timestamp) -> Result<bool, DecodeError> {
    if pod.meta().node.is_none() || pod.meta().deleting {
        return Ok(false);
    }
    let summary = pod.summary::<PodSummary>()?;
    if summary.is_ready || summary.is_terminal() {
        return Ok(false);
    }
    let Standing { metadata, status } = pod.object().content()?;
    let is_young = metadata
        .creation_timestamp
        .and_then(|made| Duration::try_from(now.duration_since(made.0)).ok())
        .is_none_or(|age| age < START_TIME);
    let mut containers = status.container_statuses.iter().flatten();
    Ok(is_young && !containers.any(has_failed))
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

fn ready(pod: &Arc<Object>, world: &World) -> Result<Intent, DecodeError> {
    let mut object = pod.value()?;
    object["status"]["phase"] = json!("Running");
    for condition in ["Initialized", "ContainersReady", "Ready"] {
        let condition: Value = json!({
            "type": condition, "status": "True", "lastProbeTime": null, "lastTransitionTime": seconds(world),
        });
        set_condition(&mut object, condition);
    }
    Ok(Intent::Update {
        base: pod.clone(),
        object,
        part: Part::Status,
    })
}
