//! Turns entries into a snapshot, which is held back until it is published.

mod in_place;
mod packer;
mod sparse;

use super::reader::Reader;
use crate::backend::{Backend, hex};
use crate::check::verify_each;
use crate::limits::READ_BYTES;
use crate::node::holes::Budget;
use crate::session::{Indexed, Session};
use crate::{Error, FileKind, NewSnapshot, Snapshot};
use in_place::ParentChunks;
use jiff::tz::TimeZone;
use parking_lot::Mutex;
use rustic_core::repofile::{Node, SnapshotFile, SnapshotSummary};
use rustic_core::{BackupOptions, ReadSource, ReadSourceEntry, RusticResult};
use sparse::SparseFiles;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// An entry for the snapshot. Directories come before their entries, and these sorted by name.
pub(crate) struct Item {
    pub(crate) path: PathBuf,
    pub(crate) node: Node,
    /// It is not read if the parent has the file with the same inode, size and times.
    pub(crate) contents: Option<Data>,
}

pub(crate) enum Data {
    /// The holes of a sparse file are not read.
    File(Reader),
    Stream(Box<dyn Read + Send>),
}

pub(crate) type Items = Box<dyn Iterator<Item = Result<Item, Error>> + Send>;

/// Makes snapshots, each on top of the one before.
pub(crate) struct Archiver {
    pub(crate) session: Session,
    pub(crate) indexed: Arc<Indexed>,
    parent: Option<SnapshotFile>,
    added_bytes: u64,
    is_first_pass: bool,
}

/// What the files of one pass share.
struct Pass {
    backend: Arc<Backend>,
    sparse: SparseFiles,
    parent: ParentChunks,
    files: AtomicU64,
    /// Only the first pass counts unchanged files as progress. Later ones add what they read.
    is_first: bool,
}

type Entries = Box<dyn Iterator<Item = RusticResult<ReadSourceEntry<Contents>>> + Send>;

struct Source(Mutex<Option<Entries>>);

/// The contents of a file. `rustic_core` would skip a file that cannot be read.
struct Contents {
    /// The first read turns it into `reader`.
    unread: Option<Data>,
    reader: Box<dyn Read + Send>,
    size: u64,
    inode: u64,
    path: PathBuf,
    pass: Arc<Pass>,
}

impl Archiver {
    pub(crate) fn new(session: Session, parent: Option<SnapshotFile>) -> Result<Self, Error> {
        // `rustic_core` would count the holes of unchanged files.
        let session = session.without_bars();
        Ok(Self {
            indexed: Arc::new(session.indexed()?),
            session,
            parent,
            added_bytes: 0,
            is_first_pass: true,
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
            self.verified(snapshot)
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

    /// Gives the tree of an earlier [`Self::archive`] another snapshot, and sees that the store
    /// still has all its blobs.
    pub(crate) fn reuse(
        &mut self,
        mut draft: SnapshotFile,
        new: &NewSnapshot,
    ) -> Result<SnapshotFile, Error> {
        describe(&mut draft, new);
        self.session.hold_snapshot(&mut draft)?;
        self.indexed = Arc::new(self.session.indexed()?);
        self.verified(draft)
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
        options.parent_opts.parents = self.parent.iter().map(|it| hex(&it.id)).collect();
        // `rustic_core` 0.13 compares inodes only if it is told to ignore them.
        options.parent_opts.ignore_inode = true;
        let mut summary = SnapshotSummary::default();
        summary.data_added_packed = self.added_bytes;
        let mut snapshot = SnapshotFile {
            program_version: concat!("pontoon ", env!("CARGO_PKG_VERSION")).to_owned(),
            summary: Some(summary),
            ..SnapshotFile::default()
        };
        describe(&mut snapshot, new);
        let pass = Arc::new(Pass {
            backend: Arc::clone(&self.session.backend),
            sparse: SparseFiles::new(&self.session, &self.indexed),
            parent: ParentChunks::new(
                &self.session,
                &self.indexed,
                self.parent.as_ref().map(|it| it.tree),
            ),
            files: AtomicU64::new(0),
            is_first: std::mem::take(&mut self.is_first_pass),
        });
        let source = Source::new(items, Arc::clone(&pass));
        let archive = || (self.indexed).archive(&options, &source, snapshot, &[root.to_owned()]);
        let mut snapshot = self.session.call(archive)?;
        let (stored, files) = (Snapshot::of(&snapshot).files, pass.files.load(Relaxed));
        if stored != files {
            let text = format!("only {stored} of {files} files were stored");
            return Err(Error::Files(text));
        }
        if !pass.sparse.is_empty() {
            (pass.sparse).complete(&self.session.indexed()?, &mut snapshot)?;
        }
        (self.parent, self.added_bytes) =
            (Some(snapshot.clone()), Snapshot::of(&snapshot).added_bytes);
        self.indexed = Arc::new(self.session.indexed()?);
        Ok(snapshot)
    }

    /// Verifies a snapshot, and gives it its size without holes. Only this step sees the holes of
    /// unchanged files.
    fn verified(&self, mut snapshot: SnapshotFile) -> Result<SnapshotFile, Error> {
        let (mut bytes, mut budget) = (0, Budget::default());
        let one = std::slice::from_ref(&snapshot);
        verify_each(&self.session, &self.indexed, one, |node, size| {
            bytes += size.data_bytes;
            budget.charge(Path::new(&node.name), size)
        })?;
        let summary = snapshot.summary.get_or_insert_default();
        if summary.total_bytes_processed != bytes {
            summary.total_bytes_processed = bytes;
            self.session.hold_snapshot(&mut snapshot)?;
        }
        Ok(snapshot)
    }
}

impl Source {
    fn new(items: Items, pass: Arc<Pass>) -> Self {
        let entries = items.map_while(move |item| {
            let item = pass.backend.go_on().and(item);
            let item = item.map_err(|error| pass.backend.fail(error)).ok()?;
            (pass.files).fetch_add(u64::from(!item.node.is_dir()), Relaxed);
            let open = item.contents.map(|data| Contents {
                unread: Some(data),
                reader: Box::new(io::empty()),
                size: item.node.meta.size,
                inode: item.node.meta.inode,
                path: item.path.clone(),
                pass: Arc::clone(&pass),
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

impl Contents {
    fn try_read(&mut self, buffer: &mut [u8]) -> Result<usize, Error> {
        self.pass.backend.go_on()?;
        if let Some(data) = self.unread.take() {
            let reader: Box<dyn Read + Send> = match data {
                Data::File(mut file) => {
                    let Pass { sparse, parent, .. } = &*self.pass;
                    let lengths = || parent.lengths(&self.path, self.inode, self.size);
                    if sparse.store(&self.path, &mut file, lengths)? {
                        return Ok(0);
                    }
                    Box::new(file)
                }
                Data::Stream(stream) => stream,
            };
            let capacity = self.size.clamp(1, READ_BYTES as u64) as usize;
            self.reader = Box::new(BufReader::with_capacity(capacity, reader));
        }
        // Each short read would shrink the buffer of the chunker for good.
        let count = fill(&mut self.reader, buffer).map_err(|it| Error::reading(&self.path, it))?;
        self.pass.backend.progress.add(count as u64);
        Ok(count)
    }
}

impl Read for Contents {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.try_read(buffer).map_err(|error| {
            self.pass.backend.fail(error.clone());
            io::Error::other(error)
        })
    }
}

impl Drop for Contents {
    fn drop(&mut self) {
        if self.pass.is_first
            && let Some(Data::File(unchanged)) = &self.unread
        {
            self.pass.backend.progress.add(unchanged.data_bytes());
        }
    }
}

fn describe(snapshot: &mut SnapshotFile, new: &NewSnapshot) {
    snapshot.time = new.time.to_zoned(TimeZone::UTC);
    snapshot.hostname.clone_from(&new.host);
    for tag in &new.tags {
        snapshot.tags.add(tag.clone());
    }
}

/// Reads until the buffer is full or the reader ends.
fn fill(reader: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match reader.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}
