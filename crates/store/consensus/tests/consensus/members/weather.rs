//! Disks that are as full and as slow as a test says, over disks that are neither.

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use pontoon_consensus::Disk;
use pontoon_consensus::disk::{RaftLog, Room};
use pontoon_storage::log::Flushed;
use pontoon_storage::{Position, Record, StorageError};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// What a disk says of itself.
#[derive(Debug)]
pub struct Weather {
    available: AtomicU64,
    slow_ms: AtomicU64,
    appends: AtomicU64,
    is_stalled: Mutex<bool>,
    resumed: Condvar,
}

impl Default for Weather {
    fn default() -> Self {
        Self {
            available: AtomicU64::new(u64::MAX),
            slow_ms: AtomicU64::new(0),
            appends: AtomicU64::new(0),
            is_stalled: Mutex::new(false),
            resumed: Condvar::new(),
        }
    }
}

impl Weather {
    /// So many bytes are left.
    pub fn leave(&self, bytes: u64) {
        self.available.store(bytes, Ordering::Relaxed);
    }

    /// So many milliseconds of the last ten seconds went into slow syncs.
    pub fn slow(&self, milliseconds: u64) {
        self.slow_ms.store(milliseconds, Ordering::Relaxed);
    }

    /// Whether syncs hang.
    pub fn stall(&self, is_stalled: bool) {
        *self.is_stalled.lock() = is_stalled;
        self.resumed.notify_all();
    }

    /// How often entries were appended.
    pub fn appends(&self) -> u64 {
        self.appends.load(Ordering::Relaxed)
    }

    /// The same disk under this weather.
    pub fn over(self: &Arc<Self>, disk: Disk) -> Disk {
        Disk {
            log: Arc::new(Weathered {
                log: disk.log,
                weather: self.clone(),
            }),
            state: disk.state,
            room: Arc::new(Roomed {
                _lock: disk.room,
                weather: self.clone(),
            }),
        }
    }
}

#[derive(Debug)]
struct Roomed {
    _lock: Arc<dyn Room>,
    weather: Arc<Weather>,
}

impl Room for Roomed {
    fn available_bytes(&self) -> Result<u64, StorageError> {
        Ok(self.weather.available.load(Ordering::Relaxed))
    }
}

#[derive(Debug)]
struct Weathered {
    log: Arc<dyn RaftLog>,
    weather: Arc<Weather>,
}

impl RaftLog for Weathered {
    fn purged(&self) -> Option<Position> {
        self.log.purged()
    }

    fn last(&self) -> Option<Position> {
        self.log.last()
    }

    fn append(&self, records: Vec<Record>, flushed: Flushed) -> Result<(), StorageError> {
        let weather = self.weather.clone();
        weather.appends.fetch_add(1, Ordering::Relaxed);
        let synced = move |result| {
            let mut is_stalled = weather.is_stalled.lock();
            weather.resumed.wait_while(&mut is_stalled, |it| *it);
            drop(is_stalled);
            flushed(result);
        };
        self.log.append(records, Box::new(synced))
    }

    fn truncate_after(&self, last: Option<u64>) -> Result<(), StorageError> {
        self.log.truncate_after(last)
    }

    fn purge(&self, upto: Position) -> Result<(), StorageError> {
        self.log.purge(upto)
    }

    fn read(&self, range: Range<u64>, limit: usize) -> Result<Vec<Record>, StorageError> {
        self.log.read(range, limit)
    }

    fn bytes_behind(&self, index: u64) -> u64 {
        self.log.bytes_behind(index)
    }

    fn oldest_key(&self) -> Option<u64> {
        self.log.oldest_key()
    }

    fn save_vote(&self, vote: &[u8]) -> Result<(), StorageError> {
        self.log.save_vote(vote)
    }

    fn vote(&self) -> Result<Option<Bytes>, StorageError> {
        self.log.vote()
    }

    fn save_committed(&self, committed: Option<Position>) -> Result<(), StorageError> {
        self.log.save_committed(committed)
    }

    fn committed(&self) -> Result<Option<Position>, StorageError> {
        self.log.committed()
    }

    fn slow(&self) -> Duration {
        Duration::from_millis(self.weather.slow_ms.load(Ordering::Relaxed))
    }
}
