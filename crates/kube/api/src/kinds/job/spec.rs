//! The rules for a Job's spec that also hold in the template of a CronJob.

use super::policies;
use crate::batch;
use crate::kinds::checks::Checks as _;
use crate::kinds::{pod, workload};
use crate::limits::{JOB_INDEXES, JOB_INDEXES_OF_LARGE};
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::batch::v1::JobSpec;

pub(super) const NEEDS_INDEXES: &str = "requires indexed completion mode";

pub(in crate::kinds) fn default(spec: &mut JobSpec) {
    pod::defaults::template(&mut spec.template);
    for rule in spec
        .pod_failure_policy
        .iter_mut()
        .flat_map(|policy| &mut policy.rules)
    {
        for pattern in rule.on_pod_conditions.iter_mut().flatten() {
            pod::defaults::set(&mut pattern.status, "True");
        }
    }
}

pub(in crate::kinds) fn validate(spec: &JobSpec, path: &Path<'_>, errors: &mut Errors) {
    workload::non_negative(
        path,
        &[
            ("parallelism", spec.parallelism),
            ("completions", spec.completions),
        ],
        errors,
    );
    validation::non_negative(
        errors,
        &path.child("activeDeadlineSeconds"),
        spec.active_deadline_seconds.unwrap_or(0),
    );
    workload::non_negative(
        path,
        &[
            ("backoffLimit", spec.backoff_limit),
            ("ttlSecondsAfterFinished", spec.ttl_seconds_after_finished),
        ],
        errors,
    );
    let per_index = [
        ("backoffLimitPerIndex", spec.backoff_limit_per_index),
        ("maxFailedIndexes", spec.max_failed_indexes),
    ];
    workload::non_negative(path, &per_index, errors);
    if spec.max_failed_indexes.is_some() && spec.backoff_limit_per_index.is_none() {
        errors.required(
            &path.child("backoffLimitPerIndex"),
            "when maxFailedIndexes is specified",
        );
    }
    if let Some(manager) = &spec.managed_by {
        managed_by(manager, &path.child("managedBy"), errors);
    }
    workload::choice(
        spec.completion_mode.as_deref(),
        &path.child("completionMode"),
        &["NonIndexed", "Indexed"],
        errors,
    );
    if batch::is_indexed(spec) {
        indexed(spec, path, errors);
    } else if matches!(spec.completion_mode.as_deref(), None | Some("NonIndexed")) {
        for (name, value) in per_index.iter().filter(|(_, value)| value.is_some()) {
            errors.invalid(&path.child(name), value, NEEDS_INDEXES);
        }
    }
    policies::validate(spec, path, errors);
    workload::template(&spec.template, &path.child("template"), errors);
    restart_policy(spec, &path.child("template.spec.restartPolicy"), errors);
}

fn managed_by(manager: &str, field: &Path<'_>, errors: &mut Errors) {
    errors.check_format(field, manager, pontoon_types::internal::domain_and_path);
    errors.check_length(field, manager, format::LABEL_BYTES);
}

fn indexed(spec: &JobSpec, path: &Path<'_>, errors: &mut Errors) {
    let Some(completions) = spec.completions else {
        return errors.required(
            &path.child("completions"),
            "when completion mode is Indexed",
        );
    };
    let is_large = completions > JOB_INDEXES && spec.backoff_limit_per_index.is_some();
    if is_large && spec.max_failed_indexes.is_none() {
        let detail = format!("must be specified when completions is above {JOB_INDEXES}");
        errors.required(&path.child("maxFailedIndexes"), &detail);
    }
    let most = if is_large {
        JOB_INDEXES_OF_LARGE
    } else {
        JOB_INDEXES
    };
    for (name, value, most) in [
        ("parallelism", spec.parallelism, most),
        (
            "maxFailedIndexes",
            spec.max_failed_indexes,
            most.min(completions),
        ),
    ] {
        if value > Some(most) {
            let detail = format!("must be less than or equal to {most} with {completions} indexes");
            errors.invalid(&path.child(name), value, detail);
        }
    }
}

fn restart_policy(spec: &JobSpec, field: &Path<'_>, errors: &mut Errors) {
    match spec
        .template
        .spec
        .as_ref()
        .and_then(|pod| pod.restart_policy.as_deref())
    {
        None | Some("Always") => errors.required(field, "valid values: \"OnFailure\", \"Never\""),
        Some(policy @ "OnFailure") if spec.pod_failure_policy.is_some() => {
            let detail = "only \"Never\" is supported when podFailurePolicy is specified";
            errors.invalid(field, policy, detail);
        }
        policy => workload::choice(policy, field, &["OnFailure", "Never"], errors),
    }
}
