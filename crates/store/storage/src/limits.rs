//! Limits of what is kept on disk and in memory for it.

use std::time::Duration;

/// Bytes of recent log entries kept in memory, for the apply loop and for followers that keep up.
pub const LOG_CACHE_BYTES: usize = 8 << 20;

/// Entries kept in memory beside the limit in bytes: small entries have an overhead of their own.
pub const LOG_CACHE_ENTRIES: usize = 8_192;

/// Bytes of records that may wait to be written. Raft itself has far fewer in flight; when so many
/// wait, appending waits.
pub const LOG_QUEUE_BYTES: usize = 16 << 20;

/// Bytes of a log segment. Room for it is found at once, and a purge frees whole segments: some ten
/// of them hold what a server keeps. A start reads them one after the other.
pub const LOG_SEGMENT_BYTES: u64 = 8 << 20;

/// Segments kept to be overwritten: a purge frees about as many as are needed until the next.
pub const LOG_SPARE_SEGMENTS: usize = 2;

/// Bytes read at once when entries are read back.
pub const LOG_READ_BYTES: usize = 1 << 20;

/// Room for records that is kept between two syncs, in bytes. Beyond it, what a burst needed is
/// given back.
pub const LOG_BUFFER_BYTES: usize = 1 << 20;

/// Longest the mark of how far the log is synced may itself stay unsynced, in milliseconds. A power
/// failure *and* a damaged tail within this time cannot be told from a tail that was never synced.
pub const MARK_SYNC_MILLISECONDS: u64 = 1_000;

/// A sync that takes longer than this is slow: three election timeouts, a thousand times what a
/// disk needs.
pub const SLOW_SYNC: Duration = Duration::from_millis(1_500);

/// Pauses before what the disk could not read is read again. A controller, cable or path that is
/// reset is back within about two seconds; a leader that is silent for so long is replaced.
pub const REREAD_PAUSES: [Duration; 3] = [
    Duration::from_millis(50),
    Duration::from_millis(450),
    Duration::from_millis(1_500),
];

/// How far back slow syncs are counted.
pub const SLOW_WINDOW: Duration = Duration::from_secs(10);

/// RocksDB's memtables for the state, in bytes, all families together. After a crash, so much is
/// applied again from the Raft log: a second at most.
pub const STATE_WRITE_BUFFER_BYTES: usize = 16 << 20;

/// Flushed tables that are merged at once. Their keys are spread over all objects, so each merge
/// rewrites the whole level below. With half as many, it also rewrites each entry of a busy journal
/// just before that expires. More tables cost reads of the past, disk space and larger snapshots.
pub(crate) const STATE_FRESH_TABLES: i32 = 48;

/// Tables with writes of this age are merged after the next flush, however few they are. A quiet
/// server would keep deleted objects for days, on disk and in the snapshots that it sends.
pub(crate) const STATE_TABLE_AGE: Duration = Duration::from_mins(20);

/// The least garbage that is worth an extra compaction or snapshot, in bytes: one flush.
pub(crate) const RECLAIM_BYTES: u64 = STATE_WRITE_BUFFER_BYTES as u64;

/// What one automatic compaction is expected to write at most, in bytes. It merges level 0 with the
/// level below, and RocksDB aims at 256 MiB for each.
pub(crate) const COMPACTION_BYTES: u64 = 1 << 30;

/// Free space for the Raft log and for flushes during an automatic compaction, in bytes.
pub(crate) const COMPACTION_MARGIN_BYTES: u64 = 128 << 20;

/// RocksDB's block cache for the state, in bytes. The present is in memory as a view; only reads
/// of the past come here.
pub const STATE_CACHE_BYTES: usize = 8 << 20;

/// Bits of a Bloom filter for each version. One table in a hundred is then read in vain.
pub(crate) const STATE_FILTER_BITS: f64 = 10.0;

/// Values looked at in one step of sealing anew, and bytes of them: writes wait for a step, some
/// milliseconds.
pub const RESEAL_VALUES: usize = 256;

/// See [`RESEAL_VALUES`].
pub const RESEAL_BYTES: usize = 1 << 20;

/// Bytes read at once when a file of a snapshot is summed, sent or received.
pub const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;
