//! Limits of backups.

use std::time::Duration;

/// The default time between two backups. A volume is frozen for a moment at each.
pub(crate) const EVERY_SECONDS: u64 = 6 * 3_600;

/// What a user may ask for. A backup of many volumes takes a minute, and a year is no protection.
pub(crate) const EVERY_RANGE_SECONDS: std::ops::RangeInclusive<u64> = 60..=366 * 86_400;

/// Backups that a retention may keep in all. The record of each claim has 250 bytes for each.
pub(crate) const KEPT_BACKUPS: u64 = 1_000;

/// After a backup that failed as a whole, the next one begins this soon. Targets often come back.
pub(crate) const RETRY_SECONDS: i64 = 600;

/// A backup is late after two periods and this time, which covers a change of leader.
pub(crate) const LATE_SLACK_SECONDS: i64 = 120;

/// The time between two prunes and checks. A prune deletes what the one a day before has marked.
pub(crate) const UPKEEP_SECONDS: i64 = 25 * 3_600;

/// The share of the data that a scheduled check reads. Reading from S3 costs money.
pub(crate) const UPKEEP_PERCENT: u8 = 3;

/// Volumes that are copied at once in the cluster. Their bytes pass through the servers.
pub(crate) const BACKUP_JOBS: usize = 8;

/// Backups, and restores, that one node does at once. They share its disk with the pods.
pub(crate) const JOBS_PER_NODE: usize = 2;

/// A job that its node has not begun after this time leaves its turn to other nodes.
pub(crate) const JOB_TURN: Duration = Duration::from_secs(5);

/// A job that its node has not begun after this time fails. An older agent begins none.
pub(crate) const JOB_BEGIN: Duration = Duration::from_secs(60);

/// A job fails when it does not get on for this time. A command of its pod may take an hour.
pub(crate) const JOB_STALL: Duration = Duration::from_secs(70 * 60);

/// A node is down when it is not heard for this time. An agent needs 15 s to find another server.
pub(crate) const NODE_SILENCE: Duration = Duration::from_secs(30);

/// How often progress is stored. Each time is a write to the log.
pub(crate) const PROGRESS_SECONDS: u64 = 1;

/// How often a backup looks for claims that were made while it ran.
pub(crate) const CLAIM_ROUNDS: usize = 3;

/// How often the leader looks at jobs and restores when no record changes.
pub(crate) const TICK: Duration = Duration::from_secs(1);

/// How often an idle server looks at the clock, which may have been set.
pub(crate) const IDLE_TICK: Duration = Duration::from_secs(30);

/// The pause after a look at all restores, for each of them. So thousands cost a bounded share of a core.
pub(crate) const PAUSE_PER_RESTORE: Duration = Duration::from_micros(300);

/// The first and the longest pause before a failed restore is tried again.
pub(crate) const RESTORE_PAUSE_SECONDS: (i64, i64) = (5, 300);

/// How long a restore that was given up stays, so that `why` can tell of it.
pub(crate) const GIVEN_UP_SECONDS: i64 = 3_600;

/// While new nodes join, the volumes of a lost node wait for a node of their own. After this time
/// without a join they share one.
pub(crate) const JOINS_SETTLE_SECONDS: i64 = 60;

/// Records of claims in one transaction. Each is below 250 kB, and a transaction below 8 MB.
pub(crate) const RECORDS_PER_WRITE: usize = 24;

/// Objects in one transaction of a restore, and their bytes. Defaults and managed fields add to them.
pub(crate) const OBJECTS_PER_WRITE: (usize, usize) = (1_000, 2 << 20);

/// Owners of owners that a restore follows. Real chains have three.
pub(crate) const OWNER_DEPTH: usize = 8;

/// The longest text that is stored from a node or a target.
pub(crate) const MESSAGE_BYTES: usize = 400;

/// The largest file that a node may read or write. restic's packs have at most 128 MiB.
pub(crate) const FILE_BYTES: usize = 160 << 20;

/// Calls of nodes that one server serves at once. Each holds one file in memory; the others wait.
pub(crate) const TRANSFERS: usize = 16;

/// How long a node may pause within a file that it writes.
pub(crate) const TRANSFER_PAUSE: Duration = Duration::from_secs(60);

/// Bytes of a file in one message, and names of files in one. Both stay below gRPC's 4 MiB.
pub(crate) const MESSAGE_PARTS: (usize, usize) = (1 << 20, 10_000);

/// How long another server may take to try a target.
pub(crate) const PROBE: Duration = Duration::from_secs(60);

/// How long `Follow` waits for news. A client asks another server after four seconds.
pub(crate) const FOLLOW: Duration = Duration::from_secs(2);

/// The least time between two looks of `Follow`: as fast as an eye follows a progress bar.
pub(crate) const FOLLOW_PAUSE: Duration = Duration::from_millis(100);
