//! What clients learn of rehearsals. Pure.

use super::{Rehearsals, Run, namespace_uid};
use crate::limits::LATE_SLACK_SECONDS;
use crate::records;
use pontoon_api::kinds::duration::human;
use pontoon_objects::internal::trial::is_trial;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_types::internal::suggest;
use pontoon_wire::internal::pontoon::v1 as wire;

/// The answer for one namespace quotes no error, and has nothing of an earlier namespace of its name.
pub(crate) fn summaries(view: &View, namespace: &str, now: i64) -> Vec<wire::RehearsalSummary> {
    let mut all = read(view, namespace);
    if !namespace.is_empty() {
        all.retain(|(name, it)| it.is_of_present(view, name));
        for schedule in all.iter_mut().filter_map(|it| it.1.schedule.as_mut()) {
            if !schedule.error.is_empty() {
                schedule.error =
                    "`pontoon backup rehearse` shows an administrator the reason".into();
            }
        }
    }
    all.iter()
        .map(|(name, it)| summary(view, name, it, now))
        .collect()
}

/// For administrators.
pub(crate) fn list(view: &View, namespace: &str, now: i64) -> Vec<wire::NamespaceRehearsals> {
    let all = read(view, namespace).into_iter();
    all.map(|(name, record)| wire::NamespaceRehearsals {
        summary: Some(summary(view, &name, &record, now)),
        is_cleaning: record.is_cleaning(now),
        running: record.running.map(shown),
        last: record.last.map(shown),
        scratch_namespaces: record.scratches.into_keys().collect(),
    })
    .collect()
}

fn read(view: &View, namespace: &str) -> Vec<(String, Rehearsals)> {
    match namespace {
        _ if is_trial(view) => Vec::new(),
        "" => Rehearsals::all(view).collect(),
        name => {
            Vec::from_iter(records::get::<Rehearsals>(view, name).map(|it| (name.to_owned(), it)))
        }
    }
}

fn summary(view: &View, name: &str, record: &Rehearsals, now: i64) -> wire::RehearsalSummary {
    let is_own = namespace_uid(view, name).is_none_or(|it| it == record.namespace_uid);
    let passed = record.passed.clone().filter(|_| is_own).unwrap_or_default();
    let overdue = record.scratches.iter().filter(|(_, it)| it.is_overdue(now));
    let leftovers = overdue.map(|(scratch, _)| wire::BackupProblem {
        summary: format!("is not cleaned up: namespace {scratch} or one of its volumes is still there. A node may be down."),
        next: suggest!("pontoon why -n {}", scratch).to_string(),
    });
    wire::RehearsalSummary {
        namespace: name.to_owned(),
        every_seconds: record
            .schedule
            .as_ref()
            .map_or(0, |it| it.every_seconds.unsigned_abs()),
        passed: passed.ended,
        ready_seconds: passed.ready - passed.started,
        passed_backup: passed.scope.unwrap_or_default().backup,
        problems: schedule_problem(view, name, record, now)
            .into_iter()
            .chain(leftovers)
            .collect(),
    }
}

fn schedule_problem(
    view: &View,
    name: &str,
    record: &Rehearsals,
    now: i64,
) -> Option<wire::BackupProblem> {
    let schedule = record.schedule.as_ref()?;
    let (age, every) = (now - schedule.since, schedule.every_seconds);
    let mut next = suggest!("pontoon backup rehearse {}", name);
    let summary = if namespace_uid(view, name).is_none() {
        next = suggest!(next => "--unschedule");
        "is scheduled for a namespace that was deleted.".to_owned()
    } else if !record.is_of_present(view, name) {
        next = suggest!(next => "--every {}s", every);
        "has stopped: its namespace was deleted and created again. Schedule it again with its options, or end it with --unschedule.".to_owned()
    } else if !schedule.error.is_empty() {
        format!("has failed: {}.", schedule.error)
    } else if age > 2 * every + schedule.options.timeout() + LATE_SLACK_SECONDS {
        format!(
            "is late: one is due every {}, and none has finished for {}.",
            human(every),
            human(age)
        )
    } else {
        return None;
    };
    Some(wire::BackupProblem {
        summary,
        next: next.to_string(),
    })
}

fn shown(run: Run) -> wire::RehearsalRun {
    let scope = run.scope.unwrap_or_default();
    wire::RehearsalRun {
        id: run.id,
        backup: scope.backup,
        scratch_namespace: run.scratch,
        started: run.started,
        restored: run.restored,
        ready: run.ready,
        ended: run.ended,
        workloads: scope.workloads,
        volumes: scope.volumes,
        bytes: scope.bytes,
        notes: scope.notes,
        waiting: run.waiting,
        error: run.error,
        output: run.output,
    }
}
