//! Jobs and CronJobs: how far they are, how they ended, and when they run next.

use crate::{
    collection::Key,
    fields,
    limits::EVENT_DELAY_SECONDS,
    lookup::Look,
    verdict::{Story, command, holds, said, verb},
    workload,
};
use jiff::Timestamp;
use pontoon_api::batch::{Schedule, time_zone};
use pontoon_api::kinds::duration::since;
use serde_json::Value;

pub(crate) fn job(look: &Look<'_>, job: &Value) -> Story {
    let [active, succeeded, failed] =
        ["active", "succeeded", "failed"].map(|name| job["status"][name].as_i64().unwrap_or(0));
    let wanted = fields::integer(job, "/spec/completions").unwrap_or(1);
    let counts = format!("{succeeded} of {wanted} pods succeeded, {failed} failed");
    let pods = workload::pods_of(look, job);
    let logs = match pods.as_deref() {
        Some([_, ..]) => verb("logs", job),
        _ => String::new(),
    };
    if holds(job, "Complete").is_some() {
        return Story::well(format!("is complete: {counts}.")).next(logs);
    }
    let manager = fields::text(job, "/spec/managedBy");
    let story = if let Some(failure) = holds(job, "FailureTarget").or(holds(job, "Failed")) {
        Story::ill(format!("has failed: {counts}."))
            .because(said(failure))
            .next(logs)
    } else if holds(job, "SuccessCriteriaMet").is_some() {
        return Story::well("has succeeded, and waits for its other pods to stop.");
    } else if fields::is_true(job, "/spec/suspend") {
        return suspended(job);
    } else if !matches!(manager, "" | "kubernetes.io/job-controller") {
        return Story::unknown(format!(
            "is left to the controller {manager} (spec.managedBy)."
        ));
    } else if job["spec"]["parallelism"] == 0 {
        return Story::unknown("starts no pods: spec.parallelism is 0.");
    } else if active == 0 && failed > 0 {
        Story::ill(format!("waits before it tries again: {counts}.")).next(logs)
    } else {
        let headline = format!("has not finished: {counts}, {active} active.");
        let mut live = pods
            .iter()
            .flatten()
            .filter(|it| !crate::pod::has_ended(it));
        if active > 0 && !live.any(|it| crate::pod::state(look, it).is_ill()) {
            return Story::unknown(headline);
        }
        Story::ill(headline)
    };
    workload::ill_pods(look, story, pods)
}

pub(crate) fn cron_job(look: &Look<'_>, cron_job: &Value) -> Story {
    let story = schedule(cron_job, look.now);
    let (namespace, name) = (fields::namespace(cron_job), fields::name(cron_job));
    let Some(jobs) = look.all(("batch/v1", "Job"), namespace, "") else {
        return story;
    };
    // A run that has just begun says nothing against the failures before it.
    let began = |run: &Value| fields::time(run, "/metadata/creationTimestamp");
    let success = fields::time(cron_job, "/status/lastSuccessfulTime");
    let runs = jobs
        .by(&Key::RunOf(namespace.into(), name.into()))
        .filter(|it| began(it) >= success);
    let ill = runs
        .map(|it| (it, job(look, it)))
        .filter(|(_, own)| own.is_ill());
    let Some((run, own)) = ill.min_by_key(|(run, _)| began(run)) else {
        return story;
    };
    story
        .but("has a run with a fault.")
        .because(format!("Job {} {}", fields::name(run), own.headline))
        .next(verb("why", run))
        .caused_by(run)
}

fn schedule(cron_job: &Value, now: Timestamp) -> Story {
    if fields::is_true(cron_job, "/spec/suspend") {
        return suspended(cron_job);
    }
    let last = fields::time(cron_job, "/status/lastScheduleTime");
    let from = last
        .or(fields::time(cron_job, "/metadata/creationTimestamp"))
        .unwrap_or(now);
    let schedule = Schedule::parse(fields::text(cron_job, "/spec/schedule")).ok();
    let zone = time_zone(cron_job["spec"]["timeZone"].as_str().unwrap_or("UTC"));
    let mut story = match schedule
        .zip(zone)
        .and_then(|(schedule, zone)| schedule.next(from, &zone))
    {
        None => Story::ill("never runs: the day of its schedule does not come."),
        Some(next) if next > now => Story::well(format!(
            "runs next in {}, at {next}.",
            since(Some(now), next)
        )),
        Some(due) if now.duration_since(due).as_secs() <= EVENT_DELAY_SECONDS => {
            Story::unknown(format!("is about to start the run of {due}."))
        }
        Some(due) => Story::ill(format!("has not started the run of {due}.")),
    };
    if let Some(last) = last.filter(|last| last.duration_since(now).as_secs() > EVENT_DELAY_SECONDS)
    {
        return story
            .but(format!("runs nothing before {last}."))
            .because("Its last run has that time, so a server's clock was ahead.");
    }
    let active = fields::list(cron_job, "/status/active");
    match fields::time(cron_job, "/status/lastSuccessfulTime") {
        success if success < last && active.is_empty() => {
            story.health = crate::Health::Ill;
            story.headline += " Its last run did not succeed.";
            story = story.next(command(cron_job, "get jobs"));
        }
        None => {}
        success => story = story.because(format!("It last succeeded {} ago.", since(success, now))),
    }
    if let Some(job) = active.first().map(|job| fields::text(job, "/name")) {
        let policy = fields::text(cron_job, "/spec/concurrencyPolicy");
        story = story
            .because(format!(
                "Job {job} still runs, and concurrencyPolicy is {policy}."
            ))
            .next(command(cron_job, format!("why job/{job}")));
    }
    story
}

fn suspended(object: &Value) -> Story {
    let patch = r#"{"spec":{"suspend":false}}"#;
    Story::unknown("is suspended: it starts nothing.")
        .next(format!("{} -p '{patch}'", verb("patch", object)))
}
