//! Backs a directory up, also as it was at one moment while programs write to it.
//!
//! The caller can stop the writers only for a short time. So the files that stand still go to the
//! repository first, and the others are staged on the node (`staged`).
//!
//! A file is known by its path, inode, size and times, but only if it is *settled* (`cutoff`).

pub(crate) mod archiver;
pub(crate) mod compat;
pub(crate) mod cutoff;
mod patch;
mod reader;
pub(crate) mod staged;
pub(crate) mod staging;
mod walk;

use crate::node::{Entry, ROOT};
use crate::{Error, NewSnapshot, Progress, Repository};
use archiver::{Archiver, Data, Item, Items};
use cutoff::Cutoff;
use jiff::Timestamp;
use parking_lot::Mutex;
use reader::{Origin, Reader, Turn};
use rustic_core::repofile::SnapshotFile;
use sha2::{Digest, Sha256};
use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use walk::{Handle, Walk};

/// A backup of a directory that is under way. Only its `finish` methods make a snapshot.
pub struct DirectoryBackup {
    archiver: Archiver,
    root: Handle,
    turn: Turn,
    /// The versions of the files that [`Self::archive_settled`] stored last.
    copied: HashSet<Version>,
    /// Its snapshot, and the digest of all entries in that.
    settled: Option<(SnapshotFile, EntriesDigest)>,
}

#[derive(Default)]
struct EntriesDigest(Sha256);

/// What [`DirectoryBackup::capture`] would have to do.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changes {
    /// The files that it would copy.
    pub files: u64,
    /// Their size without holes.
    pub bytes: u64,
    /// All entries of the directory.
    pub entries: u64,
}

/// The entries of a directory, in the order of a [`Walk`].
type Listing = Arc<Vec<(Entry, Option<LocalCopy>)>>;

/// Where the node has a copy of a file.
struct LocalCopy {
    file: Arc<File>,
    start: u64,
    /// Whether the file was settled when it was copied.
    is_settled: bool,
}

type Version = [u8; 16];

/// The contents of a file that the repository should have.
struct Known;

impl Repository {
    /// Begins a backup in steps.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn begin_backup(
        &self,
        directory: &Path,
        progress: &Progress,
    ) -> Result<DirectoryBackup, Error> {
        let root = Handle::directory(directory).map_err(|it| Error::reading(directory, it))?;
        let session = self.session(progress);
        let parent = session.snapshots()?.0.pop();
        Ok(DirectoryBackup {
            archiver: Archiver::new(session, parent)?,
            root,
            turn: Turn::default(),
            copied: HashSet::new(),
            settled: None,
        })
    }
}

impl DirectoryBackup {
    /// Looks at all files, and sets the total of the progress.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn changes(&self) -> Result<Changes, Error> {
        let backend = &self.archiver.session.backend;
        let (mut changes, mut total) = (Changes::default(), 0_u64);
        for visited in Walk::new(&self.root) {
            let (entry, handle) = backend.go_on().and(visited)?;
            let allocated = handle.allocated_bytes().unwrap_or(u64::MAX);
            total = total.saturating_add(entry.stat.size.min(allocated));
            changes.entries += 1;
            if self.lacks(&entry) {
                changes.bytes = changes.bytes.saturating_add(entry.stat.size.min(allocated));
                changes.files += 1;
            }
        }
        backend.progress.set_total(total);
        Ok(changes)
    }

    fn archive_settled(&mut self, cutoff: &Cutoff) -> Result<(), Error> {
        let copied = Arc::new(Mutex::new(HashSet::new()));
        let digest = Arc::new(Mutex::new(EntriesDigest::default()));
        self.settled = None;
        let items = || -> Result<Items, Error> {
            copied.lock().clear();
            *digest.lock() = EntriesDigest::default();
            let digest = Arc::clone(&digest);
            let (copied, turn, cutoff) = (Arc::clone(&copied), self.turn.clone(), cutoff.clone());
            let stays = move |(entry, _): &(Entry, Handle)| {
                !entry.is_file() || cutoff.covers(entry) && copied.lock().insert(version(entry))
            };
            let walk = Walk::new(&self.root).filter(move |it| it.as_ref().map_or(true, &stays));
            Ok(Box::new(walk.map(move |visited| {
                let visited = visited?;
                digest.lock().add(&visited.0);
                Ok(live(visited, true, &turn))
            })))
        };
        let draft = NewSnapshot::new(Timestamp::now(), "", Vec::new());
        let snapshot = self.archiver.archive(Path::new(ROOT), &draft, items)?;
        self.settled = Some((snapshot, std::mem::take(&mut *digest.lock())));
        self.copied = std::mem::take(&mut *copied.lock());
        Ok(())
    }

    fn archive_live(&mut self, cutoff: &Cutoff, new: &NewSnapshot) -> Result<SnapshotFile, Error> {
        let items = || -> Result<Items, Error> {
            let (turn, cutoff) = (self.turn.clone(), cutoff.clone());
            Ok(Box::new(Walk::new(&self.root).map(move |visited| {
                let visited = visited?;
                let is_settled = cutoff.covers(&visited.0);
                Ok(live(visited, is_settled, &turn))
            })))
        };
        self.archiver.archive(Path::new(ROOT), new, items)
    }

    /// A file without a local copy must be one that [`Self::archive_settled`] stored last.
    fn archive_listed(
        &mut self,
        listing: &Listing,
        new: &NewSnapshot,
    ) -> Result<SnapshotFile, Error> {
        // Most directories stand still, and need no second pass.
        if let Some((draft, digest)) = self.settled.take()
            && digest.is_of(listing)
        {
            match self.archiver.reuse(draft, new) {
                Err(Error::Damaged(_)) => {}
                outcome => return outcome,
            }
        }
        let items = || -> Result<Items, Error> {
            let (listing, turn) = (Arc::clone(listing), self.turn.clone());
            Ok(Box::new((0..listing.len()).map(move |place| {
                let (entry, copy) = &listing[place];
                let Some(copy) = copy else {
                    return Ok(item(entry, true, Data::Stream(Box::new(Known))));
                };
                let reader = Reader {
                    origin: Origin::Open(Arc::clone(&copy.file)),
                    range: copy.start..copy.start + entry.stat.size,
                    turn: turn.clone(),
                };
                Ok(item(entry, copy.is_settled, Data::File(reader)))
            })))
        };
        self.archiver.archive(Path::new(ROOT), new, items)
    }

    fn lacks(&self, entry: &Entry) -> bool {
        entry.is_file() && !self.copied.contains(&version(entry))
    }
}

impl EntriesDigest {
    fn add(&mut self, entry: &Entry) {
        self.0.update(version(entry));
        (self.0).update(serde_json::to_vec(&entry.node()).expect("its keys are strings"));
    }

    fn is_of(&self, listing: &Listing) -> bool {
        let mut other = Self::default();
        for (entry, copy) in listing.iter() {
            if copy.is_some() {
                return false;
            }
            other.add(entry);
        }
        other.0.finalize() == self.0.clone().finalize()
    }
}

fn version(entry: &Entry) -> Version {
    let stat = &entry.stat;
    let digest = Sha256::new()
        .chain_update(stat.inode.to_le_bytes())
        .chain_update(stat.size.to_le_bytes())
        .chain_update(stat.modified.as_nanosecond().to_le_bytes())
        .chain_update(stat.changed.as_nanosecond().to_le_bytes())
        .chain_update(entry.path.as_os_str().as_bytes())
        .finalize();
    std::array::from_fn(|place| digest[place])
}

fn live((entry, handle): (Entry, Handle), is_settled: bool, turn: &Turn) -> Item {
    let reader = Reader {
        origin: Origin::Closed(handle),
        range: 0..entry.stat.size,
        turn: turn.clone(),
    };
    item(&entry, is_settled, Data::File(reader))
}

fn item(entry: &Entry, is_settled: bool, contents: Data) -> Item {
    let mut node = entry.node();
    // No backup sees this change time again, so the next one reads the file.
    if entry.is_file() && !is_settled {
        node.meta.ctime = Some(Timestamp::now());
    }
    Item {
        path: entry.path.clone(),
        node,
        contents: entry.is_file().then_some(contents),
    }
}

impl Read for Known {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        let text = "the repository has lost its copy during the backup";
        Err(io::Error::other(text))
    }
}
