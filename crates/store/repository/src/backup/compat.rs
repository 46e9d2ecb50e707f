//! The released steps of a backup, which copy whole files while the writers are stopped.

use super::cutoff::Cutoff;
use super::walk::{Handle, Walk};
use super::{DirectoryBackup, Listing, LocalCopy};
use crate::limits::{MOMENT_ENTRIES_COUNT, READ_BYTES};
use crate::{Error, NewSnapshot, Snapshot};
use jiff::Timestamp;
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Instant;

/// A directory as [`DirectoryBackup::capture`] saw it.
pub struct Moment {
    entries: Listing,
    cutoff: Cutoff,
}

/// Copies of files, one after the other in one file.
struct Aside {
    file: Arc<File>,
    length: u64,
    buffer: Vec<u8>,
    until: Instant,
}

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
        let (mut aside, mut entries) = (Aside::new(aside, until), Vec::new());
        for visited in Walk::new(&self.root) {
            let (entry, handle) = self.archiver.session.backend.go_on().and(visited)?;
            if entries.len() >= MOMENT_ENTRIES_COUNT {
                let text = format!("it has more than {MOMENT_ENTRIES_COUNT} files");
                return Err(Error::Files(text));
            }
            let copy = aside.in_time().and_then(|()| {
                let copy = || aside.add(&handle, entry.stat.size);
                self.lacks(&entry).then(copy).transpose()
            });
            let copy = copy.map_err(|error| {
                Error::Files(format!("{:?} cannot be copied aside: {error}", entry.path))
            })?;
            let copy = copy.map(|start| LocalCopy {
                file: Arc::clone(&aside.file),
                start,
                is_settled: cutoff.covers(&entry),
            });
            entries.push((entry, copy));
        }
        Ok(Moment {
            entries: Arc::new(entries),
            cutoff,
        })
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

impl Aside {
    fn new(file: File, until: Instant) -> Self {
        Self {
            file: Arc::new(file),
            length: 0,
            buffer: vec![0; READ_BYTES],
            until,
        }
    }

    fn in_time(&self) -> io::Result<()> {
        if Instant::now() > self.until {
            return Err(io::Error::other("the time is over"));
        }
        Ok(())
    }

    /// Copies a file, and gives the offset of the copy. Holes stay holes.
    fn add(&mut self, handle: &Handle, size: u64) -> io::Result<u64> {
        let (source, start) = (handle.open()?, self.length);
        self.length = start.saturating_add(size);
        self.file.set_len(self.length)?;
        let mut at = 0;
        while at < size {
            at = match seek(&source, SeekFrom::Data(at)) {
                Err(Errno::NXIO) => break,
                data => data?,
            };
            let end = seek(&source, SeekFrom::Hole(at))?.min(size);
            while at < end {
                self.in_time()?;
                let buffer = &mut self.buffer[..(end - at).min(READ_BYTES as u64) as usize];
                source.read_exact_at(buffer, at)?;
                self.file.write_all_at(buffer, start + at)?;
                at += buffer.len() as u64;
            }
        }
        Ok(start)
    }
}
