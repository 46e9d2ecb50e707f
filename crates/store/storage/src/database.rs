//! How RocksDB is set up: for little memory, and to notice what it lost.

mod wal;

use crate::damage;
use crate::error::StorageError;
use crate::limits::{
    STATE_CACHE_BYTES, STATE_FILTER_BITS, STATE_FRESH_TABLES, STATE_TABLE_AGE,
    STATE_WRITE_BUFFER_BYTES,
};
use pontoon_state::Family;
use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamilyDescriptor, DB, DBCompressionType, DBRecoveryMode,
    ErrorKind, LogLevel, Options, WriteOptions,
};
use std::path::Path;

fn common() -> Result<Options, rocksdb::Error> {
    // A compaction would preallocate 70 MiB however little it writes, and a crash would leave them.
    let mut options = Options::default().get_options_from_string("allow_fallocate=false")?;
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_paranoid_checks(true);
    // Directories of earlier versions can have write-ahead logs.
    // A missing or shortened write-ahead log that was synced is an error, not an earlier state.
    options.set_track_and_verify_wals_in_manifest(true);
    // A tail that was never synced may be torn and is dropped. What was synced is watched over by
    // the log's own mark.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_max_background_jobs(2);
    options.set_max_open_files(256);
    options.set_log_level(LogLevel::Warn);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(1 << 20);
    // No periodic dump of statistics: an idle server does not wake for it.
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    Ok(options)
}

fn blocks(family: Family, cache: &Cache) -> BlockBasedOptions {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    blocks.set_cache_index_and_filter_blocks(true);
    blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
    blocks.set_format_version(5);
    if family == Family::Versions {
        // Fresh tables overlap. Without a filter, a watch of the past reads a block of each for every event.
        blocks.set_bloom_filter(STATE_FILTER_BITS, false);
    }
    blocks
}

/// What is sealed cannot be compressed any more.
const fn compression(family: Family) -> DBCompressionType {
    if matches!(family, Family::Versions) {
        DBCompressionType::None
    } else {
        DBCompressionType::Lz4
    }
}

/// How the state is written: without a write-ahead log. The Raft log has every write, and a state
/// that is behind it after a crash is brought up from there.
pub(crate) fn unlogged() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    options
}

/// Opens a generation of the state. While `is_paused`, RocksDB starts no compaction by itself.
pub(crate) fn open_state(path: &Path, is_paused: bool) -> Result<DB, StorageError> {
    wal::cut(path)?;
    let mut options = common()?;
    options.set_db_write_buffer_size(STATE_WRITE_BUFFER_BYTES);
    // Writes have no write-ahead log, so all families reach the disk at the same instant.
    options.set_atomic_flush(true);
    let cache = Cache::new_lru_cache(STATE_CACHE_BYTES);
    // Keys ascend in a few places at once, such as the journal and the request IDs. A memtable
    // begins its search at the last key that had the same first two bytes.
    let hinted = Options::default()
        .get_options_from_string("memtable_insert_with_hint_prefix_extractor=capped:2")?;
    let families = Family::ALL.map(|family| {
        let mut options = hinted.clone();
        options.set_block_based_table_factory(&blocks(family, &cache));
        // The last level needs no filters, and they would crowd the cache.
        options.set_optimize_filters_for_hits(true);
        options.set_compression_type(compression(family));
        options.set_write_buffer_size(STATE_WRITE_BUFFER_BYTES / 2);
        options.set_level_zero_file_num_compaction_trigger(STATE_FRESH_TABLES);
        options.set_level_zero_slowdown_writes_trigger(3 * STATE_FRESH_TABLES / 2);
        options.set_level_zero_stop_writes_trigger(2 * STATE_FRESH_TABLES);
        options.set_disable_auto_compactions(is_paused);
        options.set_ttl(STATE_TABLE_AGE.as_secs());
        ColumnFamilyDescriptor::new(family.name(), options)
    });
    DB::open_cf_descriptors(&options, path, families).map_err(|error| {
        // Such as a manifest that does not name what we have written: these options have opened it before.
        let nonsense = matches!(
            error.kind(),
            ErrorKind::InvalidArgument | ErrorKind::NotFound | ErrorKind::NotSupported
        );
        match StorageError::from(error) {
            StorageError::Io(detail) if nonsense => StorageError::Corrupt(detail),
            // A table that the manifest names is gone.
            StorageError::Io(detail) if detail.contains("No such file") => {
                StorageError::Corrupt(detail)
            }
            // RocksDB says only that reading or writing failed.
            StorageError::Io(detail) => match damage::unreadable(path) {
                Some(found) => StorageError::Corrupt(found),
                None => StorageError::Io(detail),
            },
            other => other,
        }
    })
}
