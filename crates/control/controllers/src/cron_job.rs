//! CronJobs: a Job at set times.
//!
//! Follows Kubernetes' controller. A Job and `status.lastScheduleTime` are written in one
//! transaction, and only later times are due. So no run starts twice, unless the clock goes back by
//! hours and the run's Job is gone. Of the runs that were missed, only the last one starts. Unlike
//! in Kubernetes, runs that cannot start do not pile up: a new run replaces the oldest.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::job;
use crate::limits::{CLOCK_CHECK, EARLIEST_CLOCK_SECONDS, RUN_START_WAIT, UNSTARTED_RUNS_COUNT};
use crate::node_health::NodeHealth;
use crate::node_health::suspicion::Suspicion;
use crate::ownership::OwnerKind;
use crate::pod;
use crate::workload::{self, Step};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use k8s_openapi::api::batch::v1::{CronJob, CronJobSpec, CronJobStatus, Job, JobStatus};
use k8s_openapi::api::core::v1::{Node, ObjectReference, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use pontoon_api::Resource as _;
use pontoon_api::batch::{self, Schedule};
use pontoon_api::deletion::Propagation;
use pontoon_api::volume::annotation;
use pontoon_objects::internal::trial::is_trial;
use pontoon_state::{Change, Key, Object, View};
use std::sync::Arc;

const KIND: OwnerKind = OwnerKind {
    api_version: "batch/v1",
    kind: "CronJob",
    resource: CronJob::RESOURCE,
};

const SCHEDULED: &str = "batch.kubernetes.io/cronjob-scheduled-timestamp";

/// A clock that goes back further was corrected, and the new time holds at once, as in Vixie cron.
const CLOCK_CORRECTION_SECONDS: i64 = 3 * 3_600;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct CronJobController;

impl Controller for CronJobController {
    fn name(&self) -> &'static str {
        "cronjob-controller"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        if key.is::<CronJob>() {
            wake(key.clone());
        } else if key.is::<Job>() {
            let jobs = change.before.iter().chain(&change.after);
            jobs.filter_map(|job| KIND.controller_of(job))
                .for_each(wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        KIND.keys(view)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        workload::plan(view, key, context, decide)
    }

    fn refused(&self, view: &View, key: &Key, context: &Context<'_>, message: &str) -> Plan {
        workload::refused(view, key, context, message, decide)
    }
}

/// A Job of a CronJob.
struct Run<'a> {
    object: &'a Arc<Object>,
    status: JobStatus,
    /// The schedule started it, not a person, and it has not finished.
    is_active: bool,
}

fn decide(step: &mut Step<'_>) -> Result<(), PlanError> {
    let CronJob {
        metadata,
        spec,
        status,
    } = step.object.decode()?;
    let before = status.unwrap_or_default();
    let runs = runs(step)?;
    let active: Vec<_> = runs
        .iter()
        .filter(|run| run.is_active)
        .map(|run| run.object)
        .collect();
    let successes = runs.iter().map(|run| run.status.completion_time.clone());
    let successes = successes.chain([before.last_successful_time.clone()]);
    let mut status = CronJobStatus {
        active: (!active.is_empty()).then(|| active.iter().map(|job| reference(job)).collect()),
        last_successful_time: successes.flatten().max_by_key(|time| order(time, step.now)),
        ..before.clone()
    };
    for run in &runs {
        let was_active = || {
            before
                .active
                .iter()
                .flatten()
                .any(|job| job.name.as_deref() == Some(&run.object.key.name))
        };
        if let Some(end) = batch::finished(&run.status).filter(|_| was_active()) {
            step.tell(
                "SawCompletedJob",
                format!(
                    "Saw completed job: {}, condition: {}",
                    run.object.key.name, end.type_
                ),
            );
        }
    }
    if !step.object.meta.deleting {
        tell_missing(step, &before, &runs);
        for (end, limit) in [
            ("Complete", spec.successful_jobs_history_limit),
            ("Failed", spec.failed_jobs_history_limit),
        ] {
            let kept = limit
                .and_then(|limit| limit.try_into().ok())
                .unwrap_or(usize::MAX);
            let ended = runs
                .iter()
                .rev()
                .filter(|run| batch::holds(&run.status, end).is_some());
            ended.skip(kept).for_each(|run| delete(step, run.object));
        }
    }
    let is_paused = spec.suspend == Some(true) || is_trial(step.view);
    // Old Jobs go first, so that the plan has room for those that a run replaces.
    if !is_paused && step.allowance > 0 && step.plan.writes.is_empty() {
        let last = before
            .last_schedule_time
            .clone()
            .or(metadata.creation_timestamp);
        if let Some(due) = run_if_due(step, &spec, last.map_or(step.now, |time| time.0), &active)? {
            status.last_schedule_time = Some(Time(due));
            note_planned(&step.plan, status.active.get_or_insert_default());
            status.active.take_if(|active| active.is_empty());
        }
    }
    step.write_status(&status, &before)
}

/// Records an event for each active Job that somebody else has deleted or taken.
fn tell_missing(step: &mut Step<'_>, before: &CronJobStatus, runs: &[Run<'_>]) {
    let active = before.active.iter().flatten();
    for name in active.filter_map(|job| job.name.as_deref()) {
        if runs.iter().all(|run| *run.object.key.name != *name) {
            step.tell("MissingJob", format!("Active job went missing: {name}"));
        }
    }
}

/// Brings the list of active Jobs up to what a plan does, so that a run is active in the same status
/// that has its time. A new Job gets its uid only when it is proposed, so the next plan adds that.
fn note_planned(plan: &Plan, active: &mut Vec<ObjectReference>) {
    for write in &plan.writes {
        match write {
            Intent::Delete { base, .. } => {
                active.retain(|job| job.name.as_deref() != Some(&base.key.name));
            }
            Intent::Create(job) => {
                let text = |member: &str| job["metadata"][member].as_str().map(str::to_owned);
                active.push(ObjectReference {
                    api_version: Some(job::KIND.api_version.into()),
                    kind: Some(job::KIND.kind.into()),
                    namespace: text("namespace"),
                    name: text("name"),
                    ..ObjectReference::default()
                });
            }
            _ => {}
        }
    }
}

/// Sorts times as they happened: one far in the future is from before the clock was corrected.
fn order(time: &Time, now: Timestamp) -> (bool, Timestamp) {
    let ahead = time.0.as_second() - now.as_second();
    (ahead <= CLOCK_CORRECTION_SECONDS, time.0)
}

/// The Jobs of the CronJob, oldest first.
fn runs<'a>(step: &Step<'a>) -> Result<Vec<Run<'a>>, PlanError> {
    let mut runs = Vec::new();
    for job in step.view.of::<Job>().owned_by(&step.object.meta.uid) {
        let object = job.as_object();
        if KIND.controller_of(object).as_ref() == Some(&step.object.key) {
            let Job {
                metadata, status, ..
            } = job.content()?;
            let status = status.unwrap_or_default();
            let is_scheduled = annotation(&metadata, SCHEDULED).is_some();
            let is_active = is_scheduled && batch::finished(&status).is_none();
            runs.push((
                metadata.creation_timestamp,
                Run {
                    object,
                    status,
                    is_active,
                },
            ));
        }
    }
    runs.sort_by_key(|(created, _)| created.as_ref().map(|time| order(time, step.now)));
    Ok(runs.into_iter().map(|(_, run)| run).collect())
}

/// Starts the latest run after `last`, if one is due and may start. Gives the time from which
/// the schedule goes on.
fn run_if_due(
    step: &mut Step<'_>,
    spec: &CronJobSpec,
    last: Timestamp,
    active: &[&Arc<Object>],
) -> Result<Option<Timestamp>, PlanError> {
    let schedule = Schedule::parse(&spec.schedule).map_err(PlanError::Impossible)?;
    let Some(zone) = spec
        .time_zone
        .as_deref()
        .map_or(Some(TimeZone::UTC), batch::time_zone)
    else {
        step.warn("UnknownTimeZone", "This server does not know spec.timeZone");
        return Ok(None);
    };
    let now = step.now.as_second();
    if last.as_second() - now > CLOCK_CORRECTION_SECONDS && now >= EARLIEST_CLOCK_SECONDS {
        step.warn(
            "ClockWentBack",
            format!("The clock was at {last} before; the schedule goes on from the present time"),
        );
        step.plan.look_again(CLOCK_CHECK);
        return Ok(Timestamp::from_second(now).ok());
    }
    let due = schedule.latest(last, step.now, &zone);
    if let Some(next) = schedule.next(due.unwrap_or(last), &zone) {
        step.plan.look_again(
            next.duration_since(step.now)
                .unsigned_abs()
                .min(CLOCK_CHECK),
        );
    }
    let Some(due) = due else {
        if last > step.now && last.duration_since(step.now).unsigned_abs() > CLOCK_CHECK {
            step.warn(
                "ClockWentBack",
                format!("No run starts until the clock has passed {last} again"),
            );
        }
        return Ok(None);
    };
    if spec
        .starting_deadline_seconds
        .is_some_and(|deadline| step.now.as_second() - due.as_second() > deadline)
    {
        step.warn(
            "MissSchedule",
            format!("The run of {due} did not start within startingDeadlineSeconds"),
        );
        return Ok(None);
    }
    let name = format!("{}-{}", step.object.key.name, due.as_second() / 60);
    let jobs = step.view.of::<Job>();
    if jobs.find(&step.object.key.namespace, &name).is_some() {
        step.tell(
            "JobAlreadyExists",
            format!("Job {name} exists, and stands for this run"),
        );
        return Ok(Some(due));
    }
    match spec.concurrency_policy.as_deref() {
        Some("Forbid") if !active.is_empty() => {
            step.tell(
                "JobAlreadyActive",
                "The next run waits for the active one: concurrencyPolicy is Forbid",
            );
            return Ok(None);
        }
        Some("Replace") => active.iter().for_each(|job| delete(step, job)),
        _ => replace_unstarted(step, active)?,
    }
    if let Some(first) = schedule.next(last, &zone).filter(|first| *first < due) {
        step.warn(
            "MissSchedule",
            format!("Runs since {first} were missed; only that of {due} starts"),
        );
    }
    let time = match zone.to_offset(due) {
        offset if offset.is_zero() => due.to_string(),
        offset => due.display_with_offset(offset).to_string(),
    };
    create(step, spec, name, time)?;
    Ok(Some(due))
}

/// Deletes the oldest runs that never started, so that the next one stays within their limit.
fn replace_unstarted(step: &mut Step<'_>, active: &[&Arc<Object>]) -> Result<(), PlanError> {
    let mut unstarted = Vec::new();
    for &job in active.iter().rev() {
        if !job.meta.deleting && is_stuck(step.view, job, step.now)? {
            unstarted.push(job);
        }
    }
    for job in unstarted.into_iter().skip(UNSTARTED_RUNS_COUNT - 1) {
        let name = &job.key.name;
        step.warn(
            "JobNeverStarted",
            format!("Job {name} has not started any container, and a new run replaces it"),
        );
        delete(step, job);
    }
    Ok(())
}

/// Whether no container of a Job has ever run, and a node fails to start one of its pods. A run
/// that waits for a node, a quota or a queue holds no place, and is not stuck.
fn is_stuck(view: &View, job: &Object, now: Timestamp) -> Result<bool, PlanError> {
    let mut fails = false;
    for stored in view.of::<Pod>().owned_by(&job.meta.uid) {
        let pod = pod::outline(&stored.object())?;
        let Some(node) = pod::node(&pod) else {
            continue;
        };
        // On a node that does not report, the pod may run by now.
        let is_current = view.of::<Node>().find("", node).is_some_and(|node| {
            NodeHealth::or_unreported(view, node.as_object()).is_ready()
                && Suspicion::of(view, node.as_object()).is_none_or(|it| !it.holds)
        });
        let mut states = pod::containers(&pod).flat_map(|it| it.state.iter().chain(&it.last_state));
        let has_run = states.any(|it| it.running.is_some() || it.terminated.is_some());
        if has_run || !is_current || !pod::is_pending(stored) {
            return Ok(false);
        }
        fails |= fails_to_start(&pod, now);
    }
    let status = job.decode::<Job>()?.status.unwrap_or_default();
    // A Job that was ever suspended has a condition, and may have run before that.
    Ok(fails
        && status.conditions.as_ref().is_none_or(Vec::is_empty)
        && status.succeeded.unwrap_or(0) == 0
        && status.failed.unwrap_or(0) == 0)
}

fn fails_to_start(pod: &Pod, now: Timestamp) -> bool {
    let has_error = pod::containers(pod)
        .filter_map(|it| it.state.as_ref()?.waiting.as_ref()?.reason.as_deref())
        .any(|reason| !matches!(reason, "ContainerCreating" | "PodInitializing"));
    has_error || pod::arrived(pod).is_some_and(|since| now.duration_since(since) >= RUN_START_WAIT)
}

fn create(
    step: &mut Step<'_>,
    spec: &CronJobSpec,
    name: String,
    time: String,
) -> Result<(), PlanError> {
    step.tell("SuccessfulCreate", format!("Created job {name}"));
    let mut template = spec.job_template.metadata.clone().unwrap_or_default();
    template
        .annotations
        .get_or_insert_default()
        .insert(SCHEDULED.into(), time);
    let job = Job {
        metadata: ObjectMeta {
            name: Some(name),
            namespace: Some(step.object.key.namespace.to_string()),
            labels: template.labels,
            annotations: template.annotations,
            owner_references: Some(vec![KIND.owner(step.object).reference()]),
            ..ObjectMeta::default()
        },
        spec: spec.job_template.spec.clone(),
        status: None,
    };
    step.plan.create(job)?;
    Ok(())
}

fn delete(step: &mut Step<'_>, job: &Arc<Object>) {
    if !job.meta.deleting && step.has_room_for(job) {
        step.plan.delete_with(job, Propagation::Background);
        step.tell("SuccessfulDelete", format!("Deleted job {}", job.key.name));
    }
}

fn reference(job: &Object) -> ObjectReference {
    ObjectReference {
        api_version: Some(job::KIND.api_version.into()),
        kind: Some(job::KIND.kind.into()),
        namespace: Some(job.key.namespace.to_string()),
        name: Some(job.key.name.to_string()),
        uid: Some(job.meta.uid.to_string()),
        ..ObjectReference::default()
    }
}
