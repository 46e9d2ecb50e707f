//! Sizes and times of a run.

use pontoon_mirror::internal::Timing;
use std::time::Duration;

/// Enough for the largest number of replicas.
pub const NODES: usize = 3;

/// Small, because each resync, scrub and audit reads all of it.
pub const VOLUME_BYTES: u64 = 64 << 20;
/// Static data in the volume, so that a new replica has something to copy.
pub const BALLAST_BYTES: usize = 12 << 20;
/// One growth. Hundreds fit on a disk.
pub const GROWTH_BYTES: u64 = 2 << 20;
/// A node's disk, which is a sparse file.
pub const DISK_BYTES: u64 = 4 << 30;
/// A returning replica may get the volume's size divided by this.
pub const RESYNC_DIVISOR: u64 = 4;

/// A guest's RAM: the kernel, four processes and some cache.
pub const MEMORY_BYTES: u64 = 192 << 20;
/// For the network driver, which takes 64 KiB for each frame and also carries the disk.
pub const KERNEL_RESERVE_BYTES: u64 = 16 << 20;
/// What stays available under memory pressure. The kernel's per-CPU and atomic pools take up to 10 MiB.
pub const SPARE_MEMORY_BYTES: u64 = 26 << 20;
/// The buffered write under memory pressure. It fits in the volume, but not in the RAM.
pub const FLOOD_BYTES: u64 = 32 << 20;
/// Large frames save system calls, which are slow in user-mode Linux.
pub const MTU_BYTES: u32 = 16_000;

/// About a quarter of production's, so that a fault takes seconds.
pub const TIMING: Timing = Timing {
    silence: Duration::from_secs(1),
    stall: Duration::from_secs(6),
    lease: Duration::from_secs(3),
    expiry: Duration::from_secs(4),
    scrub: Duration::from_secs(30),
};
/// Longer than any run.
pub const FROZEN_LEASE: Duration = Duration::from_secs(7 * 24 * 3600);
/// For anything that must happen. Only a hang should reach it.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// Between two writes. It leaves the processor to the resyncs.
pub const WRITE_PERIOD: Duration = Duration::from_millis(100);
/// Long enough for the campaign to notice a flush, and to cut the power in it.
pub const SLOW_FLUSH: Duration = Duration::from_millis(200);
/// Between two signals to a program that syncs, as from a profiler.
pub const SIGNAL_PERIOD: Duration = Duration::from_millis(10);
/// How often three such programs write their files.
pub const SIGNAL_ROUNDS: usize = 5;
/// Between two polls of a mirror process.
pub const POLL_PERIOD: Duration = Duration::from_millis(150);
/// The same during a resync, whose stages are short.
pub const RESYNC_POLL_PERIOD: Duration = Duration::from_millis(40);

/// Acknowledgements that show a working volume: one for each way to write.
pub const PROOF_WRITES: usize = 4;
/// The age of an older disk. The protocol needs three checkpoints, and a status can lag by one.
pub const OLDER_DISK_CHECKPOINTS: u64 = 4;
/// How often a fault may miss its moment in a row before the run fails.
pub const ATTEMPTS: usize = 5;
/// Faults between two audits, each of which costs as much as a fault.
pub const AUDIT_PERIOD_FAULTS: usize = 8;
/// Faults in which a seeded bug must show. A power cut just after a checkpoint loses nothing.
pub const BUG_FAULTS: usize = 10;

/// Many short turns, because the load of a host changes within seconds.
pub const BENCH_ROUNDS: usize = 9;
/// One run of fio. It includes a checkpoint of the replicas.
pub const BENCH_TURN: Duration = Duration::from_secs(1);
/// Two such files fit in the volume. Reads bypass the cache, so they need no larger one.
pub const BENCH_FILE_BYTES: usize = 16 << 20;
