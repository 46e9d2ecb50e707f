//! What validation, controllers and the command line all know of Jobs and CronJobs.

mod indexes;
mod schedule;

pub use indexes::Indexes;
pub use schedule::{Schedule, time_zone};

use k8s_openapi::api::batch::v1::{JobCondition, JobSpec, JobStatus};

/// The condition of this type, if it is true.
#[must_use]
pub fn holds<'a>(status: &'a JobStatus, kind: &str) -> Option<&'a JobCondition> {
    let mut conditions = status.conditions.iter().flatten();
    conditions.find(|condition| condition.type_ == kind && condition.status == "True")
}

/// The condition `Complete` or `Failed` of a Job that has finished.
#[must_use]
pub fn finished(status: &JobStatus) -> Option<&JobCondition> {
    holds(status, "Complete").or_else(|| holds(status, "Failed"))
}

/// Whether each pod of the Job has an index.
#[must_use]
pub fn is_indexed(spec: &JobSpec) -> bool {
    spec.completion_mode.as_deref() == Some("Indexed")
}
