//! How long a campaign waits, and what it demands.
//!
//! A slow machine is not an anomaly: what is waited for is waited for generously, and how long it
//! took is told. What is judged is in the checkers.

use std::ops::RangeInclusive;
use std::time::Duration;

/// How long servers may take to start and find each other on a busy machine.
pub(crate) const START_PATIENCE: Duration = Duration::from_secs(240);

/// How long after a fault is taken back a write must be acknowledged. The aim is three seconds; a
/// debug build on two shared cores that has to replay its log is given more.
pub(crate) const RECOVERY_PATIENCE: Duration = Duration::from_secs(120);

/// How long it is looked whether a damaged server serves, refuses or mends itself.
pub(crate) const DAMAGED_PATIENCE: Duration = Duration::from_secs(20);

/// How long a server that lags may take to catch up, by a snapshot or without one.
pub(crate) const INSTALL_PATIENCE: Duration = Duration::from_secs(60);

/// How often it is tried to have a server sent a snapshot: the others may not have purged their
/// logs yet when it is back.
pub(crate) const STORMS: u32 = 4;

/// How often another leader is asked for: an election of the cluster's own may come between.
pub(crate) const TRANSFERS: u32 = 3;

/// How long nodes may take to say anything to the servers that they are cut off from.
pub(crate) const NODES_SPEAK: Duration = Duration::from_secs(20);

/// How long after nodes have come back their pods may take to serve again.
pub(crate) const PODS_RETURN_SECONDS: f64 = 30.0;

/// How long one question to a server may take while it is seen whether it answers.
pub(crate) const PROBE_DEADLINE: Duration = Duration::from_secs(3);

/// The pause between two looks.
pub(crate) const LOOK: Duration = Duration::from_millis(50);

/// How long a fault lasts, at least and at most.
pub(crate) const FAULT_SECONDS: RangeInclusive<f64> = 2.0..=5.0;

/// How long nothing is wrong between two faults.
pub(crate) const QUIET_SECONDS: RangeInclusive<f64> = 1.0..=1.5;

/// The same where faults are to be as many as can be: cuts of power at many moments, also of a
/// cluster that is only just coming back.
pub(crate) const DENSE_FAULT_SECONDS: RangeInclusive<f64> = 0.0..=0.3;

/// And between them.
pub(crate) const DENSE_QUIET_SECONDS: RangeInclusive<f64> = 0.1..=1.5;

/// Log entries between two snapshots: a few seconds of a campaign's writes, so that snapshots are
/// made and sent all the time.
pub(crate) const SNAPSHOT_ENTRIES: u64 = 500;

/// Seconds for which servers keep history: a watcher that was away for a fault has to begin anew,
/// and lists of the past find it gone.
pub(crate) const HISTORY_SECONDS: u64 = 10;

/// Writers at once when there are to be many writes.
pub(crate) const BURST_CLIENTS: u64 = 32;

/// Writes before and behind the rotation of a key: enough for several snapshots, so that the log is
/// purged in between.
pub(crate) const ROTATION_WRITES: u64 = 2 * SNAPSHOT_ENTRIES;

/// Round trips between servers that are far from each other: from one end of a continent to the
/// other, to half around the world.
pub(crate) const ROUND_TRIP_MILLIS: RangeInclusive<u64> = 60..=300;

/// How long servers may take to measure the network and settle on a leader: three measurements a
/// second apart, an election, and a connection.
pub(crate) const MEASURING: Duration = Duration::from_secs(10);

/// How long no other may stand for leader then.
pub(crate) const CALM: Duration = Duration::from_secs(10);

/// Readers who stop reading, at once.
pub(crate) const IDLE_READERS: usize = 16;

/// The time between two operations of a client in a steady run. The load is then the same on every
/// machine and in every minute, so that early and late measurements can be compared.
pub(crate) const STEADY_PERIOD: Duration = Duration::from_millis(400);

/// How many times slower the workload `once` runs then. It deletes nothing, so at full speed its
/// objects would look like a leak. This gives about 3,000 objects in an hour.
pub(crate) const STEADY_ONCE_SLOWER: u32 = 10;

/// How often memory and disk are measured in a steady run.
pub(crate) const USAGE_PERIOD: Duration = Duration::from_secs(10);

/// How many keys an hour of a steady run replaces: one in ten minutes, which is how long keys stay
/// that nothing needs.
pub(crate) const ROTATION_PERIOD: Duration = Duration::from_mins(10);

/// Samples from which growth is judged: twenty minutes.
pub(crate) const GROWTH_SAMPLES: usize = 120;

/// Growth between the second and the last quarter of a run that is none, in percent of what was
/// taken,
pub(crate) const GROWTH_PERCENT: u64 = 15;

/// and beside that, in bytes: an allocator gives back late.
pub(crate) const GROWTH_BYTES: u64 = 32 << 20;

/// Most memory that a server may take, in bytes: twice what 18,000 objects may cost, since debug
/// builds take more.
pub(crate) const MEMORY_CEILING_BYTES: u64 = 512 << 20;

/// Most disk that a server may take, in bytes: two logs of 64 MB, as many again behind a snapshot
/// that is on its way, and the state twice.
pub(crate) const DISK_CEILING_BYTES: u64 = 1 << 30;

/// Hollow nodes.
pub(crate) const NODES: u32 = 3;

/// Operations that must be done in each second of a run, over all workloads: with fewer, a run
/// shows nothing.
/// Servers without optimisation reach about 20 on two cores, and less on a busy machine.
pub(crate) const OPERATIONS_PER_SECOND: f64 = if cfg!(debug_assertions) { 5.0 } else { 20.0 };

/// Operations that each workload must have done.
pub(crate) const OPERATIONS_PER_WORKLOAD: usize = 50;

/// How long clients go on after the last fault.
pub(crate) const AFTERMATH: Duration = Duration::from_secs(2);

/// Writes that a rolled-back server forgets, beside those of the workloads. Any number shows the fault.
pub(crate) const ROLLBACK_WRITES: u64 = 20;

/// The rates of narrow links, in Mbit/s.
pub(crate) const NARROW_MEGABITS: RangeInclusive<u64> = 1..=10;

/// How long a large entry needs on a narrow link, at least: longer than any answer between servers may take.
pub(crate) const LARGE_WIRE_SECONDS: u64 = 3;

/// Sizes of a large entry. The most is below the 4 MiB that gRPC takes by default.
pub(crate) const LARGE_BYTES: RangeInclusive<u64> = 1_000_000..=3_750_000;

/// The size of each object of a large entry.
pub(crate) const LARGE_PART_BYTES: u64 = 125_000;

/// How long a cluster on narrow links may take to commit a large entry and a write behind it. A
/// forwarded entry passes two links of eight seconds each, beside the workloads.
pub(crate) const NARROW_PATIENCE: Duration = Duration::from_secs(120);

/// How long the client of a large entry waits.
pub(crate) const LARGE_DEADLINE: Duration = Duration::from_secs(30);

/// Large entries in a row: more than the 64 MB that a log keeps.
pub(crate) const LARGE_WRITES: usize = 20;
