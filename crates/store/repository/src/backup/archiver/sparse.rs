//! Stores sparse files without reading their holes.
//!
//! `rustic_core` can only read a file from end to end. So it gets a sparse file as an empty one, and
//! the real content list is written into its trees afterwards. The snapshot with the empty files is
//! never published and never a parent.
//!
//! Programs change sparse files in place, so their data is cut at fixed offsets. Other files that
//! were changed in place take the same way, with the cuts of their last version (`in_place`).

use super::packer::{Packer, unpackable};
use crate::Error;
use crate::backup::reader::Reader;
use crate::limits::{
    HOLE_MIN_BYTES, IN_PLACE_HOLE_PERCENT, SPARSE_CHUNK_BYTES, SPARSE_FILE_PERCENT,
};
use crate::node::holes::{self, BLOCK, Budget, FileSize};
use crate::session::{Indexed, Session};
use parking_lot::Mutex;
use rustic_core::repofile::{BlobType, SnapshotFile};
use rustic_core::{DataId, Id, TreeId};
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The sparse files of one pass.
pub(super) struct SparseFiles {
    session: Session,
    /// Hole blobs need compression, which version 1 of a repository lacks.
    is_enabled: bool,
    packer: Packer,
    budget: Mutex<Budget>,
    lists: Mutex<Lists>,
}

type Lists = BTreeMap<PathBuf, ContentList>;

#[derive(Default)]
struct ContentList {
    blobs: Vec<DataId>,
    bytes: u64,
}

impl SparseFiles {
    pub(super) fn new(session: &Session, indexed: &Arc<Indexed>) -> Self {
        Self {
            session: session.clone(),
            is_enabled: indexed.config().version >= 2,
            packer: Packer::new(session, indexed),
            budget: Mutex::default(),
            lists: Mutex::default(),
        }
    }

    /// Stores a file if it is sparse, or if it has hardly any holes and `chunks` gives the lengths of
    /// its chunks. Otherwise it reads nothing and gives false.
    pub(super) fn store(
        &self,
        path: &Path,
        reader: &mut Reader,
        chunks: impl FnOnce() -> Option<Vec<u64>>,
    ) -> Result<bool, Error> {
        let size = reader.range.end - reader.range.start;
        if size < HOLE_MIN_BYTES || !self.is_enabled {
            return Ok(false);
        }
        let found = reader
            .file()
            .and_then(|file| find_holes(&file, &reader.range));
        let found = found.map_err(|error| Error::reading(path, error))?;
        let lengths = found.iter().map(|hole| hole.end - hole.start);
        let hole_bytes: u64 = lengths.clone().sum();
        if hole_bytes < size / 100 * IN_PLACE_HOLE_PERCENT
            && let Some(chunks) = chunks()
        {
            return self.store_chunks(path, reader, &chunks).map(|()| true);
        }
        if hole_bytes < size / 100 * SPARSE_FILE_PERCENT {
            return Ok(false);
        }
        let blobs = lengths.flat_map(holes::split).map(|(_, count)| count);
        let cost = FileSize {
            data_bytes: size - hole_bytes,
            hole_blobs: blobs.sum(),
        };
        self.budget.lock().charge(path, cost)?;
        let mut list = ContentList::default();
        for hole in found.into_iter().chain(std::iter::once(size..size)) {
            self.add_data(&mut list, hole.start, path, reader)?;
            // The file has shrunk.
            if list.bytes < hole.start {
                break;
            }
            self.add_hole(&mut list, hole.end - hole.start)?;
            reader.range.start += hole.end - hole.start;
        }
        self.lists.lock().insert(path.to_owned(), list);
        Ok(true)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lists.lock().is_empty()
    }

    /// Gives the files in a snapshot of `rustic_core` their contents. `indexed` has its trees.
    pub(super) fn complete(
        &self,
        indexed: &Indexed,
        snapshot: &mut SnapshotFile,
    ) -> Result<(), Error> {
        let mut lists = std::mem::take(&mut *self.lists.lock());
        snapshot.tree = self.rewrite(indexed, snapshot.tree, Path::new("/"), &mut lists)?;
        if let Some(path) = lists.keys().next() {
            return Err(Error::Files(format!("{path:?} was not stored")));
        }
        snapshot.summary.get_or_insert_default().data_added_packed += self.packer.finish()?;
        self.session.hold_snapshot(snapshot)
    }

    fn add_data(
        &self,
        list: &mut ContentList,
        end: u64,
        path: &Path,
        reader: &mut Reader,
    ) -> Result<(), Error> {
        while list.bytes < end {
            let cut = end.min((list.bytes + 1).next_multiple_of(SPARSE_CHUNK_BYTES));
            if !self.add_chunk(list, cut - list.bytes, path, reader)? {
                break;
            }
        }
        Ok(())
    }

    fn store_chunks(&self, path: &Path, reader: &mut Reader, lengths: &[u64]) -> Result<(), Error> {
        let mut list = ContentList::default();
        for length in lengths {
            if !self.add_chunk(&mut list, *length, path, reader)? {
                break;
            }
        }
        self.lists.lock().insert(path.to_owned(), list);
        Ok(())
    }

    /// Gives false at the end of the file.
    fn add_chunk(
        &self,
        list: &mut ContentList,
        length: u64,
        path: &Path,
        reader: &mut Reader,
    ) -> Result<bool, Error> {
        self.session.backend.go_on()?;
        let mut chunk = vec![0; length as usize];
        let count = super::fill(reader, &mut chunk).map_err(|it| Error::reading(path, it))?;
        if count > 0 {
            list.blobs
                .push(self.add_blob(BlobType::Data, &chunk[..count])?.into());
            list.bytes += count as u64;
            self.session.backend.progress.add(count as u64);
        }
        Ok(count > 0)
    }

    fn add_hole(&self, list: &mut ContentList, bytes: u64) -> Result<(), Error> {
        for (length, count) in holes::split(bytes) {
            let digest = holes::digest(length).expect("it is the length of a hole blob");
            let id = (self.packer).add(BlobType::Data, digest, || vec![0_u8; length as usize])?;
            (list.blobs).extend(std::iter::repeat_n(DataId::from(id), count as usize));
        }
        list.bytes += bytes;
        Ok(())
    }

    fn add_blob(&self, kind: BlobType, bytes: &[u8]) -> Result<Id, Error> {
        (self.packer).add(kind, Sha256::digest(bytes).into(), || bytes)
    }

    /// It enters only the directories that lead to a list.
    fn rewrite(
        &self,
        indexed: &Indexed,
        id: TreeId,
        directory: &Path,
        lists: &mut Lists,
    ) -> Result<TreeId, Error> {
        let next = lists.range(directory.to_owned()..).next();
        if !next.is_some_and(|(path, _)| path.starts_with(directory)) {
            return Ok(id);
        }
        let mut tree = self.session.call(|| indexed.get_tree(&id))?;
        for node in &mut tree.nodes {
            let path = directory.join(node.name());
            if let Some(subtree) = node.subtree {
                node.subtree = Some(self.rewrite(indexed, subtree, &path, lists)?);
            } else if let Some(list) = lists.remove(&path) {
                (node.content, node.meta.size) = (Some(list.blobs), list.bytes);
            }
        }
        let (json, _) = tree.serialize().map_err(unpackable)?;
        Ok(self.add_blob(BlobType::Tree, &json)?.into())
    }
}

/// The long holes in a part of a file, in whole blocks and with offsets from the part's start.
///
/// All are found before any data is read, because readahead makes unwritten extents look like data.
fn find_holes(file: &File, part: &Range<u64>) -> io::Result<Vec<Range<u64>>> {
    let (mut found, mut at) = (Vec::new(), part.start);
    while at < part.end {
        let start = match seek(file, SeekFrom::Hole(at)) {
            Ok(start) if (at..part.end).contains(&start) => start,
            // The errors are those of a file that has shrunk, and of a file system without holes.
            Ok(_) | Err(Errno::NXIO | Errno::INVAL | Errno::NOTSUP) => break,
            Err(error) => return Err(error.into()),
        };
        // What is appended after the search is no part of the hole.
        let length = file.metadata()?.len();
        let end = match seek(file, SeekFrom::Data(start)) {
            Err(Errno::NXIO) => length,
            end => end?,
        };
        let end = end.clamp(start, part.end);
        let hole = (start - part.start).next_multiple_of(BLOCK)..(end - part.start) / BLOCK * BLOCK;
        if hole.start + HOLE_MIN_BYTES <= hole.end {
            found.push(hole);
        }
        at = end.max(start + BLOCK);
    }
    Ok(found)
}
