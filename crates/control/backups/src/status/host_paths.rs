//! The status of host paths, and of the data that is in no backup. Pure.

use super::{Circumstances, add_attempts, damaged, problem};
use crate::claims::{self, Subject};
use crate::host_paths;
use crate::limits::HOST_PATH_PROBLEMS;
use crate::records::{self, Backup, Outcome, Series};
use crate::restore::host_paths::advice;
use pontoon_state::View;
use pontoon_wire::internal::pontoon::v1 as wire;

/// Adds to the statuses and the counts of the PVCs. No object stands for a host path, so its problem
/// is given as one of the backup, which `why` and alerts report. A note of the host path repeats it,
/// by which clients know that it concerns no PVC.
pub(super) fn add(
    view: &View,
    all: &Circumstances<'_>,
    statuses: &mut Vec<wire::ClaimBackup>,
    counts: &mut Backup,
) -> Vec<wire::BackupProblem> {
    let (namespace, mut problems) = (Some(all.namespace).filter(|it| !it.is_empty()), Vec::new());
    for subject in host_paths::subjects(view, namespace) {
        let mut series: Series = records::get(view, &subject.path).unwrap_or_default();
        series.entries.retain(|it| it.claim_uid == subject.uid);
        if let Some(entry) = series.entry(all.newest) {
            counts.count(entry);
        }
        let mut status = of(view, &subject, &series, all);
        if let Some(own) = status.problem.take()
            && let Some(place) = host_paths::mounted(view, &subject.path).or(series.host_path)
        {
            let summary = format!(
                "has a problem in namespace {}: host path {place} {}",
                status.namespace, own.summary
            );
            status.notes.push(format!("The backup {summary}"));
            problems.push(problem(summary, &own.next));
        }
        statuses.push(status);
    }
    let uncovered = host_paths::uncovered(view, namespace);
    statuses.extend(uncovered.iter().map(|(name, why)| blank(name, Some(why))));
    if let more @ 1.. = problems.len().saturating_sub(HOST_PATH_PROBLEMS) {
        problems.truncate(HOST_PATH_PROBLEMS);
        problems.push(problem(
            format!("has problems with {more} more host paths."),
            "pontoon backup list latest",
        ));
    }
    problems
}

fn of(
    view: &View,
    subject: &Subject,
    series: &Series,
    all: &Circumstances<'_>,
) -> wire::ClaimBackup {
    let last = series.last_result(&subject.uid).map(|it| &it.outcome);
    let not_covered = match subject.place.as_ref().err().or(last) {
        Some(Outcome::NotCovered(why)) => Some(why.as_str()),
        _ => None,
    };
    let mut status = blank(&subject.path, not_covered);
    if subject.is_covered() {
        add_attempts(&mut status, series, &subject.uid, all);
    }
    if series.newest_copy(&subject.uid).is_some() && !series.damage.is_empty() {
        status.problem = Some(damaged(&subject.path, series, all));
    }
    status.problem = advice::of_lost_node(view, &subject.path).or(status.problem);
    status
}

fn blank(path: &str, not_covered: Option<&str>) -> wire::ClaimBackup {
    let (namespace, name) = claims::split(path);
    wire::ClaimBackup {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        is_covered: not_covered.is_none(),
        notes: Vec::from_iter(not_covered.map(|why| format!("It is not covered: {why}."))),
        ..wire::ClaimBackup::default()
    }
}
