//! Whether the cluster and each claim have a fresh and sound backup. Pure.
//!
//! The answer for one namespace has nothing of other namespaces, or of earlier PVCs of a name.

mod host_paths;
mod missing_data;

use crate::limits::LATE_SLACK_SECONDS;
use crate::records::{self, Backup, Job, ONLY, Outcome, Purpose, Restore, Series, Setting, Stage};
use crate::{catalog, claims, schedule};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use pontoon_api::Resource as _;
use pontoon_api::kinds::duration::human;
use pontoon_state::records::Record as _;
use pontoon_state::{Object, View};
use pontoon_types::internal::suggest;
use pontoon_wire::internal::pontoon::v1 as wire;
use std::collections::HashMap;

const BACK_UP: &str = "pontoon backup now --wait";

/// What the statuses of all claims share.
struct Circumstances<'a> {
    /// The one that was asked for. Empty for all.
    namespace: &'a str,
    /// The id of the newest backup.
    newest: &'a str,
    /// A claim that has waited since before this id is late.
    late: String,
    is_running: bool,
    /// The cluster was restored, and only reads the target.
    is_read_only: bool,
    /// By the uid of the claim whose job waits for the target.
    target_errors: HashMap<String, String>,
}

impl Circumstances<'_> {
    /// Advice that writes to the target, or none if the cluster would refuse it.
    const fn if_writable(&self, command: &'static str) -> &'static str {
        if self.is_read_only { "" } else { command }
    }
}

fn problem(summary: String, next: &str) -> wire::BackupProblem {
    wire::BackupProblem {
        summary,
        next: next.to_owned(),
    }
}

/// `scope` is the namespace whose errors the caller may read. It is empty for all.
pub(crate) fn of(
    view: &View,
    asked: &wire::BackupStatusRequest,
    cluster: &str,
    now: i64,
    scope: &str,
) -> wire::BackupStatus {
    let setting = records::get::<Setting>(view, ONLY);
    let namespace = Some(asked.namespace.as_str()).filter(|it| !it.is_empty());
    let last = records::backups(view).pop();
    let waiting = Job::all(view).filter(|(_, job)| !job.target_error.is_empty());
    let all = Circumstances {
        namespace: &asked.namespace,
        newest: last.as_ref().map_or("", |(id, _)| id),
        late: schedule::id_after("", now - setting.as_ref().map_or(0, late_seconds)),
        is_running: records::state(view).backup.running.is_some(),
        is_read_only: setting.as_ref().is_some_and(|it| it.cluster != cluster),
        target_errors: waiting
            .map(|(_, it)| (it.claim_uid, it.target_error))
            .collect(),
    };
    let (mut claims, mut own) = (Vec::new(), Backup::default());
    for object in view.list(PersistentVolumeClaim::RESOURCE, namespace) {
        let mut series: Series = records::get(view, &object.key.path()).unwrap_or_default();
        crate::restore::hide_foreign(view, cluster, object, &mut series);
        if let Some(entry) = series.entry(all.newest)
            && *entry.claim_uid == *object.meta.uid
        {
            own.count(entry);
        }
        claims.extend(claim(view, object, series, &all));
    }
    let of_paths = host_paths::add(view, &all, &mut claims, &mut own);
    claims.retain(|it: &wire::ClaimBackup| {
        !pontoon_objects::internal::scratch::is_scratch(&it.namespace)
    });
    wire::BackupStatus {
        rehearsals: crate::rehearsal::status::summaries(view, &asked.namespace, now),
        target: setting.as_ref().map(info),
        last: last.as_ref().map(|(id, whole)| {
            (own.time, own.cluster) = (whole.time, whole.cluster.clone());
            catalog::summary(id, namespace.map_or(whole, |_| &own), cluster)
        }),
        problems: (setting.iter())
            .flat_map(|setting| problems(view, setting, cluster, now, scope))
            .chain(of_paths)
            .collect(),
        claims,
    }
}

fn late_seconds(setting: &Setting) -> i64 {
    2 * i64::try_from(setting.every_seconds).unwrap_or(i64::MAX / 4) + LATE_SLACK_SECONDS
}

/// An error may name the repositories and files of others, so one namespace does not get it.
fn reason<'a>(error: &'a str, namespace: &str) -> &'a str {
    match namespace {
        "" => error,
        _ => "`pontoon cluster check` shows an administrator the reason",
    }
}

pub(crate) fn info(setting: &Setting) -> wire::BackupTargetInfo {
    wire::BackupTargetInfo {
        location: setting.target.location(),
        restic_repository: setting.target.restic_location(catalog::OBJECTS),
        every_seconds: setting.every_seconds,
        keep: Some(wire::BackupRetention {
            last: Some(setting.keep.last),
            daily: Some(setting.keep.daily),
            weekly: Some(setting.keep.weekly),
            monthly: Some(setting.keep.monthly),
        }),
    }
}

/// The problems of the cluster as a whole. It reads no record of a claim.
pub(crate) fn problems(
    view: &View,
    setting: &Setting,
    cluster: &str,
    now: i64,
    namespace: &str,
) -> Vec<wire::BackupProblem> {
    if pontoon_objects::internal::trial::is_trial(view) {
        return Vec::new();
    }
    if setting.is_importing {
        let summary = "is not set up: `pontoon backup target` has not finished.".to_owned();
        return vec![problem(summary, "pontoon backup target --take-over")];
    }
    if setting.cluster != cluster {
        let summary = "is paused: this cluster was restored, and the target belongs to the \
                       cluster that it came from.";
        return vec![problem(summary.into(), "pontoon backup target --take-over")];
    }
    let (state, mut found) = (records::state(view), Vec::new());
    let errors = [&state.backup.target_error, &state.check.target_error];
    if let Some(error) = errors.into_iter().find(|it| !it.is_empty()) {
        let summary = format!("waits for its target: {}.", reason(error, namespace));
        found.push(problem(summary, ""));
    }
    let has_made_one = (state.backup.last.as_ref()).is_some_and(|run| run.error.is_empty());
    if let Some(run) = state.backup.last.filter(|run| !run.error.is_empty()) {
        let age = human(now - run.started.max(run.opened));
        let summary = match run.is_cancelled {
            true => format!("was cancelled {age} ago."),
            false => format!("failed {age} ago: {}.", reason(&run.error, namespace)),
        };
        found.push(problem(summary, BACK_UP));
    }
    let newest = records::backups(view).pop().map(|(_, backup)| backup.time);
    let every = i64::try_from(setting.every_seconds).unwrap_or(i64::MAX / 4);
    if has_made_one && newest.is_none() {
        let summary = "is missing: all backups were removed.".to_owned();
        found.push(problem(summary, BACK_UP));
    } else if now - newest.unwrap_or(0).max(setting.since) > late_seconds(setting) {
        let last = newest.map_or("none has finished".into(), |time| {
            format!("the last one is {} old", human(now - time))
        });
        let summary = format!("is late: one is due every {}, and {last}.", human(every));
        found.push(problem(summary, BACK_UP));
    }
    let checked = state.check.last.map(|run| run.error).unwrap_or_default();
    if !checked.is_empty() {
        let summary = format!(
            "did not pass its last check: {}.",
            reason(&checked, namespace)
        );
        found.push(problem(summary, "pontoon backup check"));
    }
    if !state.failing_images.is_empty() && namespace.is_empty() {
        let summary = format!("lacks loaded images: {}.", state.failing_images.join(", "));
        found.push(problem(summary, "pontoon backup list latest"));
    }
    if !state.thinning_error.is_empty() {
        let why = reason(&state.thinning_error, namespace);
        let summary = format!("cannot remove old backups: {why}.");
        found.push(problem(summary, ""));
    }
    found
}

/// `series` has only the entries of this claim's namespace.
fn claim(
    view: &View,
    object: &Object,
    mut series: Series,
    all: &Circumstances<'_>,
) -> Option<wire::ClaimBackup> {
    let (path, uid) = (object.key.path(), &*object.meta.uid);
    let restore = records::restore(view, &path).filter(|it| it.claim_uid == uid);
    let subject = claims::subject(view, object);
    if restore.is_none() && subject.is_none() {
        return None;
    }
    let mut status = wire::ClaimBackup {
        namespace: object.key.namespace.to_string(),
        name: object.key.name.to_string(),
        is_covered: true,
        ..wire::ClaimBackup::default()
    };
    if let Some(Err(Outcome::NotCovered(why))) = subject.map(|it| it.place) {
        status.is_covered = false;
        status.notes.push(format!("Backups do not copy it: {why}."));
    } else {
        add_attempts(&mut status, &series, uid, all);
    }
    if restore.as_ref().is_none_or(|it| it.stage == Stage::GivenUp) {
        status.missing_data = missing_data::of(view, object, &series, restore.as_ref(), all);
    }
    let has_copy = series.entries.iter().any(|it| it.copy().is_some());
    // A restore finds a copy through its own backup or a later one.
    series.entries.retain(|it| *it.backup <= *all.newest);
    match series.newest_copy(uid) {
        Some((backup, copy)) => {
            let notes = &mut status.notes;
            notes.push(match series.newest_copy_of_any_kind(uid) {
                Some((other, _)) if other != backup => {
                    format!("Its newest crash-consistent copy is from backup {backup}.")
                }
                _ => format!("Its newest copy is from backup {backup}."),
            });
            let remarks = [
                ("That copy is not crash-consistent", &copy.not_at_one_moment),
                ("Its node warned", &copy.warning),
            ];
            let remarks = remarks.iter().filter(|(_, text)| !text.is_empty());
            notes.extend(remarks.map(|(what, text)| format!("{what}: {text}.")));
        }
        None if status.is_covered && restore.is_none() => {
            status.notes.push(without_own_copy(&series));
        }
        None => {}
    }
    if has_copy && !series.damage.is_empty() {
        status.problem = Some(damaged(&path, &series, all));
    }
    if let Some((node, advice)) = crate::restore::advice(view, object, &series) {
        if restore.as_ref().is_none_or(|it| it.stage == Stage::GivenUp) {
            status.restorable_node = node;
        }
        let earlier = status.problem.replace(advice);
        (status.notes).extend(earlier.map(|it| format!("It {}", it.summary)));
    }
    if let Some(restore) = restore {
        add_restore(&mut status, &restore);
    }
    if let Some(error) = all.target_errors.get(uid) {
        let summary = format!("waits for the backup target: {error}.");
        let earlier = status.problem.replace(problem(summary, ""));
        status
            .notes
            .extend(earlier.map(|it| format!("It {}", it.summary)));
    }
    Some(status)
}

/// An undo gives a PVC a new uid, so the copy of an earlier PVC may have the same data.
fn without_own_copy(series: &Series) -> String {
    match series.entries.iter().rfind(|it| it.copy().is_some()) {
        Some(earlier) => format!(
            "Backup {} has a copy under its name, from before it was created or brought back by an undo.",
            earlier.backup
        ),
        None => "No backup has a copy of it.".into(),
    }
}

fn damaged(path: &str, series: &Series, all: &Circumstances<'_>) -> wire::BackupProblem {
    let mut summary = format!(
        "has damaged backups: {}.",
        reason(&series.damage, all.namespace)
    );
    if !all.is_read_only {
        summary += &format!(
            " Before the next check, put the files back, or move {} out of the target and run `{BACK_UP}`.",
            catalog::repository_of(path)
        );
    }
    problem(summary, all.if_writable("pontoon backup check"))
}

/// Tells of a last attempt that gave no good copy, and of a copy that takes long.
fn add_attempts(
    status: &mut wire::ClaimBackup,
    series: &Series,
    uid: &str,
    all: &Circumstances<'_>,
) {
    let pending = series.pending_since(uid);
    status.is_pending = pending.is_some() && all.is_running;
    if status.is_pending {
        status.notes.push("Its next copy is under way.".into());
    }
    let back_up = all.if_writable(BACK_UP);
    status.problem = match (series.last_result(uid).map(|it| &it.outcome), pending) {
        (Some(Outcome::Failed(why)), _) => Some(problem(
            format!("was not copied by the last backup: {why}."),
            back_up,
        )),
        (Some(Outcome::Copied(copy)), _) if !copy.not_at_one_moment.is_empty() => {
            let advice = "A database may not restore from such a copy. If files change too fast, \
                          free disk space on the node, or allow a longer pause with the pod's \
                          annotation backup.pontoon/freeze-timeout.";
            status.notes.push(advice.into());
            let why = &copy.not_at_one_moment;
            let summary = format!("has no crash-consistent copy in the last backup: {why}.");
            Some(problem(summary, back_up))
        }
        (_, Some(_)) if !all.is_running => Some(problem(
            "was not copied before the last backup ended.".into(),
            back_up,
        )),
        (_, Some(first)) if first.backup < all.late => {
            let summary = format!("has waited for its copy since backup {}.", first.backup);
            Some(problem(summary, ""))
        }
        _ => None,
    };
}

fn add_restore(status: &mut wire::ClaimBackup, restore: &Restore) {
    let from = format!("restored from backup {}", restore.source.backup);
    let follow = suggest!("pontoon restore -n {}", status.namespace).to_string();
    let summary = match (restore.error.as_str(), restore.waiting.as_str()) {
        (error, _) if restore.stage == Stage::GivenUp => {
            return status.notes.push(format!("It was not {from}: {error}."));
        }
        ("", "") if restore.purpose == Purpose::Replace => {
            return status.notes.push(format!("It is being {from}."));
        }
        ("", "") => format!("is being {from}."),
        (error, "") => format!("is not {from} yet: {error}. The cluster tries again."),
        (_, waiting) => format!("is not {from} yet: {waiting}."),
    };
    status.problem = Some(problem(summary, &follow));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pvc_with_a_new_uid_is_not_said_to_be_in_no_backup() {
        let mut series = Series::default();
        series.entries.push(records::Entry {
            backup: "1".into(),
            claim_uid: "before-the-undo".into(),
            outcome: Outcome::Copied(records::VolumeCopy::default()),
            origin: records::Origin::default(),
        });
        assert!(without_own_copy(&series).starts_with("Backup 1 has a copy"));
    }
}
