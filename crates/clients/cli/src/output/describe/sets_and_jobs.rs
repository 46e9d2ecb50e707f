//! StatefulSets, DaemonSets, Jobs and CronJobs.

use super::workload::{pod_template, pods_status};
use super::{
    Common, Related, Sheet, condition_table, controlled_by, header, int_or_string, items, moment,
    or_none, text,
};
use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job, JobSpec};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;

pub(super) fn stateful_set(
    sheet: &mut Sheet,
    set: StatefulSet,
    common: &Common,
    related: &Related,
) {
    head(sheet, common);
    let spec = set.spec.unwrap_or_default();
    let desired = spec.replicas.unwrap_or(0);
    let all = set.status.unwrap_or_default().replicas;
    sheet.field(0, "Replicas", &format!("{desired} desired | {all} total"));
    given(sheet, 0, "Service Name", spec.service_name);
    given(sheet, 0, "Pod Management", spec.pod_management_policy);
    let strategy = spec.update_strategy.unwrap_or_default();
    given(sheet, 0, "Update Strategy", strategy.type_);
    let rolling = strategy.rolling_update.unwrap_or_default();
    given(sheet, 1, "Partition", rolling.partition);
    let unavailable = rolling.max_unavailable.as_ref().map(int_or_string);
    given(sheet, 1, "MaxUnavailable", unavailable);
    pods_status(sheet, related);
    pod_template(sheet, spec.template);
    claims(sheet, spec.volume_claim_templates.unwrap_or_default());
}

fn claims(sheet: &mut Sheet, claims: Vec<PersistentVolumeClaim>) {
    let note = if claims.is_empty() { "<none>" } else { "" };
    sheet.field(0, "Volume Claims", note);
    for claim in claims {
        let spec = claim.spec.unwrap_or_default();
        given(sheet, 1, "Name", claim.metadata.name);
        given(sheet, 1, "StorageClass", spec.storage_class_name);
        let size = spec.resources.and_then(|it| it.requests?.remove("storage"));
        given(sheet, 1, "Capacity", size.map(|size| size.0));
        let modes = items(&spec.access_modes).join(" ");
        sheet.field(1, "Access Modes", &format!("[{modes}]"));
    }
}

pub(super) fn daemon_set(sheet: &mut Sheet, set: DaemonSet, common: &Common, related: &Related) {
    head(sheet, common);
    let spec = set.spec.unwrap_or_default();
    let status = set.status.unwrap_or_default();
    let strategy = spec.update_strategy.unwrap_or_default();
    given(sheet, 0, "Update Strategy", strategy.type_);
    let rolling = strategy.rolling_update.unwrap_or_default();
    for (label, bound) in [
        ("MaxUnavailable", rolling.max_unavailable),
        ("MaxSurge", rolling.max_surge),
    ] {
        given(sheet, 1, label, bound.as_ref().map(int_or_string));
    }
    let desired = status.desired_number_scheduled;
    let current = status.current_number_scheduled;
    let updated = status.updated_number_scheduled.unwrap_or(0);
    let available = status.number_available.unwrap_or(0);
    for (label, count) in [
        ("Desired Number of Nodes Scheduled", desired),
        ("Current Number of Nodes Scheduled", current),
        ("Number of Nodes Scheduled with Up-to-date Pods", updated),
        ("Number of Nodes Scheduled with Available Pods", available),
        ("Number of Nodes Misscheduled", status.number_misscheduled),
    ] {
        sheet.line(0, &format!("{label}: {count}"));
    }
    pods_status(sheet, related);
    pod_template(sheet, spec.template);
}

pub(super) fn job(sheet: &mut Sheet, job: Job, common: &Common) {
    head(sheet, common);
    let spec = job.spec.unwrap_or_default();
    let status = job.status.unwrap_or_default();
    job_spec(sheet, &spec);
    sheet.field(0, "Start Time", or_none(&moment(&status.start_time)));
    sheet.field(0, "Completed At", or_none(&moment(&status.completion_time)));
    let [active, ready, succeeded, failed] =
        [status.active, status.ready, status.succeeded, status.failed].map(|it| it.unwrap_or(0));
    sheet.field(
        0,
        "Pods Statuses",
        &format!("{active} Active ({ready} Ready) / {succeeded} Succeeded / {failed} Failed"),
    );
    given(sheet, 0, "Completed Indexes", status.completed_indexes);
    given(sheet, 0, "Failed Indexes", status.failed_indexes);
    pod_template(sheet, spec.template);
    condition_table(sheet, &common.conditions, false);
}

pub(super) fn cron_job(sheet: &mut Sheet, cron_job: CronJob) {
    header(sheet, &cron_job.metadata);
    let spec = cron_job.spec;
    let status = cron_job.status.unwrap_or_default();
    if !spec.schedule.is_empty() {
        sheet.field(0, "Schedule", &spec.schedule);
    }
    given(sheet, 0, "Time Zone", spec.time_zone);
    given(sheet, 0, "Concurrency Policy", spec.concurrency_policy);
    given(sheet, 0, "Suspend", spec.suspend);
    let successful = spec.successful_jobs_history_limit;
    given(sheet, 0, "Successful Job History Limit", successful);
    let failed = spec.failed_jobs_history_limit;
    given(sheet, 0, "Failed Job History Limit", failed);
    let deadline = spec.starting_deadline_seconds;
    given(sheet, 0, "Starting Deadline Seconds", deadline);
    let job = spec.job_template.spec.unwrap_or_default();
    job_spec(sheet, &job);
    pod_template(sheet, job.template);
    for (label, time) in [
        ("Last Schedule Time", &status.last_schedule_time),
        ("Last Successful Time", &status.last_successful_time),
    ] {
        sheet.field(0, label, or_none(&moment(time)));
    }
    let active = Vec::from_iter(items(&status.active).iter().map(|job| text(&job.name)));
    sheet.field(0, "Active Jobs", or_none(&active.join(", ")));
}

fn head(sheet: &mut Sheet, common: &Common) {
    header(sheet, &common.metadata);
    sheet.field(0, "Selector", or_none(&common.selector));
    controlled_by(sheet, &common.metadata);
}

fn job_spec(sheet: &mut Sheet, spec: &JobSpec) {
    given(sheet, 0, "Parallelism", spec.parallelism);
    given(sheet, 0, "Completions", spec.completions);
    given(sheet, 0, "Completion Mode", spec.completion_mode.as_ref());
    given(sheet, 0, "Suspend", spec.suspend);
    given(sheet, 0, "Backoff Limit", spec.backoff_limit);
    let per_index = spec.backoff_limit_per_index;
    given(sheet, 0, "Backoff Limit Per Index", per_index);
    let ttl = spec.ttl_seconds_after_finished;
    given(sheet, 0, "TTL Seconds After Finished", ttl);
    let deadline = spec.active_deadline_seconds;
    given(sheet, 0, "Active Deadline Seconds", deadline);
}

/// A field, if it is set.
fn given(sheet: &mut Sheet, level: usize, label: &str, value: Option<impl ToString>) {
    if let Some(value) = value {
        sheet.field(level, label, or_none(&value.to_string()));
    }
}
