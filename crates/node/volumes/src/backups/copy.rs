//! Copies a volume as it was at one moment, in the best way that the node has (ADR 27).

use super::error::{Inconsistency, JobError};
use super::scratch::Scratch;
use super::threads::gently;
use crate::limits::{
    BACKUP_ASIDE_TIMEOUT, BACKUP_ROUNDS_COUNT, BACKUP_SMALL_CHANGE_BYTES,
    BACKUP_SMALL_CHANGE_FILES_COUNT, FREEZE_COPY_BYTES_PER_SECOND,
};
use crate::local::room::Room;
use jiff::Timestamp;
use pontoon_repository::limits::{CHANGE_TIME_GRAIN, MOMENT_ENTRIES_COUNT};
use pontoon_repository::{
    Changes, DirectoryBackup, Error, Moment, NewSnapshot, Progress, Repository, Snapshot,
};
use pontoon_world::World;
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

/// The tag of a snapshot whose files were read while they changed.
const NOT_AT_ONE_MOMENT: &str = "not-at-one-moment";

/// What the pods do around the moment.
pub(super) trait Hooks {
    /// Whether anything ran.
    fn before(&mut self) -> Result<bool, JobError>;
    /// It does nothing the second time. After a failure, the owner of the hooks calls it.
    fn after(&mut self);
}

pub(super) struct Backup<'a> {
    pub(super) repository: &'a Repository,
    pub(super) progress: &'a Progress,
    pub(super) data: &'a Path,
    /// The mount point of a file system that holds nothing but this volume.
    pub(super) own_file_system: Option<&'a Path>,
    pub(super) is_subvolume: bool,
    /// Zero for no freeze.
    pub(super) freeze_timeout: Duration,
    pub(super) scratch: &'a Scratch,
    pub(super) room: &'a Room,
    pub(super) world: &'a World,
    pub(super) host: &'a str,
    pub(super) tags: Vec<String>,
}

impl Backup<'_> {
    /// Gives the snapshot, and the reason if it is not of one moment.
    pub(super) fn run(
        &self,
        hooks: &mut dyn Hooks,
    ) -> Result<(Snapshot, Option<Inconsistency>), JobError> {
        if self.is_subvolume
            && let Some(snapshot) = self.by_btrfs(hooks)?
        {
            return Ok((snapshot, None));
        }
        let mut backup = gently(|| self.repository.begin_backup(self.data, self.progress))?;
        let mut changes = self.catch_up(&mut backup)?;
        // A command may have written much, such as a dump.
        if hooks.before()? {
            changes = self.catch_up(&mut backup)?;
        }
        let moment = self.capture(&backup, changes);
        let mut new = self.new_snapshot();
        match moment {
            Ok(moment) => {
                hooks.after();
                Ok((gently(|| backup.finish(&moment, &new))?, None))
            }
            Err(_) if self.progress.is_cancelled() => Err(Error::Cancelled.into()),
            Err(why) => {
                new.tags.push(NOT_AT_ONE_MOMENT.to_owned());
                let settled = self.settle()?;
                let snapshot = gently(|| backup.finish_live(settled, &new))?;
                hooks.after();
                Ok((snapshot, Some(why)))
            }
        }
    }

    /// `None` if btrfs gives no whole snapshot.
    fn by_btrfs(&self, hooks: &mut dyn Hooks) -> Result<Option<Snapshot>, JobError> {
        hooks.before()?;
        // A snapshot is like a power cut: it can lack what was written and not synced.
        let (settled, new) = (self.settle()?, self.new_snapshot());
        let made = self.scratch.snapshot(self.data);
        hooks.after();
        let outcome = made
            .map_err(|it| Error::Files(it.to_string()))
            .and_then(|copy| {
                gently(|| {
                    let backup = self.repository.begin_backup(&copy, self.progress)?;
                    backup.changes()?;
                    backup.finish_live(settled, &new)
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

    /// Stores files while the pods write, until the rest is small or stops shrinking.
    fn catch_up(&self, backup: &mut DirectoryBackup) -> Result<Changes, JobError> {
        let mut changes = gently(|| backup.changes())?;
        for _ in 0..BACKUP_ROUNDS_COUNT {
            if changes.bytes <= BACKUP_SMALL_CHANGE_BYTES
                && changes.files <= BACKUP_SMALL_CHANGE_FILES_COUNT
            {
                break;
            }
            let (before, settled) = (changes, self.settle()?);
            changes = gently(|| backup.copy_settled(settled).and_then(|()| backup.changes()))?;
            if changes.bytes >= before.bytes / 2 && changes.files >= before.files / 2 {
                break;
            }
        }
        Ok(changes)
    }

    /// Gives a time after which every change of a file shows in its change time.
    fn settle(&self) -> io::Result<Timestamp> {
        let settled = file_time();
        rustix::fs::syncfs(File::open(self.data)?)?;
        // Only a freeze also waits for the writes that have begun.
        if let Some(mount_point) = self.freezable() {
            let _ = self.scratch.frozen(mount_point, self.freeze_timeout, || ());
        }
        Ok(settled)
    }

    fn freezable(&self) -> Option<&Path> {
        (self.own_file_system).filter(|_| !self.freeze_timeout.is_zero())
    }

    /// The error says why there is no moment.
    fn capture(&self, backup: &DirectoryBackup, changes: Changes) -> Result<Moment, Inconsistency> {
        let mib = changes.bytes >> 20;
        if changes.entries > MOMENT_ENTRIES_COUNT as u64 {
            return Err(Inconsistency::TooManyFiles);
        }
        if changes.bytes > BACKUP_SMALL_CHANGE_BYTES && self.room.lack(changes.bytes) > 0 {
            return Err(Inconsistency::NoSpace { mib });
        }
        let unfrozen = match (self.freezable(), self.own_file_system) {
            (Some(mount_point), _) => match self.capture_frozen(backup, mount_point, changes) {
                Ok(moment) => return Ok(moment?),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                    let limit = self.freeze_timeout;
                    return Err(Inconsistency::FreezeTooShort { mib, limit });
                }
                Err(error) => Inconsistency::FreezeFailed(error),
            },
            (None, Some(_)) => Inconsistency::FreezeForbidden,
            (None, None) => Inconsistency::SharedFileSystem,
        };
        for _ in 0..BACKUP_ROUNDS_COUNT {
            let (settled, aside) = (self.settle()?, self.scratch.file()?);
            let until = Instant::now() + BACKUP_ASIDE_TIMEOUT;
            match gently(|| backup.capture(aside, settled, until)) {
                Ok(moment) if backup.stood_still(&moment)? => return Ok(moment),
                Ok(_) if changes.bytes <= BACKUP_SMALL_CHANGE_BYTES => {}
                _ => break,
            }
        }
        Err(unfrozen)
    }

    /// The outer error is that of the freeze.
    fn capture_frozen(
        &self,
        backup: &DirectoryBackup,
        mount_point: &Path,
        changes: Changes,
    ) -> io::Result<Result<Moment, Error>> {
        let limit = self.freeze_timeout;
        if changes.bytes as f64 > FREEZE_COPY_BYTES_PER_SECOND as f64 * limit.as_secs_f64() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        // What is written back now does not prolong the freeze.
        rustix::fs::syncfs(File::open(self.data)?)?;
        let (settled, aside) = (file_time(), self.scratch.file()?);
        let (began, mut until) = (Instant::now(), None);
        let moment = self.scratch.frozen(mount_point, limit, || {
            backup.capture(aside, settled, *until.insert(Instant::now() + limit))
        })?;
        tracing::info!(volume = %self.data.display(), frozen = ?began.elapsed(), "a volume was frozen for its backup");
        if moment.is_err() && until.is_some_and(|until| Instant::now() > until) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(moment)
    }

    fn new_snapshot(&self) -> NewSnapshot {
        NewSnapshot::new(self.world.now(), self.host, self.tags.clone())
    }
}

/// A time that is clearly later than all changes so far. It is compared with the times of files, so
/// it comes from the kernel's clock and not from the world's.
fn file_time() -> Timestamp {
    std::thread::sleep(2 * CHANGE_TIME_GRAIN);
    Timestamp::now()
}
