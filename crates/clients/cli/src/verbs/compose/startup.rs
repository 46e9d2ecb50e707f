//! Waits as `docker compose up -d` does: until containers have started, and dependencies are met.
//!
//! Unlike `apply --wait`, a service that starts and then fails is no error, unless it is waited for.

use super::scope::{Scope, container_status, is_deleted, is_live, uid, unreachable_node};
use crate::volume_sizes;
use crate::{error::CliError, limits};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::batch::v1::Job;
use pontoon_compose::internal::{Health, ServiceState, service_selector, start_patch, stop_patch};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{
    Found, Subject,
    diagnosis::{self, Faults},
    watching,
};
use serde_json::Value;
use std::{collections::BTreeSet, time::Duration};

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

/// How many pods a workload wants and has.
pub(super) struct Replicas {
    pub wanted: i32,
    updated: i32,
    present: i32,
    /// Whether the controller has seen the latest change.
    is_seen: bool,
    /// Why pods cannot be created.
    failure: Option<String>,
}

impl Replicas {
    pub const fn are_updated(&self) -> bool {
        self.is_seen && self.updated == self.wanted && self.present == self.wanted
    }
}

impl From<&Deployment> for Replicas {
    fn from(workload: &Deployment) -> Self {
        let status = workload.status.clone().unwrap_or_default();
        let mut conditions = status.conditions.into_iter().flatten();
        let failure = conditions.find(|it| it.type_ == "ReplicaFailure" && it.status == "True");
        Self {
            wanted: workload
                .spec
                .as_ref()
                .and_then(|it| it.replicas)
                .unwrap_or(1),
            updated: status.updated_replicas.unwrap_or(0),
            present: status.replicas.unwrap_or(0),
            is_seen: status.observed_generation >= workload.metadata.generation,
            failure: failure.map(|it| it.message.unwrap_or_default()),
        }
    }
}

impl From<&DaemonSet> for Replicas {
    fn from(workload: &DaemonSet) -> Self {
        let status = workload.status.clone().unwrap_or_default();
        let mut conditions = status.conditions.into_iter().flatten();
        let failure = conditions.find(|it| it.type_ == "ReplicaFailure" && it.status == "True");
        Self {
            wanted: status.desired_number_scheduled,
            updated: status.updated_number_scheduled.unwrap_or(0),
            present: status.current_number_scheduled,
            is_seen: status.observed_generation >= workload.metadata.generation,
            failure: failure.map(|it| it.message.unwrap_or_default()),
        }
    }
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
        Box::pin(self.until_reached(scope, workloads, dependent, &mut *note)).await?;
        Box::pin(warn_of_sizes(scope, note)).await
    }

    /// As [`Self::until_started`], without the warnings that a command prints once.
    pub async fn until_reached(
        &self,
        scope: &Scope<'_>,
        workloads: &[Found],
        dependent: Option<&Value>,
        mut note: impl FnMut(&str),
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
                return Err(Box::pin(CliError::timed_out(scope.session, workload, message)).await);
            }
        }
        Ok(())
    }
}

async fn warn_of_sizes(scope: &Scope<'_>, note: &mut dyn FnMut(&str)) -> Result<(), CliError> {
    let failures = Box::pin(volume_sizes::failures(scope.session, &scope.namespace)).await?;
    if failures.is_empty() {
        return Ok(());
    }
    for pod in scope.list(&["pods"]).await? {
        if let Some(message) = failures.get(uid(&pod.value)) {
            note(&format!("Warning: {}: {message}", scope.key(&pod.value)));
        }
    }
    Ok(())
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
    let mut wanted = None;
    // The workload may be scaled, stopped or deleted while its pods start.
    while wanted != Some(0) {
        let change =
            watching::until::<_, CliError>(scope.session, &subject, None, move |present| {
                let count = pods_to_check(still_wanted(&workload.value, present)?, goal)?;
                Ok((count != wanted).then_some(count))
            });
        let pods = pods_reach(scope, workload, goal, wanted.unwrap_or(0));
        wanted = tokio::select! {
            count = Box::pin(change) => count?.ok_or_else(|| CliError::usage("cannot be watched"))?,
            reached = Box::pin(pods), if wanted.is_some() => return reached,
        };
    }
    Ok(())
}

fn still_wanted<'a>(first: &Value, present: Option<&'a Value>) -> Result<&'a Value, CliError> {
    match present.filter(|it| uid(it) == uid(first) && !is_deleted(it)) {
        None => Err(CliError::usage("was deleted")),
        Some(it) if stop_patch(first).is_some() && start_patch(it).is_some() => {
            Err(CliError::usage("was stopped"))
        }
        Some(it) => Ok(it),
    }
}

async fn pods_reach(
    scope: &Scope<'_>,
    workload: &Found,
    goal: Goal,
    wanted: i32,
) -> Result<(), CliError> {
    let is_current = |pod: &Value| match workload.resource.kind.as_str() {
        "Job" => fields::controller(pod).is_some_and(|it| it["uid"] == uid(&workload.value)),
        _ => is_live(pod),
    };
    let mut watch = scope
        .watch_pods(&service_selector(scope.key(&workload.value)))
        .await?;
    loop {
        let mut reached = 0;
        for pod in watch.pods.values().filter(|it| is_current(&it.value)) {
            reached += i32::from(has_reached(&pod.value, goal)?);
        }
        if reached >= wanted {
            return Ok(());
        }
        watch.changed().await?;
    }
}

/// How many pods must reach the goal. `None` while the workload itself says that it is too early.
pub(super) fn pods_to_check(workload: &Value, goal: Goal) -> Result<Option<i32>, CliError> {
    let kind = fields::text(workload, "/kind");
    let replicas = match kind {
        "Job" => return pods_of_task(typed(workload)?, goal),
        "DaemonSet" => Replicas::from(&typed::<DaemonSet>(workload)?),
        _ => Replicas::from(&typed::<Deployment>(workload)?),
    };
    match &replicas.failure {
        _ if kind == "Deployment" && replicas.wanted == 0 && replicas.present == 0 => Ok(Some(0)),
        Some(message) if replicas.is_seen && replicas.present < replicas.wanted => {
            Err(CliError::usage(format!("gets no pod: {message}")))
        }
        _ => Ok(replicas.are_updated().then_some(replicas.wanted)),
    }
}

fn pods_of_task(job: Job, goal: Goal) -> Result<Option<i32>, CliError> {
    let conditions = job.status.and_then(|it| it.conditions).unwrap_or_default();
    let holds = |kind: &str| {
        conditions
            .iter()
            .any(|it| it.type_ == kind && it.status == "True")
    };
    let parallelism = job.spec.and_then(|it| it.parallelism).unwrap_or(1);
    match (holds("Complete"), holds("Failed"), goal) {
        (true, _, _) | (_, true, Goal::Started) => Ok(Some(0)),
        (_, true, Goal::Healthy) => Err(CliError::usage("did not complete successfully")),
        (false, false, Goal::Started) => Ok(Some(parallelism.min(1))),
        (false, false, Goal::Healthy) => Ok(None),
    }
}

fn typed<K: serde::de::DeserializeOwned>(workload: &Value) -> Result<K, CliError> {
    pontoon_types::decode::typed(workload)
        .map_err(|error| CliError::usage(format!("cannot be read: {error}")))
}

pub(super) fn has_reached(pod: &Value, goal: Goal) -> Result<bool, CliError> {
    let state = container_status(pod)
        .and_then(|it| it.state)
        .unwrap_or_default();
    let reasons = [
        state.waiting.and_then(|it| it.reason),
        state.terminated.and_then(|it| it.reason),
    ];
    for reason in reasons.into_iter().flatten() {
        if matches!(
            reason.as_str(),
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
        _ if unreachable_node(pod).is_some() => Ok(false),
        (ServiceState::Created | ServiceState::Removing, _) => Ok(false),
        (_, Goal::Started)
        | (ServiceState::Running(None | Some(Health::Healthy)) | ServiceState::Exited(0), _) => {
            Ok(true)
        }
        (ServiceState::Running(Some(Health::Starting)), _) => Ok(false),
        (state, _) => Err(CliError::usage(format!("is {state}"))),
    }
}
