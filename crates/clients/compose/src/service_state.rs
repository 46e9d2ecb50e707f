//! The state of a service in Docker's terms, and the merge patches that stop and start it.

use crate::object::{ContainerStatus, Metadata, Object, Pod, Status, decode};
use pontoon_types::internal::restart::{HOLD, Outcome, STOPPED_WORKLOAD as STOPPED, UNHEALTHY};
use serde_json::{Value, json};
use std::fmt;

/// The state of one pod of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceState {
    /// It has not run yet.
    Created,
    /// With its health, if it has a check.
    Running(Option<Health>),
    /// It has exited with this status, and will run again.
    Restarting(i64),
    /// It has exited with this status for good.
    Exited(i64),
    /// It is being deleted.
    Removing,
}

/// What a health check says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// It has neither passed nor used up its retries.
    Starting,
    /// It passes.
    Healthy,
    /// It has used up its retries.
    Unhealthy,
}

impl ServiceState {
    /// Reads a pod's status.
    #[must_use]
    pub fn of(pod: &Value) -> Self {
        let (pod, absent) = (&decode::<Pod<'_>>(pod), ContainerStatus::default());
        let status = pod.status.container_statuses.first().unwrap_or(&absent);
        let code = status.state.terminated.exit_code;
        let code = code.or(status.last_state.terminated.exit_code);
        let container = pod.spec.containers.first();
        if pod.metadata.deletion_timestamp.is_some() {
            Self::Removing
        } else if let Some(hold) = pod
            .annotation(HOLD)
            .filter(|_| has_exited(pod) || pod.spec.node_name.is_none())
        {
            // The replacement of a stopped pod has never run.
            Self::Exited(code.unwrap_or(i64::from(hold == "failed")))
        } else if !is_active(&pod.metadata, &pod.status) || has_exited(pod) {
            // Docker gives 128 to a container that could not start.
            Self::Exited(code.unwrap_or(128))
        } else if status.state.running.is_none() {
            code.map_or(Self::Created, Self::Restarting)
        } else if container.is_none_or(|it| it.readiness_probe.is_none()) {
            Self::Running(None)
        } else if status.ready {
            Self::Running(Some(Health::Healthy))
        } else if ready_reason(pod) == UNHEALTHY {
            Self::Running(Some(Health::Unhealthy))
        } else {
            Self::Running(Some(Health::Starting))
        }
    }

    /// The word of `docker ps --filter status=`.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Running(_) => "running",
            Self::Restarting(_) => "restarting",
            Self::Exited(_) => "exited",
            Self::Removing => "removing",
        }
    }
}

impl Health {
    /// Docker's word.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Healthy => "healthy",
            Self::Unhealthy => "unhealthy",
        }
    }
}

impl fmt::Display for ServiceState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())?;
        match self {
            Self::Running(Some(health)) => write!(f, " ({})", health.word()),
            Self::Restarting(code) | Self::Exited(code) => write!(f, " ({code})"),
            Self::Created | Self::Running(None) | Self::Removing => Ok(()),
        }
    }
}

/// Ends a workload's pods. `None` if it is stopped, or a Job that has ended.
#[must_use]
pub fn stop_patch(workload: &Value) -> Option<Value> {
    let workload = &Object::of(workload);
    match workload.kind {
        _ if is_stopped(workload) => None,
        "Job" if workload.status.holds("Complete") || workload.status.holds("Failed") => None,
        "Job" => Some(json!({"spec": {"suspend": true}})),
        "DaemonSet" => {
            Some(json!({"spec": {"template": {"spec": {"nodeSelector": {STOPPED: "true"}}}}}))
        }
        _ => Some(json!({
            "metadata": {"annotations": {STOPPED: json!(workload.spec.replicas).to_string()}},
            "spec": {"replicas": 0},
        })),
    }
}

/// Takes a stop back. `None` if there was none, as for a service that is scaled to zero.
#[must_use]
pub fn start_patch(workload: &Value) -> Option<Value> {
    let workload = &Object::of(workload);
    Some(match workload.kind {
        _ if !is_stopped(workload) => return None,
        "Job" => json!({"spec": {"suspend": false}}),
        "DaemonSet" => json!({"spec": {"template": {"spec": {"nodeSelector": {STOPPED: null}}}}}),
        _ => {
            let replicas: u32 = workload.metadata.annotations.get(STOPPED)?.parse().ok()?;
            json!({"metadata": {"annotations": {STOPPED: null}}, "spec": {"replicas": replicas}})
        }
    })
}

/// Takes a stop back, or else replaces the pods, except those of a Job. `now` is a time in RFC 3339.
#[must_use]
pub fn restart_patch(workload: &Value, now: &str) -> Option<Value> {
    replacing(workload, &[(RESTARTED_AT, now)])
}

/// As [`restart_patch`], once the Secrets are those of `rendered`. The next apply then replaces no pod for them.
pub fn renewal_patch(workload: &Value, rendered: &Value, now: &str) -> Option<Value> {
    let key = crate::running::INPUTS;
    match Object::of(rendered).spec.template.annotation(key) {
        Some(inputs) => replacing(workload, &[(RESTARTED_AT, now), (key, inputs)]),
        None => restart_patch(workload, now),
    }
}

const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

fn replacing(workload: &Value, annotations: &[(&str, &str)]) -> Option<Value> {
    let object = Object::of(workload);
    if is_stopped(&object) || object.kind == "Job" {
        return start_patch(workload);
    }
    let annotations = Value::from_iter(annotations.iter().copied());
    Some(json!({"spec": {"template": {"metadata": {"annotations": annotations}}}}))
}

/// Whether an object is neither being deleted nor a pod that has ended.
pub(crate) fn is_active(metadata: &Metadata<'_>, status: &Status<'_>) -> bool {
    metadata.deletion_timestamp.is_none() && !matches!(status.phase, "Succeeded" | "Failed")
}

/// Whether a pod stays in the place of a container that has exited for good.
pub(crate) fn has_exited(pod: &Pod<'_>) -> bool {
    Outcome::from_reason(ready_reason(pod)).is_some()
}

fn is_stopped(workload: &Object<'_>) -> bool {
    let spec = &workload.spec;
    spec.replicas == Some(0)
        || spec.suspend
        || spec.template.spec.node_selector.get(STOPPED).is_some()
}

fn ready_reason<'a>(pod: &'a Pod<'_>) -> &'a str {
    pod.status.condition("Ready").map_or("", |it| it.reason)
}
