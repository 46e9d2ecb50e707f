//! The disk space and the memory that a backup may use for staging.
//!
//! Images have all their blocks, so what is free belongs to no volume. Each answer comes from a new
//! measurement, which includes what other backups have taken.

use crate::limits::{
    STAGING_DISK_MARGIN_BYTES, STAGING_DISK_PERCENT, STAGING_FILES_COUNT,
    STAGING_MEMORY_MARGIN_BYTES, STAGING_MEMORY_PERCENT,
};
use crate::local::room::Staging;
use parking_lot::Mutex;
use pontoon_lifecycle::eviction::{Level, Signal, Thresholds};
use pontoon_repository::internal::{Medium, StagingSpace};
use pontoon_runtime::internal::machine;
use rustix::fs::{MemfdFlags, memfd_create};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};

/// The staging space of one group.
pub(super) struct Space {
    directory: PathBuf,
    thresholds: Thresholds,
    /// By [`Medium`].
    files: [Mutex<Vec<Weak<File>>>; 2],
    is_recalled: AtomicBool,
}

impl Space {
    pub(super) fn new(directory: PathBuf, thresholds: Thresholds) -> Self {
        Self {
            directory,
            thresholds,
            files: Default::default(),
            is_recalled: AtomicBool::new(false),
        }
    }

    /// Whether volumes need the space, or the end of this backup would put off an eviction.
    pub(super) fn is_needed_back(&self) -> bool {
        let holds = |medium| self.held_bytes(medium) > STAGING_DISK_MARGIN_BYTES;
        let is_near = |disk: Level| {
            disk.available.saturating_sub(STAGING_DISK_MARGIN_BYTES / 2)
                <= disk.threshold + disk.threshold / 4
        };
        self.is_recalled.load(Relaxed)
            || holds(Medium::Disk) && is_near(self.disk())
            || holds(Medium::Memory) && self.free_memory_bytes() == 0
    }

    /// What the agent can take, and stay clear of an eviction and of its own limit.
    pub(super) fn free_memory_bytes(&self) -> u64 {
        let memory = machine::memory();
        let level = (self.thresholds).level(Signal::MEMORY, memory.capacity, memory.available);
        let own = machine::own_memory_headroom().unwrap_or(u64::MAX);
        above_low(level)
            .min(own)
            .saturating_sub(STAGING_MEMORY_MARGIN_BYTES)
    }

    fn disk(&self) -> Level {
        let (disk, [signal, _]) = (machine::file_system(&self.directory).bytes, Signal::NODE_FS);
        self.thresholds.level(signal, disk.capacity, disk.available)
    }

    fn held_bytes(&self, medium: Medium) -> u64 {
        let files = self.files[medium as usize].lock().clone();
        let blocks = files
            .iter()
            .filter_map(|it| Some(it.upgrade()?.metadata().ok()?.blocks()));
        blocks.sum::<u64>() * 512
    }
}

impl Staging for Space {
    fn disk_bytes(&self) -> u64 {
        self.held_bytes(Medium::Disk)
    }

    fn recall(&self) {
        self.is_recalled.store(true, Relaxed);
    }
}

impl StagingSpace for Space {
    fn create(&self, medium: Medium) -> io::Result<Arc<File>> {
        let files = &self.files[medium as usize];
        files.lock().retain(|it| it.strong_count() > 0);
        if files.lock().len() >= STAGING_FILES_COUNT {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        let file = Arc::new(match medium {
            Medium::Disk => {
                let path = self.directory.join("staging");
                let file = File::create_new(&path)?;
                fs::remove_file(path).map(|()| file)?
            }
            Medium::Memory => File::from(memfd_create("backup", MemfdFlags::CLOEXEC)?),
        });
        files.lock().push(Arc::downgrade(&file));
        Ok(file)
    }

    fn spare_bytes(&self, medium: Medium) -> u64 {
        let (free, percent) = match medium {
            Medium::Disk => (
                above_low(self.disk()).saturating_sub(STAGING_DISK_MARGIN_BYTES),
                STAGING_DISK_PERCENT,
            ),
            Medium::Memory => (self.free_memory_bytes(), STAGING_MEMORY_PERCENT),
        };
        let held = self.held_bytes(medium);
        (free.saturating_add(held) / 100 * percent).saturating_sub(held)
    }
}

/// What can be taken before [`Level::is_low`].
fn above_low(level: Level) -> u64 {
    (level.available).saturating_sub(level.threshold + level.threshold / 2)
}
