//! Limits of backups.

use std::time::Duration;

/// The default time between two backups. A volume is frozen for a moment at each.
pub(crate) const EVERY_SECONDS: u64 = 6 * 3_600;

/// What a user may ask for. A backup of many volumes takes a minute, and a year is no protection.
pub(crate) const EVERY_RANGE_SECONDS: std::ops::RangeInclusive<u64> = 60..=366 * 86_400;

/// Backups that a retention may keep in all. The record of each claim has 300 bytes for each,
/// and for each follow-up.
pub(crate) const KEPT_BACKUPS: u64 = 1_000;

/// After a backup that failed as a whole, the next one begins this soon. Targets often come back.
pub(crate) const RETRY_SECONDS: i64 = 600;

/// The first and the longest pause before a failed volume is tried again. Each failure doubles the
/// pause, because each attempt runs the pod's hooks and stops its writers.
pub(crate) const VOLUME_RETRY_SECONDS: (i64, i64) = (60, 3_600);

/// How long a backup waits for volumes before it stores the objects. A request may first wait as
/// long for the backup before it, and is still restorable within about a minute.
pub(crate) const COLLECT_SECONDS: i64 = 30;

/// Incomplete rounds whose requests are told apart. Further requests wait for a later round.
pub(crate) const AWAITED_ROUNDS: usize = 16;

/// Follow-ups that stay between the first and the last backup of a round. A tenant can cause many.
pub(crate) const KEPT_FOLLOW_UPS: usize = 8;

/// Expired backups that stay whole while the target forbids their deletion: four months of the
/// default schedule. Older ones lose their records, which would grow for ever.
pub(crate) const LOCKED_BACKUPS: usize = 500;

/// A backup is late after two periods and this time, which covers a change of leader.
pub(crate) const LATE_SLACK_SECONDS: i64 = 120;

/// The time between two prunes and checks. A prune deletes what the one a day before has marked.
pub(crate) const UPKEEP_SECONDS: i64 = 25 * 3_600;

/// The share of the data that a scheduled check reads. Reading from S3 costs money.
pub(crate) const UPKEEP_PERCENT: u8 = 3;

/// Groups that are copied at once in the cluster. Their bytes pass through the servers.
pub(crate) const BACKUP_JOBS: usize = 8;

/// Backups, and restores, that one node does at once. They share its disk with the pods.
pub(crate) const JOBS_PER_NODE: usize = 2;

/// A job that has not ended after this time is slow, and leaves its place to the next.
pub(crate) const JOB_TURN: Duration = Duration::from_secs(10);

/// [`BACKUP_JOBS`] with the slow ones: the shares of four namespaces.
pub(crate) const SLOW_BACKUP_JOBS: usize = 32;

/// [`JOBS_PER_NODE`] with the slow ones. Each takes about 100 MB of the agent's memory.
pub(crate) const SLOW_JOBS_PER_NODE: usize = 4;

/// Groups of one namespace that wait for hooks on one node. Each keeps a connection and a thread.
pub(crate) const JOBS_IN_HOOKS: usize = 16;

/// Volumes in one group. Each of their jobs and copies names all the others.
pub(crate) const GROUP_VOLUMES: usize = 64;

/// Workloads of one namespace that are listed with data in no backup. Each costs a write per backup.
pub(crate) const UNCOVERED_WORKLOADS: usize = 32;

/// Volumes that are named for each of them. More would not fit into [`MESSAGE_BYTES`].
pub(crate) const UNCOVERED_VOLUMES: usize = 16;

/// Problems of host paths in one status. A DaemonSet can have one on each node.
pub(crate) const HOST_PATH_PROBLEMS: usize = 8;

/// The part of a directory's name that its series repeats. A change would rename repositories.
pub(crate) const HOST_PATH_NAME_BYTES: usize = 24;

/// The series of one group. With their new entries they fit into a transaction of 8 MB.
pub(crate) const GROUP_RECORD_BYTES: usize = 4 << 20;

/// How long a group with a failed member waits for the other results. Nodes report each second.
pub(crate) const GROUP_REPORT_SECONDS: i64 = 5;

/// A job that its node has not begun after this time fails. An older agent begins none.
pub(crate) const JOB_BEGIN: Duration = Duration::from_secs(60);

/// A job fails when it does not get on for this time. A command of its pod may take an hour.
pub(crate) const JOB_STALL: Duration = Duration::from_secs(70 * 60);

/// A node is down when it is not heard for this time. An agent needs 15 s to find another server.
pub(crate) const NODE_SILENCE: Duration = Duration::from_secs(30);

/// How often progress is stored. Each time is a write to the log.
pub(crate) const PROGRESS_SECONDS: u64 = 1;

/// How often the leader looks for new claims and due retries. It reads all claims, series and pods.
pub(crate) const QUEUE_AGE: Duration = Duration::from_secs(10);

/// How often the leader looks at jobs and restores when no record changes.
pub(crate) const TICK: Duration = Duration::from_secs(1);

/// How often an idle server looks at the clock, which may have been set.
pub(crate) const IDLE_TICK: Duration = Duration::from_secs(30);

/// The pause after a look at all restores, for each of them. So thousands cost a bounded share of a core.
pub(crate) const PAUSE_PER_RESTORE: Duration = Duration::from_micros(300);

/// The first and the longest pause before a failed restore is tried again.
pub(crate) const RESTORE_PAUSE_SECONDS: (i64, i64) = (5, 300);

/// Records of claims in one transaction. Each is below 1 MB, and a transaction below 8 MB.
pub(crate) const RECORDS_PER_WRITE: usize = 8;

/// Objects in one transaction of a restore, and their bytes. Defaults and managed fields add to them.
pub(crate) const OBJECTS_PER_WRITE: (usize, usize) = (1_000, 2 << 20);

/// The data that a preview reads of all its copies. Every restore waits for a preview.
pub(crate) const PREVIEW_BYTES: u64 = 16 << 20;

/// Copies that a preview checks at once. Each has the index of its repository in memory.
pub(crate) const PREVIEW_COPIES: usize = 4;

/// An image keeps about this part of its size for ext4's journal and tables.
pub(crate) const IMAGE_OVERHEAD_DIVISOR: i64 = 32;

/// Names of loaded images in the cluster. Each report of a node is compared with all of them.
pub(crate) const IMAGE_NAMES: usize = 4_096;

/// The longest of these: a host, a repository and a tag at their limits.
pub(crate) const IMAGE_NAME_BYTES: usize = 650;

/// Digests that nodes have for one name. Architectures and runtimes each have their own.
pub(crate) const IMAGE_VERSIONS: usize = 16;

/// Nodes that are remembered for one digest. So a load on a thousand nodes takes few writes.
pub(crate) const IMAGE_HOLDERS: usize = 32;

/// Records of images in one transaction. Each is below 200 kB.
pub(crate) const IMAGES_PER_WRITE: usize = 32;

/// Images that one message names.
pub(crate) const IMAGES_NAMED: usize = 8;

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

/// The default time for a rehearsal. At 50 MB/s it restores about 80 GB.
pub(crate) const REHEARSAL_SECONDS: u64 = 1_800;

/// The longest that a user may give it. Other rehearsals wait meanwhile.
pub(crate) const REHEARSAL_MAX_SECONDS: u64 = 2 * 86_400;

/// How long its pods must stay Ready: with readiness probes, and where a container has none or has
/// restarted. A node is heard twice in the shorter time.
pub(crate) const REHEARSAL_SETTLE: (Duration, Duration) =
    (Duration::from_secs(10), Duration::from_secs(30));

/// Restarts of a container, and attempts to create objects or fill a volume, that fail a rehearsal.
/// A single one may be bad luck.
pub(crate) const REHEARSAL_ATTEMPTS: u32 = 3;

/// A cleanup takes seconds. After this time it is a problem, and holds up no other rehearsal.
pub(crate) const REHEARSAL_CLEANUP_SECONDS: i64 = 120;

/// How long the results of a namespace that is gone stay, so that its client gets them.
pub(crate) const REHEARSAL_KEPT_SECONDS: i64 = 3_600;

/// How long a failed rehearsal waits for a log, which only explains it.
pub(crate) const REHEARSAL_LOG: Duration = Duration::from_secs(10);

/// The notes of a rehearsal, and the bytes of its options. A record has up to four of each.
pub(crate) const REHEARSAL_NOTES: usize = 40;
pub(crate) const REHEARSAL_OPTION_BYTES: usize = 16 << 10;

/// How long another server may take to try a target.
pub(crate) const PROBE: Duration = Duration::from_secs(60);

/// How long `Follow` waits for news. A client asks another server after four seconds.
pub(crate) const FOLLOW: Duration = Duration::from_secs(2);

/// The least time between two looks of `Follow`: as fast as an eye follows a progress bar.
pub(crate) const FOLLOW_PAUSE: Duration = Duration::from_millis(100);

/// Earlier copies whose files a backup looks for at once. The others wait.
pub(crate) const EARLIER_COPIES: usize = 8;

/// How long the target may fail before a restore is refused. Somebody waits for its preview, and a bad
/// minute must fit with the pauses between attempts.
pub(crate) const PREVIEW_OUTAGE: Duration = Duration::from_secs(150);
