//! Every limit of this crate, with its reason.

use std::time::Duration;

/// A pack is closed at this size. A backup has about five packs in memory, and a server one for
/// each job.
pub const PACK_BYTES: u64 = 8 << 20;

/// The largest file that is read from a target. restic's own packs have at most 128 MiB.
pub const FILE_BYTES: u64 = 256 << 20;

/// Packs of trees that one operation keeps after it has read them. Without them, each directory
/// would cost a request.
pub const TREE_CACHE_BYTES: usize = 32 << 20;

/// The most memory that a key file can ask of scrypt. New keys ask for 128 MiB.
pub const SCRYPT_BYTES: u64 = 1 << 30;

/// A prune marks packs, and a prune after this time deletes them. A backup that ran meanwhile may
/// need them. It is less than a day, so that the next daily prune deletes them.
pub const MARKED_PACK_HOURS: i64 = 23;

/// The share of unused data that a prune leaves. Less would rewrite packs for little gain.
pub const UNUSED_PERCENT: u64 = 10;

/// How often the index is listed while a prune replaces its files.
pub const INDEX_ATTEMPTS_COUNT: usize = 3;

/// The depth of directories. Each level holds a file descriptor, and many processes have 1024.
pub const DEPTH_COUNT: usize = 400;

/// The entries of a [`Moment`](crate::Moment). Each takes about 250 bytes of memory.
pub const MOMENT_ENTRIES_COUNT: usize = 1_000_000;

/// How long a write with `O_DIRECT` is taken to last at most. No reader can wait for one. It is twice
/// the time after which Linux gives up on a command to a disk.
pub(crate) const DIRECT_WRITE_TIME: Duration = Duration::from_secs(60);

/// What is compared with its staged copy at once. Both buffers fit into a processor's cache.
pub(crate) const STAGING_BUFFER_BYTES: usize = 128 << 10;

/// What is patched as one: a page.
pub(crate) const STAGING_BLOCK_BYTES: usize = 4 << 10;

/// The work that a thread takes at once, and the growth between two looks at the free space.
pub(crate) const STAGING_PIECE_BYTES: u64 = 2 << 20;

/// The length of a sparse file on disk that several staged files share. ext3 allows twice as much.
pub(crate) const STAGING_ARENA_BYTES: u64 = 1 << 40;

/// A staged file can double in its place, but grow by no more than this: PostgreSQL's largest file.
pub(crate) const STAGING_GROWTH_BYTES: u64 = 1 << 30;

/// A smaller file is compared sooner than its dirty pages are flushed for a reflink.
pub(crate) const STAGING_REFLINK_MIN_BYTES: u64 = 32 << 20;

/// The reflinks of one directory. Each holds a file descriptor.
pub(crate) const STAGING_REFLINKS_COUNT: usize = 128;

/// A reflink needs one part in so many of its size free, for the blocks that are overwritten later.
pub(crate) const STAGING_REFLINK_SHARE: u64 = 4;

/// Two changes of a file within this time can have the same change time: two ticks of the kernel's
/// clock at its slowest, 100 Hz.
pub const CHANGE_TIME_GRAIN: Duration = Duration::from_millis(20);

/// One read of a file. It is large enough for a disk, and short enough to cancel.
pub const READ_BYTES: usize = 512 << 10;

/// The longest rest after a read from the disk. A disk that stalled once must not double the delay.
pub const READ_REST_MAX: Duration = Duration::from_millis(200);

/// A shorter hole is read like data. That takes less time than a blob of its own.
pub(crate) const HOLE_MIN_BYTES: u64 = 64 << 10;

/// A file with a smaller share of holes is read whole, and keeps restic's content-defined chunks.
pub(crate) const SPARSE_FILE_PERCENT: u64 = 25;

/// The largest chunk that restic makes.
pub(crate) const CHUNK_MAX_BYTES: u64 = 8 << 20;

/// A smaller file has too few chunks to gain from those of its last version.
pub(crate) const IN_PLACE_MIN_BYTES: u64 = 4 << 20;

/// A file with this share of holes is cut anew. With the cuts of its last version, new holes would
/// count as disk space that a restore needs.
pub(crate) const IN_PLACE_HOLE_PERCENT: u64 = 1;

/// A restore starts the writeback of a blob of this size at once. Smaller ones are cheaper together.
pub(crate) const RESTORE_WRITEBACK_BYTES: usize = 16 << 10;

/// The data of a sparse file is cut at multiples of this: the mean size of restic's chunks.
pub(crate) const SPARSE_CHUNK_BYTES: u64 = 1 << 20;

/// The hole blobs in the content lists of one snapshot: 64 TiB of long holes. Each takes 100 bytes
/// while its directory is read, and a prune reads four directories at a time.
pub(crate) const HOLE_BLOBS_COUNT: u64 = 1 << 20;

/// So many hole blobs of each file do not count. They cost about as much as its attributes.
pub(crate) const FILE_HOLE_BLOBS_COUNT: u64 = 8;

/// For so much data of a file, one more does not count. A large disk image has many holes.
pub(crate) const DATA_PER_HOLE_BLOB_BYTES: u64 = 256 << 10;

/// With this many blobs of sparse files, a pack is closed and an index file is written. The backup
/// after a failed one repeats at most 2 GiB.
pub(crate) const INDEX_BLOBS_COUNT: usize = 2048;

/// The threads of a restore. They hide the round trips to the target, and the waits for the disk.
pub const RESTORE_THREADS_COUNT: usize = 8;

/// A restore asks for the blobs of this many files together. Each file is open meanwhile.
pub const RESTORE_BATCH_FILES_COUNT: usize = 64;

/// A restore asks for about this much together.
pub const RESTORE_BATCH_BYTES: u64 = 4 << 20;

/// Blobs with a smaller gap between them are read in one request.
pub const RESTORE_GAP_BYTES: u64 = 128 << 10;

/// The parts of a repository's name, as in `volumes/NAMESPACE/CLAIM`.
pub const NAME_PARTS_COUNT: usize = 3;

/// One operation in a directory. A network file system without its server never answers.
pub const DIRECTORY_TIMEOUT: Duration = Duration::from_secs(120);

/// Each operation that hangs keeps a thread. With this many, further ones fail at once.
pub const DIRECTORY_HANGING_COUNT: usize = 8;

/// A temporary file of this age is from a write that was cut off.
pub const TEMPORARY_FILE_AGE: Duration = Duration::from_secs(24 * 3600);

/// How long S3 may stay silent. No attempt begins later than this after the first.
pub const S3_SILENCE: Duration = Duration::from_secs(30);

/// The slowest transfer that counts as working: half a megabit.
pub const S3_SLOWEST_BYTES_PER_SECOND: u64 = 64 << 10;

/// The pauses between the attempts of one request. Providers answer 500 and 503 now and then.
pub const S3_RETRY_PAUSES: [Duration; 3] = [
    Duration::from_millis(100),
    Duration::from_millis(400),
    Duration::from_millis(1600),
];

/// How long AWS accepts a signed request, and so how much the clocks may differ.
pub const S3_SIGNATURE_LIFE: Duration = Duration::from_secs(900);

/// The pages of one listing. A page has up to 1000 keys, so this is 80 TB of packs.
pub const S3_PAGES_COUNT: usize = 10_000;

/// How often the server may correct new settings: the address style, and the region twice.
pub(crate) const S3_CORRECTIONS_COUNT: usize = 3;

/// What is read of an error's body. Code and message come first.
pub(crate) const S3_ERROR_BYTES: u64 = 64 << 10;

/// What is shown of a provider's error. With the file's URL it must fit into a record.
pub(crate) const S3_MESSAGE_BYTES: usize = 240;

/// So many letters and digits in a row may be a key or a signature. Error codes are shorter.
pub(crate) const S3_OPAQUE_BYTES: usize = 40;

/// A shorter key protects nothing, and hiding it would garble the words of an error.
pub(crate) const S3_SHORTEST_SECRET_BYTES: usize = 5;

/// What is read of a credentials file. A profile with a session token has about 2 kB.
pub(crate) const CREDENTIALS_FILE_BYTES: u64 = 1 << 20;

/// How long a call for a file is repeated: restic's 15 minutes, and a margin because an outage can
/// begin in the middle of the first attempt.
pub(crate) const TARGET_PATIENCE: Duration = Duration::from_secs(15 * 60 + 30);

/// The first and the longest pause between those calls. Work goes on soon after an outage.
pub(crate) const TARGET_PAUSES: (Duration, Duration) =
    (Duration::from_millis(250), Duration::from_secs(8));

/// How often a thread that pauses looks whether its work is cancelled.
pub(crate) const CANCEL_POLL: Duration = Duration::from_millis(50);
