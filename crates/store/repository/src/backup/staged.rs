//! A backup whose busy files are copied while they change, and then only patched.
//!
//! [`StagedBackup::stage`] reads the whole directory, and [`StagedBackup::verify`] reads it again.
//! If both agree, the copy is the directory as it was between them. That holds for several
//! directories together if all are staged before the first is verified. Neither uses the store.

use super::cutoff::Cutoff;
use super::patch::{self, OnDifference};
use super::staging::{Staging, StagingSpace};
use super::walk::Walk;
use super::{Changes, DirectoryBackup, Listing};
use crate::limits::MOMENT_ENTRIES_COUNT;
use crate::{Error, NewSnapshot, Snapshot};
use rustic_core::repofile::SnapshotFile;
use std::io;
use std::sync::Arc;

/// A backup of a directory that is under way. Only [`Self::publish`] makes a snapshot.
pub struct StagedBackup {
    backup: DirectoryBackup,
    staging: Staging,
    /// What the last [`Self::stage`] saw, while that is valid.
    listing: Option<Listing>,
    stored: Option<SnapshotFile>,
}

/// How one pass over a directory works.
pub struct Pass<'a> {
    /// Where copies go.
    pub space: &'a dyn StagingSpace,
    /// The threads that compare.
    pub threads: usize,
    /// It is asked often, and ends the pass with `false`.
    pub may_continue: &'a dyn Fn() -> bool,
}

/// Why a pass has failed. The backup can continue.
#[derive(Debug, thiserror::Error)]
pub enum StageError {
    /// The directory differs from its copy.
    #[error("its files changed during the backup")]
    Changed,
    /// [`Pass::may_continue`] has ended it.
    #[error("its changing files take too long to copy")]
    Interrupted,
    /// The staging space is used up.
    #[error("the node has too little disk space and memory for a copy of its changing files")]
    NoSpace,
    /// The listing would take too much memory.
    #[error("it has more than {MOMENT_ENTRIES_COUNT} files, and some changed during the backup")]
    TooManyFiles,
    /// A file cannot be read, or its copy cannot be written.
    #[error("its changing files cannot be copied: {0}")]
    Io(#[from] io::Error),
    /// The directory cannot be read.
    #[error(transparent)]
    Walk(#[from] Error),
}

impl Pass<'_> {
    pub(super) fn check(&self) -> Result<(), StageError> {
        (self.may_continue)()
            .then_some(())
            .ok_or(StageError::Interrupted)
    }
}

impl StagedBackup {
    /// Continues a backup that has just begun.
    pub fn new(backup: DirectoryBackup) -> Self {
        Self {
            backup,
            staging: Staging::default(),
            listing: None,
            stored: None,
        }
    }

    /// What would be staged. It also sets the total of the progress.
    pub fn changes(&self) -> Result<Changes, Error> {
        self.backup.changes()
    }

    /// Stores the settled files, so that they need no staging.
    pub fn store_settled(&mut self, cutoff: &Cutoff) -> Result<(), Error> {
        self.listing = None;
        self.backup.archive_settled(cutoff)
    }

    /// Notes every entry, and brings the copies of all files that are not stored up to date.
    pub fn stage(&mut self, cutoff: &Cutoff, pass: &Pass<'_>) -> Result<(), StageError> {
        self.listing = None;
        self.listing = Some(self.backup.stage(&mut self.staging, cutoff, pass)?);
        Ok(())
    }

    /// Checks that nothing differs from the last [`Self::stage`]. It compares the contents of files
    /// whose times cannot be trusted.
    pub fn verify(&self, pass: &Pass<'_>) -> Result<(), StageError> {
        let mut listing = self.listing.as_ref().ok_or(StageError::Changed)?.iter();
        patch::run(pass, OnDifference::Fail, |queue| {
            for visited in Walk::new(&self.backup.root) {
                let (entry, handle) = visited?;
                pass.check()?;
                let same = listing.next().filter(|(listed, _)| *listed == entry);
                if same.ok_or(StageError::Changed)?.1.is_some() {
                    self.staging.verify(&entry, &handle, queue)?;
                }
            }
            listing.next().map_or(Ok(()), |_| Err(StageError::Changed))
        })
    }

    /// The bytes that the next pass will compare, if the same files keep changing.
    pub fn bytes_to_compare(&self) -> u64 {
        self.staging.untracked_bytes()
    }

    /// Frees the staging space.
    pub fn unstage(&mut self) {
        (self.listing, self.staging) = (None, Staging::default());
    }

    /// Whether no entry has changed since the cutoff.
    pub fn is_settled(&self, cutoff: &Cutoff) -> Result<bool, Error> {
        for visited in Walk::new(&self.backup.root) {
            let (entry, _) = self.backup.archiver.session.backend.go_on().and(visited)?;
            if !cutoff.covers(&entry) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Stores what the last [`Self::stage`] saw.
    pub fn store_staged(&mut self, new: &NewSnapshot) -> Result<(), Error> {
        let listing = self.listing.take();
        let listing = listing.ok_or_else(|| Error::Invalid("nothing is staged".to_owned()))?;
        self.stored = Some(self.backup.archive_listed(&listing, new)?);
        self.unstage();
        Ok(())
    }

    /// Stores the files as they are when each is read.
    pub fn store_live(&mut self, cutoff: &Cutoff, new: &NewSnapshot) -> Result<(), Error> {
        self.stored = Some(self.backup.archive_live(cutoff, new)?);
        Ok(())
    }

    /// Makes the snapshot of the last [`Self::store_staged`] or [`Self::store_live`].
    pub fn publish(self) -> Result<Snapshot, Error> {
        let stored = (self.stored).ok_or_else(|| Error::Invalid("nothing is stored".to_owned()))?;
        self.backup.archiver.publish(&stored)
    }
}

impl DirectoryBackup {
    /// See [`StagedBackup::stage`].
    pub(super) fn stage(
        &self,
        staging: &mut Staging,
        cutoff: &Cutoff,
        pass: &Pass<'_>,
    ) -> Result<Listing, StageError> {
        let mut listing = Vec::new();
        let outcome = patch::run(pass, OnDifference::Patch, |queue| {
            for visited in Walk::new(&self.root) {
                let (entry, handle) = visited?;
                pass.check()?;
                if listing.len() >= MOMENT_ENTRIES_COUNT {
                    return Err(StageError::TooManyFiles);
                }
                let update = || staging.update(&entry, &handle, cutoff, queue);
                match self.lacks(&entry).then(update).transpose() {
                    Err(StageError::Io(_)) if handle.is_deleted() => {}
                    copy => listing.push((entry, copy?)),
                }
            }
            Ok(())
        });
        staging.end_pass(outcome.as_ref().err());
        outcome?;
        Ok(Arc::new(listing))
    }
}
