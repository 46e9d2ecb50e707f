//! Fills restored files. Blobs that lie together in a pack are read in one request.

use super::attributes;
use crate::Error;
use crate::backend::hash;
use crate::limits::{
    RESTORE_BATCH_BYTES, RESTORE_BATCH_FILES_COUNT, RESTORE_GAP_BYTES, RESTORE_WRITEBACK_BYTES,
};
use crate::node::holes::{FileSize, WRITTEN_ZEROS, is_hole};
use crate::session::{Indexed, Session};
use parking_lot::Mutex;
use rustic_core::repofile::Node;
use rustic_core::{DataId, Id};
use rustix::fs::Advice;
use std::fs::File;
use std::io;
use std::num::{NonZeroU32, NonZeroU64};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, SyncSender};
use std::sync::{Arc, LazyLock};

/// The unit of holes in the usual file systems.
const BLOCK: usize = 4096;
/// A hole of this size saves more than it costs.
const LONG_HOLE: usize = 16 * BLOCK;

static ZEROS_BLOB: LazyLock<Id> = LazyLock::new(|| hash(&vec![0; WRITTEN_ZEROS]));

/// A new file. Whoever holds it last sets its attributes.
pub(super) struct Output {
    pub(super) file: File,
    pub(super) node: Node,
    pub(super) path: PathBuf,
}

/// A blob, and where it goes.
pub(super) struct Piece {
    output: Arc<Output>,
    at: u64,
    blob: Id,
    pack: Id,
    range: Range<u64>,
    uncompressed_length: Option<NonZeroU32>,
}

/// Collects pieces, and hands them to the workers in runs from one pack each.
pub(super) struct Batch<'a> {
    session: &'a Session,
    indexed: &'a Indexed,
    workers: SyncSender<Vec<Piece>>,
    pieces: Vec<Piece>,
    files: usize,
    bytes: u64,
}

impl<'a> Batch<'a> {
    pub(super) fn new(
        session: &'a Session,
        indexed: &'a Indexed,
        workers: SyncSender<Vec<Piece>>,
    ) -> Self {
        Self {
            session,
            indexed,
            workers,
            pieces: Vec::new(),
            files: 0,
            bytes: 0,
        }
    }

    pub(super) fn add(&mut self, mut output: Output) -> Result<(), Error> {
        let blobs = output.node.content.take().unwrap_or_default();
        let (output, mut at) = (Arc::new(output), 0);
        for run in blobs.chunk_by(|one, next| one == next) {
            at += self.add_run(&output, at, run[0], run.len() as u64)?;
        }
        (output.file.set_len(at)).map_err(|error| Error::writing(&output.path, error))?;
        self.files += 1;
        if self.files >= RESTORE_BATCH_FILES_COUNT {
            self.send();
        }
        release(output)
    }

    /// Adds a blob that a file has `count` times in a row, and gives the length of them all.
    fn add_run(
        &mut self,
        output: &Arc<Output>,
        at: u64,
        blob: DataId,
        count: u64,
    ) -> Result<u64, Error> {
        if *blob == *ZEROS_BLOB {
            let bytes = WRITTEN_ZEROS as u64 * count;
            self.session.backend.progress.add(bytes);
            return Ok(bytes);
        }
        let (entry, length) = self.session.call(|| {
            let entry = self.indexed.get_index_entry(&blob)?;
            Ok((entry, u64::from(entry.data_length())))
        })?;
        if is_hole(&blob, length) {
            return Ok(length * count);
        }
        let start = u64::from(entry.location.offset);
        for place in 0..count {
            self.pieces.push(Piece {
                output: Arc::clone(output),
                at: at + place * length,
                blob: *blob,
                pack: *entry.pack,
                range: start..start + u64::from(entry.location.length),
                uncompressed_length: entry.location.uncompressed_length,
            });
            self.bytes += length;
            if self.bytes >= RESTORE_BATCH_BYTES {
                self.send();
            }
        }
        Ok(length * count)
    }

    /// Counts a further name of a file as done.
    pub(super) fn skip(&self, node: &Node) -> Result<(), Error> {
        let size = FileSize::of(node, |blob| {
            (self.session).call(|| Ok(u64::from(self.indexed.get_index_entry(blob)?.data_length())))
        })?;
        self.session.backend.progress.add(size.data_bytes);
        Ok(())
    }

    pub(super) fn send(&mut self) {
        (self.files, self.bytes) = (0, 0);
        self.pieces.sort_by_key(|it| (it.pack, it.range.start));
        let mut pieces = self.pieces.drain(..).peekable();
        while let Some(first) = pieces.next() {
            let (pack, mut end) = (first.pack, first.range.end);
            let mut run = vec![first];
            while let Some(next) =
                pieces.next_if(|it| it.pack == pack && it.range.start <= end + RESTORE_GAP_BYTES)
            {
                end = next.range.end;
                run.push(next);
            }
            self.workers.send(run).expect("the receiver outlives it");
        }
    }
}

/// Takes runs until there are no more. After a failure it drops them. With `is_tight`, every block
/// of zeros becomes a hole.
pub(super) fn work(session: &Session, runs: &Mutex<Receiver<Vec<Piece>>>, is_tight: bool) {
    let hole = if is_tight { BLOCK } else { LONG_HOLE };
    let next = || runs.lock().recv().ok();
    while let Some(run) = next() {
        if let Err(error) = write_run(session, run, hole) {
            session.backend.fail(error);
        }
    }
}

fn write_run(session: &Session, run: Vec<Piece>, hole: usize) -> Result<(), Error> {
    let end = run.iter().map(|it| it.range.end).max().unwrap_or(0);
    let window = (session.backend).window(run[0].pack, Some(run[0].range.start..end))?;
    for piece in run {
        let Output { file, path, .. } = &*piece.output;
        let bytes = (window.part(&piece.range))
            .and_then(|packed| session.unpack(&piece.blob, &packed, piece.uncompressed_length))
            .ok_or_else(|| {
                session.damaged(format_args!(
                    "a part of {path:?} in pack {:?} cannot be read",
                    piece.pack
                ))
            })?;
        write_sparse(file, piece.at, &bytes, hole).map_err(|error| Error::writing(path, error))?;
        // This starts the writeback. A flood of dirty pages would delay the syncs of other programs.
        if bytes.len() >= RESTORE_WRITEBACK_BYTES {
            let length = NonZeroU64::new(bytes.len() as u64);
            let _ = rustix::fs::fadvise(file, piece.at, length, Advice::DontNeed);
        }
        session.backend.progress.add(bytes.len() as u64);
        release(piece.output)?;
    }
    Ok(())
}

fn release(output: Arc<Output>) -> Result<(), Error> {
    Arc::into_inner(output).map_or(Ok(()), |Output { file, node, path }| {
        attributes::set(&file, &node).map_err(|error| Error::writing(&path, error))
    })
}

/// Skips blocks of zeros at both ends, and between them runs of at least `hole` bytes.
fn write_sparse(file: &File, at: u64, bytes: &[u8], hole: usize) -> io::Result<()> {
    let write =
        |part: Range<usize>| file.write_all_at(&bytes[part.clone()], at + part.start as u64);
    let (mut pending, mut start) = (0..0, 0);
    while start < bytes.len() {
        let end = (start + BLOCK - ((at + start as u64) % BLOCK as u64) as usize).min(bytes.len());
        if bytes[start..end] != [0; BLOCK][..end - start] {
            if pending.is_empty() || start - pending.end >= hole {
                write(std::mem::replace(&mut pending, start..end))?;
            }
            pending.end = end;
        }
        start = end;
    }
    write(pending)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::os::unix::fs::MetadataExt as _;

    #[test]
    fn short_runs_of_zeros_are_holes_only_with_the_small_unit() {
        let bytes = [[1; BLOCK], [0; BLOCK]].concat().repeat(64);
        let used = [BLOCK, LONG_HOLE].map(|hole| {
            let file = tempfile::tempfile().unwrap();
            file.set_len(bytes.len() as u64).unwrap();
            write_sparse(&file, 0, &bytes, hole).unwrap();
            let mut read = vec![9; bytes.len()];
            file.read_exact_at(&mut read, 0).unwrap();
            assert!(read == bytes);
            file.metadata().unwrap().blocks() * 512
        });
        let length = bytes.len() as u64;
        assert!(
            used[0] < length * 3 / 4 && used[1] > length * 9 / 10,
            "{used:?}"
        );
    }
}
