//! Jobs and CronJobs: how far they are, how they ended, and when they run next.

use super::{Story, said, workload::pods};
use crate::{fields, output::describe::Related};
use jiff::Timestamp;
use pontoon_api::batch::{Schedule, time_zone};
use pontoon_api::kinds::duration::since;
use serde_json::Value;

pub(super) fn job(job: &Value, related: &Related, now: Timestamp) -> Story {
    let holds =
        |kind| fields::condition(job, kind).filter(|condition| condition["status"] == "True");
    let [active, succeeded, failed] =
        ["active", "succeeded", "failed"].map(|name| job["status"][name].as_i64().unwrap_or(0));
    let wanted = fields::integer(job, "/spec/completions").unwrap_or(1);
    let counts = format!("{succeeded} of {wanted} pods succeeded, {failed} failed");
    let logs = format!("pontoon logs job/{}", fields::name(job));
    if holds("Complete").is_some() {
        return Story::well(format!("is complete: {counts}.")).next(logs);
    }
    let manager = fields::text(job, "/spec/managedBy");
    let story = if let Some(failure) = holds("FailureTarget") {
        Story::new(format!("has failed: {counts}."))
            .because(said(failure))
            .next(logs)
    } else if holds("SuccessCriteriaMet").is_some() {
        Story::new("has succeeded, and waits for its other pods to stop.")
    } else if fields::is_true(job, "/spec/suspend") {
        return suspended("job", job);
    } else if !matches!(manager, "" | "kubernetes.io/job-controller") {
        Story::new(format!(
            "is left to the controller {manager} (spec.managedBy)."
        ))
    } else if job["spec"]["parallelism"] == 0 {
        Story::new("starts no pods: spec.parallelism is 0.")
    } else if active == 0 && failed > 0 {
        Story::new(format!("waits before it tries again: {counts}.")).next(logs)
    } else {
        Story::new(format!("has not finished: {counts}, {active} active."))
    };
    pods(story, &related.pods, now)
}

pub(super) fn cron_job(cron_job: &Value, now: Timestamp) -> Story {
    if fields::is_true(cron_job, "/spec/suspend") {
        return suspended("cronjob", cron_job);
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
        None => Story::new("never runs: the day of its schedule does not come."),
        Some(next) if next > now => Story::new(format!(
            "runs next in {}, at {next}.",
            since(Some(now), next)
        )),
        Some(due) => Story::new(format!("has not started the run of {due}.")),
    };
    let active = fields::list(cron_job, "/status/active");
    match fields::time(cron_job, "/status/lastSuccessfulTime") {
        success if success < last && active.is_empty() => {
            story = story
                .because("Its last run did not succeed.")
                .next("pontoon get jobs")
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
            .next(format!("pontoon why job/{job}"));
    }
    story
}

fn suspended(kind: &str, object: &Value) -> Story {
    let patch = r#"{"spec":{"suspend":false}}"#;
    Story::new("is suspended: it starts nothing.").next(format!(
        "pontoon patch {kind}/{} -p '{patch}'",
        fields::name(object)
    ))
}
