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

/// Two changes of a file within this time can have the same change time: two ticks of the kernel's
/// clock at its slowest, 100 Hz.
pub const CHANGE_TIME_GRAIN: Duration = Duration::from_millis(20);

/// One read of a file. It is large enough for a disk, and short enough to cancel.
pub const READ_BYTES: usize = 512 << 10;

/// The longest rest after a read from the disk. A disk that stalled once must not double the delay.
pub const READ_REST_MAX: Duration = Duration::from_millis(200);

/// The threads of a restore. They hide the round trips to the target.
pub const RESTORE_THREADS_COUNT: usize = 4;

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

/// How long a signed request is valid. AWS allows the same difference between clocks.
pub const S3_SIGNATURE_LIFE: Duration = Duration::from_secs(900);

/// The pages of one listing. A page has up to 1000 keys, so this is 80 TB of packs.
pub const S3_PAGES_COUNT: usize = 10_000;
