//! Reserves the space of images on the node's disk, and leaves the rest of the node its share.

use crate::limits::VOLUME_RESERVE_STEP_BYTES;
use parking_lot::Mutex;
use pontoon_lifecycle::eviction::{Signal, Thresholds};
use pontoon_runtime::internal::machine;
use pontoon_types::quantity::Quantity;
use rustix::fs::{FallocateFlags, IFlags, fallocate, fstatfs, ioctl_getflags, ioctl_setflags};
use rustix::io::Errno;
use std::fs::{File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use tokio::sync::mpsc;

/// The magic numbers of ZFS and bcachefs. They write every change to new blocks.
const ALWAYS_COPYING: [u32; 2] = [0x2fc1_2fc1, 0xca45_1a4e];

/// The disk with the volumes.
#[derive(Debug)]
pub(crate) struct Room {
    directory: PathBuf,
    thresholds: Thresholds,
    /// Held from a look at the free space until it is taken.
    turn: Mutex<()>,
    /// Who removes unused images for a reservation that does not fit.
    pub(crate) helper: OnceLock<mpsc::Sender<Want>>,
    staging: Mutex<Vec<Weak<dyn Staging>>>,
}

/// Disk space that a backup holds for a while. It goes before any kept volume.
pub(crate) trait Staging: Send + Sync {
    fn disk_bytes(&self) -> u64;

    /// Ends the backup soon.
    fn recall(&self);
}

/// A reservation that waits for room.
#[derive(Debug)]
pub(crate) struct Want {
    pub(crate) bytes: u64,
    /// It goes on when this is dropped.
    _waiting: std::sync::mpsc::SyncSender<()>,
}

impl Room {
    pub(super) fn new(directory: PathBuf, thresholds: Thresholds) -> Self {
        Self {
            directory,
            thresholds,
            turn: Mutex::new(()),
            helper: OnceLock::new(),
            staging: Mutex::default(),
        }
    }

    /// Counts this staging space for as long as it lives.
    pub(crate) fn track<T: Staging + 'static>(&self, space: T) -> Arc<T> {
        let (space, mut all) = (Arc::new(space), self.staging.lock());
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::<T>::downgrade(&space));
        space
    }

    fn staging(&self) -> impl Iterator<Item = Arc<dyn Staging>> {
        let all = self.staging.lock().clone();
        all.into_iter().filter_map(|it| it.upgrade())
    }

    /// What [`Self::lack`] would be if no backup ran.
    pub(crate) fn lack_without_staging(&self, bytes: u64) -> u64 {
        let staged = || self.staging().map(|it| it.disk_bytes()).sum::<u64>();
        // A backup may grow or end during the measurement.
        let (before, lack, after) = (staged(), self.lack(bytes), staged());
        lack.saturating_sub(before.max(after))
    }

    /// Ends the backups that hold disk space, and tells whether there are any.
    pub(crate) fn recall_staging(&self) -> bool {
        let holders = Vec::from_iter(self.staging().filter(|it| it.disk_bytes() > 0));
        for holder in &holders {
            holder.recall();
        }
        !holders.is_empty()
    }

    /// The directory of the volumes, or its parent before the first volume.
    pub(super) fn place(&self) -> &Path {
        let there = self.directory.ancestors().find(|it| it.exists());
        there.unwrap_or(&self.directory)
    }

    /// The free bytes, and how many of them volumes leave: below that, the node removes images.
    pub(super) fn levels(&self) -> (u64, u64) {
        let disk = machine::file_system(self.place()).bytes;
        let [signal, _] = Signal::NODE_FS;
        let level = self.thresholds.level(signal, disk.capacity, disk.available);
        let left = level.threshold.saturating_add(level.threshold / 2);
        (disk.available, left)
    }

    /// The bytes that the disk lacks for a reservation of so many.
    pub(crate) fn lack(&self, bytes: u64) -> u64 {
        let (free, left) = self.levels();
        left.saturating_add(bytes).saturating_sub(free)
    }

    /// The bytes by which the disk would be below its eviction threshold if no backup ran.
    pub(crate) fn shortfall(&self) -> u64 {
        // A third of what volumes leave lies above the threshold.
        self.lack_without_staging(0)
            .saturating_sub(self.levels().1 / 3)
    }

    /// Has unused images removed if that is needed, and tells whether so many bytes fit then.
    pub(super) fn make(&self, bytes: u64) -> io::Result<()> {
        if self.lack(bytes) > 0
            && let Some(helper) = self.helper.get()
        {
            let (_waiting, done) = std::sync::mpsc::sync_channel(0);
            if helper.try_send(Want { bytes, _waiting }).is_ok() {
                let _ = done.recv();
            }
        }
        self.check(bytes)
    }

    /// Fills the holes of a file, only from space that is free: no image goes for it.
    pub(super) fn refill(&self, file: &File) -> io::Result<()> {
        can_reserve(file)?;
        let (_turn, before) = (self.turn.lock(), file.metadata()?);
        match before.len().saturating_sub(allocated(&before)) {
            0 => Ok(()),
            missing => self
                .check(missing)
                .and_then(|()| allocate(file, before.len())),
        }
    }

    fn check(&self, bytes: u64) -> io::Result<()> {
        if self.lack(bytes) == 0 {
            return Ok(());
        }
        let (free, left) = self.levels();
        let message = format!(
            "No space left on the node's disk: {} must be reserved, {} is free, and the node keeps {} of that for itself",
            shown(bytes),
            shown(free),
            shown(left)
        );
        Err(io::Error::new(ErrorKind::StorageFull, message))
    }

    /// Gives a file the blocks for a greater length, and leaves its length as it is.
    pub(super) fn reserve_beyond_end(&self, file: &File, bytes: u64) -> io::Result<()> {
        can_reserve(file)?;
        let (_turn, before) = (self.turn.lock(), file.metadata()?);
        self.make(bytes.saturating_sub(allocated(&before)))?;
        let mut offset = before.len();
        while offset < bytes {
            let step = VOLUME_RESERVE_STEP_BYTES.min(bytes - offset);
            rustix::io::retry_on_intr(|| fallocate(file, FallocateFlags::KEEP_SIZE, offset, step))?;
            offset += step;
        }
        Ok(())
    }

    /// Makes a file this long and gives it all its blocks. After a failure it has its old length.
    ///
    /// # Errors
    /// `StorageFull` with figures, and `Unsupported` if this file can have no reservation.
    pub(super) fn reserve(&self, file: &File, bytes: u64) -> io::Result<()> {
        can_reserve(file)?;
        let before = file.metadata()?;
        let missing = bytes.saturating_sub(allocated(&before));
        if missing == 0 {
            return file.set_len(bytes);
        }
        let _turn = self.turn.lock();
        // A few holes were the image's own a moment ago, so it takes them from any free space.
        if missing > (bytes / 16).min(VOLUME_RESERVE_STEP_BYTES) {
            self.make(missing).map_err(|error| {
                let message = format!(
                    "{error}. Free space there, ask for less, or use the class pontoon-directory, which reserves nothing"
                );
                io::Error::new(error.kind(), message)
            })?;
        }
        let reserved = allocate(file, bytes);
        if reserved.is_err() {
            file.set_len(before.len())?;
        }
        reserved
    }
}

/// Gives a file all its blocks, whatever that leaves of the disk.
pub(super) fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    let mut offset = 0;
    while offset < bytes {
        let step = VOLUME_RESERVE_STEP_BYTES.min(bytes - offset);
        match fallocate(file, FallocateFlags::empty(), offset, step) {
            Ok(()) => offset += step,
            Err(Errno::INTR) => {}
            Err(Errno::OPNOTSUPP) => return Err(unsupported()),
            Err(error) => return Err(error.into()),
        }
    }
    file.sync_all()?;
    // Some file systems accept the call and reserve nothing.
    if allocated(&file.metadata()?) < bytes {
        return Err(unsupported());
    }
    Ok(())
}

/// The bytes of the disk that a file has. The kernel counts them in blocks of 512 (stat(2)).
pub(super) fn allocated(file: &Metadata) -> u64 {
    file.blocks() * 512
}

/// Turns copy-on-write off for an empty file. Only btrfs has the flag.
pub(super) fn write_in_place(file: &File) {
    if let Ok(flags) = ioctl_getflags(file) {
        let _ = ioctl_setflags(file, flags | IFlags::NOCOW);
    }
}

pub(super) fn always_copies(file: &File) -> io::Result<bool> {
    Ok(ALWAYS_COPYING.contains(&(fstatfs(file)?.f_type as u32)))
}

/// With copy-on-write, a write needs free space also where the file has its blocks.
pub(super) fn can_reserve(file: &File) -> io::Result<()> {
    let copies = if fstatfs(file)?.f_type as u32 == super::subvolume::BTRFS_MAGIC {
        !ioctl_getflags(file)?.contains(IFlags::NOCOW)
    } else {
        always_copies(file)?
    };
    if copies { Err(unsupported()) } else { Ok(()) }
}

fn unsupported() -> io::Error {
    let message = "the node's file system cannot reserve space for this image";
    io::Error::new(ErrorKind::Unsupported, message)
}

/// Bytes as a quantity, to the nearest MiB.
pub(crate) fn shown(bytes: u64) -> Quantity {
    let rounded = bytes.saturating_add(1 << 19) >> 20 << 20;
    Quantity::from_bytes(i64::try_from(rounded).unwrap_or(i64::MAX))
}
