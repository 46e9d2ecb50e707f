//! How far a change has come, by the kind of its object.

use crate::{
    claim,
    lookup::Lookup,
    object::{Body, Object, Pod, Text as _},
    pod::{self, Status as _},
    rollout::config,
    routing::ingress,
    service,
    wording::{Rollout, State, Wait},
};
use Progress::{Done, Failed, Waiting};
use pontoon_types::internal::restart::RESTART;
use serde::Deserialize;
use serde_json::Value;

/// How far a change has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// It does its work.
    Done,
    /// What it waits for.
    Waiting(Wait),
    /// Why it will not come further.
    Failed(Wait),
}

pub(crate) fn of(look: &Lookup<'_>, applied: &Value, present: &Value) -> Progress {
    let (before, object) = (Object::from(applied), Object::from(present));
    match &object.0 {
        _ if before.head().uid != object.head().uid => Failed(Wait::Recreated),
        Body::Deployment(_) | Body::StatefulSet(_) | Body::DaemonSet(_) => {
            // The message names the revision, so that of an earlier rollback is another one.
            match object.rolled_back() {
                Some(why) if before.rolled_back() != Some(why) || object.has_failed_template() => {
                    Failed(Wait::rolled_back(why))
                }
                _ if contains(&pod_spec(present), &pod_spec(applied)) => rollout(look, &object),
                _ => Failed(Wait::TemplateChanged),
            }
        }
        Body::Job(job) => match job.holds("Failed") {
            Some(failure) if job.is_from_compose() => {
                Failed(Wait::task_failed(failure.explanation()))
            }
            Some(failure) => Failed(Wait::job_failed(failure.explanation())),
            None if job.holds("Complete").is_some() => Done,
            None if job.holds("Suspended").is_some() && job.spec.suspend == Some(true) => Done,
            None => Waiting(Wait::JobIncomplete),
        },
        Body::ReplicaSet(set) => match set.status.ready_replicas.unwrap_or(0) {
            _ if set.is_ahead_of(set.status.observed_generation) => Waiting(Wait::ControllerBehind),
            ready if ready >= set.spec.replicas.unwrap_or(1) => Done,
            ready => Waiting(Wait::replicas(ready, set.spec.replicas.unwrap_or(1))),
        },
        Body::Pod(pod) => match pod.status.phase.text() {
            "Failed" => Failed(Wait::PodFailed),
            "Succeeded" => Done,
            _ if pod.is_ahead_of(pod.status.observed_generation) => Waiting(Wait::NodeBehind),
            _ if pod.is_ready() || pod.is_at_rest() => Done,
            _ if let Some(exit) = final_failure(pod) => Failed(exit),
            _ => Waiting(Wait::PodNotReady),
        },
        Body::PersistentVolumeClaim(it) if it.status.phase.text() != "Bound" => {
            let fault = claim::verdict(look, it).fault();
            fault.map_or(Done, |it| Waiting(Wait::in_state(it.state)))
        }
        Body::Ingress(it) => ingress::awaited(look, it).map_or(Done, Waiting),
        Body::Service(it) if service::awaits_address(look, it) => {
            Waiting(Wait::in_state(State::NoExternalAddress))
        }
        Body::Unreadable(it) => Failed(Wait::in_state(State::unreadable(&it.spec.0))),
        _ => Done,
    }
}

fn rollout(look: &Lookup<'_>, workload: &Object) -> Progress {
    match (config::pending(look, workload), Rollout::of(workload)) {
        (Some(source), _) => Waiting(Wait::config_rollout_pending(source)),
        // In this state all pods are of the present template.
        (_, Rollout::Unavailable { .. }) if let Some(exit) = failed_pod(look, workload) => {
            Failed(exit)
        }
        (_, rollout) if rollout.is_done() => Done,
        (_, rollout) if rollout.is_waiting() => Waiting(Wait::Rollout { rollout }),
        (_, rollout) => Failed(Wait::Rollout { rollout }),
    }
}

fn failed_pod(look: &Lookup<'_>, workload: &Object) -> Option<Wait> {
    let annotations = workload
        .template()?
        .metadata
        .as_ref()?
        .annotations
        .as_ref()?;
    if annotations.get(RESTART)? == "always" {
        return None;
    }
    let pods = look.selected::<Pod>(workload.head())?.into_iter();
    pods.filter(|it| !it.is_deleted()).find_map(final_failure)
}

fn final_failure(pod: &Pod) -> Option<Wait> {
    let exit = pod.statuses().find_map(|it| it.failure())?;
    Some(Wait::exited(&pod.name, exit.exit_code, pod::cure(pod)?))
}

/// The spec of a workload's pods as JSON, because all its fields are compared alike.
fn pod_spec(workload: &Value) -> Value {
    #[derive(Deserialize)]
    struct WithSpec<T> {
        spec: T,
    }
    #[derive(Deserialize)]
    struct WorkloadSpec {
        template: WithSpec<Value>,
    }
    WithSpec::<WorkloadSpec>::deserialize(workload).map_or(Value::Null, |it| it.spec.template.spec)
}

/// Whether a value has all that another has. An operator may add to what was applied.
fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        _ if whole == part => true,
        (Value::Object(_), Value::Object(part)) => {
            part.iter().all(|(key, value)| contains(&whole[key], value))
        }
        (Value::Array(whole), Value::Array(part)) => {
            let mut rest = whole.iter();
            part.iter().all(|item| rest.any(|it| contains(it, item)))
        }
        _ => false,
    }
}
