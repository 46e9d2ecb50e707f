//! Compares files with their staged copies on several threads, and writes the blocks that differ.

use super::staged::{Pass, StageError};
use super::staging::Slot;
use crate::limits::{STAGING_BLOCK_BYTES, STAGING_BUFFER_BYTES, STAGING_PIECE_BYTES};
use parking_lot::Mutex;
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// Parts of a file, sorted and disjoint.
pub(super) type Extents = Vec<Range<u64>>;

#[derive(Clone, Copy)]
pub(super) enum OnDifference {
    Patch,
    Fail,
}

/// Takes the work for the threads. When it is full, the caller waits.
pub(super) struct Queue<'a> {
    pub(super) pass: &'a Pass<'a>,
    sender: SyncSender<Piece>,
    has_failed: &'a AtomicBool,
}

struct Piece {
    source: Arc<File>,
    slot: Arc<Slot>,
    range: Range<u64>,
}

/// Returns when all that `feed` has queued is done.
pub(super) fn run(
    pass: &Pass<'_>,
    action: OnDifference,
    feed: impl FnOnce(&Queue<'_>) -> Result<(), StageError>,
) -> Result<(), StageError> {
    let has_failed = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let (sender, receiver) = sync_channel(pass.threads);
        let mut threads = Vec::new();
        for receiver in std::iter::repeat_n(Arc::new(Mutex::new(receiver)), pass.threads.max(1)) {
            let work =
                move || work(&receiver, action).inspect_err(|_| has_failed.store(true, Relaxed));
            threads.push(std::thread::Builder::new().spawn_scoped(scope, work)?);
        }
        let fed = feed(&Queue {
            pass,
            sender,
            has_failed,
        });
        for thread in threads {
            (thread.join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        }
        fed
    })
}

impl Queue<'_> {
    pub(super) fn push(
        &self,
        source: &Arc<File>,
        slot: &Arc<Slot>,
        range: Range<u64>,
    ) -> Result<(), StageError> {
        self.pass.check()?;
        let (source, slot) = (Arc::clone(source), Arc::clone(slot));
        let piece = Piece {
            source,
            slot,
            range,
        };
        // `run` gives the error of the thread instead.
        if self.has_failed.load(Relaxed) || self.sender.send(piece).is_err() {
            return Err(StageError::Interrupted);
        }
        Ok(())
    }
}

/// Where a file has data below `size`. A small file counts as data without a look.
pub(super) fn extents(file: &File, size: u64, pass: &Pass<'_>) -> Result<Extents, StageError> {
    if size <= STAGING_BUFFER_BYTES as u64 {
        return Ok(std::iter::once(0..size).collect());
    }
    let find = |what| match seek(file, what) {
        Ok(offset) => Ok(offset.min(size)),
        Err(Errno::NXIO) => Ok(size),
        Err(error) => Err(io::Error::from(error)),
    };
    let (mut extents, mut start) = (Vec::new(), find(SeekFrom::Data(0))?);
    while start < size {
        pass.check()?;
        let end = match seek(file, SeekFrom::Hole(start)) {
            // The file has shrunk since the last call.
            Err(Errno::NXIO) => break,
            end => end.map_err(io::Error::from)?.clamp(start + 1, size),
        };
        extents.push(start..end);
        start = find(SeekFrom::Data(end))?;
    }
    Ok(extents)
}

pub(super) fn union(first: &[Range<u64>], second: &[Range<u64>]) -> Extents {
    let mut all = [first, second].concat();
    all.sort_by_key(|it| it.start);
    all.dedup_by(|next, kept| {
        let touches = next.start <= kept.end;
        if touches {
            kept.end = kept.end.max(next.end);
        }
        touches
    });
    all
}

/// Cuts the extents below `size` into work for one thread each.
pub(super) fn pieces(extents: &[Range<u64>], size: u64) -> impl Iterator<Item = Range<u64>> {
    extents.iter().flat_map(move |extent| {
        let end = extent.end.min(size);
        let starts = (extent.start..end).step_by(STAGING_PIECE_BYTES as usize);
        starts.map(move |start| start..end.min(start + STAGING_PIECE_BYTES))
    })
}

fn work(receiver: &Mutex<Receiver<Piece>>, action: OnDifference) -> Result<(), StageError> {
    let (mut new, mut old) = (vec![0; STAGING_BUFFER_BYTES], vec![0; STAGING_BUFFER_BYTES]);
    for Piece {
        source,
        slot,
        range,
    } in std::iter::from_fn(|| receiver.lock().recv().ok())
    {
        for at in range.clone().step_by(STAGING_BUFFER_BYTES) {
            let length = (range.end - at).min(STAGING_BUFFER_BYTES as u64) as usize;
            let (new, old) = (&mut new[..length], &mut old[..length]);
            read(&source, new, at)?;
            read(&slot.file, old, slot.start + at)?;
            match action {
                _ if new == old => {}
                OnDifference::Patch => patch(&slot.file, slot.start + at, new, old)?,
                OnDifference::Fail => return Err(StageError::Changed),
            }
        }
    }
    Ok(())
}

/// A file that has shrunk gives zeros. Its times have changed too, so they are never stored.
fn read(file: &File, buffer: &mut [u8], at: u64) -> io::Result<()> {
    match file.read_exact_at(buffer, at) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => buffer.fill(0),
        outcome => outcome?,
    }
    Ok(())
}

/// Writes each run of differing blocks with one call.
fn patch(file: &File, at: u64, new: &[u8], old: &[u8]) -> io::Result<()> {
    let mut run = 0;
    for start in (0..new.len()).step_by(STAGING_BLOCK_BYTES) {
        let end = new.len().min(start + STAGING_BLOCK_BYTES);
        if new[start..end] == old[start..end] {
            file.write_all_at(&new[run..start], at + run as u64)?;
            run = end;
        }
    }
    file.write_all_at(&new[run..], at + run as u64)
}
