//! Bounds on sizes and waits. Those that all nodes must agree on are in `Timing`.

use std::time::Duration;

/// The unit of comparison and resync. A set of chunks takes 128 KiB for each TiB.
pub(crate) const CHUNK_BYTES: u64 = 1 << 20;
/// Chunks in one request for digests. A slow disk reads them in a tenth of a second.
pub(crate) const DIGEST_CHUNKS_COUNT: usize = 8;
/// The writes of a resync that may be on their way. A ping waits for at most this MiB.
pub(crate) const COPY_REQUESTS_COUNT: usize = 8;
/// What a resync copies between two drains. The set of its sectors takes 256 KiB.
pub(crate) const COVERAGE_BYTES: u64 = 1 << 30;
/// The most that a failover compares before the first write. A hard disk reads it in some seconds.
pub(crate) const RECONCILE_BYTES: u64 = 1 << 30;
/// The smallest region of a write-intent bitmap, as in DRBD's activity log. Its first write costs a sync.
pub(crate) const REGION_MIN_BYTES: u64 = 4 << 20;
/// md clears the bit of a region that was not written for two such periods. It is mdadm's default.
pub(crate) const BITMAP_PERIOD_SECONDS: u8 = 5;
/// md refuses a bitmap within a page of its data, and pages have up to this size.
pub(crate) const BITMAP_GAP_BYTES: u64 = 64 << 10;
/// One slot of the bitmap's file: a block of bits in base64.
pub(crate) const BITMAP_SLOT_BYTES: usize = 8192;
/// How often differing chunks are copied, before the replica's disk is taken to be faulty.
pub(crate) const COPY_ROUNDS_COUNT: usize = 3;
/// A volume's share of the node's limit for dirty pages. The process needs memory to clean them,
/// and a volume that waits for a replica must not stop the node's other writers.
pub(crate) const DIRTY_PERCENT: u8 = 20;

/// The smallest read or write, and the unit of md.
pub(crate) const SECTOR_BYTES: u64 = 512;
/// The kernel's requests in flight on a leg. The process needs their 2 MiB when memory is scarcest.
/// That fills 10 Gbit/s at a round trip of 1.6 ms.
pub(crate) const LEG_REQUESTS_COUNT: usize = 16;
/// The largest read or write.
pub(crate) const REQUEST_BYTES: u32 = 128 << 10;
/// The requests in flight that a leg can be tuned to.
const LEG_REQUESTS_MAX_COUNT: usize = 128;
/// A socket of this size takes all of them, so no send waits.
pub(crate) const LEG_BUFFER_BYTES: usize = (LEG_REQUESTS_MAX_COUNT + 1) * REQUEST_BYTES as usize;
/// Unanswered requests on a connection: those of the leg, a bitmap for each, and our own.
pub(crate) const REQUESTS_COUNT: usize = 3 * LEG_REQUESTS_MAX_COUNT;
/// Waiting work of the disk's thread: the requests of one connection and of its predecessor.
pub(crate) const DISK_JOBS_COUNT: usize = 4 * REQUESTS_COUNT;
/// A secondary syncs after so many bytes, so that no flush takes long enough to count as a stall.
pub(crate) const UNSYNCED_BYTES: u64 = 64 << 20;
/// The buffer of each socket, which joins small requests into one system call.
pub(crate) const SOCKET_BUFFER_BYTES: usize = 64 << 10;
/// Direct IO accepts buffers at this alignment on every disk. It is also ext4's block size.
pub(crate) const BLOCK_BYTES: usize = 4096;
/// One slot of the state file. A config with the longest node names takes 2.5 KiB.
pub(crate) const STATE_SLOT_BYTES: usize = 4096;

/// Connections of other nodes at one time. All but one are in their handshake, or about to end.
pub(crate) const CONNECTIONS_COUNT: usize = 16;
/// For the preamble, which a node sends with its first packet.
pub(crate) const PREAMBLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest pause between two attempts to connect.
pub(crate) const RECONNECT_MAX: Duration = Duration::from_secs(2);

/// How often a primary pings its replicas, and looks at its lease and its array.
pub(crate) const TICK: Duration = Duration::from_millis(200);
/// The least time between checkpoints. Each costs two syncs, and dates an image this precisely.
pub(crate) const CHECKPOINT_PERIOD: Duration = Duration::from_secs(1);
/// A volume is not scrubbed this early in a term, while its pods warm their caches.
pub(crate) const SCRUB_DELAY: Duration = Duration::from_secs(3600);

/// How often md is asked whether it has finished.
pub(crate) const KERNEL_POLL: Duration = Duration::from_millis(10);
/// For md to leave a passing state in which it is busy.
pub(crate) const KERNEL_BUSY_WAIT: Duration = Duration::from_secs(2);
/// How long the kernel holds the requests of a leg without a process. It has no value for "always".
pub(crate) const ORPHANED_LEG_SECONDS: u64 = 20 * 365 * 24 * 3600;
/// For a process that is told to end. The agent waits for 30 s.
pub(crate) const EXIT_WAIT: Duration = Duration::from_secs(25);
