use crate::world::{World, ago, ask, looks_again, named, now, object, told, workload, written};
use pontoon_controllers::Controller as _;
use pontoon_controllers::cron_job::CronJobController;
use pontoon_controllers::job::JobController;
use pontoon_fixtures::{Edit as _, condition};
use serde_json::{Value, json};

const JOB: &str = "jobs.batch/default/w";
const CRON_JOB: &str = "cronjobs.batch/default/w";

/// A Job that has made its first pods.
fn started(spec: Value) -> World {
    World::of([workload("Job", spec)]).settled(&JobController, JOB)
}

/// With the running pods of these indexes ended so many seconds ago. No index stands for all pods.
fn ended(world: &World, indexes: &[&str], code: i32, seconds: i64) -> World {
    world.changed("pods", |pod| {
        let index = &pod["metadata"]["labels"]["batch.kubernetes.io/job-completion-index"];
        if pod["status"].is_null() && (indexes.is_empty() || indexes.iter().any(|one| index == one))
        {
            let state = json!({"terminated": {"exitCode": code, "finishedAt": ago(seconds)}});
            let phase = if code == 0 { "Succeeded" } else { "Failed" };
            pod["status"] =
                json!({"phase": phase, "containerStatuses": [{"name": "c", "state": state}]});
        }
    })
}

#[test]
fn a_pod_is_counted_in_the_transaction_that_lets_it_go() {
    let world = ended(&started(json!({})), &[], 0, 1);
    let plan = world.plan(&JobController, JOB);
    assert_eq!(written(&plan, 0)["metadata"].get("finalizers"), None);
    assert_eq!(written(&plan, 1)["status"]["succeeded"], 1);
    let without_pods = World::of([written(&plan, 1).clone()]);
    assert!(without_pods.writes(&JobController, JOB).is_empty());
}

#[test]
fn more_successes_than_one_plan_counts_are_not_done_again() {
    let world = ended(
        &started(json!({"completions": 600, "parallelism": 600})),
        &[],
        0,
        1,
    );
    let world = world.settled(&JobController, JOB);
    assert_eq!(world.get(JOB)["status"]["succeeded"], 600);
    assert_eq!(world.view.count("pods", None), 600);
}

#[test]
fn the_wait_after_a_failure_doubles() {
    let world = started(json!({}));
    assert_eq!(
        looks_again(&ended(&world, &[], 1, 3).plan(&JobController, JOB)),
        Some(7)
    );
    let again = ended(&world, &[], 1, 60).settled(&JobController, JOB);
    let twice = ended(&again, &[], 1, 3).settled(&JobController, JOB);
    assert_eq!(looks_again(&twice.plan(&JobController, JOB)), Some(17));
    assert_eq!(twice.view.count("pods", None), 2);
}

#[test]
fn a_failure_in_the_future_delays_no_retry() {
    let world = ended(&started(json!({})), &[], 1, -60 * 86_400).settled(&JobController, JOB);
    assert_eq!(world.view.count("pods", None), 2);
    let again = ended(&world, &[], 1, 3).plan(&JobController, JOB);
    assert_eq!(looks_again(&again), Some(7));
}

#[test]
fn an_index_that_keeps_failing_is_given_up_and_the_others_finish() {
    let mut world = started(
        json!({"completionMode": "Indexed", "completions": 3, "parallelism": 3, "backoffLimitPerIndex": 1}),
    );
    for (indexes, code) in [(&["1"][..], 1), (&["1"], 1), (&["0", "2"], 0)] {
        world = ended(&world, indexes, code, 60).settled(&JobController, JOB);
    }
    let status = &world.get(JOB)["status"];
    assert_eq!(status["completedIndexes"], "0,2");
    assert_eq!(status["failedIndexes"], "1");
    assert_eq!(status["failed"], 2);
    assert_eq!(status["conditions"][1]["reason"], "FailedIndexes");
}

#[test]
fn the_largest_numbers_cost_nothing() {
    let world = started(
        json!({"completionMode": "Indexed", "completions": i32::MAX, "activeDeadlineSeconds": i64::MAX}),
    );
    let world = world.changed("jobs.batch", |job| {
        job["status"]["completedIndexes"] = "1-2147483645".into()
    });
    let plan = ended(&world, &[], 0, 1).plan(&JobController, JOB);
    assert_eq!(told(&plan.writes[1]), "create Pod w-2147483646-");
    assert_eq!(looks_again(&plan), Some(3_600));
}

#[test]
fn a_job_whose_next_pod_is_refused_still_counts() {
    let world = ended(&started(json!({"completions": 2})), &[], 0, 1);
    let plan = world.refused(&JobController, "exceeded quota");
    assert_eq!(written(&plan, 1)["status"]["succeeded"], 1);
    assert_eq!(plan.events[0].message, "Error creating: exceeded quota");
}

#[test]
fn a_finished_job_goes_after_its_time_to_live() {
    let world = ended(&started(json!({"ttlSecondsAfterFinished": 9})), &[], 0, 1)
        .settled(&JobController, JOB);
    assert_eq!(looks_again(&world.plan(&JobController, JOB)), Some(9));
    let world = world.changed("jobs.batch", ask(json!({"ttlSecondsAfterFinished": 0})));
    assert_eq!(world.writes(&JobController, JOB)[0], "delete jobs.batch/w");
}

#[test]
fn the_pod_of_a_custom_kind_called_job_is_left_alone() {
    let keys = |version: &str| {
        let owner = json!({"apiVersion": version, "kind": "Job", "name": "w", "uid": "u", "controller": true});
        let metadata =
            json!({"ownerReferences": [owner], "finalizers": ["batch.kubernetes.io/job-tracking"]});
        JobController
            .keys(&World::of([object("v1", "Pod", "p", metadata)]).view)
            .len()
    };
    assert_eq!((keys("batch/v1"), keys("batch.example.com/v1")), (1, 0));
}

/// A CronJob that has started the run of a schedule, and whose next run is due.
fn overtaken(spec: Value) -> World {
    let running = scheduled(spec, 3_600).settled(&CronJobController, CRON_JOB);
    running.changed("cronjobs.batch", ask(json!({"schedule": "@hourly"})))
}

/// A CronJob that last ran so many seconds ago.
fn scheduled(spec: Value, last: i64) -> World {
    let mut cron_job = workload("CronJob", spec);
    cron_job["status"]["lastScheduleTime"] = ago(last).into();
    World::of([cron_job])
}

#[test]
fn a_clock_that_jumps_ahead_starts_one_run_and_says_so() {
    let world = scheduled(
        json!({"schedule": "*/7 * * * *", "timeZone": "Asia/Tokyo"}),
        50 * 365 * 86_400,
    );
    let plan = world.plan(&CronJobController, CRON_JOB);
    let annotations = &written(&plan, 0)["metadata"]["annotations"];
    assert_eq!(
        annotations["batch.kubernetes.io/cronjob-scheduled-timestamp"],
        "2026-01-01T21:00:00+09:00"
    );
    assert_eq!(written(&plan, 1)["status"]["lastScheduleTime"], ago(0));
    assert_eq!(plan.events[0].reason, "MissSchedule");
    assert_eq!(looks_again(&plan), Some(30));
    assert_eq!(
        world
            .settled(&CronJobController, CRON_JOB)
            .view
            .count("jobs.batch", None),
        1
    );
}

#[test]
fn a_schedule_goes_on_after_a_clock_that_was_far_ahead() {
    let world = scheduled(json!({"schedule": "@hourly"}), -70 * 86_400);
    let plan = world.plan(&CronJobController, CRON_JOB);
    assert_eq!(written(&plan, 0)["status"]["lastScheduleTime"], ago(0));
    assert_eq!(plan.events[0].reason, "ClockWentBack");
}

#[test]
fn a_run_from_a_clock_that_was_ahead_is_older_than_those_since() {
    let spec = json!({"schedule": "@hourly", "successfulJobsHistoryLimit": 1});
    let mut cron_job = workload("CronJob", spec);
    let (ahead, real) = (ago(-60 * 86_400), ago(5));
    cron_job["status"] = json!({"lastScheduleTime": ago(0), "lastSuccessfulTime": ahead});
    let run = |name: &str, at: &str| {
        let owner = json!({"apiVersion": "batch/v1", "kind": "CronJob", "name": "w", "uid": "w", "controller": true});
        let mut job = workload("Job", json!({}));
        job["metadata"] = json!({"name": name, "namespace": "default", "uid": name, "creationTimestamp": at, "ownerReferences": [owner]});
        job["status"] =
            json!({"completionTime": at, "conditions": [{"type": "Complete", "status": "True"}]});
        job
    };
    let world = World::of([cron_job, run("ahead", &ahead), run("real", &real)])
        .settled(&CronJobController, CRON_JOB);
    assert_eq!(world.names("jobs.batch"), ["real"]);
    assert_eq!(world.get(CRON_JOB)["status"]["lastSuccessfulTime"], real);
}

#[test]
fn a_run_that_may_not_start_says_why() {
    let running = overtaken(json!({"schedule": "30 * * * *", "concurrencyPolicy": "Forbid"}));
    for (world, reason) in [
        (
            scheduled(json!({"schedule": "@hourly"}), -7_200),
            "ClockWentBack",
        ),
        (
            scheduled(
                json!({"schedule": "30 * * * *", "startingDeadlineSeconds": 60}),
                3_600,
            ),
            "MissSchedule",
        ),
        (running, "JobAlreadyActive"),
    ] {
        let plan = world.plan(&CronJobController, CRON_JOB);
        assert!(plan.writes.is_empty(), "{reason}");
        assert_eq!(plan.events[0].reason, reason);
    }
}

#[test]
fn a_new_run_replaces_the_oldest_of_three_that_never_started() {
    let deleted = |node: Option<&str>, age: i64, status: Value| {
        let mut objects = vec![workload("CronJob", json!({"schedule": "@hourly"}))];
        objects[0]["status"]["lastScheduleTime"] = ago(3_600).into();
        let owners = |kind: &str, name: &str| json!([{"apiVersion": "batch/v1", "kind": kind, "name": name, "uid": name, "controller": true}]);
        for (name, ready) in [("up", "True"), ("lost", "Unknown")] {
            objects
                .push(named("Node", name).set("/status/conditions", [condition("Ready", ready)]));
        }
        for hours in 1..=3 {
            let (name, time) = (format!("w-{hours}"), ago(hours * 3_600));
            let metadata = json!({
                "uid": name, "creationTimestamp": time, "ownerReferences": owners("CronJob", "w"),
                "annotations": {"batch.kubernetes.io/cronjob-scheduled-timestamp": time},
            });
            objects.push(object("batch/v1", "Job", &name, metadata));
            let metadata =
                json!({"creationTimestamp": ago(age), "ownerReferences": owners("Job", &name)});
            let mut pod = object("v1", "Pod", &format!("{name}-p"), metadata);
            pod["spec"] = json!({"containers": []});
            if let Some(node) = node {
                pod["spec"]["nodeName"] = node.into();
            }
            pod["status"] = status.clone();
            objects.push(pod);
        }
        let world = World::of(objects).settled(&CronJobController, CRON_JOB);
        let left = world.names("jobs.batch");
        assert!(left.contains(&format!("w-{}", now().as_second() / 60)));
        ["w-1", "w-2", "w-3"].map(|name| !left.contains(&name.to_owned()))
    };
    let init = |state: Value| json!({"phase": "Pending", "initContainerStatuses": [{"name": "i", "state": state}]});
    let waits = |reason: &str| init(json!({"waiting": {"reason": reason}}));
    for (node, age, status, goes) in [
        (Some("up"), 60, waits("ImagePullBackOff"), true),
        (Some("up"), 3_600, waits("PodInitializing"), true),
        (Some("up"), 60, waits("PodInitializing"), false),
        (Some("lost"), 3_600, waits("ImagePullBackOff"), false),
        (None, 3_600, json!({"phase": "Pending"}), false),
        (Some("up"), 3_600, init(json!({"running": {}})), false),
        (Some("up"), 3_600, json!({"phase": "Running"}), false),
    ] {
        let case = format!("{node:?} {age} {status}");
        assert_eq!(deleted(node, age, status), [false, false, goes], "{case}");
    }
}

#[test]
fn only_the_newest_finished_jobs_are_kept() {
    let world = overtaken(json!({"schedule": "10 * * * *"})).settled(&CronJobController, CRON_JOB);
    let world = world.changed("jobs.batch", |job| {
        job["status"] = json!({"conditions": [{"type": "Failed", "status": "True"}]})
    });
    assert_eq!(
        world
            .settled(&CronJobController, CRON_JOB)
            .names("jobs.batch"),
        [format!("w-{}", now().as_second() / 60)]
    );
}

#[test]
fn a_run_is_active_in_the_status_that_has_its_time() {
    let spec = json!({"schedule": "30 * * * *", "concurrencyPolicy": "Replace"});
    let plan = overtaken(spec).plan(&CronJobController, CRON_JOB);
    let (job, status) = (written(&plan, 1), &written(&plan, 2)["status"]);
    assert_eq!(status["lastScheduleTime"], ago(0));
    assert_eq!(
        status["active"],
        json!([{"apiVersion": "batch/v1", "kind": "Job", "namespace": "default", "name": job["metadata"]["name"]}])
    );
}

#[test]
fn a_job_that_finishes_as_it_is_suspended_has_a_start_time() {
    let world = ended(&started(json!({})), &[], 0, 1);
    let world = world.changed("jobs.batch", |job| job["spec"]["suspend"] = json!(true));
    let world = world.settled(&JobController, JOB);
    for time in ["startTime", "completionTime"] {
        assert!(world.get(JOB)["status"][time].is_string(), "{time}");
    }
}

#[test]
fn an_active_job_that_is_gone_is_reported_once() {
    let world = scheduled(json!({"schedule": "@hourly"}), 0).changed("cronjobs.batch", |it| {
        it["status"]["active"] = json!([{"name": "w-1"}])
    });
    let plan = world.plan(&CronJobController, CRON_JOB);
    assert_eq!(plan.events[0].reason, "MissingJob");
    let world = world.settled(&CronJobController, CRON_JOB);
    assert!(world.plan(&CronJobController, CRON_JOB).events.is_empty());
}
