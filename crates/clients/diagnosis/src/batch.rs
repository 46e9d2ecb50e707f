//! Jobs and CronJobs: how far they are, how they ended, and when they run next.

use crate::{
    Health,
    collection::Key,
    limits::EVENT_DELAY_SECONDS,
    lookup::Lookup,
    object::{ConfigMap, CronJob, Head, Items as _, Job, Kind as _, Text as _, time},
    pod,
    reports::TRIAL_NOTICE,
    verdict::Verdict,
    wording::{Age, Evidence, JobCounts, State},
    workload,
};
use jiff::Timestamp;
use pontoon_api::batch::{Schedule, time_zone};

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
        let verdict = Verdict::unhealthy(State::job_failed(counts));
        let cure = job.is_from_compose().then_some(Evidence::ApplyAgain);
        verdict
            .quoting(failure.explanation())
            .because(cure)
            .next(logs)
    } else if job.holds("SuccessCriteriaMet").is_some() {
        return Verdict::healthy(State::JobFinishing);
    } else if job.spec.suspend == Some(true) {
        return suspended(job);
    } else if !matches!(manager, "" | "kubernetes.io/job-controller") {
        return Verdict::unknown(State::job_managed_elsewhere(manager));
    } else if job.spec.parallelism == Some(0) {
        return Verdict::unknown(State::JobWithoutParallelism);
    } else if counts.active == 0 && counts.failed > 0 {
        Verdict::unhealthy(State::job_backing_off(counts)).next(logs)
    } else {
        let mut live = pods.items().filter(|it| !it.has_ended());
        if counts.active > 0 && !live.any(|it| pod::state(look, it).is_unhealthy()) {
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
    // A run that has just begun says nothing against the failures before it.
    let unhealthy = jobs
        .by::<Job>(&Key::RunOf(cron.namespace.clone(), cron.name.clone()))
        .filter(|it| it.created >= time(&cron.status.last_successful_time))
        .filter_map(|it| Some((it, job(look, it).fault()?)));
    let Some((run, own)) = unhealthy.min_by_key(|(run, _)| run.created) else {
        return verdict;
    };
    let verdict = verdict.but(State::RunUnhealthy).see(run).caused_by(run);
    verdict.because(Evidence::related(run.subject(), own.state, None))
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
        return suspended(cron);
    }
    let last = time(&cron.status.last_schedule_time);
    let next = Schedule::parse(&cron.spec.schedule).ok().and_then(|it| {
        let zone = time_zone(cron.spec.time_zone.as_deref().unwrap_or("UTC"))?;
        it.next(last.or(cron.created).unwrap_or(now), &zone)
    });
    let is_after = |late: Timestamp, at| late.duration_since(at).as_secs() > EVENT_DELAY_SECONDS;
    let mut verdict = match next {
        None => Verdict::unhealthy(State::NeverScheduled),
        Some(at) if at > now => Verdict::healthy(State::run_scheduled(at, Age::of(Some(now), at))),
        Some(at) if is_after(now, at) => Verdict::unhealthy(State::run_missed(at)),
        Some(at) => Verdict::unknown(State::run_due(at)),
    };
    if let Some(last) = last.filter(|last| is_after(*last, now)) {
        let verdict = verdict.but(State::last_run_in_future(last));
        return verdict.because(Evidence::ClockWasAhead);
    }
    let active = cron.status.active.items().next().map(|it| it.name.text());
    match time(&cron.status.last_successful_time) {
        success if success < last && active.is_none() => {
            (verdict.health, verdict.state) = (Health::Ill, State::last_run_failed(verdict.state));
            verdict = verdict.next(cron.command(&["get", "jobs"]));
        }
        None => {}
        success => verdict = verdict.because(Evidence::last_success(Age::of(success, now))),
    }
    let policy = cron.spec.concurrency_policy.text();
    verdict
        .because(active.map(|job| Evidence::active_run(job, policy)))
        .next(active.map(|job| cron.command(&["why", &format!("job/{job}")])))
}

fn suspended(object: &Head) -> Verdict {
    let patch = ["-p", r#"{"spec":{"suspend":false}}"#];
    Verdict::unknown(State::Suspended).next(object.verb("patch").args(patch))
}
