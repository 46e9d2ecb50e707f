//! A data directory as a replica's disk.

use super::{Disk, Incoming, RaftLog, Room, SnapshotData, SnapshotFiles, StateDisk, Taken};
use crate::seal::Sealed;
use bytes::Bytes;
use pontoon_identity::Vault;
use pontoon_state::kv::{Batch, Pair};
use pontoon_state::{Family, Kv, KvError};
use pontoon_storage::checkpoint::{self, SnapshotFile};
use pontoon_storage::data_dir::{COMPRESSED_FORMAT, FormatFile};
use pontoon_storage::log::Flushed;
use pontoon_storage::{
    DataDir, Identity, Log, Manifest, OpenError, Position, Record, Resealed, Snapshot, Snapshots,
    StateStore, StorageError, damage,
};
use std::any::Any;
use std::io::Read;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

impl Disk {
    /// Opens or makes the data directory of `identity`, in which everything is sealed by `vault`.
    ///
    /// # Errors
    /// [`OpenError`]; nothing was changed.
    pub fn open(root: &Path, identity: &Identity, vault: &Arc<Vault>) -> Result<Self, OpenError> {
        let seal = Arc::new(Sealed(vault.clone()));
        let data = DataDir::open(root, identity)?;
        let damage = Damage(root.into());
        let state = StateDirectory {
            store: StateStore::open(&data, seal.clone())?,
            snapshots: Snapshots::open(&data)?,
            format: data.format(),
            damage: damage.clone(),
        };
        let log = LogDirectory {
            log: Log::open(&data, seal)?,
            damage,
        };
        Ok(Self {
            log: Arc::new(log),
            state: Arc::new(state),
            room: Arc::new(data),
        })
    }
}

/// Where it is kept that what was read is not what was written. Whoever reads stops; the next start
/// must not begin on it.
#[derive(Debug, Clone)]
struct Damage(PathBuf);

impl Damage {
    fn watch<T>(&self, read: Result<T, StorageError>) -> Result<T, StorageError> {
        if let Err(StorageError::Corrupt(reason)) = &read {
            self.keep(reason);
        }
        read
    }

    fn watch_state<T>(&self, read: Result<T, KvError>) -> Result<T, KvError> {
        if let Err(KvError::Corrupt(reason)) = &read {
            self.keep(reason);
        }
        read
    }

    fn keep(&self, reason: &str) {
        tracing::error!(reason, "what this replica has stored is damaged");
        if let Err(error) = damage::mark(&self.0, reason) {
            tracing::error!(%error, "that it is damaged cannot be kept for the next start");
        }
    }
}

/// The log in a data directory.
#[derive(Debug)]
struct LogDirectory {
    log: Arc<Log>,
    damage: Damage,
}

impl RaftLog for LogDirectory {
    fn purged(&self) -> Option<Position> {
        self.log.purged()
    }

    fn last(&self) -> Option<Position> {
        self.log.last()
    }

    fn append(&self, records: Vec<Record>, flushed: Flushed) -> Result<(), StorageError> {
        self.log.append(records, flushed)
    }

    fn truncate_after(&self, last: Option<u64>) -> Result<(), StorageError> {
        self.log.truncate_after(last)
    }

    fn purge(&self, upto: Position) -> Result<(), StorageError> {
        self.log.purge(upto)
    }

    fn read(&self, range: Range<u64>, limit: usize) -> Result<Vec<Record>, StorageError> {
        self.damage.watch(self.log.read_limited(range, limit))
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
        Ok(self.log.vote())
    }

    fn save_committed(&self, committed: Option<Position>) -> Result<(), StorageError> {
        self.log.save_committed(committed)
    }

    fn committed(&self) -> Result<Option<Position>, StorageError> {
        Ok(self.log.committed())
    }

    fn slow(&self) -> Duration {
        self.log.slow()
    }
}

/// The state and its snapshots, beside each other in a data directory.
#[derive(Debug)]
struct StateDirectory {
    store: Arc<StateStore>,
    snapshots: Arc<Snapshots>,
    format: FormatFile,
    damage: Damage,
}

impl Kv for StateDirectory {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.damage.watch_state(self.store.get(family, key))
    }

    fn scan(
        &self,
        family: Family,
        from: &[u8],
        until: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Pair>, KvError> {
        self.damage
            .watch_state(self.store.scan(family, from, until, limit))
    }

    fn page(&self, family: Family, from: &[u8], bytes: usize) -> Result<Vec<Pair>, KvError> {
        self.damage
            .watch_state(self.store.page(family, from, bytes))
    }

    fn write(&self, batch: Batch) -> Result<(), KvError> {
        self.damage.watch_state(self.store.write(batch))
    }
}

impl StateDisk for StateDirectory {
    fn take(&self, applied: &[u8]) -> Result<Box<dyn Taken>, StorageError> {
        let taken = self.snapshots.take(&self.store, applied);
        Ok(Box::new(self.damage.watch(taken)?))
    }

    fn receive(&self, manifest: Manifest) -> Result<Box<dyn Incoming>, StorageError> {
        Ok(Box::new(self.snapshots.receive(manifest)?))
    }

    fn install(&self, snapshot: &dyn SnapshotFiles, name: &str) -> Result<(), StorageError> {
        let any: &dyn Any = snapshot;
        // Immutable files are linked, which needs to know where they are.
        let snapshot: &Snapshot = any
            .downcast_ref()
            .ok_or_else(|| StorageError::Corrupt("a snapshot is of another kind of disk".into()))?;
        self.store.install(snapshot)?;
        self.snapshots.adopt(snapshot, name)?;
        Ok(())
    }

    fn reseal(&self, from: &[u8]) -> Result<Resealed, StorageError> {
        self.store.reseal(from)
    }

    fn compact_files(&self) -> Result<(), StorageError> {
        self.store.compact_files()
    }

    fn reclaim(&self, spare: u64) -> Result<bool, StorageError> {
        let reclaimed = pontoon_storage::internal::reclaim(&self.store, &self.snapshots, spare);
        self.damage.watch(reclaimed)
    }

    fn current(&self) -> Option<SnapshotData> {
        let current = self.snapshots.current()?;
        Some(current)
    }

    fn check(&self) -> Result<(), StorageError> {
        self.damage.watch(self.store.check())
    }

    fn allow_compression(&self) -> Result<(), StorageError> {
        self.format.raise_to(COMPRESSED_FORMAT)
    }

    fn allow_object_revisions(&self) -> Result<(), StorageError> {
        self.format.raise()
    }

    fn close(&self) {
        self.store.close();
    }
}

impl Taken for checkpoint::Taken {
    fn finish(self: Box<Self>, name: &str) -> Result<SnapshotData, StorageError> {
        let snapshot = (*self).finish(name)?;
        Ok(snapshot)
    }
}

impl Incoming for checkpoint::Incoming {
    fn write(
        &mut self,
        name: &str,
        offset: u64,
        data: &[u8],
        last: bool,
    ) -> Result<(), StorageError> {
        self.write(name, offset, data, last)
    }

    fn finish(self: Box<Self>) -> Result<SnapshotData, StorageError> {
        let snapshot = (*self).finish()?;
        Ok(snapshot)
    }
}

impl SnapshotFiles for Snapshot {
    fn manifest(&self) -> &Manifest {
        self.manifest()
    }

    fn open_file(&self, file: &SnapshotFile) -> Result<Box<dyn Read + Send>, StorageError> {
        Ok(Box::new(self.open_file(file)?))
    }

    fn condemn(&self, reason: &str) {
        self.condemn(reason);
    }
}

impl Room for DataDir {
    fn available_bytes(&self) -> Result<u64, StorageError> {
        self.available_bytes()
    }
}
