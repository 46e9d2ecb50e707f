//! One pod of a Job, and what its end means under the Job's failure policy.

use crate::controller::PlanError;
use crate::pod;
use crate::workload::Member;
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::{JobSpec, PodFailurePolicyRule};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use pontoon_api::batch;
use pontoon_api::volume::annotation;
use pontoon_state::Object;
use pontoon_types::internal::conditions::Conditions as _;
use std::sync::Arc;

pub(super) const INDEX: &str = "batch.kubernetes.io/job-completion-index";
pub(super) const FAILURES: &str = "batch.kubernetes.io/job-index-failure-count";
pub(super) const IGNORED: &str = "batch.kubernetes.io/job-index-ignored-failure-count";

/// The condition of a pod that its Job deletes because it does not need it.
pub(super) const DISMISSED: &str = "batch.pontoon/Dismissed";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It has none yet.
    Open,
    Succeeded,
    /// Its end counts neither way.
    Dismissed,
    Failed(Action),
}

/// What the failure policy says about a failed pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    Count,
    Ignore,
    FailIndex,
    /// With the reason in words.
    FailJob(String),
}

pub(super) struct Attempt {
    pub(super) member: Member,
    /// `None` if it has no index below the Job's completions.
    pub(super) index: Option<i32>,
    pub(super) outcome: Outcome,
    /// Whether it is being deleted and may still run.
    pub(super) is_terminating: bool,
}

impl Attempt {
    pub(super) fn read(object: &Arc<Object>, job: &JobSpec) -> Result<Self, PlanError> {
        let member = Member::read(object)?;
        let pod = &member.pod;
        let is_deleted = object.meta.deleting;
        // Without a grace period it never had a node, or its node is done with it, or is given up.
        let is_terminating = is_deleted
            && !pod::is_terminal(pod)
            && pod.metadata.deletion_grace_period_seconds > Some(0);
        let outcome = match pod::phase(pod) {
            _ if is_deleted && pod.condition(DISMISSED).is_some() => Outcome::Dismissed,
            "Succeeded" => Outcome::Succeeded,
            _ if is_terminating && waits_for_end(job) => Outcome::Open,
            phase if phase == "Failed" || is_deleted => Outcome::Failed(action(&member, job)),
            _ => Outcome::Open,
        };
        let index = number(pod, INDEX)
            .filter(|index| batch::is_indexed(job) && Some(*index) < job.completions);
        Ok(Self {
            member,
            index,
            outcome,
            is_terminating,
        })
    }

    /// The counted and the ignored failures of its index, with its own.
    pub(super) fn failures(&self) -> (i32, i32) {
        let [counted, ignored] =
            [FAILURES, IGNORED].map(|name| number(&self.member.pod, name).unwrap_or(0));
        match self.outcome {
            Outcome::Failed(Action::Ignore) => (counted, ignored.saturating_add(1)),
            Outcome::Failed(_) => (counted.saturating_add(1), ignored),
            _ => (counted, ignored),
        }
    }

    /// When it reached this phase, if it has.
    pub(super) fn ended(&self, phase: &str) -> Option<Timestamp> {
        let pod = Some(&self.member.pod)
            .filter(|pod| pod::phase(pod) == phase && self.outcome != Outcome::Dismissed)?;
        exits(pod)
            .filter_map(|(_, exit)| exit.finished_at.as_ref())
            .max()
            .or_else(|| pod::readiness_changed(pod))
            .or(pod.metadata.creation_timestamp.as_ref())
            .map(|time| time.0)
    }
}

/// Whether a pod that is being deleted is replaced only after its end.
pub(super) fn waits_for_end(job: &JobSpec) -> bool {
    job.pod_replacement_policy.as_deref() == Some("Failed")
}

fn number(pod: &Pod, name: &str) -> Option<i32> {
    let text = annotation(&pod.metadata, name)?;
    text.parse().ok().filter(|number| *number >= 0)
}

fn exits(pod: &Pod) -> impl Iterator<Item = (&String, &ContainerStateTerminated)> {
    pod::containers(pod)
        .filter_map(|status| Some((&status.name, status.state.as_ref()?.terminated.as_ref()?)))
}

/// The action of the first rule that matches.
fn action(member: &Member, job: &JobSpec) -> Action {
    let mut rules = job
        .pod_failure_policy
        .iter()
        .flat_map(|policy| &policy.rules)
        .enumerate();
    match rules.find_map(|(at, rule)| Some((rule.action.as_str(), at, matched(member, rule)?))) {
        Some(("Ignore", ..)) => Action::Ignore,
        Some(("FailIndex", ..)) => Action::FailIndex,
        Some(("FailJob", at, what)) => {
            Action::FailJob(format!("{what} matching FailJob rule at index {at}"))
        }
        _ => Action::Count,
    }
}

/// What of a pod matches a rule, in words.
fn matched(Member { object, pod }: &Member, rule: &PodFailurePolicyRule) -> Option<String> {
    let path = object.key.path();
    if let Some(codes) = &rule.on_exit_codes {
        let (name, exit) = exits(pod).find(|(name, exit)| {
            exit.exit_code != 0
                && codes
                    .container_name
                    .as_ref()
                    .is_none_or(|wanted| wanted == *name)
                && codes.values.contains(&exit.exit_code) == (codes.operator == "In")
        })?;
        return Some(format!(
            "Container {name} for pod {path} failed with exit code {}",
            exit.exit_code
        ));
    }
    let pattern = rule.on_pod_conditions.iter().flatten().find(|pattern| {
        pod.condition(&pattern.type_)
            .is_some_and(|found| Some(&found.status) == pattern.status.as_ref())
    })?;
    Some(format!("Pod {path} has condition {}", pattern.type_))
}
