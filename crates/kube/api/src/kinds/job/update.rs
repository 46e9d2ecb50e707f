//! What may change in the spec of a Job.

use crate::batch;
use crate::kinds::checks::Checks as _;
use crate::kinds::typed::immutable_fields;
use crate::validation::{Errors, IMMUTABLE, Path, immutable};
use k8s_openapi::api::batch::v1::{JobSpec, JobStatus};
use k8s_openapi::api::core::v1::PodSpec;

pub(super) fn validate(new: &JobSpec, old: &JobSpec, status: &JobStatus, errors: &mut Errors) {
    let path = Path::new("spec");
    let field = path.child("completions");
    if !batch::is_indexed(new) {
        immutable(errors, &field, &new.completions, &old.completions);
    } else if new.completions != old.completions && new.completions != new.parallelism {
        errors.invalid(
            &field,
            new.completions,
            "can only be modified in tandem with spec.parallelism",
        );
    }
    immutable(
        errors,
        &path.child("selector"),
        &new.selector,
        &old.selector,
    );
    let rests = old.suspend == Some(true)
        && status.active.unwrap_or(0) == 0
        && (status.start_time.is_none() || batch::holds(status, "Suspended").is_some());
    if !rests {
        immutable(
            errors,
            &path.child("template"),
            &new.template,
            &old.template,
        );
    } else if fixed_part(new) != fixed_part(old) {
        errors.invalid(&path.child("template.spec"), &new.template.spec, IMMUTABLE);
    }
    immutable_fields!(new, old, errors;
        "spec.completionMode" => completion_mode,
        "spec.podFailurePolicy" => pod_failure_policy,
        "spec.backoffLimitPerIndex" => backoff_limit_per_index,
        "spec.managedBy" => managed_by,
        "spec.successPolicy" => success_policy,
    );
}

/// The pod without what a queue may set while the Job is suspended: placement and resources.
fn fixed_part(job: &JobSpec) -> PodSpec {
    let mut pod = job.template.spec.clone().unwrap_or_default();
    pod.affinity.get_or_insert_default().node_affinity = None;
    (pod.node_selector, pod.tolerations, pod.scheduling_gates) = (None, None, None);
    for container in pod
        .init_containers
        .iter_mut()
        .flatten()
        .chain(&mut pod.containers)
    {
        container.resources = None;
    }
    pod
}
