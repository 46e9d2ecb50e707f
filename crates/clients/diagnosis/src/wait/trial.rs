//! A container without a probe is ready once it starts, also if it crashes a moment later. So a wait
//! sees it run for a while before it calls a change done.

use crate::{
    fields,
    limits::{TRIAL_MAX_SECONDS, TRIAL_SECONDS},
    lookup::{Look, PODS},
    pod,
    verdict::is_deleted,
};
use jiff::SignedDuration;
use serde_json::Value;
use std::time::Duration;

/// Containers that have not shown yet that they keep running.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Trial {
    /// How long to wait before the next look.
    pub wait: Duration,
    /// What is waited for.
    pub summary: String,
    /// Each container with the number of its run. `None` if one has stopped.
    runs: Option<Vec<String>>,
}

impl Trial {
    /// Whether the containers have passed an `earlier` trial, which was waited for. That needs no
    /// clock that agrees with the nodes'.
    pub fn has_passed(&self, earlier: &Self) -> bool {
        let both = self.runs.as_ref().zip(earlier.runs.as_ref());
        both.is_some_and(|(now, then)| now.iter().all(|run| then.binary_search(run).is_ok()))
    }
}

pub(crate) fn of(look: &Look<'_>, object: &Value) -> Option<Trial> {
    let mut runs = Vec::new();
    let mut longest: Option<(Duration, &str)> = None;
    for pod in pods(look, object) {
        let name = fields::name(pod);
        for status in fields::list(pod, "/status/containerStatuses") {
            let container = fields::text(status, "/name");
            if !is_unprobed(&pod["spec"], container) {
                continue;
            }
            if let Some(left) = time_left(look, status) {
                let uid = fields::text(pod, "/metadata/uid");
                runs.push(format!("{uid} {container} {}", status["restartCount"]));
                longest = longest.max(Some((left, name)));
            } else if has_stopped(pod, status) {
                return Some(Trial {
                    wait: Duration::from_secs(TRIAL_SECONDS.unsigned_abs()),
                    summary: format!("container {container} of pod {name} has stopped"),
                    runs: None,
                });
            }
        }
    }
    runs.sort_unstable();
    longest.map(|(wait, name)| Trial {
        wait,
        summary: format!("pod {name} has only just started"),
        runs: Some(runs),
    })
}

/// The pods that are meant to keep running for an object.
fn pods<'a>(look: &Look<'a>, object: &'a Value) -> Vec<&'a Value> {
    let (kind, name) = (fields::built_in_kind(object), fields::name(object));
    let template = &object["spec"]["template"]["spec"];
    let mut containers = fields::list(template, "/containers").iter();
    let mut pods = match kind {
        "Pod" => vec![object],
        "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet" | "ReplicationController"
            if containers.any(|it| is_unprobed(template, fields::text(it, "/name"))) =>
        {
            look.selected(PODS, object).unwrap_or_default()
        }
        _ => Vec::new(),
    };
    // A selector may match the pods of others too, such as those of a Job.
    let is_own = |pod: &Value| {
        let owner = fields::controller(pod).unwrap_or(&Value::Null);
        let set = fields::text(owner, "/name").rsplit_once('-');
        match kind {
            "Pod" => true,
            "Deployment" => owner["kind"] == "ReplicaSet" && set.is_some_and(|it| it.0 == name),
            _ => owner["kind"] == kind && owner["name"] == name,
        }
    };
    pods.retain(|it| is_own(it) && !is_deleted(it) && !pod::has_ended(it));
    pods
}

fn is_unprobed(spec: &Value, container: &str) -> bool {
    let found = fields::find(fields::list(spec, "/containers"), "name", container);
    found.is_some_and(|it| it["readinessProbe"].is_null() && it["startupProbe"].is_null())
}

fn has_stopped(pod: &Value, status: &Value) -> bool {
    let counts = |ended: &Value| match fields::text(pod, "/spec/restartPolicy") {
        "Never" | "OnFailure" => ended["exitCode"] != 0,
        _ => true,
    };
    status["state"]["running"].is_null() && pod::last_end(status).is_some_and(counts)
}

/// How much longer a container that runs has to, if at all.
fn time_left(look: &Look<'_>, status: &Value) -> Option<Duration> {
    let started = fields::time(status, "/state/running/startedAt")?;
    let last_run = pod::last_end(status).and_then(|ended| {
        let (from, to) = (
            fields::time(ended, "/startedAt")?,
            fields::time(ended, "/finishedAt")?,
        );
        Some(to.duration_since(from).as_secs().max(0) + 1)
    });
    let seconds = (last_run.unwrap_or(0) + TRIAL_SECONDS).min(TRIAL_MAX_SECONDS);
    let whole = SignedDuration::from_secs(seconds);
    // A status has whole seconds, so the start may have been up to one later.
    let left = whole + SignedDuration::from_secs(1) - look.now.duration_since(started);
    left.is_positive().then(|| left.min(whole).unsigned_abs())
}
