//! The rules for a Job's policies of failure, success and replacement.

use super::spec::NEEDS_INDEXES;
use crate::batch::{self, Indexes};
use crate::kinds::checks::Checks as _;
use crate::kinds::workload;
use crate::limits::{JOB_EXIT_CODES, JOB_INDEXES_BYTES, JOB_RULES};
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::batch::v1::{
    JobSpec, PodFailurePolicyOnExitCodesRequirement, PodFailurePolicyRule, SuccessPolicyRule,
};

pub(super) fn validate(spec: &JobSpec, path: &Path<'_>, errors: &mut Errors) {
    if let Some(policy) = &spec.pod_failure_policy {
        let path = path.child("podFailurePolicy.rules");
        for (index, rule) in limited(&policy.rules, JOB_RULES, &path, errors) {
            failure_rule(spec, rule, &path.index(index), errors);
        }
    }
    if let Some(policy) = &spec.success_policy {
        let field = path.child("successPolicy");
        let rules = field.child("rules");
        if !batch::is_indexed(spec) {
            errors.invalid(&field, policy, NEEDS_INDEXES);
        } else if policy.rules.is_empty() {
            errors.required(&rules, "a successPolicy needs at least one rule");
        } else if let Some(completions) = spec.completions {
            for (index, rule) in limited(&policy.rules, JOB_RULES, &rules, errors) {
                success_rule(rule, completions, &rules.index(index), errors);
            }
        }
    }
    let known: &[&str] = match spec.pod_failure_policy {
        Some(_) => &["Failed"],
        None => &["Failed", "TerminatingOrFailed"],
    };
    workload::choice(
        spec.pod_replacement_policy.as_deref(),
        &path.child("podReplacementPolicy"),
        known,
        errors,
    );
}

/// The first `most` items with their places. More are an error.
fn limited<'a, T>(
    items: &'a [T],
    most: usize,
    path: &Path<'_>,
    errors: &mut Errors,
) -> impl Iterator<Item = (usize, &'a T)> + use<'a, T> {
    errors.check_count(path, items.len(), most);
    items.iter().take(most).enumerate()
}

fn failure_rule(spec: &JobSpec, rule: &PodFailurePolicyRule, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("action");
    workload::choice(
        Some(&rule.action),
        &field,
        &["Count", "FailIndex", "FailJob", "Ignore"],
        errors,
    );
    if rule.action == "FailIndex" && spec.backoff_limit_per_index.is_none() {
        errors.invalid(
            &field,
            &rule.action,
            "requires the backoffLimitPerIndex to be set",
        );
    }
    if let Some(codes) = &rule.on_exit_codes {
        exit_codes(spec, codes, &path.child("onExitCodes"), errors);
    }
    let patterns = rule.on_pod_conditions.as_deref().unwrap_or_default();
    let field = path.child("onPodConditions");
    for (index, pattern) in limited(patterns, JOB_RULES, &field, errors) {
        let field = field.index(index);
        errors.check_format(&field.child("type"), &pattern.type_, format::qualified_name);
        workload::choice(
            pattern.status.as_deref(),
            &field.child("status"),
            &["True", "False", "Unknown"],
            errors,
        );
    }
    if rule.on_exit_codes.is_none() == patterns.is_empty() {
        errors.invalid(
            path,
            rule,
            "needs exactly one of onExitCodes and onPodConditions",
        );
    }
}

fn exit_codes(
    spec: &JobSpec,
    codes: &PodFailurePolicyOnExitCodesRequirement,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    workload::choice(
        Some(&codes.operator),
        &path.child("operator"),
        &["In", "NotIn"],
        errors,
    );
    if let (Some(name), Some(pod)) = (&codes.container_name, &spec.template.spec) {
        let mut containers = pod.init_containers.iter().flatten().chain(&pod.containers);
        if !containers.any(|container| container.name == *name) {
            let detail = "must be one of the container or initContainer names in the pod template";
            errors.invalid(&path.child("containerName"), name, detail);
        }
    }
    let (field, values) = (path.child("values"), &codes.values);
    for (index, code) in limited(values, JOB_EXIT_CODES, &field, errors) {
        if *code == 0 && codes.operator == "In" {
            errors.invalid(
                &field.index(index),
                code,
                "must not be 0 for the In operator",
            );
        }
        if values[..index].contains(code) {
            errors.duplicate(&field.index(index), code);
        }
    }
    if values.is_empty() {
        errors.invalid(&field, values, "at least one value is required");
    } else if !values.is_sorted() {
        errors.invalid(&field, values, "must be ordered");
    }
}

fn success_rule(rule: &SuccessPolicyRule, completions: i32, path: &Path<'_>, errors: &mut Errors) {
    let mut most = completions;
    let field = path.child("succeededIndexes");
    match &rule.succeeded_indexes {
        None if rule.succeeded_count.is_none() => {
            errors.required(path, "needs succeededCount or succeededIndexes");
        }
        None => {}
        Some(text) if text.len() > JOB_INDEXES_BYTES => errors.too_long(&field, JOB_INDEXES_BYTES),
        Some(text) => match Indexes::parse(text, completions) {
            Ok(indexes) => most = indexes.count(),
            Err(why) => {
                most = 0;
                errors.invalid(&field, text, why);
            }
        },
    }
    if let Some(count) = rule
        .succeeded_count
        .filter(|count| !(0..=most).contains(count))
    {
        let detail = format!("must be from 0 to {most}, the number of indexes that count");
        errors.invalid(&path.child("succeededCount"), count, detail);
    }
}
