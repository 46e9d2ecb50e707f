//! Jobs and CronJobs: how far they are, how they ended, and when they run next.

use crate::{
    collection::Key,
    finding::Level,
    limits::{
        CANDIDATES_COUNT, CLOCK_CORRECTION_SECONDS, EVENT_DELAY_SECONDS, OLD_FAILURE_SECONDS,
        SKIPPED_RUNS_COUNT, START_SECONDS,
    },
    lookup::Lookup,
    object::{ConfigMap, CronJob, Items as _, Job, Kind as _, Text as _, time},
    reports::TRIAL_NOTICE,
    verdict::Verdict,
    wording::{Age, Evidence, JobCounts, State},
    workload,
};
use jiff::Timestamp;
use pontoon_api::batch::{Schedule, time_zone};
use pontoon_types::internal::suggest;

pub(crate) fn job(look: &Lookup<'_>, job: &Job) -> Verdict {
    let counts = JobCounts {
        desired: job.spec.completions.unwrap_or(1),
        active: job.status.active.unwrap_or(0),
        succeeded: job.status.succeeded.unwrap_or(0),
        failed: job.status.failed.unwrap_or(0),
    };
    let pods = workload::pods_of(look, job);
    let logs = pods.items().next().map(|_| job.verb("logs"));
    let manager = job.spec.managed_by.text();
    let verdict = if job.holds("Complete").is_some() {
        return Verdict::healthy(State::job_complete(counts)).next(logs);
    } else if let Some(failure) = job.holds("FailureTarget").or(job.holds("Failed")) {
        let verdict = Verdict::at(
            failure_level(look, job, failure.since),
            State::job_failed(counts),
        )
        .began(failure.since);
        let cure = job.is_from_compose().then_some(Evidence::ApplyAgain);
        let is_late = failure.reason.text() == "DeadlineExceeded";
        let deadline = job.spec.active_deadline_seconds.filter(|_| is_late);
        verdict
            .quoting(failure.explanation())
            .because(deadline.map(Evidence::job_deadline))
            .because(cure)
            .next(logs)
    } else if job.holds("SuccessCriteriaMet").is_some() {
        return Verdict::healthy(State::JobFinishing);
    } else if job.spec.suspend == Some(true) {
        return Verdict::at(Level::Notice, State::Suspended);
    } else if !matches!(manager, "" | "kubernetes.io/job-controller") {
        return Verdict::unknown(State::job_managed_elsewhere(manager));
    } else if job.spec.parallelism == Some(0) {
        return Verdict::at(Level::Notice, State::JobWithoutParallelism);
    } else if counts.active == 0 && counts.failed > 0 {
        Verdict::at(Level::AtRisk, State::job_backing_off(counts)).next(logs)
    } else {
        let live = Vec::from_iter(pods.items().copied().filter(|it| !it.has_ended()));
        let last_change = pods
            .items()
            .flat_map(|it| &it.conditions)
            .filter_map(|it| it.since)
            .max();
        let is_busy =
            counts.active > 0 || look.is_recent(last_change.or(job.created), START_SECONDS);
        if is_busy && workload::unhealthy(look, &live).is_empty() {
            return Verdict::unknown(State::job_unfinished(counts));
        }
        Verdict::unhealthy(State::job_unfinished(counts))
    };
    workload::with_pods(look, verdict, pods)
}

pub(crate) fn cron_job(look: &Lookup<'_>, cron: &CronJob) -> Verdict {
    if is_trial_restore(look) {
        return Verdict::unknown(State::HeldBack);
    }
    let verdict = schedule(cron, look.now);
    let Some(jobs) = look.list(Job::NAME, &cron.namespace, "") else {
        return verdict;
    };
    let success = order(time(&cron.status.last_successful_time), look.now);
    // A run that has just begun says nothing against the failures before it.
    let unhealthy = jobs
        .by::<Job>(&Key::RunOf(cron.namespace.clone(), cron.name.clone()))
        .filter(|it| order(it.created, look.now) >= success)
        .filter_map(|it| Some((it, job(look, it).fault()?)));
    let Some((run, own)) = unhealthy.min_by_key(|(run, _)| order(run.created, look.now)) else {
        return verdict;
    };
    let verdict = verdict
        .raise(own.level.unwrap_or(Level::Failing), State::RunUnhealthy)
        .began(own.since)
        .see(run)
        .caused_by(run);
    verdict.because(Evidence::related(run.subject(), own.state, None))
}

/// Sorts times as they happened: one far in the future is from before a clock was corrected.
fn order(at: Option<Timestamp>, now: Timestamp) -> Option<(bool, Timestamp)> {
    at.map(|at| {
        (
            at.duration_since(now).as_secs() <= CLOCK_CORRECTION_SECONDS,
            at,
        )
    })
}

/// False for a user who may not read `kube-system`.
pub(crate) fn is_trial_restore(look: &Lookup<'_>) -> bool {
    let (namespace, name) = TRIAL_NOTICE;
    let named = format!("metadata.namespace={namespace},metadata.name={name}");
    let found = look.separate().list(ConfigMap::NAME, namespace, &named);
    found.is_some_and(|it| it.named::<ConfigMap>(namespace, name).is_some())
}

fn schedule(cron: &CronJob, now: Timestamp) -> Verdict {
    if cron.spec.suspend == Some(true) {
        return Verdict::at(Level::Notice, State::Suspended);
    }
    let last = time(&cron.status.last_schedule_time);
    let zone = time_zone(cron.spec.time_zone.as_deref().unwrap_or("UTC"));
    let schedule = Schedule::parse(&cron.spec.schedule).ok();
    let after = |at: &Timestamp| schedule.as_ref()?.next(*at, zone.as_ref()?);
    let next = after(&last.or(cron.created).unwrap_or(now));
    let policy = cron.spec.concurrency_policy.text();
    let active = cron.status.active.items().next().map(|it| it.name.text());
    let is_after = |late: Timestamp, at| late.duration_since(at).as_secs() > EVENT_DELAY_SECONDS;
    let mut verdict = match next {
        // Such a schedule is a common way to keep a CronJob for runs by hand.
        None => Verdict::at(Level::Notice, State::NeverScheduled),
        Some(at) if at > now => Verdict::healthy(State::run_scheduled(at, Age::of(Some(now), at))),
        Some(at) if is_after(now, at) => {
            let overdue = std::iter::successors(next, after)
                .nth(SKIPPED_RUNS_COUNT)
                .is_some_and(|it| it < now);
            let may_skip = policy == "Forbid" && active.is_some() && !overdue;
            Verdict::at(
                if may_skip {
                    Level::Notice
                } else {
                    Level::Failing
                },
                State::run_missed(at),
            )
            .began(at)
        }
        Some(at) => Verdict::unknown(State::run_due(at)),
    };
    if let Some(last) = last.filter(|last| is_after(*last, now)) {
        let verdict = verdict.but(State::last_run_in_future(last));
        return verdict.because(Evidence::ClockWasAhead);
    }
    match time(&cron.status.last_successful_time) {
        success if success < last && active.is_none() => {
            let state = State::last_run_failed(verdict.state.clone());
            verdict = verdict.but(state.clone()).began(last);
            verdict.state = state;
            verdict = verdict.next(cron.command(suggest!("pontoon get jobs")));
        }
        None => {}
        success => verdict = verdict.because(Evidence::last_success(Age::of(success, now))),
    }
    verdict
        .because(active.map(|job| Evidence::active_run(job, policy)))
        .next(active.map(|job| cron.command(suggest!("pontoon why job/{}", job))))
}

/// A failure is history when it is old, or a later run has succeeded. Compose's dependents still wait.
fn failure_level(look: &Lookup<'_>, job: &Job, since: Option<Timestamp>) -> Level {
    if job.is_from_compose() {
        return Level::Failing;
    }
    let key = Key::SuccessOf(job.namespace.clone(), series(job).to_owned());
    let is_superseded = look
        .separate()
        .list(Job::NAME, &job.namespace, "")
        .is_some_and(|all| {
            all.by::<Job>(&key)
                .take(CANDIDATES_COUNT)
                .any(|it| since.is_some() && order(it.created, look.now) >= order(since, look.now))
        });
    let is_old = job.controller().is_none()
        && since.is_some()
        && !look.is_recent(since, OLD_FAILURE_SECONDS);
    if is_superseded || is_old {
        Level::Notice
    } else {
        Level::Failing
    }
}

/// What the runs of one task share: their CronJob, or their name without a number or hash.
pub(crate) fn series(job: &Job) -> &str {
    match (job.controller(), job.name.rsplit_once('-')) {
        (Some(owner), _) if owner.kind == "CronJob" => &owner.name,
        (_, Some((stem, run))) if run.contains(|it: char| it.is_ascii_digit()) => stem,
        _ => &job.name,
    }
}
