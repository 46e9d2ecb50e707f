//! Jobs: pods that run until enough of them have succeeded, or too many have failed.
//!
//! Follows Kubernetes' Job controller and its controller for `ttlSecondsAfterFinished`. A pod has a
//! finalizer until it is counted. The count and the removal of the finalizer are one transaction,
//! so a pod counts exactly once, and `status.uncountedTerminatedPods` stays empty.

mod attempt;
mod staffing;
mod tally;
mod verdict;

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::garbage_collector::without_finalizer;
use crate::ownership::{OwnerKind, claim, matches, selector};
use crate::pod;
use crate::summaries::may;
use crate::workload::{self, Step, count, nonzero};
use attempt::{Attempt, Outcome};
use k8s_openapi::api::batch::v1::{Job, JobCondition, JobSpec, JobStatus};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::Resource as _;
use pontoon_api::batch::{self, Indexes};
use pontoon_api::deletion::Propagation;
use pontoon_objects::summaries::{Phase, PodSummary};
use pontoon_state::{Change, Key, Meta, Object, Stored, View};
use pontoon_types::internal::conditions::{self, time};
use serde_json::json;
use verdict::Verdict;

pub(crate) const KIND: OwnerKind = OwnerKind {
    api_version: "batch/v1",
    kind: "Job",
    resource: Job::RESOURCE,
};

/// The finalizer of a pod that is not counted yet.
const TRACKING: &str = "batch.kubernetes.io/job-tracking";

/// See the module. Its keys are Jobs, and pods whose finalizer no Job will remove.
#[derive(Debug, Clone, Copy)]
pub struct JobController;

impl Controller for JobController {
    fn name(&self) -> &'static str {
        "job-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        KIND.wakes(&[Pod::RESOURCE], change, view, wake);
        let stays = |job: &Object| {
            change
                .after
                .as_ref()
                .is_some_and(|after| after.meta.uid == job.meta.uid && !after.meta.deleting)
        };
        let gone = change
            .before
            .iter()
            .filter(|job| job.key.is::<Job>() && !stays(job));
        gone.flat_map(|job| view.of::<Pod>().owned_by(&job.meta.uid))
            .map(|pod| (pod.key(), pod.meta()))
            .chain(change.after.iter().map(|it| (&it.key, &it.meta)))
            .filter(|(key, meta)| is_stray(view, key, meta))
            .for_each(|(key, _)| wake(key.clone()));
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let pods = view.of::<Pod>().list(None);
        pods.filter(|pod| is_stray(view, pod.key(), pod.meta()))
            .map(|pod| pod.key().clone())
            .chain(KIND.keys(view))
            .collect()
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        workload::plan(view, key, context, decide)
    }

    fn refused(&self, view: &View, key: &Key, context: &Context<'_>, message: &str) -> Plan {
        workload::refused(view, key, context, message, decide)
    }
}

/// Whether a pod waits to be counted by a Job that is gone, is going, or has let it go.
fn is_stray(view: &View, key: &Key, pod: &Meta) -> bool {
    if !is_tracked(pod) || !key.is::<Pod>() {
        return false;
    }
    let Some(owner) = pod.owners.iter().find(|it| it.controller) else {
        return true;
    };
    let job = view.of::<Job>().find(&key.namespace, &owner.name);
    KIND.is(owner) && job.is_none_or(|job| job.meta().uid != owner.uid || job.meta().deleting)
}

fn is_tracked(pod: &Meta) -> bool {
    pod.finalizers.iter().any(|name| &**name == TRACKING)
}

/// A Job that has not finished, and the status that the plan gives it.
struct Run<'a> {
    spec: &'a JobSpec,
    pods: &'a [Attempt],
    status: JobStatus,
    completed: Indexes,
    failed: Indexes,
    /// Failures that are known and not in the status yet.
    held: i32,
    verdict: Option<Verdict>,
}

fn decide(step: &mut Step<'_>) -> Result<(), PlanError> {
    if is_stray(step.view, &step.object.key, &step.object.meta) {
        step.plan
            .writes
            .push(without_finalizer(step.object, TRACKING)?);
    }
    if step.object.key.is::<Pod>() || step.object.meta.deleting {
        return Ok(());
    }
    let Job {
        spec: Some(spec),
        status,
        ..
    } = step.object.decode()?
    else {
        return Ok(());
    };
    let before = status.unwrap_or_default();
    if let Some(end) = batch::finished(&before) {
        return clean_up(step, &spec, end);
    }
    if spec
        .managed_by
        .as_ref()
        .is_some_and(|manager| manager != "kubernetes.io/job-controller")
    {
        return Ok(());
    }
    let Some(pods) = pods(step, &spec, &before)? else {
        return Ok(());
    };
    let indexes =
        |text: &Option<String>| Indexes::stored(text.as_deref(), spec.completions.unwrap_or(0));
    let mut run = Run {
        spec: &spec,
        pods: &pods,
        status: before.clone(),
        completed: indexes(&before.completed_indexes),
        failed: indexes(&before.failed_indexes),
        held: 0,
        verdict: Verdict::stored(&before),
    };
    run.advance(step)?;
    step.write_status(&run.status, &before)
}

/// The pods that matter. `None` when the step must first adopt or release some.
fn pods(
    step: &mut Step<'_>,
    spec: &JobSpec,
    status: &JobStatus,
) -> Result<Option<Vec<Attempt>>, PlanError> {
    let selector = selector(&spec.selector.clone().unwrap_or_default())?;
    // A pod that has ended may have been counted already.
    let runs = |pod: &Object| pod::outline(pod).is_ok_and(|pod| !pod::is_terminal(&pod));
    let mut claimed = claim(
        step.view,
        &KIND.owner(step.object),
        &selector,
        Pod::RESOURCE,
        runs,
    )?;
    for write in &mut claimed.writes {
        if let Intent::Update { base, object, .. } = write
            && base.controller().is_none()
            && !is_tracked(&base.meta)
        {
            object["metadata"]["finalizers"] =
                json!([&base.meta.finalizers[..], &[TRACKING.into()]].concat());
        }
    }
    // A pod that lost its labels while it was being deleted is not released, so it still counts.
    let owned = step.view.of::<Pod>().owned_by(&step.object.meta.uid);
    let ending = owned.filter(|pod| pod.meta().deleting && is_tracked(pod.meta()));
    let unselected = ending.map(Stored::as_object).filter(|pod| {
        KIND.controller_of(pod).as_ref() == Some(&step.object.key) && !matches(&selector, &pod.meta)
    });
    if !claimed.writes.is_empty() {
        step.plan.writes = claimed.writes;
        return Ok(None);
    }
    // A counted success matters only for the back-off after a failure, and most Jobs have none.
    let may_back_off = status.failed.is_some() || spec.pod_failure_policy.is_some();
    let pods = claimed.owned.iter().chain(unselected);
    pods.filter(|pod| {
        may_back_off
            || is_tracked(&pod.meta)
            || may(step.view, pod, |it: &PodSummary| {
                it.phase != Phase::Succeeded
            })
    })
    .map(|pod| Attempt::read(pod, spec).map(Some))
    .collect()
}

/// Deletes a finished Job when its time is over, and lets go of pods that it will never count.
fn clean_up(step: &mut Step<'_>, spec: &JobSpec, end: &JobCondition) -> Result<(), PlanError> {
    let owned = step.view.dependents(&step.object.meta.uid);
    for pod in owned.filter(|it| is_tracked(it.meta())).map(Stored::object) {
        if step.has_room_for(&pod) {
            step.plan.writes.push(without_finalizer(&pod, TRACKING)?);
        }
    }
    if let (Some(seconds), Some(end)) = (spec.ttl_seconds_after_finished, &end.last_transition_time)
        && step.plan.has_waited(end.0, seconds.into(), step.now)
    {
        step.plan.delete_with(step.object, Propagation::Foreground);
    }
    Ok(())
}

impl<'a> Run<'a> {
    fn advance(&mut self, step: &mut Step<'_>) -> Result<(), PlanError> {
        if self.verdict.is_none() {
            self.follow_suspension(step);
        }
        let is_counted = self.tally(step)?;
        let terminating = count(self.pods.iter().filter(|pod| pod.is_terminating));
        let mut active = count(self.active());
        // With pods left to count, work that is done would look undone.
        if is_counted {
            self.judge(step);
            active += self.staff(step)?;
        }
        self.status.active = nonzero(active);
        self.status.terminating = Some(terminating);
        self.status.ready = Some(count(
            self.active().filter(|pod| pod::is_ready(&pod.member.pod)),
        ));
        self.status.uncounted_terminated_pods = Some(Default::default());
        self.pronounce(step, is_counted && active + terminating + self.held == 0);
        Ok(())
    }

    fn active(&self) -> impl Iterator<Item = &'a Attempt> + use<'a> {
        self.pods
            .iter()
            .filter(|pod| pod.outcome == Outcome::Open && !pod.is_terminating)
    }

    /// Whether an index still needs a pod to succeed.
    fn is_open(&self, index: i32) -> bool {
        !self.completed.contains(index) && !self.failed.contains(index)
    }

    /// The deadline counts from `startTime`, so a suspension starts it anew.
    fn follow_suspension(&mut self, step: &mut Step<'_>) {
        let is_suspended = self.spec.suspend == Some(true);
        if is_suspended != batch::holds(&self.status, "Suspended").is_some() {
            let (truth, event, message) = if is_suspended {
                ("True", "Suspended", "Job suspended")
            } else {
                ("False", "Resumed", "Job resumed")
            };
            self.set_condition(step, ("Suspended", truth), &format!("Job{event}"), message);
            self.status.start_time = None;
            step.tell(event, message);
        }
        if !is_suspended {
            self.status.start_time.get_or_insert(time(step.now));
        }
    }

    fn set_condition(
        &mut self,
        step: &Step<'_>,
        (kind, truth): (&str, &str),
        reason: &str,
        message: &str,
    ) {
        let conditions = self.status.conditions.get_or_insert_default();
        conditions::remove(conditions, kind);
        conditions.push(JobCondition {
            last_probe_time: Some(time(step.now)),
            ..conditions::new(kind, truth, reason, message, step.now)
        });
    }
}
