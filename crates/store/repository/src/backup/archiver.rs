//! Turns entries into a snapshot, which is held back until it is published.

use crate::backend::{Backend, hex};
use crate::check::verify;
use crate::limits::READ_BYTES;
use crate::session::{Indexed, Session};
use crate::{Error, FileKind, NewSnapshot, Snapshot};
use jiff::tz::TimeZone;
use parking_lot::Mutex;
use rustic_core::repofile::{Node, SnapshotFile, SnapshotId, SnapshotSummary};
use rustic_core::{BackupOptions, ReadSource, ReadSourceEntry, RusticResult};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// An entry for the snapshot. Directories come before their entries, and these sorted by name.
pub(crate) struct Item {
    pub(crate) path: PathBuf,
    pub(crate) node: Node,
    /// It is not read if the parent has the file with the same inode, size and times.
    pub(crate) contents: Option<Box<dyn Read + Send>>,
}

pub(crate) type Items = Box<dyn Iterator<Item = Result<Item, Error>> + Send>;

/// Makes snapshots, each on top of the one before.
pub(crate) struct Archiver {
    pub(crate) session: Session,
    pub(crate) indexed: Arc<Indexed>,
    parent: Option<SnapshotId>,
    added_bytes: u64,
}

type Entries = Box<dyn Iterator<Item = RusticResult<ReadSourceEntry<Contents>>> + Send>;

struct Source(Mutex<Option<Entries>>);

/// The contents of a file. `rustic_core` would skip a file that cannot be read.
struct Contents {
    reader: Box<dyn Read + Send>,
    path: PathBuf,
    backend: Arc<Backend>,
}

impl Archiver {
    pub(crate) fn new(session: Session, parent: Option<SnapshotId>) -> Result<Self, Error> {
        Ok(Self {
            indexed: Arc::new(session.indexed()?),
            session,
            parent,
            added_bytes: 0,
        })
    }

    /// Stores the blobs of the items, and sees that the store has all of them.
    ///
    /// A blob can be missing because a prune ran meanwhile, or because a file and a directory have
    /// the same one, which `rustic_core` stores once. A second pass adds it.
    pub(crate) fn archive(
        &mut self,
        root: &Path,
        new: &NewSnapshot,
        mut items: impl FnMut() -> Result<Items, Error>,
    ) -> Result<SnapshotFile, Error> {
        let mut attempt = |items: Items| {
            let snapshot = self.pass(root, new, items)?;
            verify(
                &self.session,
                &self.indexed,
                std::slice::from_ref(&snapshot),
            )?;
            Ok(snapshot)
        };
        // A directory that is as in the parent would not be looked up in the index.
        let touched = |mut item: Item| {
            if item.node.is_dir() {
                item.node.meta.ctime = Some(jiff::Timestamp::now());
            }
            item
        };
        match attempt(items()?) {
            Err(Error::Damaged(_)) => attempt(Box::new(items()?.map(move |it| it.map(touched)))),
            outcome => outcome,
        }
    }

    /// Makes a snapshot that [`Self::archive`] gave a part of the repository.
    pub(crate) fn publish(self, snapshot: &SnapshotFile) -> Result<Snapshot, Error> {
        let backend = &self.session.backend;
        backend.publish(FileKind::Snapshot, &snapshot.id)?;
        Ok(Snapshot::of(snapshot))
    }

    pub(crate) fn pass(
        &mut self,
        root: &Path,
        new: &NewSnapshot,
        items: Items,
    ) -> Result<SnapshotFile, Error> {
        let mut options = BackupOptions::default().no_scan(true);
        options.parent_opts.force = self.parent.is_none();
        options.parent_opts.parents = self.parent.iter().map(|id| hex(id)).collect();
        // `rustic_core` 0.13 compares inodes only if it is told to ignore them.
        options.parent_opts.ignore_inode = true;
        let mut summary = SnapshotSummary::default();
        summary.data_added_packed = self.added_bytes;
        let mut snapshot = SnapshotFile {
            time: new.time.to_zoned(TimeZone::UTC),
            program_version: concat!("pontoon ", env!("CARGO_PKG_VERSION")).to_owned(),
            hostname: new.host.clone(),
            summary: Some(summary),
            ..SnapshotFile::default()
        };
        for tag in &new.tags {
            snapshot.tags.add(tag.clone());
        }
        let files = Arc::new(AtomicU64::new(0));
        let source = Source::new(items, &self.session.backend, &files);
        let archive = || (self.indexed).archive(&options, &source, snapshot, &[root.to_owned()]);
        let snapshot = self.session.call(archive)?;
        let stored = Snapshot::of(&snapshot);
        if stored.files != files.load(Relaxed) {
            let text = format!("only {} of {files:?} files were stored", stored.files);
            return Err(Error::Files(text));
        }
        (self.parent, self.added_bytes) = (Some(snapshot.id), stored.added_bytes);
        self.indexed = Arc::new(self.session.indexed()?);
        Ok(snapshot)
    }
}

impl Source {
    fn new(items: Items, backend: &Arc<Backend>, files: &Arc<AtomicU64>) -> Self {
        let (backend, files) = (Arc::clone(backend), Arc::clone(files));
        let entries = items.map_while(move |item| {
            let item = backend.go_on().and(item);
            let item = item.map_err(|error| backend.fail(error)).ok()?;
            files.fetch_add(u64::from(!item.node.is_dir()), Relaxed);
            let capacity = item.node.meta.size.clamp(1, READ_BYTES as u64) as usize;
            let open = item.contents.map(|reader| Contents {
                reader: Box::new(BufReader::with_capacity(capacity, reader)),
                path: item.path.clone(),
                backend: Arc::clone(&backend),
            });
            let (path, node) = (item.path, item.node);
            Some(Ok(ReadSourceEntry { path, node, open }))
        });
        Self(Mutex::new(Some(Box::new(entries.fuse()))))
    }
}

impl ReadSource for Source {
    type Open = Contents;
    type Iter = Entries;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(None)
    }

    fn entries(&self) -> Entries {
        self.0.lock().take().expect("a pass asks once")
    }
}

impl Read for Contents {
    /// It fills the buffer, because each short read shrinks the buffer of the chunker for good.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.backend.go_on().map_err(io::Error::other)?;
        let mut filled = 0;
        while filled < buffer.len() {
            match self.reader.read(&mut buffer[filled..]) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => {
                    self.backend.fail(Error::reading(&self.path, &error));
                    return Err(error);
                }
            }
        }
        Ok(filled)
    }
}
