//! Limits of the store.

use pontoon_types::Revision;

/// Most writes in one transaction. People apply up to ten thousand objects at once, and a service
/// is up to three writes: itself, its address and its node port.
pub const TRANSACTION_WRITES: usize = 32_768;

/// The same while a server of the cluster runs a program of level 1, which refuses more.
pub const TRANSACTION_WRITES_AT_LEVEL_1: usize = 2_048;

/// Most preconditions in one transaction, for each write it may have.
pub const PRECONDITIONS_PER_WRITE: usize = 4;

/// Largest encoded transaction, in bytes: below gRPC's message limit between replicas, above
/// several objects of the largest size.
pub const TRANSACTION_BYTES: usize = 8 << 20;

/// Longest key, in bytes. There is room for a resource, a namespace (63) and a name (253).
pub const KEY_BYTES: usize = 1_024;

/// Committed revisions that stay in memory for watchers. A watcher that falls further behind is
/// dropped with 410. A watcher that starts further back reads the store.
pub const FEED_REVISIONS: usize = 16_384;

/// Revisions that stay in memory although they are compacted, so that a compaction does not end a
/// watcher that is two batches behind.
pub(crate) const FEED_REVISIONS_AT_LEAST: usize = 2 * WATCH_BATCH;

/// Bytes of objects that these revisions may hold in memory. Then the oldest are dropped.
pub const FEED_BYTES: usize = 32 << 20;

/// Change sets that a watcher gets at once.
pub const WATCH_BATCH: usize = 512;

/// Bytes of objects after which a batch from the store ends. Each watcher has a copy of its own,
/// and holds a thread while it reads.
pub(crate) const WATCH_BATCH_BYTES: usize = 1 << 20;

/// Bytes of versions that a start reads at once. Old versions count too, and can be a thousand
/// times what the current objects need.
pub(crate) const LOAD_PAGE_BYTES: usize = 1 << 20;

/// Requests with an id that are remembered. A client repeats a request within seconds. At 20,000
/// such writes per second, these are the writes of the last thirteen seconds. Each needs about 80
/// bytes of memory, 21 MB for all.
pub const REQUESTS: usize = 262_144;

/// History entries that one compaction command removes, unless one revision has more. So no
/// compaction delays the log.
pub const COMPACTION_ENTRIES: usize = 10_000;

/// Writes in one transaction of a restore: enough to share a sync, and far below the limit of a
/// transaction.
pub const RESTORE_WRITES: usize = 512;

/// Bytes of objects after which a transaction of a restore is committed. Even with one more object
/// of the largest size, it is well below [`TRANSACTION_BYTES`].
pub const RESTORE_BYTES: usize = 1 << 20;

/// The last revision at which a restored history may begin. Some clients read revisions as doubles,
/// which are exact up to 2^53. 2^40 revisions are left for writes.
pub const LAST_EPOCH: Revision = Revision((1 << 53) - (1 << 40));

/// Bytes of the journal on disk. It holds about 15,000 changes of a Deployment, or 500,000
/// creations. Every snapshot for a new server carries it.
pub const JOURNAL_BYTES: u64 = 128 << 20;

/// Bytes of old objects in one entry of the journal. `apply` copies them in one step, and other
/// writes wait for that.
pub const JOURNAL_ENTRY_BYTES: usize = 32 << 20;

/// Bytes after which a segment of the journal takes no more entries. It is read and dropped as a
/// whole, which takes about a millisecond.
pub const JOURNAL_SEGMENT_BYTES: u64 = 256 << 10;

/// The time after which a segment takes no more entries. An entry expires at most this much late.
pub const JOURNAL_SEGMENT_MILLISECONDS: u64 = 3_600_000;

/// What a segment counts beside its values. So there are at most 16,384, which a start reads and
/// which take 4 MB of memory.
pub const JOURNAL_SEGMENT_CHARGE_BYTES: u64 = 8 << 10;

/// What a value of the journal counts beside its length: its key, its seal and the engine's part.
pub const JOURNAL_VALUE_CHARGE_BYTES: u64 = 96;

/// Sizes of the objects that are compressed. Smaller ones gain nothing, and larger ones would hold up
/// other writes.
pub(crate) const COMPRESSED_BYTES: std::ops::RangeInclusive<usize> = 256..=64 << 10;

/// The most that data shrinks. The limits of log and memtables count stored bytes, and must still
/// bound the work of a start.
pub(crate) const COMPRESSION_RATIO: usize = 16;

/// A cluster with no more pods packs none. A larger one keeps the last versions plain, twice as many:
/// at most some 70 MB of usual pods.
pub(crate) const PLAIN_PODS: usize = 6_000;

/// A packed pod is a difference to another if that takes at most this part of its JSON. Compression
/// alone leaves about a fifth.
pub(crate) const DELTA_SHARE: usize = 8;

/// Pods that a batch packs beyond the number that it writes: a few milliseconds of work.
pub(crate) const PACKED_AT_ONCE: usize = 1_024;
