//! The rules for a Job's status. They hold for every writer, so a Job that has finished stays so.

use crate::batch::{self, Indexes, holds};
use crate::kinds::checks::Checks as _;
use crate::kinds::workload;
use crate::validation::{Errors, Path, immutable};
use k8s_openapi::api::batch::v1::{JobSpec, JobStatus};
use std::collections::BTreeSet;

const PATH: Path<'static> = Path::new("status");

pub(super) fn validate(spec: &JobSpec, status: &JobStatus, errors: &mut Errors) {
    let live = [
        ("active", status.active),
        ("terminating", status.terminating),
    ];
    workload::non_negative(&PATH, &live, errors);
    workload::non_negative(
        &PATH,
        &[
            ("succeeded", status.succeeded),
            ("failed", status.failed),
            ("ready", status.ready),
        ],
        errors,
    );
    for (name, count) in live {
        if count > Some(0) && batch::finished(status).is_some() {
            errors.invalid(&PATH.child(name), count, "must be 0 for a finished job");
        }
    }
    if status.ready > status.active.or(Some(0)) {
        errors.invalid(
            &PATH.child("ready"),
            status.ready,
            "cannot set more ready pods than active",
        );
    }
    conditions(status, errors);
    uncounted(status, errors);
    if batch::finished(status).is_some() {
        finished(spec, status, errors);
    }
    indexes(spec, status, errors);
}

fn finished(spec: &JobSpec, status: &JobStatus, errors: &mut Errors) {
    let never_ran = spec.suspend == Some(true) && spec.completions == Some(0);
    if status.start_time.is_none() && !never_ran {
        errors.required(&PATH.child("startTime"), "for a finished job");
    }
    if let Some(pods) = &status.uncounted_terminated_pods
        && (pods.succeeded.is_some() || pods.failed.is_some())
    {
        errors.invalid(
            &PATH.child("uncountedTerminatedPods"),
            pods,
            "must be empty for a finished job",
        );
    }
}

fn indexes(spec: &JobSpec, status: &JobStatus, errors: &mut Errors) {
    if status.failed_indexes.is_some() && spec.backoff_limit_per_index.is_none() {
        errors.invalid(
            &PATH.child("failedIndexes"),
            &status.failed_indexes,
            "needs spec.backoffLimitPerIndex",
        );
    }
    let completions = spec
        .completions
        .filter(|_| batch::is_indexed(spec))
        .unwrap_or(0);
    let lists = [
        ("completedIndexes", &status.completed_indexes),
        (
            "failedIndexes",
            &spec
                .backoff_limit_per_index
                .and_then(|_| status.failed_indexes.clone()),
        ),
    ];
    let [completed, failed] = lists.map(|(name, text)| {
        Indexes::parse(text.as_deref().unwrap_or_default(), completions)
            .map_err(|why| errors.invalid(&PATH.child(name), text, why))
            .unwrap_or_default()
    });
    if completed.shared(&failed) > 0 {
        errors.invalid(
            &PATH.child("failedIndexes"),
            &status.failed_indexes,
            "overlaps completedIndexes",
        );
    }
}

/// Each pod that waits to be counted is named once.
fn uncounted(status: &JobStatus, errors: &mut Errors) {
    let Some(pods) = &status.uncounted_terminated_pods else {
        return;
    };
    let (path, mut seen) = (PATH.child("uncountedTerminatedPods"), BTreeSet::new());
    for (name, uids) in [("succeeded", &pods.succeeded), ("failed", &pods.failed)] {
        let field = path.child(name);
        for (index, uid) in uids.iter().flatten().enumerate() {
            if uid.is_empty() {
                errors.invalid(&field.index(index), uid, "must not be empty");
            } else if !seen.insert(uid) {
                errors.duplicate(&field.index(index), uid);
            }
        }
    }
}

fn conditions(status: &JobStatus, errors: &mut Errors) {
    let has = |kind| holds(status, kind).is_some();
    let field = PATH.child("conditions");
    for success in ["Complete", "SuccessCriteriaMet"] {
        for failure in ["Failed", "FailureTarget"] {
            if has(success) && has(failure) {
                errors.invalid(
                    &field,
                    failure,
                    format!("cannot be true together with {success}"),
                );
            }
        }
    }
    for (end, first) in [
        ("Complete", "SuccessCriteriaMet"),
        ("Failed", "FailureTarget"),
    ] {
        if has(end) && !has(first) {
            errors.invalid(&field, end, format!("needs the condition {first}=True"));
        }
    }

    let field = PATH.child("completionTime");
    match &status.completion_time {
        None if has("Complete") => errors.required(&field, "for a Complete job"),
        Some(time) if !has("Complete") => {
            errors.invalid(&field, time, "needs the condition Complete=True");
        }
        Some(time) if Some(time) < status.start_time.as_ref() => {
            errors.invalid(&field, time, "must be equal to or after `startTime`");
        }
        _ => {}
    }
}

pub(super) fn validate_update(
    spec: &JobSpec,
    new: &JobStatus,
    old: &JobStatus,
    errors: &mut Errors,
) {
    for kind in ["Failed", "Complete", "FailureTarget", "SuccessCriteriaMet"] {
        if holds(old, kind).is_some() && holds(new, kind).is_none() {
            errors.invalid(
                &PATH.child("conditions"),
                kind,
                "cannot disable a terminal condition",
            );
        }
    }
    // An Indexed Job that shrinks loses the successes of its highest indexes.
    let completed = old.completed_indexes.as_deref().unwrap_or_default();
    let may_have_shrunk = batch::is_indexed(spec)
        && (spec.completions == spec.parallelism
            || Indexes::parse(completed, spec.completions.unwrap_or(0)).is_err());
    let kept = old.succeeded.filter(|_| !may_have_shrunk);
    for (name, new, old) in [
        ("failed", new.failed, old.failed),
        ("succeeded", new.succeeded, kept),
    ] {
        if new.unwrap_or(0) < old.unwrap_or(0) {
            errors.invalid(
                &PATH.child(name),
                new.unwrap_or(0),
                "cannot decrease the counter",
            );
        }
    }
    if old.completion_time.is_some() && new.completion_time.is_some() {
        immutable(
            errors,
            &PATH.child("completionTime"),
            &new.completion_time,
            &old.completion_time,
        );
    }
    let resumes = holds(old, "Suspended").is_some() && holds(new, "Suspended").is_none();
    if old.start_time.is_some() && spec.suspend != Some(true) && !resumes {
        immutable(
            errors,
            &PATH.child("startTime"),
            &new.start_time,
            &old.start_time,
        );
    }
}
