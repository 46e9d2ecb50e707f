//! Backs a directory up, also as it was at one moment while programs write to it.
//!
//! The caller can stop the writers only for a short time. So the files that stand still go to the
//! repository first. During the stop, the others are copied aside on the local disk.
//!
//! A file is known by its path, inode, size and times. But a write sets the times before it changes
//! the data, and a page that is mapped and dirty changes without any. So several methods take
//! `settled`: a time after which the caller let all writes finish and flushed all pages. Any change
//! since then has given a file a later change time. Only a file with an earlier one is *settled*,
//! and only its contents are taken for known later.

pub(crate) mod archiver;
mod aside;
mod reader;
mod walk;

use crate::limits::{CHANGE_TIME_GRAIN, MOMENT_ENTRIES_COUNT};
use crate::node::{Entry, ROOT};
use crate::{Error, NewSnapshot, Progress, Repository, Snapshot};
use archiver::{Archiver, Item, Items};
use aside::Aside;
use jiff::Timestamp;
use parking_lot::Mutex;
use reader::{Origin, Reader, Turn};
use sha2::{Digest, Sha256};
use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use walk::{Handle, Walk};

/// A backup of a directory that is under way. Only its `finish` methods make a snapshot.
pub struct DirectoryBackup {
    archiver: Archiver,
    root: Handle,
    turn: Turn,
    /// The versions of the files that [`Self::copy_settled`] stored last.
    copied: HashSet<Version>,
}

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

/// A directory as [`DirectoryBackup::capture`] saw it.
pub struct Moment {
    /// Each with the offset of its copy in `aside`, if it has one.
    entries: Arc<Vec<(Entry, Option<u64>)>>,
    aside: Arc<File>,
    settled: Timestamp,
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
        let parent = session.snapshots()?.0.last().map(|newest| newest.id);
        Ok(DirectoryBackup {
            archiver: Archiver::new(session, parent)?,
            root,
            turn: Turn::default(),
            copied: HashSet::new(),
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
            total = total.saturating_add(entry.stat.size);
            changes.entries += 1;
            if self.lacks(&entry) {
                let allocated = handle.allocated_bytes().unwrap_or(u64::MAX);
                changes.bytes = changes.bytes.saturating_add(entry.stat.size.min(allocated));
                changes.files += 1;
            }
        }
        backend.progress.set_total(total);
        Ok(changes)
    }

    /// Stores the files that are settled. It can be repeated.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn copy_settled(&mut self, settled: Timestamp) -> Result<(), Error> {
        let copied = Arc::new(Mutex::new(HashSet::new()));
        let items = || -> Result<Items, Error> {
            copied.lock().clear();
            let (copied, turn) = (Arc::clone(&copied), self.turn.clone());
            let stays = move |(entry, _): &(Entry, Handle)| {
                !entry.is_file()
                    || is_settled(entry, settled) && copied.lock().insert(version(entry))
            };
            let walk = Walk::new(&self.root).filter(move |it| it.as_ref().map_or(true, &stays));
            Ok(Box::new(walk.map(move |it| Ok(live(it?, settled, &turn)))))
        };
        let draft = NewSnapshot::new(settled, "", Vec::new());
        self.archiver.archive(Path::new(ROOT), &draft, items)?;
        self.copied = std::mem::take(&mut *copied.lock());
        Ok(())
    }

    /// Notes every entry, and copies the files that are not stored into the empty file `aside`. It
    /// does not use the store. The result is one moment if nothing changed meanwhile.
    ///
    /// # Errors
    /// It gives up at `until`. The backup can go on after an error.
    pub fn capture(
        &self,
        aside: File,
        settled: Timestamp,
        until: Instant,
    ) -> Result<Moment, Error> {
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
            entries.push((entry, copy));
        }
        Ok(Moment {
            entries: Arc::new(entries),
            aside: Arc::new(aside.file),
            settled,
        })
    }

    /// Whether the directory stood still from before a capture until now. It makes a capture one
    /// moment where nothing stops the writers.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn stood_still(&self, moment: &Moment) -> Result<bool, Error> {
        let mut before = moment.entries.iter().map(|(entry, _)| entry);
        for visited in Walk::new(&self.root) {
            let (entry, _) = visited?;
            if before.next() != Some(&entry) || !is_settled(&entry, moment.settled) {
                return Ok(false);
            }
        }
        Ok(before.next().is_none())
    }

    /// Makes the snapshot from a capture that came after the last [`Self::copy_settled`].
    ///
    /// # Errors
    /// See [`Error`].
    pub fn finish(mut self, moment: &Moment, new: &NewSnapshot) -> Result<Snapshot, Error> {
        let items = || -> Result<Items, Error> {
            let (entries, aside) = (Arc::clone(&moment.entries), Arc::clone(&moment.aside));
            let (turn, settled) = (self.turn.clone(), moment.settled);
            Ok(Box::new((0..entries.len()).map(move |place| {
                let (entry, copy) = &entries[place];
                Ok(match copy {
                    Some(start) => {
                        let reader = Reader {
                            origin: Origin::Open(Arc::clone(&aside)),
                            range: *start..start + entry.stat.size,
                            turn: turn.clone(),
                        };
                        item(entry, is_settled(entry, settled), Box::new(reader))
                    }
                    None => item(entry, true, Box::new(Known)),
                })
            })))
        };
        let snapshot = self.archiver.archive(Path::new(ROOT), new, items)?;
        self.archiver.publish(&snapshot)
    }

    /// Makes the snapshot from the files as they are when each is read.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn finish_live(mut self, settled: Timestamp, new: &NewSnapshot) -> Result<Snapshot, Error> {
        let items = || -> Result<Items, Error> {
            let (walk, turn) = (Walk::new(&self.root), self.turn.clone());
            Ok(Box::new(walk.map(move |it| Ok(live(it?, settled, &turn)))))
        };
        let snapshot = self.archiver.archive(Path::new(ROOT), new, items)?;
        self.archiver.publish(&snapshot)
    }

    fn lacks(&self, entry: &Entry) -> bool {
        entry.is_file() && !self.copied.contains(&version(entry))
    }
}

fn is_settled(entry: &Entry, settled: Timestamp) -> bool {
    let changed = entry.stat.changed;
    // Some file systems keep only whole seconds.
    let second = Duration::from_secs(u64::from(changed.subsec_nanosecond() == 0));
    changed + CHANGE_TIME_GRAIN + second < settled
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

fn live((entry, handle): (Entry, Handle), settled: Timestamp, turn: &Turn) -> Item {
    let reader = Reader {
        origin: Origin::Closed(handle),
        range: 0..entry.stat.size,
        turn: turn.clone(),
    };
    item(&entry, is_settled(&entry, settled), Box::new(reader))
}

fn item(entry: &Entry, is_settled: bool, contents: Box<dyn Read + Send>) -> Item {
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
