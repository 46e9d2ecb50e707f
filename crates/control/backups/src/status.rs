//! Whether the cluster and each claim have a fresh and sound backup. Pure.

use crate::limits::LATE_SLACK_SECONDS;
use crate::records::{self, ONLY, Outcome, Purpose, Restore, Series, Setting, Stage};
use crate::{catalog, claims};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use pontoon_api::Resource as _;
use pontoon_api::kinds::duration::human;
use pontoon_state::{Object, View};
use pontoon_wire::pontoon::v1 as wire;

fn problem(summary: String, next: &str) -> wire::BackupProblem {
    wire::BackupProblem {
        summary,
        next: next.to_owned(),
    }
}

pub(crate) fn of(
    view: &View,
    asked: &wire::BackupStatusRequest,
    cluster: &str,
    now: i64,
) -> wire::BackupStatus {
    let setting = records::get::<Setting>(view, ONLY);
    let namespace = Some(asked.namespace.as_str()).filter(|it| !it.is_empty());
    let claims = view.list(PersistentVolumeClaim::RESOURCE, namespace);
    let last = records::backups(view).pop();
    let newest = last.as_ref().map(|(id, _)| id.clone()).unwrap_or_default();
    wire::BackupStatus {
        target: setting.as_ref().map(info),
        last: last.map(|(id, backup)| catalog::summary(&id, &backup, cluster)),
        problems: (setting.iter())
            .flat_map(|setting| problems(view, setting, cluster, now))
            .collect(),
        claims: claims.filter_map(|it| claim(view, it, &newest)).collect(),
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
) -> Vec<wire::BackupProblem> {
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
    let has_made_one = (state.backup.last.as_ref()).is_some_and(|run| run.error.is_empty());
    if let Some(run) = state.backup.last.filter(|run| !run.error.is_empty()) {
        let summary = format!("failed {} ago: {}.", human(now - run.started), run.error);
        found.push(problem(summary, "pontoon backup now --wait"));
    }
    let newest = records::backups(view).pop().map(|(_, backup)| backup.time);
    let every = i64::try_from(setting.every_seconds).unwrap_or(i64::MAX / 4);
    if has_made_one && newest.is_none() {
        let summary = "is missing: all backups were removed.".to_owned();
        found.push(problem(summary, "pontoon backup now --wait"));
    } else if now - newest.unwrap_or(0).max(setting.since) > 2 * every + LATE_SLACK_SECONDS {
        let last = newest.map_or("none has finished".into(), |time| {
            format!("the last one is {} old", human(now - time))
        });
        let summary = format!("is late: one is due every {}, and {last}.", human(every));
        found.push(problem(summary, "pontoon backup now --wait"));
    }
    let checked = state.check.last.map(|run| run.error).unwrap_or_default();
    if !checked.is_empty() {
        let summary = format!("did not pass its last check: {checked}.");
        found.push(problem(summary, "pontoon backup check"));
    }
    if !state.thinning_error.is_empty() {
        let summary = format!("cannot remove old backups: {}.", state.thinning_error);
        found.push(problem(summary, ""));
    }
    found
}

/// `newest` is the id of the newest backup.
fn claim(view: &View, object: &Object, newest: &str) -> Option<wire::ClaimBackup> {
    let (path, uid) = (object.key.path(), &*object.meta.uid);
    let restore = records::get::<Restore>(view, &path).filter(|it| it.claim_uid == uid);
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
    let mut series: Series = records::get(view, &path).unwrap_or_default();
    let last = series.entries.last().filter(|it| it.claim_uid == uid);
    if let Some(Err(Outcome::NotCovered(why))) = subject.map(|it| it.place) {
        status.is_covered = false;
        status.notes.push(format!("Backups do not copy it: {why}."));
    } else if let Some(Outcome::Failed(why)) = last.map(|it| &it.outcome) {
        let summary = format!("was not copied by the last backup: {why}.");
        status.problem = Some(problem(summary, "pontoon backup now --wait"));
    }
    // A restore finds a copy through its own backup or a later one.
    series.entries.retain(|it| *it.backup <= *newest);
    match series.newest_copy(uid) {
        Some((backup, copy)) => {
            let notes = &mut status.notes;
            notes.push(format!("Its newest copy is from backup {backup}."));
            let remarks = [
                ("That copy is not of one moment", &copy.not_at_one_moment),
                ("Its node warned", &copy.warning),
            ];
            let remarks = remarks.iter().filter(|(_, text)| !text.is_empty());
            notes.extend(remarks.map(|(what, text)| format!("{what}: {text}.")));
        }
        None if status.is_covered && restore.is_none() => {
            status.notes.push("No backup has a copy of it.".into());
        }
        None => {}
    }
    if !series.damage.is_empty() {
        let summary = format!("has damaged backups: {}.", series.damage);
        status.problem = Some(problem(summary, "pontoon backup check"));
    }
    if let Some(restore) = restore {
        add_restore(&mut status, &restore);
    }
    Some(status)
}

fn add_restore(status: &mut wire::ClaimBackup, restore: &Restore) {
    let from = format!("restored from backup {}", restore.source.backup);
    let follow = format!("pontoon restore -n {}", status.namespace);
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
