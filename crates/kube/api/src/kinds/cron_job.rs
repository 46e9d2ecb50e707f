//! CronJob: a Job at set times.

use super::duration::{age, since};
use super::typed::{Definition, spec_and_status};
use super::without_effect::Patterns;
use super::{job, pod, workload};
use crate::batch::{Schedule, time_zone};
use crate::kind::{Column, Descriptor, Subresource};
use crate::kinds::checks::Checks as _;
use crate::limits::CRON_JOB_NAME_BYTES;
use crate::validation::{self, Errors, Path};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use k8s_openapi::api::batch::v1::{CronJob, JobSpec};
use serde_json::Value;

const POD: &str = "spec.jobTemplate.spec.template.spec";

pub(super) struct CronJobs;

static DESCRIPTOR: Descriptor = Descriptor {
    categories: &["all"],
    short_names: &["cj"],
    subresources: &[Subresource::status("CronJob")],
    columns: &[
        Column::NAME,
        Column::text("Schedule", "When it runs."),
        Column::text("Timezone", "The zone of the schedule."),
        Column {
            kind: "boolean",
            ..Column::text("Suspend", "Whether it starts nothing.")
        },
        Column::integer("Active", "How many of its Jobs run."),
        Column::text("Last Schedule", "Time since the last run was due."),
        Column::AGE,
        workload::CONTAINERS,
        workload::IMAGES,
        workload::SELECTOR,
    ],
    ..Descriptor::of::<CronJob>("cronjob")
};

impl Definition for CronJobs {
    type Object = CronJob;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const GENERATION: bool = true;
    const WITHOUT_EFFECT: &'static [Patterns] = &[(POD, pod::WITHOUT_EFFECT)];

    spec_and_status!();

    fn default(object: &mut CronJob) {
        let spec = &mut object.spec;
        pod::defaults::set(&mut spec.concurrency_policy, "Allow");
        spec.suspend.get_or_insert(false);
        spec.successful_jobs_history_limit.get_or_insert(3);
        spec.failed_jobs_history_limit.get_or_insert(1);
        spec.job_template.metadata.get_or_insert_default();
        job::spec::default(spec.job_template.spec.get_or_insert_default());
    }

    fn validate(object: &CronJob, errors: &mut Errors) {
        let (spec, path) = (&object.spec, Path::new("spec"));
        let field = path.child("schedule");
        if spec.schedule.is_empty() {
            errors.required(&field, "");
        } else if let Err(why) = Schedule::parse(&spec.schedule) {
            errors.invalid(&field, &spec.schedule, why);
        }
        validation::non_negative(
            errors,
            &path.child("startingDeadlineSeconds"),
            spec.starting_deadline_seconds.unwrap_or(0),
        );
        if let Some(zone) = spec
            .time_zone
            .as_deref()
            .filter(|zone| time_zone(zone).is_none())
        {
            let detail = "unknown time zone; use an IANA name such as Europe/Berlin";
            errors.invalid(&path.child("timeZone"), zone, detail);
        }
        workload::choice(
            spec.concurrency_policy.as_deref(),
            &path.child("concurrencyPolicy"),
            &["Allow", "Forbid", "Replace"],
            errors,
        );
        if let Some(job) = &spec.job_template.spec {
            template(job, &path.child("jobTemplate.spec"), errors);
        }
        let numbers = [
            (
                "successfulJobsHistoryLimit",
                spec.successful_jobs_history_limit,
            ),
            ("failedJobsHistoryLimit", spec.failed_jobs_history_limit),
        ];
        workload::non_negative(&path, &numbers, errors);
    }

    fn validate_create(object: &CronJob, errors: &mut Errors) {
        let name = object.metadata.name.as_deref().unwrap_or_default();
        if name.len() > CRON_JOB_NAME_BYTES {
            let detail = format!("must be no more than {CRON_JOB_NAME_BYTES} characters");
            errors.invalid(&Path::new("metadata.name"), name, detail);
        }
    }

    fn warnings(object: &CronJob) -> Vec<String> {
        let job = object.spec.job_template.spec.as_ref();
        let pod = job.and_then(|job| job.template.spec.as_ref());
        let mut warnings = pod.map_or_else(Vec::new, |pod| pod::warnings::of(pod, &Path::new(POD)));
        let never = |schedule: Schedule| {
            schedule
                .next(Timestamp::UNIX_EPOCH, &TimeZone::UTC)
                .is_none()
        };
        if Schedule::parse(&object.spec.schedule).is_ok_and(never) {
            warnings.push("spec.schedule: this day never comes; no Job will start".to_owned());
        }
        warnings
    }

    fn row(object: &CronJob, now: Timestamp) -> Vec<Value> {
        let (spec, status) = (&object.spec, object.status.clone().unwrap_or_default());
        let (names, images) =
            workload::containers(spec.job_template.spec.as_ref().map(|job| &job.template));
        let last = status
            .last_schedule_time
            .map(|time| since(Some(time.0), now));
        vec![
            object.metadata.name.clone().into(),
            spec.schedule.clone().into(),
            spec.time_zone.as_deref().unwrap_or("<none>").into(),
            if spec.suspend == Some(true) {
                "True"
            } else {
                "False"
            }
            .into(),
            status.active.map_or(0, |active| active.len()).into(),
            last.as_deref().unwrap_or("<none>").into(),
            age(&object.metadata, now),
            names.into(),
            images.into(),
            "<none>".into(),
        ]
    }
}

fn template(job: &JobSpec, path: &Path<'_>, errors: &mut Errors) {
    job::spec::validate(job, path, errors);
    if let Some(selector) = &job.selector {
        errors.invalid(
            &path.child("selector"),
            selector,
            "`selector` will be auto-generated",
        );
    }
    if job.manual_selector == Some(true) {
        errors.not_supported(&path.child("manualSelector"), true, &["nil", "false"]);
    }
}
