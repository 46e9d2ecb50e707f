//! What the store holds about backups. Times are seconds since 1970. Records with keys have no
//! `Debug`, so that no log shows them.

use crate::retention::Retention;
use pontoon_objects::Draft;
use pontoon_repository::Target;
use pontoon_state::records::Record;
use pontoon_state::{View, Write};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(crate) use pontoon_objects::internal::operation::{
    Method, Operation as Restore, PathOrder, Purpose, Source, Stage, VolumeCopy, require,
};

/// The name of the only [`Setting`] and the only [`State`].
pub(crate) const ONLY: &str = "target";

/// Where backups go, and when.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Setting {
    pub(crate) target: Target,
    pub(crate) passphrase: String,
    /// Of the repository of the objects.
    pub(crate) master_key: String,
    pub(crate) every_seconds: u64,
    pub(crate) keep: Retention,
    /// The cluster that may write to the target. A restored cluster has another id.
    pub(crate) cluster: String,
    /// Rises each time a cluster takes the target. Snapshots carry it.
    pub(crate) epoch: u64,
    pub(crate) since: i64,
    /// Set until the other records describe this target.
    pub(crate) is_importing: bool,
}

/// What the leader does, and how it ended the last time.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct State {
    pub(crate) backup: Task,
    pub(crate) check: Task,
    /// The share of the data that the next requested check reads.
    pub(crate) check_percent: u8,
    /// Whether the next check frees room at once.
    pub(crate) must_free: bool,
    /// When the last scheduled check, which also prunes, began.
    pub(crate) pruned: i64,
    pub(crate) must_thin: bool,
    pub(crate) thinning_error: String,
    /// What is wrong with the repository of the objects.
    pub(crate) damage: String,
    /// Shows which of its key files the passphrase has opened.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) key_proof: String,
    /// The incomplete rounds that somebody has asked for, with the requests that each serves.
    pub(crate) awaited: BTreeMap<String, u64>,
    /// Unset after a leader of 0.2.0.
    pub(crate) verdict: Option<Verdict>,
    /// Volumes whose last attempt had failed when the last run ended.
    pub(crate) failing_volumes: u32,
    /// The names of some such images.
    pub(crate) failing_images: Vec<String>,
}

/// The answer to the requests for a backup that were served last.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Verdict {
    pub(crate) backup: String,
    pub(crate) error: String,
    pub(crate) failed_volumes: u32,
}

/// Work that is scheduled, and that people can ask for.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Task {
    /// Counts requests. A run serves those that came before it began.
    pub(crate) requested: u64,
    pub(crate) served: u64,
    pub(crate) running: Option<Run>,
    pub(crate) last: Option<Run>,
    /// The error of the target, while the leader waits for it to work again.
    pub(crate) target_error: String,
}

/// One run of a [`Task`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Run {
    pub(crate) id: String,
    pub(crate) serves: u64,
    pub(crate) started: i64,
    pub(crate) done: u64,
    pub(crate) total: u64,
    pub(crate) error: String,
    /// Of a check: the share of the data, whether it prunes, and the last claim that it looked at.
    pub(crate) percent: u8,
    pub(crate) prunes: bool,
    pub(crate) cursor: Option<String>,
    /// Its prunes delete at once.
    pub(crate) frees: bool,
    /// Why they could not. A lock fails the request, but is no problem of the cluster.
    pub(crate) locked: Option<String>,
    /// A prune has begun, and is not known to have ended.
    pub(crate) is_pruning: bool,
    /// Of a check: the series whose repository it has, and those that had a job at their turn.
    pub(crate) current: Option<String>,
    pub(crate) deferred: Vec<String>,
    /// Of a follow-up: the first backup of its round. `started` is that backup's.
    pub(crate) completes: String,
    /// Of a backup: since when it takes results, and whether it has one that is worth storing.
    pub(crate) opened: i64,
    pub(crate) has_news: bool,
    /// Counts the groups that got jobs. So a write that depends on the state has seen every job.
    pub(crate) groups: u64,
    /// It takes no more results, so any leader's archive of it has the same copies.
    pub(crate) is_sealed: bool,
    pub(crate) is_cancelled: bool,
}

/// A backup whose objects are in the target. Its name is its id; later ones sort last.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Backup {
    pub(crate) time: i64,
    pub(crate) snapshot: String,
    pub(crate) cluster: String,
    pub(crate) bytes: u64,
    pub(crate) added_bytes: u64,
    pub(crate) copied: u32,
    pub(crate) not_at_one_moment: u32,
    pub(crate) failed: u32,
    pub(crate) not_covered: u32,
    pub(crate) pending: u32,
    /// The longest of its copies.
    pub(crate) pause_micros: u64,
    /// As in [`Run`].
    pub(crate) completes: String,
    /// Its snapshots are being removed.
    pub(crate) is_removed: bool,
}

/// What each backup has of one claim. Its name is `NAMESPACE/CLAIM`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Series {
    /// Empty while the claim has no repository.
    pub(crate) master_key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) host_path: Option<HostPath>,
    /// The oldest first.
    pub(crate) entries: Vec<Entry>,
    pub(crate) damage: String,
    /// As in [`State`].
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) key_proof: String,
    /// The repository is being emptied, and must not get a snapshot.
    pub(crate) is_removed: bool,
    /// How many attempts in a row have failed, and when the last one ended.
    pub(crate) failures: u32,
    pub(crate) ended: i64,
    /// Of an image: one of its names.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) image: String,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Entry {
    pub(crate) backup: String,
    pub(crate) claim_uid: String,
    pub(crate) outcome: Outcome,
    #[serde(default)]
    pub(crate) origin: Origin,
}

/// A directory of a node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct HostPath {
    pub(crate) node: String,
    pub(crate) path: String,
    /// `KIND/NAME` of a workload that includes it.
    pub(crate) workload: String,
}

/// Where the outcome of an entry comes from.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Origin {
    /// An attempt of the entry's round.
    #[default]
    Own,
    /// An attempt that began in this earlier round.
    Late(String),
    /// It repeats an earlier entry of its round.
    Carried,
    /// There is none yet. The entry says `Failed`, which 0.2.0 can read.
    Pending,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Outcome {
    Copied(VolumeCopy),
    Failed(String),
    NotCovered(String),
}

/// What a node is to do. The topic `backups` of the API server reads `node` and `result`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Job {
    pub(crate) node: String,
    pub(crate) volume: String,
    /// Instead of a volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) host_path: Option<PathOrder>,
    /// `NAMESPACE/CLAIM`.
    pub(crate) claim: String,
    pub(crate) claim_uid: String,
    /// The [`Series`] whose repository the node may use.
    pub(crate) series: String,
    pub(crate) master_key: String,
    /// Unset for a backup.
    pub(crate) fill: Option<Fill>,
    pub(crate) is_begun: bool,
    pub(crate) done_bytes: u64,
    pub(crate) total_bytes: u64,
    pub(crate) reported: i64,
    pub(crate) result: Option<JobResult>,
    /// Of a backup: the round that started it. Empty from a leader of 0.2.0.
    pub(crate) round: String,
    /// As in `BackupJob`.
    pub(crate) group: Vec<String>,
    /// Instead of `result`, which would take a member from the topic before the rest of its group.
    pub(crate) member_result: Option<JobResult>,
    /// As in `BackupJobReport`.
    pub(crate) target_error: String,
    pub(crate) is_in_hook: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Fill {
    pub(crate) snapshot: String,
    pub(crate) bytes: u64,
    pub(crate) enforce_size: bool,
    /// As in `RestoreOrder`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) replaces: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct JobResult {
    pub(crate) error: String,
    /// Whether the error is damage to the repository. An older leader ignores it, and reads the text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) is_damaged: Option<bool>,
    pub(crate) snapshot: String,
    pub(crate) not_at_one_moment: String,
    pub(crate) warning: String,
    pub(crate) directory: String,
    pub(crate) capture: String,
    pub(crate) is_not_directory: bool,
    pub(crate) pause_micros: u64,
}

macro_rules! records {
    ($($record:ident $resource:literal $kind:literal,)*) => {
        $(impl Record for $record {
            const RESOURCE: &'static str = $resource;
            const KIND: &'static str = $kind;
        })*
        /// The resources of all records of this crate.
        pub(crate) const RESOURCES: &[&str] = &[Restore::RESOURCE, $($resource),*];
    };
}

records! {
    Setting "backuptargets.pontoon" "BackupTarget",
    State "backupstates.pontoon" "BackupState",
    Backup "backups.pontoon" "Backup",
    Series "backupseries.pontoon" "BackupSeries",
    Job "backupjobs.pontoon" "BackupJob",
}

impl State {
    /// The series whose repository a check has to itself. Empty for that of the objects.
    pub(crate) fn checked(&self) -> Option<&str> {
        self.check.running.as_ref()?.current.as_deref()
    }

    pub(crate) fn is_checking_objects(&self) -> bool {
        self.checked() == Some("")
    }
}

impl Job {
    pub(crate) fn reported_result(&self) -> Option<&JobResult> {
        self.result.as_ref().or(self.member_result.as_ref())
    }
}

impl Entry {
    pub(crate) const fn copy(&self) -> Option<&VolumeCopy> {
        match &self.outcome {
            Outcome::Copied(copy) => Some(copy),
            _ => None,
        }
    }
}

impl Series {
    pub(crate) fn entry(&self, backup: &str) -> Option<&Entry> {
        self.entries.iter().rfind(|entry| entry.backup == backup)
    }

    /// Another master key means that somebody has removed the repository, with all its copies.
    pub(crate) fn set_repository(&mut self, master_key: &str) {
        if self.master_key != master_key {
            for entry in self.entries.iter_mut().filter(|it| it.copy().is_some()) {
                entry.outcome = Outcome::Failed("its repository was removed".into());
            }
            self.damage.clear();
        }
        (self.master_key, self.is_removed) = (master_key.to_owned(), false);
    }
}

impl Backup {
    pub(crate) fn count(&mut self, entry: &Entry) {
        match &entry.outcome {
            _ if entry.claim_uid == crate::images::UID => {}
            _ if entry.origin == Origin::Pending => self.pending += 1,
            Outcome::Copied(copy) => {
                self.copied += 1;
                self.not_at_one_moment += u32::from(!copy.not_at_one_moment.is_empty());
                self.bytes = self.bytes.saturating_add(copy.bytes);
                self.added_bytes = self.added_bytes.saturating_add(copy.added_bytes);
                self.pause_micros = self.pause_micros.max(copy.pause_micros);
            }
            Outcome::Failed(_) => self.failed += 1,
            Outcome::NotCovered(_) => self.not_covered += 1,
        }
    }
}

pub(crate) fn get<R: Record>(view: &View, name: &str) -> Option<R> {
    R::find(view, name).map(|(record, _)| record)
}

pub(crate) fn state(view: &View) -> State {
    get(view, ONLY).unwrap_or_default()
}

/// The backups that can be restored, the oldest first.
pub(crate) fn backups(view: &View) -> Vec<(String, Backup)> {
    let all = Backup::all(view);
    all.filter(|(_, backup)| !backup.is_removed).collect()
}

/// The operations whose data comes from a backup, until it has come.
pub(crate) fn restores(view: &View) -> impl Iterator<Item = (String, Restore)> {
    Restore::all(view).filter(|(_, it)| it.is_restore() && it.stage != Stage::Done)
}

/// One of those.
pub(crate) fn restore(view: &View, path: &str) -> Option<Restore> {
    get(view, path).filter(|it: &Restore| it.is_restore() && it.stage != Stage::Done)
}

pub(crate) fn put<R: Record>(draft: &mut Draft<'_>, name: &str, record: &R) {
    let key = R::key(name);
    require(draft, &key);
    let write = Write::Put(key, record.encoded(name));
    draft.transaction.writes.push(write);
}

/// Changes a record, or its default if there is none.
pub(crate) fn change<R: Record + Default, T>(
    draft: &mut Draft<'_>,
    name: &str,
    change: impl FnOnce(&mut R) -> T,
) -> T {
    let mut record: R = get(draft.view, name).unwrap_or_default();
    let result = change(&mut record);
    put(draft, name, &record);
    result
}

pub(crate) fn remove<R: Record>(draft: &mut Draft<'_>, name: &str) {
    draft.transaction.writes.push(Write::Delete(R::key(name)));
}
