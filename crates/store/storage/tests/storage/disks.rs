//! Logs and states, in a directory or on a disk in memory.

use crate::vault::{Sealed, vault};
use pontoon_state::kv::Batch;
use pontoon_state::{Family, Kv as _};
use pontoon_storage::disk::MemoryDisk;
use pontoon_storage::log::{Settings, Syncing};
use pontoon_storage::{DataDir, Identity, Log, OpenError, Position, Record, StateStore};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

pub fn data_dir(root: &Path) -> Result<DataDir, OpenError> {
    let cluster = "c".into();
    DataDir::open(root, &Identity { cluster, node: 1 })
}

pub fn open_state(root: &Path) -> (DataDir, Arc<StateStore>) {
    let data = data_dir(root).unwrap();
    let store = StateStore::open(&data, vault()).unwrap();
    (data, store)
}

pub fn put(store: &StateStore, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
    let (key, value) = (key.as_ref().to_vec(), value.as_ref().to_vec());
    let mut batch = Batch::default();
    batch.put(Family::Versions, key, value);
    store.write(batch).unwrap();
}

pub fn log_in_memory(
    disk: &MemoryDisk,
    segment_bytes: u64,
    seal: Arc<Sealed>,
) -> Result<Arc<Log>, OpenError> {
    let settings = Settings {
        segment_bytes,
        syncing: Syncing::Inline,
    };
    Log::open_on(Arc::new(disk.clone()), Path::new("/"), settings, seal)
}

/// A position in the first term.
pub fn at(index: u64) -> Position {
    Position { term: 1, index }
}

/// Appends, and waits until it is durable.
pub fn append(log: &Log, records: Vec<Record>) {
    let (done, durable) = mpsc::channel();
    log.append(records, Box::new(move |result| done.send(result).unwrap()))
        .unwrap();
    durable.recv().unwrap().unwrap();
}

pub fn append_one(log: &Log, index: u64, payload: &[u8]) {
    let (position, payload) = (at(index), payload.to_vec().into());
    append(log, vec![Record { position, payload }]);
}

pub fn segment_paths(disk: &MemoryDisk) -> Vec<PathBuf> {
    let is_segment = |path: &PathBuf| path.to_string_lossy().contains("/segment-");
    disk.paths().into_iter().filter(is_segment).collect()
}

pub fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}
