//! StatefulSets, DaemonSets, Jobs and CronJobs.

use super::workload::{conditions, pod_template, pods_status};
use super::{Related, Sheet, controlled_by, header, moment, or_none, selector};
use crate::fields;
use serde_json::Value;

pub(super) fn stateful_set(sheet: &mut Sheet, set: &Value, related: &Related) {
    head(sheet, set);
    let [wanted, all] = ["spec", "status"].map(|part| set[part]["replicas"].as_i64().unwrap_or(0));
    sheet.field(0, "Replicas", &format!("{wanted} desired | {all} total"));
    given(
        sheet,
        0,
        &set["spec"],
        &[
            ("Service Name", "/serviceName"),
            ("Pod Management", "/podManagementPolicy"),
        ],
    );
    strategy(sheet, set);
    pods_status(sheet, related);
    pod_template(sheet, &set["spec"]);
    let claims = fields::list(set, "/spec/volumeClaimTemplates");
    sheet.field(
        0,
        "Volume Claims",
        if claims.is_empty() { "<none>" } else { "" },
    );
    for claim in claims {
        given(
            sheet,
            1,
            claim,
            &[
                ("Name", "/metadata/name"),
                ("StorageClass", "/spec/storageClassName"),
                ("Capacity", "/spec/resources/requests/storage"),
            ],
        );
        let modes = super::joined(claim, "/spec/accessModes", " ");
        sheet.field(1, "Access Modes", &format!("[{modes}]"));
    }
}

pub(super) fn daemon_set(sheet: &mut Sheet, set: &Value, related: &Related) {
    head(sheet, set);
    strategy(sheet, set);
    for (label, name) in [
        (
            "Desired Number of Nodes Scheduled",
            "desiredNumberScheduled",
        ),
        (
            "Current Number of Nodes Scheduled",
            "currentNumberScheduled",
        ),
        (
            "Number of Nodes Scheduled with Up-to-date Pods",
            "updatedNumberScheduled",
        ),
        (
            "Number of Nodes Scheduled with Available Pods",
            "numberAvailable",
        ),
        ("Number of Nodes Misscheduled", "numberMisscheduled"),
    ] {
        sheet.line(
            0,
            &format!("{label}: {}", set["status"][name].as_i64().unwrap_or(0)),
        );
    }
    pods_status(sheet, related);
    pod_template(sheet, &set["spec"]);
}

pub(super) fn job(sheet: &mut Sheet, job: &Value) {
    head(sheet, job);
    job_spec(sheet, &job["spec"]);
    times(
        sheet,
        job,
        &[
            ("Start Time", "/status/startTime"),
            ("Completed At", "/status/completionTime"),
        ],
    );
    let [active, ready, succeeded, failed] = ["active", "ready", "succeeded", "failed"]
        .map(|name| job["status"][name].as_i64().unwrap_or(0));
    sheet.field(
        0,
        "Pods Statuses",
        &format!("{active} Active ({ready} Ready) / {succeeded} Succeeded / {failed} Failed"),
    );
    given(
        sheet,
        0,
        &job["status"],
        &[
            ("Completed Indexes", "/completedIndexes"),
            ("Failed Indexes", "/failedIndexes"),
        ],
    );
    pod_template(sheet, &job["spec"]);
    conditions(sheet, job);
}

pub(super) fn cron_job(sheet: &mut Sheet, cron_job: &Value) {
    header(sheet, cron_job);
    let settings = [
        ("Schedule", "/schedule"),
        ("Time Zone", "/timeZone"),
        ("Concurrency Policy", "/concurrencyPolicy"),
        ("Suspend", "/suspend"),
        (
            "Successful Job History Limit",
            "/successfulJobsHistoryLimit",
        ),
        ("Failed Job History Limit", "/failedJobsHistoryLimit"),
        ("Starting Deadline Seconds", "/startingDeadlineSeconds"),
    ];
    given(sheet, 0, &cron_job["spec"], &settings);
    let job = &cron_job["spec"]["jobTemplate"]["spec"];
    job_spec(sheet, job);
    pod_template(sheet, job);
    times(
        sheet,
        cron_job,
        &[
            ("Last Schedule Time", "/status/lastScheduleTime"),
            ("Last Successful Time", "/status/lastSuccessfulTime"),
        ],
    );
    let active: Vec<&str> = fields::list(cron_job, "/status/active")
        .iter()
        .map(|job| fields::text(job, "/name"))
        .collect();
    sheet.field(0, "Active Jobs", or_none(&active.join(", ")));
}

fn head(sheet: &mut Sheet, object: &Value) {
    header(sheet, object);
    sheet.field(0, "Selector", or_none(&selector(object)));
    controlled_by(sheet, object);
}

fn strategy(sheet: &mut Sheet, set: &Value) {
    let strategy = &set["spec"]["updateStrategy"];
    given(sheet, 0, strategy, &[("Update Strategy", "/type")]);
    let bounds = [
        ("Partition", "/partition"),
        ("MaxUnavailable", "/maxUnavailable"),
        ("MaxSurge", "/maxSurge"),
    ];
    given(sheet, 1, &strategy["rollingUpdate"], &bounds);
}

fn job_spec(sheet: &mut Sheet, spec: &Value) {
    let settings = [
        ("Parallelism", "/parallelism"),
        ("Completions", "/completions"),
        ("Completion Mode", "/completionMode"),
        ("Suspend", "/suspend"),
        ("Backoff Limit", "/backoffLimit"),
        ("Backoff Limit Per Index", "/backoffLimitPerIndex"),
        ("TTL Seconds After Finished", "/ttlSecondsAfterFinished"),
        ("Active Deadline Seconds", "/activeDeadlineSeconds"),
    ];
    given(sheet, 0, spec, &settings);
}

/// Those of these fields that are set.
fn given(sheet: &mut Sheet, level: usize, object: &Value, labelled: &[(&str, &str)]) {
    for (label, pointer) in labelled {
        if let Some(value) = object.pointer(pointer) {
            sheet.field(level, label, or_none(&fields::plain(value)));
        }
    }
}

fn times(sheet: &mut Sheet, object: &Value, labelled: &[(&str, &str)]) {
    for (label, pointer) in labelled {
        sheet.field(0, label, or_none(&moment(object, pointer)));
    }
}
