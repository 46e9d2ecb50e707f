//! The applied state on disk: `state`'s port over a RocksDB that a snapshot can replace.
//!
//! Writes stay in memory until RocksDB flushes them. The Raft log is synced, and what a crash takes
//! away is applied again from it. Before the log is purged, a checkpoint has made the state
//! durable.

pub(crate) mod reclaim;

use crate::bad_block::{query_again, read_again};
use crate::checkpoint::Snapshot;
use crate::data_dir::{DataDir, replace_file, sync_dir};
use crate::database;
use crate::error::{OpenError, StorageError};
use crate::limits::{RESEAL_BYTES, RESEAL_VALUES};
use crate::metrics;
use crate::seal::{self, Seal, ValueSealer};
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use pontoon_state::kv::{Batch, Pair};
use pontoon_state::{Family, Kv, KvError, journal};
use reclaim::{free_bytes, has_room};
use rocksdb::{ColumnFamily, DB, Direction, FlushOptions, IteratorMode, ReadOptions, WriteBatch};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The live state. Readers go on undisturbed while a snapshot replaces it: each call sees one
/// generation or the other.
#[derive(Debug)]
pub struct StateStore {
    dir: PathBuf,
    seal: Arc<dyn Seal>,
    /// `None` once it is closed.
    live: RwLock<Option<Arc<Generation>>>,
    /// Held while something is written: what is sealed anew must not bring back what was just
    /// removed.
    writing: Mutex<()>,
}

/// How far sealing anew has come.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Resealed {
    /// Where to go on; `None` at the end.
    pub next: Option<Vec<u8>>,
    /// Values that were sealed anew.
    pub values: usize,
}

/// One database of the state. The directory of a retired one goes with its last reader.
pub(crate) struct Generation {
    db: DB,
    number: u64,
    /// Whether automatic compactions are off for lack of space.
    is_paused: Mutex<bool>,
    // Behind `db`, so that it is dropped when the database is closed.
    remains: Remains,
}

struct Remains {
    path: PathBuf,
    retired: AtomicBool,
}

impl Drop for Remains {
    fn drop(&mut self) {
        if self.retired.load(Ordering::Acquire)
            && let Err(error) = fs::remove_dir_all(&self.path)
        {
            // The next start removes it.
            tracing::warn!(path = %self.path.display(), %error, "a replaced state could not be removed");
        }
    }
}

impl std::fmt::Debug for Generation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Generation")
            .field("number", &self.number)
            .finish_non_exhaustive()
    }
}

impl Generation {
    fn open(dir: &Path, number: u64, available: u64) -> Result<Self, StorageError> {
        let path = dir.join(generation_name(number));
        let is_paused = !has_room(&path, available);
        let db = database::open_state(&path, is_paused)?;
        Ok(Self {
            db,
            number,
            is_paused: Mutex::new(is_paused),
            remains: Remains {
                path,
                retired: AtomicBool::new(false),
            },
        })
    }

    /// Writes what is in memory to the disk, and returns when it is durable.
    fn flush(&self) -> Result<(), rocksdb::Error> {
        let families = Family::ALL.map(|family| self.family(family));
        self.db.flush_cfs_opt(&families, &FlushOptions::default())
    }

    fn family(&self, family: Family) -> &ColumnFamily {
        self.db
            .cf_handle(family.name())
            .expect("every family is created when the state is opened")
    }
}

fn generation_name(number: u64) -> String {
    format!("generation-{number:08}")
}

const LIVE: &str = "LIVE";

/// What RocksDB adds to a write in a batch, at most: its type, its family and two lengths.
const BATCH_RECORD_BYTES: usize = 12;

impl StateStore {
    /// Opens the live generation, and removes what a crash left of others.
    ///
    /// # Errors
    /// [`OpenError`] when it cannot be read.
    pub fn open(data: &DataDir, seal: Arc<dyn Seal>) -> Result<Arc<Self>, OpenError> {
        let dir = data.path("state");
        fs::create_dir_all(&dir).map_err(|error| StorageError::io("making", &dir, &error))?;
        sync_dir(&data.path(""))?;
        let number = live_generation(&dir)?;
        remove_others(&dir, number)?;
        let live = Generation::open(&dir, number, free_bytes(&dir))?;
        // A state whose name is lost would be made anew, empty, beside a log that begins later.
        sync_dir(&dir)?;
        Ok(Arc::new(Self {
            dir,
            seal,
            live: RwLock::new(Some(Arc::new(live))),
            writing: Mutex::new(()),
        }))
    }

    /// Replaces the state by a snapshot's. A crash leaves the old one or the new one; an error
    /// leaves the old one.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn install(&self, snapshot: &Snapshot) -> Result<(), StorageError> {
        let number = self.generation()?.number + 1;
        let path = self.dir.join(generation_name(number));
        let staged = path.with_extension("staged");
        for leftover in [&path, &staged] {
            if leftover.exists() {
                fs::remove_dir_all(leftover)
                    .map_err(|error| StorageError::io("removing", leftover, &error))?;
            }
        }
        snapshot.copy_to(&staged)?;
        fs::rename(&staged, &path)
            .map_err(|error| StorageError::io("renaming", &staged, &error))?;
        sync_dir(&self.dir)?;
        let next = Arc::new(Generation::open(&self.dir, number, free_bytes(&self.dir))?);
        replace_file(&self.dir.join(LIVE), format!("{number}\n").as_bytes())?;
        if let Some(before) = self.live.write().replace(next) {
            before.remains.retired.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Seals anew, with the newest key, those of the next few values from `from` on that are sealed
    /// with an older one. Neither what they say nor anything else about them changes.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn reseal(&self, from: &[u8]) -> Result<Resealed, StorageError> {
        // The journal comes behind the versions, as its keys do.
        let family = if journal::holds(Family::Meta, from) {
            Family::Meta
        } else {
            Family::Versions
        };
        let newest = self.seal.newest();
        let _writing = self.writing.lock();
        let generation = self.generation()?;
        let handle = generation.family(family);
        let mode = IteratorMode::From(from, Direction::Forward);
        let (mut writes, mut done, mut bytes) = (WriteBatch::default(), Resealed::default(), 0);
        let mut values = ValueSealer::new(&*self.seal);
        for (seen, pair) in generation.db.iterator_cf(handle, mode).enumerate() {
            let (key, sealed) = pair?;
            if seen >= RESEAL_VALUES || bytes >= RESEAL_BYTES {
                done.next = Some(key.into());
                break;
            }
            bytes += sealed.len();
            let sealed_with = self.seal.key_of(&sealed);
            if sealed_with.map_err(seal::failed(|| described(&key)))? < newest {
                let plain = self.open_value(family, &key, &sealed)?;
                writes.put_cf(handle, &key, values.seal(family, &key, &plain));
                done.values += 1;
            }
        }
        if family == Family::Versions {
            done.next.get_or_insert(vec![journal::PREFIX]);
        }
        generation.db.write_opt(writes, &database::unlogged())?;
        ::metrics::counter!(metrics::RESEALED).increment(done.values as u64);
        Ok(done)
    }

    /// Drops from the files what was written over: values sealed with older keys among it. Takes
    /// its time, and others' writes go on.
    ///
    /// # Errors
    /// [`StorageError`] once it is closed.
    pub fn compact_files(&self) -> Result<(), StorageError> {
        let generation = self.generation()?;
        for family in [Family::Versions, Family::Meta] {
            generation.compact(family);
        }
        Ok(())
    }

    fn open_value(
        &self,
        family: Family,
        key: &[u8],
        sealed: &[u8],
    ) -> Result<Vec<u8>, StorageError> {
        self.seal
            .open(&seal::value(family, key).concat(), sealed)
            .map_err(seal::failed(|| described(key)))
    }

    fn scan_generation(
        &self,
        generation: &Generation,
        family: Family,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
        bytes: usize,
    ) -> Result<Vec<Pair>, StorageError> {
        let mut options = ReadOptions::default();
        // A compaction reads all history once, to delete it. That would fill the cache with dead blocks.
        options.fill_cache(family != Family::History);
        if let Some(until) = until {
            options.set_iterate_upper_bound(until);
        }
        let mode = IteratorMode::From(from, Direction::Forward);
        let iterator = generation
            .db
            .iterator_cf_opt(generation.family(family), options, mode);
        let (mut pairs, mut read) = (Vec::new(), 0);
        for pair in iterator.take(limit) {
            let (key, value) = pair?;
            let value = if seal::sealed(family, &key) {
                self.open_value(family, &key, &value)?.into()
            } else {
                Bytes::from(value)
            };
            read += key.len() + value.len();
            pairs.push((Bytes::from(key), value));
            if read >= bytes {
                break;
            }
        }
        Ok(pairs)
    }

    /// Makes everything written so far durable.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn sync(&self) -> Result<(), StorageError> {
        Ok(self.generation()?.flush()?)
    }

    /// Writes a copy of this instant's state to `path`, which must not exist. What it holds is
    /// durable in the live state as well from here on, since its memtables are flushed.
    pub(crate) fn checkpoint(&self, path: &Path) -> Result<(), StorageError> {
        let generation = self.generation()?;
        // Files of the checkpoint are links to those of the live state.
        generation.flush()?;
        Ok(rocksdb::checkpoint::Checkpoint::new(&generation.db)?.create_checkpoint(path)?)
    }

    /// Whether the database still takes writes: a flush or compaction that failed in the background
    /// ends that, and nobody is told before the next write. Call it often: it also pauses automatic
    /// compactions that could fill the disk, and resumes them.
    ///
    /// # Errors
    /// [`StorageError`]: why it does not.
    pub fn check(&self) -> Result<(), StorageError> {
        let Ok(generation) = self.generation() else {
            return Ok(());
        };
        generation.pace(free_bytes(&self.dir));
        let failures = generation
            .db
            .property_int_value("rocksdb.background-errors")?
            .unwrap_or(0);
        if failures == 0 {
            return Ok(());
        }
        // It counts those that RocksDB has got over as well. An empty batch is refused like any
        // other.
        let nothing = WriteBatch::default();
        Ok(generation.db.write_opt(nothing, &database::unlogged())?)
    }

    /// Closes the database: whoever still has the store gets errors.
    pub fn close(&self) {
        *self.live.write() = None;
    }

    fn generation(&self) -> Result<Arc<Generation>, StorageError> {
        self.live
            .read()
            .clone()
            .ok_or_else(|| StorageError::Io("the state is closed".into()))
    }
}

/// A value in words.
fn described(key: &[u8]) -> String {
    format!("the object version {}", key.escape_ascii())
}

/// Which generation is live. The first state of all is made empty; any other was there when it was
/// named, so that one which is not has been lost, and must not be made anew.
fn live_generation(dir: &Path) -> Result<u64, StorageError> {
    let path = dir.join(LIVE);
    let others = generations(dir)?;
    let corrupt = |detail: &str| StorageError::Corrupt(format!("{} {detail}", path.display()));
    // Read as bytes: a flipped bit may leave what is no text.
    match read_again(|| fs::read(&path)) {
        Ok(text) => {
            let number = std::str::from_utf8(&text)
                .ok()
                .and_then(|text| text.trim().parse().ok())
                .ok_or_else(|| corrupt("does not name a generation"))?;
            let there = others.contains(&generation_name(number));
            if !there && (number != 1 || !others.is_empty()) {
                return Err(corrupt(&format!(
                    "names generation {number}, which is not there"
                )));
            }
            Ok(number)
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            if !others.is_empty() {
                return Err(corrupt("is gone, and what it named is there"));
            }
            replace_file(&path, b"1\n")?;
            Ok(1)
        }
        Err(error) => Err(StorageError::reading(&path, &error)),
    }
}

fn generations(dir: &Path) -> Result<Vec<String>, StorageError> {
    let io = |error: std::io::Error| StorageError::io("listing", dir, &error);
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).map_err(io)? {
        let name = entry
            .map_err(io)?
            .file_name()
            .to_string_lossy()
            .into_owned();
        if name.starts_with("generation-") {
            found.push(name);
        }
    }
    Ok(found)
}

fn remove_others(dir: &Path, live: u64) -> Result<(), StorageError> {
    for name in generations(dir)? {
        if name != generation_name(live) {
            let path = dir.join(name);
            fs::remove_dir_all(&path)
                .map_err(|error| StorageError::io("removing", &path, &error))?;
        }
    }
    Ok(())
}

impl Kv for StateStore {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let generation = self.generation()?;
        let found = query_again(|| {
            let found = generation.db.get_pinned_cf(generation.family(family), key);
            Ok(found?)
        })?;
        match found {
            Some(value) if seal::sealed(family, key) => {
                Ok(Some(self.open_value(family, key, &value)?.into()))
            }
            found => Ok(found.map(|value| Bytes::copy_from_slice(&value))),
        }
    }

    fn scan(
        &self,
        family: Family,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Pair>, KvError> {
        let generation = self.generation()?;
        if until.is_some_and(|until| until <= from) {
            return Ok(Vec::new());
        }
        let scan = || self.scan_generation(&generation, family, from, until, limit, usize::MAX);
        Ok(query_again(scan)?)
    }

    fn page(&self, family: Family, from: &[u8], bytes: usize) -> Result<Vec<Pair>, KvError> {
        let generation = self.generation()?;
        let scan = || self.scan_generation(&generation, family, from, None, usize::MAX, bytes);
        Ok(query_again(scan)?)
    }

    fn write(&self, batch: Batch) -> Result<(), KvError> {
        let generation = self.generation()?;
        let [versions, history, meta] = [Family::Versions, Family::History, Family::Meta]
            .map(|family| generation.family(family));
        let mut sealer = ValueSealer::new(&*self.seal);
        let overhead = self.seal.overhead() + BATCH_RECORD_BYTES;
        let sizes = batch
            .operations
            .iter()
            .map(|(_, key, value)| key.len() + value.as_ref().map_or(0, Bytes::len) + overhead);
        let mut writes = WriteBatch::with_capacity_bytes(sizes.sum());
        for (family, key, value) in batch.operations {
            let handle = match family {
                Family::Versions => versions,
                Family::History => history,
                Family::Meta => meta,
            };
            match value {
                Some(value) if seal::sealed(family, &key) => {
                    writes.put_cf(handle, &key, sealer.seal(family, &key, &value));
                }
                Some(value) => writes.put_cf(handle, key, value),
                None => writes.delete_cf(handle, key),
            }
        }
        let _writing = self.writing.lock();
        generation
            .db
            .write_opt(writes, &database::unlogged())
            .map_err(|error| StorageError::from(error).into())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Identity, SealError};
    use rocksdb::perf;

    #[derive(Debug)]
    struct Plain;

    impl Seal for Plain {
        fn overhead(&self) -> usize {
            0
        }

        fn seal(&self, _: &[u8], plain: &[u8], into: &mut Vec<u8>) {
            into.extend_from_slice(plain);
        }

        fn open(&self, _: &[u8], sealed: &[u8]) -> Result<Vec<u8>, SealError> {
            Ok(sealed.to_vec())
        }

        fn key_of(&self, _: &[u8]) -> Result<u64, SealError> {
            Ok(0)
        }

        fn newest(&self) -> u64 {
            0
        }
    }

    fn open() -> (tempfile::TempDir, DataDir, Arc<StateStore>) {
        let home = tempfile::tempdir().unwrap();
        let identity = Identity {
            cluster: "c".into(),
            node: 1,
        };
        let data = DataDir::open(home.path(), &identity).unwrap();
        let store = StateStore::open(&data, Arc::new(Plain)).unwrap();
        (home, data, store)
    }

    #[test]
    fn a_version_is_found_without_reading_the_large_values_of_newer_tables() {
        let (_home, _data, store) = open();
        for (keys, size) in [(["b", "c"], 10), (["a", "d"], 200_000)] {
            let mut batch = Batch::default();
            for key in keys {
                batch.put(Family::Versions, key.into(), vec![0; size]);
            }
            store.write(batch).unwrap();
            store.sync().unwrap();
        }
        perf::set_perf_stats(perf::PerfStatsLevel::EnableCount);
        let mut counters = perf::PerfContext::default();
        counters.reset();
        assert!(store.get(Family::Versions, b"c").unwrap().is_some());
        let read = counters.metric(perf::PerfMetric::BlockReadByte);
        assert!((1..10_000).contains(&read), "{read} bytes");
    }

    #[test]
    fn a_scan_of_the_history_does_not_fill_the_cache() {
        let (_home, _data, store) = open();
        let live = store.generation().unwrap();
        let family = live.family(Family::History);
        for key in 0..1_000_u32 {
            live.db
                .put_cf(family, key.to_be_bytes(), [0_u8; 1_000])
                .unwrap();
        }
        store.sync().unwrap();
        let pairs = store.scan(Family::History, &[], None, usize::MAX).unwrap();
        assert_eq!(pairs.len(), 1_000);
        let used = live
            .db
            .property_int_value_cf(family, "rocksdb.block-cache-usage");
        assert!(used.unwrap().unwrap() < 200_000);
    }
}
