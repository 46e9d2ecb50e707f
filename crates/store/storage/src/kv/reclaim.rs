//! Frees the space of deleted and overwritten values. RocksDB compacts only after flushes, so a
//! server that falls quiet would keep all tables of its last burst. It also compacts without regard
//! to free space, and a full disk ends the process. So its compactions pause on a tight disk, and
//! only those run whose output was measured and fits.

use super::{Generation, StateStore};
use crate::bad_block::query_again;
use crate::checkpoint::Snapshots;
use crate::data_dir::available_bytes;
use crate::error::StorageError;
use crate::limits::{COMPACTION_BYTES, COMPACTION_MARGIN_BYTES, RECLAIM_BYTES, STATE_FRESH_TABLES};
use pontoon_state::Family;
use rocksdb::properties::{self, PropName};
use rocksdb::{BottommostLevelCompaction, CompactOptions, ReadOptions};
use std::fs;
use std::path::Path;

/// RocksDB has seven levels by default.
const LAST_LEVEL: u64 = 6;

/// Compacts each family that has much garbage, using at most `spare` bytes of the disk.
/// Writes go on meanwhile. Returns whether a new snapshot is due: the current one has hard links
/// to old tables, which keep their space.
///
/// # Errors
/// [`StorageError`] if a table cannot be read.
pub fn reclaim(
    state: &StateStore,
    snapshots: &Snapshots,
    mut spare: u64,
) -> Result<bool, StorageError> {
    let generation = state.generation()?;
    // A compaction begins with a flush of all families.
    for family in Family::ALL {
        let unflushed = generation.property(family, properties::CUR_SIZE_ALL_MEM_TABLES)?;
        spare = spare.saturating_sub(unflushed);
    }
    for family in Family::ALL {
        if let Some(live) = generation.due(family, spare)? {
            generation.compact(family);
            spare -= live;
            tracing::info!(family = family.name(), live, "compacted old tables");
        }
    }
    let snapshot = snapshots.current();
    Ok(snapshot.is_some_and(|it| it.unshared_bytes() >= RECLAIM_BYTES))
}

/// Where the system does not say, a write will.
pub(super) fn free_bytes(dir: &Path) -> u64 {
    available_bytes(dir).unwrap_or(u64::MAX)
}

/// Whether a compaction of the database in `dir` fits, even if it finds no garbage.
pub(super) fn has_room(dir: &Path, available: u64) -> bool {
    let stored = || -> u64 {
        let files = fs::read_dir(dir).into_iter().flatten().flatten();
        files.filter_map(|it| Some(it.metadata().ok()?.len())).sum()
    };
    let spare = available.checked_sub(COMPACTION_MARGIN_BYTES);
    spare.is_some_and(|spare| spare >= COMPACTION_BYTES || spare >= stored())
}

impl Generation {
    /// Pauses or resumes automatic compactions.
    pub(super) fn pace(&self, available: u64) {
        let pause = !has_room(&self.remains.path, available);
        let mut is_paused = self.is_paused.lock();
        if std::mem::replace(&mut *is_paused, pause) == pause {
            return;
        }
        if pause {
            tracing::warn!(
                available,
                "the disk is tight: only compactions that fit will run"
            );
        }
        let value = pause.to_string();
        for family in Family::ALL {
            let option = [("disable_auto_compactions", value.as_str())];
            // RocksDB applies an option before it saves it, and we never load its file of options.
            if let Err(error) = self.db.set_options_cf(self.family(family), &option) {
                tracing::warn!(%error, "RocksDB could not save its options");
            }
        }
    }

    /// What a compaction would write, if it is worth that and fits into `spare` bytes.
    fn due(&self, family: Family, spare: u64) -> Result<Option<u64>, StorageError> {
        let stored = self.property(family, properties::LIVE_SST_FILES_SIZE)?;
        let is_paused = *self.is_paused.lock();
        // On a tight disk, garbage takes the space that its own compaction needs.
        let garbage = RECLAIM_BYTES.max(stored / if is_paused { 8 } else { 2 });
        let worth = if is_paused && self.is_crowded(family)? {
            u64::MAX
        } else {
            stored.saturating_sub(garbage)
        };
        // A compaction goes level by level, so live values can have two new copies at once.
        let is_one_step = self.property(family, properties::BASE_LEVEL)? == LAST_LEVEL;
        match worth.min(if is_one_step { spare } else { spare / 2 }) {
            0 => Ok(None),
            most => query_again(|| self.live_bytes(family, most)),
        }
    }

    /// Whether so many flushed tables wait that RocksDB would merge them.
    fn is_crowded(&self, family: Family) -> Result<bool, StorageError> {
        let tables = self.property(family, &properties::num_files_at_level(0))?;
        Ok(tables >= u64::from(STATE_FRESH_TABLES.unsigned_abs()))
    }

    fn property(&self, family: Family, name: &PropName) -> Result<u64, StorageError> {
        let text = self.db.property_value_cf(self.family(family), name)?;
        text.and_then(|it| it.parse().ok())
            .ok_or_else(|| StorageError::Io(format!("RocksDB does not report {name}")))
    }

    /// The size of all keys and values, or `None` if that is more than `most`. RocksDB's own
    /// estimate goes by key ranges, and does not see deletions.
    fn live_bytes(&self, family: Family, most: u64) -> Result<Option<u64>, StorageError> {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let mut pairs = self.db.raw_iterator_cf_opt(self.family(family), options);
        pairs.seek_to_first();
        let mut bytes = 0;
        while let Some((key, value)) = pairs.item() {
            bytes += (key.len() + value.len()) as u64;
            if bytes > most {
                return Ok(None);
            }
            pairs.next();
        }
        pairs.status()?;
        Ok(Some(bytes))
    }

    /// Rewrites all tables of a family. RocksDB keeps a failure, and refuses the next write.
    pub(super) fn compact(&self, family: Family) {
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        let all = None::<&[u8]>;
        self.db
            .compact_range_cf_opt(self.family(family), all, all, &options);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::database::unlogged;
    use rocksdb::WaitForCompactOptions;

    const FAMILY: Family = Family::Versions;

    /// Flushes a table with a key of one byte, and a value of `bytes`.
    fn flush(state: &Generation, key: u8, bytes: usize) {
        let (family, value) = (state.family(FAMILY), vec![0; bytes]);
        state
            .db
            .put_cf_opt(family, [key], value, &unlogged())
            .unwrap();
        state.flush().unwrap();
    }

    fn stays_crowded(state: &Generation) -> bool {
        let options = WaitForCompactOptions::default();
        state.db.wait_for_compact(&options).unwrap();
        state.is_crowded(FAMILY).unwrap()
    }

    #[test]
    fn automatic_compactions_wait_for_space_also_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let state = Generation::open(dir.path(), 1, u64::MAX).unwrap();
        state.pace(0);
        // More than would stop writes otherwise.
        for _ in 0..2 * STATE_FRESH_TABLES + 2 {
            flush(&state, 0, 20_000);
        }
        assert!(stays_crowded(&state));
        drop(state);
        let state = Generation::open(dir.path(), 1, COMPACTION_MARGIN_BYTES + 1_000_000).unwrap();
        assert!(stays_crowded(&state));
        assert_eq!(state.due(FAMILY, 20_000).unwrap(), None);
        assert_eq!(state.due(FAMILY, 20_001).unwrap(), Some(20_001));
        state.pace(COMPACTION_MARGIN_BYTES + 3_000_000);
        assert!(!stays_crowded(&state));
    }

    #[test]
    fn less_garbage_is_worth_a_compaction_on_a_tight_disk() {
        let dir = tempfile::tempdir().unwrap();
        let state = Generation::open(dir.path(), 1, u64::MAX).unwrap();
        for key in [0, 1, 1] {
            flush(&state, key, 17_000_000);
        }
        assert_eq!(state.due(FAMILY, u64::MAX).unwrap(), None);
        state.pace(0);
        assert_eq!(state.due(FAMILY, u64::MAX).unwrap(), Some(34_000_002));
    }

    #[test]
    fn no_file_takes_much_more_space_than_its_length() {
        use std::os::unix::fs::MetadataExt as _;
        let dir = tempfile::tempdir().unwrap();
        let state = Generation::open(dir.path(), 1, u64::MAX).unwrap();
        flush(&state, 0, 10);
        // The open manifest shows preallocation, as a table would while it is written.
        for file in fs::read_dir(&state.remains.path).unwrap() {
            let found = file.as_ref().unwrap().metadata().unwrap();
            assert!(found.blocks() * 512 < found.len() + (1 << 20), "{file:?}");
        }
    }
}
