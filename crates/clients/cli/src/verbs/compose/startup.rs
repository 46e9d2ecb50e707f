//! Waits as `docker compose up -d` does: until containers have started, and dependencies are met.
//!
//! Unlike `apply --wait`, a service that starts and then fails is no error, unless it is waited for.

use super::scope::{Scope, has_ended, is_deleted, uid};
use crate::diagnosis::{self, Faults};
use crate::{error::CliError, fields, limits, session::Found, subjects::Subject, watching};
use pontoon_compose::internal::{Health, ServiceState, service_selector};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

pub(super) const START_AFTER: &str = "pontoon/start-after";

#[derive(Debug, Default, clap::Args)]
pub(super) struct WaitFlags {
    /// Wait until the services run and are healthy, and print no logs.
    #[arg(long)]
    pub wait: bool,
    /// Give up waiting after this many seconds (0 for never).
    #[arg(long, value_name = "SECONDS")]
    wait_timeout: Option<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    Started,
    /// Of a Job: completed.
    Healthy,
}

impl WaitFlags {
    /// `workloads` are in their start order. `dependent` is one more whose conditions count.
    pub async fn until_started(
        &self,
        scope: &Scope<'_>,
        workloads: &[Found],
        dependent: Option<&Value>,
        note: &mut dyn FnMut(&str),
    ) -> Result<(), CliError> {
        let all = workloads.iter().map(|it| &it.value).chain(dependent);
        let awaited = BTreeSet::from_iter(
            all.flat_map(conditions)
                .filter(|it| it.1 != "started")
                .map(|it| it.0),
        );
        let end = self.wait_timeout.map(|seconds| {
            watching::deadline(if seconds == 0 {
                Duration::MAX
            } else {
                Duration::from_secs(seconds.into())
            })
        });
        for workload in workloads {
            let key = scope.key(&workload.value);
            let (mut goals, mut faults) =
                (vec![(Goal::Started, limits::RUN_START)], Faults::default());
            // A health check ends by itself, and a migration may take any time.
            if self.wait || awaited.contains(reference(&workload.value).as_str()) {
                goals.push((Goal::Healthy, Duration::MAX));
            }
            for (goal, patience) in goals {
                let follow = Box::pin(diagnosis::follow(scope.session, workload, |obstacle| {
                    if let Some(fault) = faults.news(obstacle) {
                        note(&format!("{key}: {fault}"));
                    }
                }));
                let end = end.unwrap_or_else(|| watching::deadline(patience));
                let outcome = tokio::select! {
                    outcome = tokio::time::timeout_at(end, Box::pin(reach(scope, workload, goal))) => outcome,
                    never = follow => never,
                };
                let message = match outcome {
                    Ok(Ok(())) => continue,
                    Ok(Err(CliError::Usage { message, .. })) => {
                        format!("the service {key} {message}")
                    }
                    Ok(Err(error)) => return Err(error),
                    Err(_) => format!("timed out waiting for the service {key}"),
                };
                return Err(Box::pin(diagnosis::timed_out(scope.session, workload, message)).await);
            }
        }
        Box::pin(warn_of_sizes(scope, note)).await
    }
}

/// A pod starts also if its node could not give a volume its size. Only an Event tells.
async fn warn_of_sizes(scope: &Scope<'_>, note: &mut dyn FnMut(&str)) -> Result<(), CliError> {
    let only = "involvedObject.kind=Pod,type=Warning";
    let events = match Box::pin(scope.session.select("events", &scope.namespace, "", only)).await {
        Err(error) if error.is_forbidden() => return Ok(()),
        answer => answer?,
    };
    if events.is_empty() {
        return Ok(());
    }
    let failures = BTreeMap::from_iter(events.iter().filter_map(|it| size_failure(&it.value)));
    for pod in scope.list(&["pods"]).await? {
        if let Some(message) = failures.get(uid(&pod.value)) {
            note(&format!("Warning: {}: {message}", scope.key(&pod.value)));
        }
    }
    Ok(())
}

/// The pod's uid, and the message.
pub(super) fn size_failure(event: &Value) -> Option<(&str, &str)> {
    (event["reason"] == "SizeNotEnforced").then(|| {
        (
            fields::text(event, "/involvedObject/uid"),
            fields::text(event, "/message"),
        )
    })
}

/// What a workload waits for: each `KIND/NAME` with its condition.
pub(super) fn conditions(workload: &Value) -> Vec<(&str, &str)> {
    let text = workload["metadata"]["annotations"][START_AFTER]
        .as_str()
        .unwrap_or_default();
    text.split(',')
        .filter_map(|it| it.split_once('='))
        .collect()
}

pub(super) fn reference(workload: &Value) -> String {
    format!(
        "{}/{}",
        fields::text(workload, "/kind").to_lowercase(),
        fields::name(workload)
    )
}

async fn reach(scope: &Scope<'_>, workload: &Found, goal: Goal) -> Result<(), CliError> {
    let subject = Subject::from(workload);
    let wanted = watching::until(scope.session, &subject, None, |present| {
        pods_to_check(present.ok_or_else(|| CliError::usage("was deleted"))?, goal)
    });
    let wanted = Box::pin(wanted).await?.unwrap_or(0);
    if wanted == 0 {
        return Ok(());
    }
    let is_current = |pod: &Value| match workload.resource.kind.as_str() {
        "Job" => fields::controller(pod).is_some_and(|it| it["uid"] == uid(&workload.value)),
        _ => !is_deleted(pod) && !has_ended(pod),
    };
    let mut watch = scope
        .watch_pods(&service_selector(scope.key(&workload.value)))
        .await?;
    loop {
        let mut reached = 0;
        for pod in watch.pods.values().filter(|it| is_current(&it.value)) {
            reached += i64::from(has_reached(&pod.value, goal)?);
        }
        if reached >= wanted {
            return Ok(());
        }
        watch.changed().await?;
    }
}

/// How many pods must reach the goal. `None` while the workload itself says that it is too early.
pub(super) fn pods_to_check(workload: &Value, goal: Goal) -> Result<Option<i64>, CliError> {
    let number = |pointer: &str| fields::integer(workload, pointer).unwrap_or(0);
    let holds = |kind: &str| fields::condition(workload, kind).filter(|it| it["status"] == "True");
    if workload["kind"] == "Job" {
        return match (holds("Complete"), holds("Failed"), goal) {
            (Some(_), _, _) | (_, Some(_), Goal::Started) => Ok(Some(0)),
            (_, Some(_), Goal::Healthy) => Err(CliError::usage("did not complete successfully")),
            (None, None, Goal::Started) => Ok(Some(number("/spec/parallelism").min(1))),
            (None, None, Goal::Healthy) => Ok(None),
        };
    }
    let [wanted, updated, present] = if workload["kind"] == "DaemonSet" {
        [
            "/status/desiredNumberScheduled",
            "/status/updatedNumberScheduled",
            "/status/currentNumberScheduled",
        ]
        .map(number)
    } else {
        [
            "/spec/replicas",
            "/status/updatedReplicas",
            "/status/replicas",
        ]
        .map(number)
    };
    if workload["spec"]["replicas"] == 0 && present == 0 {
        return Ok(Some(0));
    }
    let is_seen = number("/status/observedGeneration") >= number("/metadata/generation");
    if let Some(failure) = holds("ReplicaFailure").filter(|_| is_seen && present < wanted) {
        return Err(CliError::usage(format!(
            "gets no pod: {}",
            fields::text(failure, "/message")
        )));
    }
    Ok((is_seen && updated == wanted && present == wanted).then_some(wanted))
}

pub(super) fn has_reached(pod: &Value, goal: Goal) -> Result<bool, CliError> {
    for (_, state) in fields::entries(pod, "/status/containerStatuses/0/state") {
        let reason = fields::text(state, "/reason");
        if matches!(
            reason,
            "ImagePullBackOff"
                | "InvalidImageName"
                | "StartError"
                | "ContainerCannotRun"
                | "RunContainerError"
        ) {
            return Err(CliError::usage(format!("cannot start: {reason}")));
        }
    }
    match (ServiceState::of(pod), goal) {
        (ServiceState::Created | ServiceState::Removing, _) => Ok(false),
        (_, Goal::Started)
        | (ServiceState::Running(None | Some(Health::Healthy)) | ServiceState::Exited(0), _) => {
            Ok(true)
        }
        (ServiceState::Running(Some(Health::Starting)), _) => Ok(false),
        (state, _) => Err(CliError::usage(format!("is {state}"))),
    }
}
