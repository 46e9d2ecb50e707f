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

/// Another resource is packed beyond this many objects. Controllers walk smaller ones whole, and would
/// unpack them each time.
pub(crate) const PLAIN_OBJECTS: usize = 50_000;

/// A difference of this size is always taken: the name, uid, revision and times of a small object.
pub(crate) const DELTA_BYTES: usize = 160;

/// A packed object is a difference to another if that takes at most this part of its JSON. Compression
/// alone leaves about a fifth.
pub(crate) const DELTA_SHARE: usize = 8;

/// Pods that a batch packs beyond the number that it writes: a few milliseconds of work.
pub(crate) const PACKED_AT_ONCE: usize = 1_024;

/// What an object costs beside its JSON: its key, `Meta`, digest and nodes of trees. A million
/// objects of 600 bytes took 1.5 GB.
pub(crate) const OBJECT_BYTES: usize = 1 << 10;

/// What a label, an owner or a finalizer costs beside its text: up to four allocations, and places
/// in two trees.
pub(crate) const INDEX_ENTRY_BYTES: usize = 192;

/// A server's memory that does not depend on the objects: the feed (32 MiB), memtables and their
/// flush (32), requests (21), the log's queue and cache (24), the block cache (8), and the rest for
/// the program and for writes under way.
pub(crate) const FIXED_MEMORY_BYTES: u64 = 192 << 20;

/// The same of its disk: the log and the journal (128 MiB each), and the reserve (64).
pub(crate) const FIXED_DISK_BYTES: u64 = 320 << 20;

/// The default quota is this part of what is left. Headroom adds a half. Memory holds all objects
/// twice while a snapshot replaces them. A disk also has their history and a compaction's copy.
pub(crate) const QUOTA_SHARE: u64 = 4;

/// A step of headroom is this part of the quota. There are four.
pub(crate) const QUOTA_STEPS: u64 = 8;

/// The smallest step: more than the largest object.
pub(crate) const QUOTA_STEP_BYTES: u64 = 2 << 20;

/// The use of the quota from which on servers warn.
pub(crate) const QUOTA_WARNING_PERCENT: u64 = 80;

/// The growth of a small change. Also a change that adds nothing can add a manager's fields.
pub(crate) const SMALL_GROWTH_BYTES: u64 = 8 << 10;

/// The growth of a workload that is scaled or suspended, or of a node that is cordoned: a manager's entry.
pub(crate) const SCALE_GROWTH_BYTES: u64 = 1 << 10;

/// The growth of a node's report: the first status of a pod with dozens of containers.
pub(crate) const REPORT_GROWTH_BYTES: u64 = 64 << 10;

/// A capacity is recorded again when it has changed by this part. The size of a ZFS dataset changes
/// all the time.
pub(crate) const CAPACITY_DRIFT: u64 = 16;

/// Resources or namespaces that a message about the quota names.
pub(crate) const LARGEST_NAMED: usize = 3;
