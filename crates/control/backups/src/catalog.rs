//! The layout of a target, and what can be read from it without the cluster that wrote it.
//! Whatever reads the target blocks.

use crate::images;
use crate::records::{Backup, Entry, Origin, Outcome, Series, Setting};
use crate::repositories::Snapshot;
use crate::{Error, claims, retention};
use jiff::{Timestamp, civil::DateTime, tz::TimeZone};
use pontoon_archive::Reader;
use pontoon_repository::{FileKind, Repository, Target};
use pontoon_state::records::Record;
use pontoon_state::{Key, Meta, Object, View};
use pontoon_wire::internal::pontoon::v1::{BackupSummary, VolumeBackup};
use std::collections::BTreeMap;
use std::io::{BufReader, Read};

/// The repository of the objects.
pub(crate) const OBJECTS: &str = "cluster";
/// The only file in each of its snapshots.
pub(crate) const ARCHIVE: &str = "cluster.backup";

/// The records that describe a target.
#[derive(Default)]
pub(crate) struct Catalog {
    pub(crate) backups: BTreeMap<String, Backup>,
    pub(crate) series: BTreeMap<String, Series>,
}

/// The repository of the claim `NAMESPACE/CLAIM`.
pub(crate) fn repository_of(path: &str) -> String {
    if let Some(name) = images::repository_of(path) {
        return name;
    }
    match crate::host_paths::name_of(path) {
        Some(name) => format!("hostpaths/{}/{name}", claims::split(path).0),
        None => format!("volumes/{path}"),
    }
}

pub(crate) fn open(target: &Target, name: &str, master_key: &str) -> Result<Repository, Error> {
    let store = target.store(name)?;
    Ok(Repository::open_with_master_key(
        store,
        master_key.as_bytes(),
    )?)
}

pub(crate) fn snapshots(of: &Repository) -> Result<Vec<Snapshot>, pontoon_repository::Error> {
    Ok(of.snapshots()?.into_iter().map(Snapshot::from).collect())
}

pub(crate) fn master_key(repository: &Repository) -> String {
    String::from_utf8_lossy(&repository.master_key()).into_owned()
}

/// The tags of a snapshot of the objects.
pub(crate) fn tags(setting: &Setting, backup: &str) -> Vec<String> {
    vec![
        format!("backup={backup}"),
        format!("cluster={}", setting.cluster),
        format!("epoch={}", setting.epoch),
    ]
}

/// The value of the tag `NAME=VALUE`, or nothing.
pub(crate) fn tag<'a>(snapshot: &'a Snapshot, name: &str) -> &'a str {
    let mut tags = snapshot.tags.iter();
    tags.find_map(|tag| tag.strip_prefix(name)?.strip_prefix('='))
        .unwrap_or_default()
}

pub(crate) fn epoch(snapshot: &Snapshot) -> u64 {
    tag(snapshot, "epoch").parse().unwrap_or(0)
}

/// Another cluster that has written to the target in this epoch or a later one.
pub(crate) fn rival<'a>(snapshots: &'a [Snapshot], cluster: &str, since: u64) -> Option<&'a str> {
    let later = snapshots.iter().filter(|it| epoch(it) >= since);
    later
        .map(|it| tag(it, "cluster"))
        .rfind(|other| !other.is_empty() && *other != cluster)
}

/// The record of a backup, without its volumes.
pub(crate) fn backup_of(snapshot: &Snapshot) -> Backup {
    Backup {
        time: snapshot.time,
        snapshot: snapshot.id.clone(),
        cluster: tag(snapshot, "cluster").to_owned(),
        completes: tag(snapshot, "completes").to_owned(),
        bytes: snapshot.bytes,
        added_bytes: snapshot.added_bytes,
        ..Backup::default()
    }
}

pub(crate) fn summary(id: &str, backup: &Backup, cluster: &str) -> BackupSummary {
    BackupSummary {
        id: id.to_owned(),
        time: backup.time,
        bytes: backup.bytes,
        added_bytes: backup.added_bytes,
        copied: backup.copied,
        not_at_one_moment: backup.not_at_one_moment,
        failed: backup.failed,
        not_covered: backup.not_covered,
        is_inherited: backup.cluster != cluster,
        pending: backup.pending,
        completes: backup.completes.clone(),
    }
}

/// Counts as failed the copies that have gone with their repository since their backup was made.
pub(crate) fn recount(view: &View, backups: &mut [(String, Backup)]) {
    let mut present = BTreeMap::<String, Backup>::new();
    for entry in Series::all(view).flat_map(|(_, it)| it.entries) {
        present
            .entry(entry.backup.clone())
            .or_default()
            .count(&entry);
    }
    for (id, backup) in backups {
        if let Some(now) = present
            .get(id.as_str())
            .filter(|it| it.failed > backup.failed)
        {
            (backup.copied, backup.failed) = (now.copied, now.failed);
            backup.not_at_one_moment = now.not_at_one_moment;
        }
    }
}

/// What a backup has of a claim, if it knew the claim.
pub(crate) fn volume(path: &str, series: &Series, backup: &str) -> Option<VolumeBackup> {
    let entry = series.entry(backup).filter(|_| !images::is_image(path))?;
    let (result, detail) = match &entry.outcome {
        Outcome::Copied(copy) if copy.not_at_one_moment.is_empty() && !series.damage.is_empty() => {
            (
                "copied",
                "its repository is damaged, so it may not restore".to_owned(),
            )
        }
        Outcome::Copied(copy) if copy.not_at_one_moment.is_empty() => {
            ("copied", copy.warning.clone())
        }
        Outcome::Copied(copy) => (
            "not at one moment",
            with_fallback(&copy.not_at_one_moment, series, entry),
        ),
        Outcome::NotCovered(why) => ("not covered", why.clone()),
        Outcome::Failed(why) if entry.origin == Origin::Pending => {
            ("pending", with_fallback(why, series, entry))
        }
        Outcome::Failed(why) => ("failed", with_fallback(why, series, entry)),
    };
    let detail = match &series.host_path {
        Some(place) if detail.is_empty() => place.to_string(),
        Some(place) => format!("{place}: {detail}"),
        None => detail,
    };
    let (copy, (namespace, claim)) = (
        entry.copy().cloned().unwrap_or_default(),
        claims::split(path),
    );
    Some(VolumeBackup {
        namespace: namespace.to_owned(),
        claim: claim.to_owned(),
        result: result.to_owned(),
        detail,
        snapshot: copy.snapshot,
        bytes: copy.bytes,
        added_bytes: copy.added_bytes,
        pause_micros: copy.pause_micros,
    })
}

/// Adds what a restore takes instead of an entry that has no good copy.
fn with_fallback(why: &str, series: &Series, entry: &Entry) -> String {
    let mut earlier = series.clone();
    earlier.entries.retain(|it| it.backup < entry.backup);
    match earlier.newest_copy(&entry.claim_uid) {
        Some(_) if !series.damage.is_empty() => format!("{why}; earlier copies may be damaged"),
        Some((id, copy)) if copy.not_at_one_moment.is_empty() => {
            format!("{why}; a restore takes the copy of {id}")
        }
        Some(_) => format!("{why}; no earlier copy is crash-consistent"),
        None => format!("{why}; there is no earlier copy"),
    }
}

/// The backup that a user names: by id, as `latest`, or by a time, which means the last one until
/// then. `backups` has the oldest first.
pub(crate) fn choose(
    mut backups: Vec<(String, Backup)>,
    name: &str,
) -> Result<(String, Backup), Error> {
    let Some((oldest, _)) = backups.first().cloned() else {
        return Err(Error::Refused("the target has no backup yet".into()));
    };
    let in_utc = || {
        Some(
            name.parse::<DateTime>()
                .ok()?
                .to_zoned(TimeZone::UTC)
                .ok()?
                .timestamp(),
        )
    };
    // An id with few seconds would also pass as a date and an offset.
    let is_id = name.len() == oldest.len() && name.find('-') == oldest.find('-');
    let time = name.parse::<Timestamp>().ok().or_else(in_utc);
    match time.filter(|_| !is_id) {
        _ if matches!(name, "" | "latest") => {}
        Some(time) => backups.retain(|(_, backup)| backup.time <= time.as_second()),
        None if backups.iter().any(|(id, _)| id == name) => backups.retain(|(id, _)| id == name),
        // Retention removes a follow-up when a later one of its round has all its copies.
        None => {
            let replaces = |id: &str, it: &Backup| {
                !it.completes.is_empty() && *it.completes < *name && name < id
            };
            backups.retain(|(id, it)| is_id && replaces(id, it));
            backups.truncate(1);
        }
    }
    backups.pop().ok_or_else(|| {
        Error::Refused(format!(
            "there is no backup for {name:?}: give an id, `latest`, or a time such as \
             2026-05-01T14:00:00Z. The oldest backup is {oldest}"
        ))
    })
}

/// Gives the objects of a backup that `wants` chooses. It fails unless the whole archive is sound.
pub(crate) fn read_objects(
    repository: &Repository,
    (id, snapshot): (&str, &str),
    wants: impl Fn(&pontoon_archive::Object) -> bool,
) -> Result<Vec<Object>, Error> {
    let file = repository.read_file(snapshot, ARCHIVE);
    objects_in(file.map_err(|error| unreadable(id, error))?, id, wants)
}

pub(crate) fn objects_in(
    archive: impl Read,
    id: &str,
    wants: impl Fn(&pontoon_archive::Object) -> bool,
) -> Result<Vec<Object>, Error> {
    let archive = Reader::open(BufReader::new(archive), None);
    let mut archive = archive.map_err(|error| unreadable(id, error))?;
    let mut objects = Vec::new();
    while let Some(found) = archive.next_object().map_err(|it| unreadable(id, it))? {
        if wants(&found) {
            objects.push(Object {
                key: Key::new(&found.resource, &found.namespace, &found.name),
                revision: pontoon_api::Revision(found.revision),
                meta: Meta::read(&found.resource, &found.json).map_err(|it| unreadable(id, it))?,
                // A slice would keep its whole frame in memory.
                json: found.json.to_vec().into(),
            });
        }
    }
    Ok(objects)
}

pub(crate) fn unreadable(id: &str, error: impl std::fmt::Display) -> Error {
    Error::Refused(format!(
        "backup {id} cannot be read: {error}. --backup names another one"
    ))
}

/// Drops the copies that the target lacks, if a later one is there that is not crash-consistent.
/// Retention of 0.2.0 removed those, but its archives name them and a restore would prefer them.
/// Tells whether it has dropped any.
pub(crate) fn drop_removed_copies(
    target: &Target,
    path: &str,
    series: &mut Series,
) -> Result<bool, Error> {
    let is_torn = |it: &Entry| it.copy().is_some() && it.outcome.is_failure();
    if !series.entries.iter().any(is_torn) {
        return Ok(false);
    }
    let Some(files) = snapshot_files(target, path)? else {
        return Ok(false);
    };
    let is_gone = |it: &Entry| {
        it.copy()
            .is_some_and(|it| !files.contains_key(&it.snapshot))
    };
    let torn = series
        .entries
        .iter()
        .rfind(|it| is_torn(it) && !is_gone(it));
    let until = torn.map(|it| it.backup.clone()).unwrap_or_default();
    let before = series.entries.len();
    series
        .entries
        .retain(|it| it.backup >= until || !is_gone(it));
    Ok(series.entries.len() < before)
}

/// `None` if this repository cannot be listed.
fn snapshot_files(target: &Target, path: &str) -> Result<Option<BTreeMap<String, u64>>, Error> {
    let listed = target.store(&repository_of(path))?.list(FileKind::Snapshot);
    match listed.map_err(Error::from) {
        Err(error) if !error.is_general() => Ok(None),
        listed => Ok(Some(listed?.into_iter().collect())),
    }
}

impl Catalog {
    /// Drops the copies that retention removed after the newest archive had named them. A lost copy
    /// that a backup relies on stays, so that a check reports it.
    pub(crate) fn drop_expired_copies(&mut self, target: &Target) -> Result<(), Error> {
        let backups = &self.backups;
        for (path, series) in &mut self.series {
            let kept = retention::kept_entries(series, |id| backups.contains_key(id), false);
            if kept.len() < series.entries.len()
                && let Some(files) = snapshot_files(target, path)?
            {
                series.entries.retain(|entry| {
                    entry
                        .copy()
                        .is_none_or(|it| files.contains_key(&it.snapshot))
                        || kept.contains(entry)
                });
            }
        }
        Ok(())
    }

    /// Takes the backups from the snapshots of the objects, and the series from the newest backup
    /// that can be read.
    pub(crate) fn read(repository: &Repository, snapshots: &[Snapshot]) -> Result<Self, Error> {
        let ours = snapshots.iter().filter(|it| !tag(it, "backup").is_empty());
        let ours = ours.map(|it| (tag(it, "backup").to_owned(), backup_of(it)));
        let mut catalog = Self {
            backups: ours.collect(),
            series: BTreeMap::new(),
        };
        let mut objects = Ok(Vec::new());
        for (id, backup) in catalog.backups.iter().rev() {
            objects = read_objects(repository, (id, &backup.snapshot), |it| {
                it.resource == Series::RESOURCE
            });
            match &objects {
                Ok(_) => break,
                Err(error) => tracing::warn!(%error, "an earlier backup is tried"),
            }
        }
        for object in objects? {
            let Some(series) = Series::read(&object) else {
                continue;
            };
            for entry in &series.entries {
                if let Some(backup) = catalog.backups.get_mut(&entry.backup) {
                    backup.count(entry);
                }
            }
            catalog.series.insert(object.key.name.to_string(), series);
        }
        Ok(catalog)
    }

    /// All records, as the store takes them.
    pub(crate) fn puts(&self) -> Vec<pontoon_state::Write> {
        fn puts<R: Record>(
            all: &BTreeMap<String, R>,
        ) -> impl Iterator<Item = pontoon_state::Write> {
            (all.iter()).map(|(name, it)| pontoon_state::Write::Put(R::key(name), it.encoded(name)))
        }
        puts(&self.backups).chain(puts(&self.series)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follow_up_that_was_removed_means_the_one_that_took_its_place() {
        let all =
            ["20270115-080000", "20270115-080500"].map(|it| (it.to_owned(), Backup::default()));
        let mut all = Vec::from(all);
        assert!(choose(all.clone(), "20270115-080200").is_err());
        all[1].1.completes = "20270115-080000".into();
        assert_eq!(
            choose(all, "20270115-080200")
                .ok()
                .map(|it| it.0)
                .as_deref(),
            Some("20270115-080500")
        );
    }

    #[test]
    fn a_backup_is_named_by_id_or_by_a_time_after_it() {
        let backup = |id: &str, time| {
            let backup = Backup {
                time,
                ..Backup::default()
            };
            (id.to_owned(), backup)
        };
        let all = vec![
            backup("20270115-080000", 1_800_000_000),
            backup("20270115-090000", 1_800_003_600),
        ];
        let chosen = |name| choose(all.clone(), name).ok().map(|(id, _)| id);
        for name in [
            "20270115-080000",
            "2027-01-15 08:59",
            "2027-01-15T09:30+01:00",
        ] {
            assert_eq!(chosen(name).as_deref(), Some("20270115-080000"), "{name}");
        }
        for name in ["", "latest", "2027-01-16"] {
            assert_eq!(chosen(name).as_deref(), Some("20270115-090000"), "{name}");
        }
        for name in ["20270116-080000", "2027-01-15T07:59:59Z", "yesterday"] {
            assert_eq!(chosen(name), None, "{name}");
        }
    }
}
