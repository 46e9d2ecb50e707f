//! Backs a group of directories up as they were at one instant, in the best way that the node has
//! (ADR 27). It stores them one after the other, so a group takes the processors of one job.

use super::capture::{Attempts, Capture};
use super::error::{Inconsistency, JobError};
use super::source::settle;
use super::threads::gently;
use crate::limits::{
    BACKUP_ROUNDS_COUNT, BACKUP_SMALL_CHANGE_BYTES, BACKUP_SMALL_CHANGE_FILES_COUNT, PAUSE_RECOVERY,
};
use jiff::Timestamp;
use pontoon_repository::internal::{Cutoff, StageError, StagedBackup};
use pontoon_repository::limits::MOMENT_ENTRIES_COUNT;
use pontoon_repository::{Changes, Error, NewSnapshot, Progress, Repository, Snapshot};
use pontoon_world::World;
use std::path::Path;
use std::time::Duration;

/// The tag of a snapshot whose files were read while they changed.
const NOT_AT_ONE_MOMENT: &str = "not-at-one-moment";

/// What the pods do around the capture.
pub(super) trait Hooks {
    /// Whether anything ran.
    fn before(&mut self) -> Result<bool, JobError>;
    /// It does nothing the second time. After a failure, the owner of the hooks calls it.
    fn after(&mut self);
}

pub(super) struct Backup<'a> {
    pub(super) capture: Capture<'a>,
    /// One for each source.
    pub(super) destinations: &'a [Destination],
    pub(super) world: &'a World,
    pub(super) host: &'a str,
}

pub(super) struct Destination {
    pub(super) repository: Repository,
    pub(super) progress: Progress,
    pub(super) tags: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Outcome {
    /// One for each source.
    pub(super) snapshots: Vec<Snapshot>,
    pub(super) inconsistency: Option<Inconsistency>,
    pub(super) longest_pause: Duration,
}

impl Backup<'_> {
    pub(super) fn run(&self, hooks: &mut dyn Hooks) -> Result<Outcome, JobError> {
        if let [source] = self.capture.sources
            && source.is_subvolume
            && let Some(snapshot) = self.by_btrfs(&source.data, hooks)?
        {
            return Ok(Outcome {
                snapshots: vec![snapshot],
                inconsistency: None,
                longest_pause: Duration::ZERO,
            });
        }
        let mut backups = each(self.capture.sources, |member, it| {
            self.begin(member, &it.data)
        })?;
        let entries = self.catch_up(&mut backups)?;
        // A command may have written much, such as a dump.
        if hooks.before()? {
            self.catch_up(&mut backups)?;
        }
        let mut attempts = Attempts::default();
        let failure = match entries > MOMENT_ENTRIES_COUNT as u64 {
            true => Some(StageError::TooManyFiles.into()),
            false => self.try_captures(&mut backups, &mut attempts)?,
        };
        let inconsistency = match failure {
            Some(why) => (!self.store_live(&mut backups)?).then_some(why),
            None => {
                let time = self.world.now();
                hooks.after();
                each(&mut backups, |member, it| {
                    it.store_staged(&self.new_snapshot(member, time))
                })?;
                None
            }
        };
        hooks.after();
        Ok(Outcome {
            snapshots: each(backups, |_, it| it.publish())?,
            inconsistency,
            longest_pause: attempts.longest_pause,
        })
    }

    /// `None` if btrfs gives no whole snapshot.
    fn by_btrfs(&self, data: &Path, hooks: &mut dyn Hooks) -> Result<Option<Snapshot>, JobError> {
        hooks.before()?;
        // The snapshot can have half of a write that has set the file's times. The walk of the copy
        // cannot wait for that write, so only old files count as settled.
        let cutoff = self.settle()?.remove(0).without_waiting();
        let new = self.new_snapshot(0, self.world.now());
        let made = self.capture.scratch.snapshot(data);
        hooks.after();
        let outcome = made
            .map_err(|it| Error::Files(it.to_string()))
            .and_then(|copy| {
                gently(|| {
                    let mut backup = self.begin(0, &copy)?;
                    backup.changes()?;
                    backup.store_live(&cutoff, &new)?;
                    backup.publish()
                })
            });
        match outcome {
            Err(Error::Files(error)) => {
                tracing::warn!(error, "a volume is backed up without a snapshot of btrfs");
                Ok(None)
            }
            outcome => Ok(Some(outcome?)),
        }
    }

    /// Stores files while the pods write, until the rest is small or stops shrinking. Gives the
    /// number of entries of the largest directory.
    fn catch_up(&self, backups: &mut [StagedBackup]) -> Result<u64, JobError> {
        let mut changes = total_changes(backups)?;
        for _ in 0..BACKUP_ROUNDS_COUNT {
            if changes.bytes <= BACKUP_SMALL_CHANGE_BYTES
                && changes.files <= BACKUP_SMALL_CHANGE_FILES_COUNT
            {
                break;
            }
            let (before, cutoffs) = (changes, self.settle()?);
            each(&mut *backups, |member, it| {
                it.store_settled(&cutoffs[member])
            })?;
            changes = total_changes(backups)?;
            if changes.bytes >= before.bytes / 2 && changes.files >= before.files / 2 {
                break;
            }
        }
        Ok(changes.entries)
    }

    /// Gives the reason if no attempt has succeeded.
    fn try_captures(
        &self,
        backups: &mut [StagedBackup],
        attempts: &mut Attempts,
    ) -> Result<Option<Inconsistency>, JobError> {
        let mut failure = None;
        for round in 0..BACKUP_ROUNDS_COUNT {
            if !attempts.longest_pause.is_zero() {
                std::thread::sleep(PAUSE_RECOVERY);
            }
            if round > 0 {
                self.catch_up(backups)?;
            }
            failure = self.capture.attempt(backups, attempts).err();
            match &failure {
                _ if self.capture.progress.is_cancelled() => return Err(Error::Cancelled.into()),
                Some(why) => tracing::info!(%why, round, "a capture of volumes has failed"),
                None => break,
            }
        }
        Ok(failure)
    }

    /// Stores the files as they are, and tells whether none has changed meanwhile. So an idle group
    /// is crash-consistent without staging space, and with any number of files.
    fn store_live(&self, backups: &mut [StagedBackup]) -> Result<bool, JobError> {
        backups.iter_mut().for_each(StagedBackup::unstage);
        let (cutoffs, time) = (self.settle()?, self.world.now());
        let is_idle = |backups: &mut [StagedBackup]| {
            let settled = each(backups, |member, it| it.is_settled(&cutoffs[member]));
            settled.map(|all| !all.contains(&false))
        };
        let store = |backups: &mut [StagedBackup], tag: Option<&str>| {
            each(backups, |member, it| {
                let mut new = self.new_snapshot(member, time);
                new.tags.extend(tag.map(str::to_owned));
                it.store_live(&cutoffs[member], &new)
            })
        };
        if is_idle(backups)? {
            store(backups, None)?;
            if is_idle(backups)? {
                return Ok(true);
            }
        }
        store(backups, Some(NOT_AT_ONE_MOMENT)).map(|_| false)
    }

    fn begin(&self, member: usize, data: &Path) -> Result<StagedBackup, Error> {
        let to = &self.destinations[member];
        to.repository
            .begin_backup(data, &to.progress)
            .map(StagedBackup::new)
    }

    fn settle(&self) -> Result<Vec<Cutoff>, JobError> {
        Ok(gently(|| settle(self.capture.pods, self.capture.sources))?)
    }

    fn new_snapshot(&self, member: usize, time: Timestamp) -> NewSnapshot {
        NewSnapshot::new(time, self.host, self.destinations[member].tags.clone())
    }
}

fn total_changes(backups: &mut [StagedBackup]) -> Result<Changes, JobError> {
    let mut total = Changes::default();
    for changes in each(backups, |_, it| it.changes())? {
        total.bytes = total.bytes.saturating_add(changes.bytes);
        total.files += changes.files;
        total.entries = total.entries.max(changes.entries);
    }
    Ok(total)
}

/// Takes a step for each member, with a low priority, until one fails.
fn each<I: IntoIterator + Send, T: Send>(
    members: I,
    step: impl Fn(usize, I::Item) -> Result<T, Error> + Sync,
) -> Result<Vec<T>, JobError> {
    gently(|| {
        let numbered = members.into_iter().enumerate();
        numbered
            .map(|(member, it)| step(member, it).map_err(|it| JobError::of(member, it)))
            .collect()
    })
}
