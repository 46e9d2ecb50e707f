//! The node's copies of a directory's busy files.
//!
//! A copy belongs to an inode, so a rename or a hard link costs nothing. It is a reflink, or a slot
//! in an *arena*: a sparse file that many copies share, so that they need one file descriptor.

use super::LocalCopy;
use super::cutoff::Cutoff;
use super::patch::{Extents, Queue, extents, pieces, union};
use super::staged::StageError;
use super::walk::Handle;
use crate::limits::{
    STAGING_ARENA_BYTES, STAGING_BLOCK_BYTES, STAGING_GROWTH_BYTES, STAGING_PIECE_BYTES,
    STAGING_REFLINK_MIN_BYTES, STAGING_REFLINK_SHARE, STAGING_REFLINKS_COUNT,
};
use crate::node::{Entry, Stat};
use jiff::Timestamp;
use rustix::fs::{FallocateFlags, fallocate, ioctl_ficlone};
use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::sync::Arc;

const BLOCK_BYTES: u64 = STAGING_BLOCK_BYTES as u64;

/// What holds a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Medium {
    /// It is tried first.
    Disk,
    /// It takes what the disk cannot.
    Memory,
}

/// The space that a node lends to a backup.
pub trait StagingSpace {
    /// An empty file without a name.
    fn create(&self, medium: Medium) -> io::Result<Arc<File>>;
    /// By how much those files may grow now. A few MiB for each thread may still be on their way.
    fn spare_bytes(&self, medium: Medium) -> u64;
}

#[derive(Default)]
pub(super) struct Staging {
    /// By device and inode.
    files: HashMap<(u64, u64), StagedFile>,
    /// By [`Medium`].
    arenas: [Arena; 2],
    /// The number of the current pass, and the reflinks that it has made or kept.
    pass: u32,
    reflinks: usize,
    lacks_reflinks: bool,
}

#[derive(Default)]
struct Arena {
    file: Option<Arc<File>>,
    length: u64,
    /// What may be written before the next look at the free space.
    credit_bytes: u64,
}

/// The place of one copy. Dropping it frees its space.
pub(super) struct Slot {
    pub(super) file: Arc<File>,
    pub(super) start: u64,
    /// `None` for a reflink, which is replaced and never patched.
    capacity: Option<u64>,
    medium: Medium,
}

struct StagedFile {
    slot: Arc<Slot>,
    /// Where the file has ever had data. A hole that is punched there must become zeros in the slot.
    extents: Extents,
    /// How much of that has its space.
    bytes: u64,
    /// The last pass that saw it.
    pass: u32,
    /// Set if the copy is right for as long as the file has these attributes.
    tracked: Option<Stat>,
    is_settled: bool,
}

impl Staging {
    /// The copy is up to date when the queue is done.
    pub(super) fn update(
        &mut self,
        entry: &Entry,
        handle: &Handle,
        cutoff: &Cutoff,
        queue: &Queue<'_>,
    ) -> Result<LocalCopy, StageError> {
        let is_current = |it: &StagedFile| it.pass == self.pass || it.tracked == Some(entry.stat);
        if !self.files.get(&key(entry)).is_some_and(is_current) {
            let (is_settled, source) = (cutoff.covers(entry), Arc::new(handle.open()?));
            // A reflink waits for all writes to its file, and flushes it.
            let would_settle = Cutoff::at(Timestamp::now()).covers(entry);
            let reflink = self.reflink(&source, handle.allocated_bytes()?, queue.pass.space);
            let is_tracked = is_settled || reflink.is_some() && would_settle;
            let mut staged = match reflink {
                Some(slot) => StagedFile::new(slot),
                None => self.copy(entry, &source, queue)?,
            };
            (staged.tracked, staged.is_settled) = (is_tracked.then_some(entry.stat), is_settled);
            self.files.insert(key(entry), staged);
        }
        let staged = self.files.get_mut(&key(entry)).expect("it was just staged");
        staged.pass = self.pass;
        self.reflinks += usize::from(staged.slot.capacity.is_none());
        Ok(LocalCopy {
            file: Arc::clone(&staged.slot.file),
            start: staged.slot.start,
            is_settled: staged.is_settled,
        })
    }

    /// Queues the comparison of a file whose attributes are as they were in the last pass.
    pub(super) fn verify(
        &self,
        entry: &Entry,
        handle: &Handle,
        queue: &Queue<'_>,
    ) -> Result<(), StageError> {
        let staged = self.files.get(&key(entry)).ok_or(StageError::Changed)?;
        if staged.tracked == Some(entry.stat) {
            return Ok(());
        }
        let (source, size) = (Arc::new(handle.open()?), entry.stat.size);
        let both = union(&staged.extents, &extents(&source, size, queue.pass)?);
        pieces(&both, size).try_for_each(|piece| queue.push(&source, &staged.slot, piece))
    }

    pub(super) fn end_pass(&mut self, failure: Option<&StageError>) {
        match failure {
            None => self.files.retain(|_, it| it.pass == self.pass),
            // A thread may have left any copy unfinished, or deleted files may hold the space.
            Some(StageError::Io(_) | StageError::NoSpace) => self.files.clear(),
            Some(_) => {}
        }
        (self.pass, self.reflinks) = (self.pass + 1, 0);
    }

    /// Leaves the copies where they are, for as long as their files are open.
    pub(super) fn keep(self) {
        for staged in self.files.into_values() {
            let mut slot = Arc::into_inner(staged.slot).expect("no pass is under way");
            slot.capacity = None;
        }
    }

    pub(super) fn untracked_bytes(&self) -> u64 {
        let untracked = self.files.values().filter(|it| it.tracked.is_none());
        untracked.map(|it| it.bytes).sum()
    }

    fn reflink(&mut self, source: &File, bytes: u64, space: &dyn StagingSpace) -> Option<Slot> {
        if self.lacks_reflinks
            || self.reflinks >= STAGING_REFLINKS_COUNT
            || bytes < STAGING_REFLINK_MIN_BYTES
            || space.spare_bytes(Medium::Disk) < bytes / STAGING_REFLINK_SHARE
        {
            return None;
        }
        let file = space.create(Medium::Disk).ok()?;
        self.lacks_reflinks = ioctl_ficlone(&*file, source).is_err();
        let slot = Slot {
            file,
            start: 0,
            capacity: None,
            medium: Medium::Disk,
        };
        (!self.lacks_reflinks).then_some(slot)
    }

    /// Patches the file's copy. If there is none or it cannot grow, it makes another.
    fn copy(
        &mut self,
        entry: &Entry,
        source: &Arc<File>,
        queue: &Queue<'_>,
    ) -> Result<StagedFile, StageError> {
        let (size, space) = (entry.stat.size, queue.pass.space);
        let data = extents(source, size, queue.pass)?;
        let mut earlier =
            (self.files.remove(&key(entry))).filter(|it| it.slot.capacity >= Some(size));
        let mut media = [Medium::Disk, Medium::Memory].into_iter();
        loop {
            let allocate = |it: Medium| self.arenas[it as usize].allocate(it, size, space).ok();
            let next = earlier
                .take()
                .or_else(|| media.find_map(allocate).map(StagedFile::new));
            let mut staged = next.ok_or(StageError::NoSpace)?;
            (staged.extents, staged.tracked) = (union(&staged.extents, &data), None);
            match self.fill(&mut staged, source, size, queue) {
                Ok(()) => return Ok(staged),
                Err(StageError::NoSpace) => {}
                Err(error) => {
                    // The next pass need not begin from nothing.
                    self.files.insert(key(entry), staged);
                    return Err(error);
                }
            }
        }
    }

    fn fill(
        &mut self,
        staged: &mut StagedFile,
        source: &Arc<File>,
        size: u64,
        queue: &Queue<'_>,
    ) -> Result<(), StageError> {
        let (medium, space) = (staged.slot.medium, queue.pass.space);
        let lengths = staged.extents.iter().map(|it| it.end - it.start);
        let bytes = lengths.sum::<u64>().next_multiple_of(BLOCK_BYTES);
        let growth = bytes.saturating_sub(staged.bytes);
        let credit = &mut self.arenas[medium as usize].credit_bytes;
        let look = || space.spare_bytes(medium).checked_sub(growth);
        let rest = credit.checked_sub(growth).or_else(look);
        *credit = rest.ok_or(StageError::NoSpace)?.min(STAGING_PIECE_BYTES);
        for piece in pieces(&staged.extents, size) {
            // Pods and other backups take from the same space meanwhile.
            if growth > STAGING_PIECE_BYTES && space.spare_bytes(medium) == 0 {
                return Err(StageError::NoSpace);
            }
            queue.push(source, &staged.slot, piece)?;
        }
        staged.bytes = bytes;
        Ok(())
    }
}

impl Arena {
    fn allocate(
        &mut self,
        medium: Medium,
        size: u64,
        space: &dyn StagingSpace,
    ) -> io::Result<Slot> {
        let capacity = (size + size.clamp(1, STAGING_GROWTH_BYTES)).next_multiple_of(BLOCK_BYTES);
        let longest = match medium {
            Medium::Disk => STAGING_ARENA_BYTES,
            Medium::Memory => i64::MAX as u64,
        };
        let (file, start) = match &self.file {
            Some(file) if self.length.saturating_add(capacity) <= longest => {
                (Arc::clone(file), self.length)
            }
            _ => (space.create(medium)?, 0),
        };
        file.set_len(start + capacity)?;
        if capacity < longest {
            (self.file, self.length) = (Some(Arc::clone(&file)), start + capacity);
        }
        Ok(Slot {
            file,
            start,
            capacity: Some(capacity),
            medium,
        })
    }
}

impl StagedFile {
    fn new(slot: Slot) -> Self {
        Self {
            slot: Arc::new(slot),
            extents: Vec::new(),
            bytes: 0,
            pass: 0,
            tracked: None,
            is_settled: false,
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(capacity) = self.capacity {
            let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            // At worst, the space is free when the backup ends.
            let _ = fallocate(&*self.file, flags, self.start, capacity);
        }
    }
}

fn key(entry: &Entry) -> (u64, u64) {
    (entry.stat.device, entry.stat.inode)
}
