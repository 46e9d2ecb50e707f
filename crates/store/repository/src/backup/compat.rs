//! The released steps of a backup, which stage once while the writers are stopped.

use super::cutoff::Cutoff;
use super::staged::{Pass, StageError};
use super::staging::{Medium, Staging, StagingSpace};
use super::walk::Walk;
use super::{DirectoryBackup, Listing};
use crate::limits::MOMENT_ENTRIES_COUNT;
use crate::{Error, NewSnapshot, Snapshot};
use jiff::Timestamp;
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::Instant;

/// A directory as [`DirectoryBackup::capture`] saw it.
pub struct Moment {
    entries: Listing,
    cutoff: Cutoff,
}

/// The caller's file. It stands for memory, whose copies all share one file and are never reflinks.
struct Aside(Arc<File>);

impl DirectoryBackup {
    /// Stores the files that last changed before `settled`: a time after which the caller flushed
    /// the file system. It can be repeated.
    ///
    /// # Errors
    /// See [`Error`].
    #[deprecated(note = "nodes take backups in stages; ask the cluster for one")]
    pub fn copy_settled(&mut self, settled: Timestamp) -> Result<(), Error> {
        self.archive_settled(&Cutoff::at(settled))
    }

    /// Notes every entry, and copies the files that are not stored into the empty file `aside`. It
    /// does not use the store. The result is one moment if nothing changed meanwhile.
    ///
    /// # Errors
    /// It gives up at `until`. The backup can go on after an error.
    #[deprecated(note = "nodes take backups in stages; ask the cluster for one")]
    pub fn capture(
        &self,
        aside: File,
        settled: Timestamp,
        until: Instant,
    ) -> Result<Moment, Error> {
        let cutoff = Cutoff::at(settled);
        let backend = &self.archiver.session.backend;
        let pass = Pass {
            space: &Aside(Arc::new(aside)),
            threads: 1,
            may_continue: &|| backend.go_on().is_ok() && Instant::now() <= until,
        };
        let mut staging = Staging::default();
        let staged = self.stage(&mut staging, &cutoff, &pass);
        let entries = backend.go_on().and(staged.map_err(capture_error))?;
        staging.keep();
        Ok(Moment { entries, cutoff })
    }

    /// Whether the directory stood still from before a capture until now. It makes a capture one
    /// moment where nothing stops the writers.
    ///
    /// # Errors
    /// See [`Error`].
    #[deprecated(note = "nodes take backups in stages; ask the cluster for one")]
    pub fn stood_still(&self, moment: &Moment) -> Result<bool, Error> {
        let mut before = moment.entries.iter().map(|(entry, _)| entry);
        for visited in Walk::new(&self.root) {
            let (entry, _) = visited?;
            if before.next() != Some(&entry) || !moment.cutoff.covers(&entry) {
                return Ok(false);
            }
        }
        Ok(before.next().is_none())
    }

    /// Makes the snapshot from a capture that came after the last [`Self::copy_settled`].
    ///
    /// # Errors
    /// See [`Error`].
    #[deprecated(note = "nodes take backups in stages; ask the cluster for one")]
    pub fn finish(mut self, moment: &Moment, new: &NewSnapshot) -> Result<Snapshot, Error> {
        let snapshot = self.archive_listed(&moment.entries, new)?;
        self.archiver.publish(&snapshot)
    }

    /// Makes the snapshot from the files as they are when each is read.
    ///
    /// # Errors
    /// See [`Error`].
    #[deprecated(note = "nodes take backups in stages; ask the cluster for one")]
    pub fn finish_live(mut self, settled: Timestamp, new: &NewSnapshot) -> Result<Snapshot, Error> {
        let snapshot = self.archive_live(&Cutoff::at(settled), new)?;
        self.archiver.publish(&snapshot)
    }
}

impl StagingSpace for Aside {
    fn create(&self, medium: Medium) -> io::Result<Arc<File>> {
        match medium {
            Medium::Disk => Err(io::ErrorKind::Unsupported.into()),
            // A second one would overwrite the copies in the first.
            Medium::Memory if self.0.metadata()?.len() > 0 => {
                Err(io::ErrorKind::FileTooLarge.into())
            }
            Medium::Memory => Ok(Arc::clone(&self.0)),
        }
    }

    fn spare_bytes(&self, _: Medium) -> u64 {
        u64::MAX
    }
}

fn capture_error(error: StageError) -> Error {
    Error::Files(match error {
        StageError::Walk(error) => return error,
        StageError::TooManyFiles => format!("it has more than {MOMENT_ENTRIES_COUNT} files"),
        StageError::Interrupted => "its files cannot be copied aside: the time is over".to_owned(),
        other => other.to_string(),
    })
}
