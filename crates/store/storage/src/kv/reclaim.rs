//! Frees the space of deleted and overwritten values. RocksDB compacts only after flushes, so a
//! server that falls quiet would keep all tables of its last burst.

use super::{Generation, StateStore};
use crate::bad_block::query_again;
use crate::checkpoint::Snapshots;
use crate::error::StorageError;
use crate::limits::RECLAIM_BYTES;
use pontoon_state::Family;
use rocksdb::{BottommostLevelCompaction, CompactOptions, ReadOptions, properties};

/// Compacts each family whose tables are mostly garbage, using at most `spare` bytes of the disk.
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
    for family in Family::ALL {
        let stored = generation.table_bytes(family)?;
        if stored < 2 * RECLAIM_BYTES {
            continue;
        }
        // A compaction goes level by level, so live values can have two new copies at once.
        let most = stored.min(spare) / 2;
        let Some(live) = query_again(|| generation.live_bytes(family, most))? else {
            continue;
        };
        generation.compact(family);
        spare -= live;
        tracing::info!(family = family.name(), stored, live, "compacted old tables");
    }
    let snapshot = snapshots.current();
    Ok(snapshot.is_some_and(|it| it.unshared_bytes() >= RECLAIM_BYTES))
}

impl Generation {
    fn table_bytes(&self, family: Family) -> Result<u64, StorageError> {
        let bytes = self
            .db
            .property_int_value_cf(self.family(family), properties::LIVE_SST_FILES_SIZE)?;
        Ok(bytes.unwrap_or(0))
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
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        let all = None::<&[u8]>;
        self.db
            .compact_range_cf_opt(self.family(family), all, all, &options);
    }
}
