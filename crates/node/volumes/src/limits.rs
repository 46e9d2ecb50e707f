//! Bounds of a node's storage. Each says why that number.

use std::time::Duration;

/// Frames that wait for an end of a move: as many as a tunnel holds. Further ones make it wait.
pub(crate) const MOVE_FRAMES_COUNT: usize = 16;

/// How often an end of a move reports. The server takes a longer silence for a lost node.
pub(crate) const MOVE_REPORT_PERIOD: Duration = Duration::from_secs(1);

/// How often a move looks whether the volume's pods have gone. It adds to their stop.
pub(crate) const MOVE_SEAL_PAUSE: Duration = Duration::from_millis(20);

/// The most a volume made of ConfigMaps and Secrets may hold, in bytes: each of them is at most 1
/// MiB.
pub const VOLUME_PAYLOAD_BYTES: usize = 16 << 20;

/// Files with several names that one measurement remembers, to count each once: about 30 MB. Each
/// name of a further file counts as an inode, with its share of the bytes.
pub const LINKED_FILES_COUNT: usize = 1_000_000;

/// How long a container that needs a shared mount waits for other pods' mounts in kubelet's
/// directory. One takes microseconds.
pub const PUBLISHED_TURN_WAIT: Duration = Duration::from_secs(1);

/// Orders for volumes that run at once; more wait. They share one disk.
pub const VOLUME_ORDERS_COUNT: usize = 8;

/// After this long an event says that an order for a volume hangs. Formatting takes seconds.
pub const VOLUME_ORDER_PATIENCE: Duration = Duration::from_secs(60);

/// Space for an image is reserved in steps of this size. XFS wants as much free as one call names,
/// also where that range has its blocks already.
pub(crate) const VOLUME_RESERVE_STEP_BYTES: u64 = 32 << 20;

/// How often local volumes are looked at for errors and for space that is not reserved. A look
/// reads a few small files for each volume.
pub(crate) const VOLUME_KEEP_PERIOD: Duration = Duration::from_secs(5);

/// How long one attempt at a reservation waits for the removal of images. A runtime that hangs must
/// not hold up all other reservations.
pub(crate) const IMAGE_REMOVAL_WAIT: Duration = Duration::from_secs(60);

/// The node reports its space for volumes again when the free part has changed by one part in so
/// many. Each report writes the Node.
pub(crate) const VOLUME_SPACE_PRECISION: u64 = 16;

/// How long the node waits for a server to take a note about volumes, and for the order that
/// deletes a volume which it has given up: a few repetitions of an order.
pub(crate) const VOLUME_NOTE_WAIT: Duration = Duration::from_secs(20);

/// How long the loop device of a damaged volume may stay after its unmount. The kernel frees the
/// mounts of ended containers in the background.
pub(crate) const VOLUME_DETACH_WAIT: Duration = Duration::from_secs(3);

/// How long a volume may be busy when it is unmounted. A child of the agent has the agent's open
/// files until it executes its program.
pub(crate) const VOLUME_BUSY_WAIT: Duration = Duration::from_secs(2);

/// How often the node looks whether a loop device or a volume that it waits for has gone.
pub(crate) const VOLUME_GONE_POLL: Duration = Duration::from_millis(50);

/// How long an NFS server has for a mount, an unmount, and an answer before a container starts. A
/// pod that is deleted meanwhile waits as long.
pub(crate) const NFS_WAIT: Duration = Duration::from_secs(20);

/// The smallest image of a volume: the journal of ext4 alone takes 4 MiB.
pub const VOLUME_IMAGE_MIN_BYTES: u64 = 16 << 20;

/// How long a restore waits for the volume that it replaces: twice the default grace period. A pod
/// that was deleted by force or has no grace period leaves the API before it leaves its node.
pub(crate) const VOLUME_RELEASE_WAIT: Duration = Duration::from_secs(60);

/// With less free space a volume counts as full. ext4 can refuse a write while 2 MiB are free.
pub(crate) const VOLUME_FULL_BYTES: u64 = 4 << 20;

/// What a copy may take more than its source, because its directories and extents lie differently.
pub(crate) const VOLUME_MARGIN_PERCENT: u64 = 3;

/// How often a new volume is enlarged for the files that fill it. The steps double, up to about 16
/// times its size. Only the copy of a volume without a limit needs more than the first few.
pub(crate) const VOLUME_ENLARGEMENTS_COUNT: usize = 10;

/// After about this long an event says what a CSI volume waits for. Attaching a disk takes seconds.
pub const CSI_PATIENCE: Duration = Duration::from_secs(10);

/// So much at each end of a disk must be zeros before it is formatted. Formats keep their headers
/// there, and reading a whole disk takes hours.
pub const DISK_BLANK_BYTES: u64 = 16 << 20;

/// The wait after a `local` PersistentVolume has failed to grow. Its cause needs an operator.
pub const DISK_GROWTH_RETRY: Duration = Duration::from_secs(30);

/// The first wait for a CSI driver or an attachment that is not there yet; it grows.
pub const CSI_RETRY_FIRST: Duration = Duration::from_millis(100);

/// How often drivers with `requiresRepublish` are called: kubelet's period for pods.
pub const CSI_REFRESH_PERIOD: Duration = Duration::from_secs(60);

/// Longest wait for a server's answer about CSI volumes. Other mounts of the node wait meanwhile.
pub const CSI_NOTE_TIMEOUT: Duration = Duration::from_secs(15);

/// How long the figures of a PVC that is a file system are good: each usage report gets new ones.
pub(crate) const CLAIM_LOOK_PERIOD: Duration = Duration::from_secs(5);

/// How long the figures of a quota are good. btrfs updates them at each commit, by default so often.
pub(crate) const CLAIM_QUOTA_PERIOD: Duration = Duration::from_secs(30);

/// How often reports count the files of a PVC that is a directory, which reads all their inodes.
pub(crate) const CLAIM_COUNT_PERIOD: Duration = Duration::from_secs(900);

/// Backups that run at once, and restores that do. With two, a large one does not hold up all small
/// ones. Each needs about 100 MB of memory.
pub const BACKUP_JOBS_COUNT: usize = 2;

/// After this long a backup or restore leaves its place to the next. The leader then sends one, and
/// limits how many run in all.
pub(crate) const BACKUP_PLACE_TIME: Duration = Duration::from_secs(10);

/// It keeps its place while less memory is free: a job, with the listing of a large volume.
pub(crate) const BACKUP_EXTRA_JOB_MEMORY_BYTES: u64 = 384 << 20;

/// The processors of one backup or restore. Its threads and its memory grow with their number.
pub const BACKUP_PROCESSORS_COUNT: usize = 4;

/// The nice value of a backup or restore. It gets a tenth of a contended processor, and a lower
/// priority from a disk scheduler that has priorities.
pub const BACKUP_NICENESS: i32 = 10;

/// How often a job reports its progress, and the pause before a call is repeated.
pub const BACKUP_REPORT_PERIOD: Duration = Duration::from_secs(1);

/// How long a call for a file of a repository may stand still. It is longer than a server waits for the target.
pub const BACKUP_CALL_TIMEOUT: Duration = Duration::from_secs(300);

/// One call that does not wait for the target.
pub const BACKUP_REPORT_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a pull, or a person's `image load`, waits for a server's word about loaded images.
pub const IMAGE_CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How often loaded images are reported without a known change. Docker is asked about each image.
pub const IMAGE_REPORT_PERIOD: Duration = Duration::from_secs(600);

/// The pause after such a report has failed, as each does until all servers are upgraded.
pub const IMAGE_REPORT_RETRY: Duration = Duration::from_secs(15);

/// How long a failed call for a file is repeated at least. The crate `repository` has the schedule.
pub const BACKUP_CALL_PATIENCE: Duration = Duration::from_secs(15 * 60);

/// The part of a file in one message, far below the limit of gRPC.
pub const BACKUP_MESSAGE_BYTES: usize = 512 << 10;

/// Changes up to this size are staged at once: a tenth of a second from the page cache.
pub const BACKUP_SMALL_CHANGE_BYTES: u64 = 64 << 20;

/// The same for the number of changed files.
pub const BACKUP_SMALL_CHANGE_FILES_COUNT: u64 = 2000;

/// The passes that store files while pods write, and the attempts at a capture.
pub const BACKUP_ROUNDS_COUNT: usize = 3;

/// How long a volume is frozen at most, unless a pod says otherwise. Most clients wait longer
/// for an answer.
pub const FREEZE_TIMEOUT: Duration = Duration::from_secs(10);

/// No thread compares much faster. A freeze that would not end in time even so is not tried.
pub const FREEZE_COPY_BYTES_PER_SECOND: u64 = 2 << 30;

/// How long one pass may stage files while their pods run, besides a multiple of the longest freeze.
pub const BACKUP_ASIDE_TIMEOUT: Duration = Duration::from_secs(120);

/// That multiple. A disk writes about this much slower than threads compare.
pub(crate) const STAGING_SLOWNESS: u32 = 60;

/// The share of the disk's spare space that one backup stages in. Volumes grow into the rest.
pub(crate) const STAGING_DISK_PERCENT: u64 = 75;

/// The share of the spare memory. Pods take memory faster than disk space.
pub(crate) const STAGING_MEMORY_PERCENT: u64 = 50;

/// Disk space that is never spare: more than a backup writes between two measurements.
pub(crate) const STAGING_DISK_MARGIN_BYTES: u64 = 32 << 20;

/// How long a reservation waits for recalled staging space: a few [`BACKUP_REPORT_PERIOD`]s.
pub(crate) const STAGING_RECALL_WAIT: Duration = Duration::from_secs(5);

/// Memory that is never spare: the job itself needs it.
pub(crate) const STAGING_MEMORY_MARGIN_BYTES: u64 = 128 << 20;

/// The open staging files of one backup, on disk and in memory each. Many processes may have 1024.
pub(crate) const STAGING_FILES_COUNT: usize = 256;

/// A volume is idle if nothing changes for this long: several ticks of the clock of files.
pub(crate) const BACKUP_IDLE_TIME: Duration = Duration::from_millis(100);

/// How often a cgroup is asked whether it is frozen. It adds to the pause.
pub(crate) const FREEZE_POLL: Duration = Duration::from_millis(1);

/// After a flush of this length, too little is dirty for another to shorten the freeze.
pub(crate) const FREEZE_QUICK_FLUSH: Duration = Duration::from_millis(100);

/// How long a pod waits for the other pods of a volume to begin to stop, so that the volume can get a
/// size. An apply changes their workloads one by one. The pod is down meanwhile.
pub(crate) const SIZE_ROLLOUT_WAIT: Duration = Duration::from_secs(5);

/// How long a pause waits for a pod that is being stopped: the default grace period and a kill.
pub(crate) const PAUSE_STOP_WAIT: Duration = Duration::from_secs(35);

/// A program works off its backlog for this long after a pause. No failed probe counts meanwhile, and
/// its backup begins no other pause.
pub(crate) const PAUSE_RECOVERY: Duration = Duration::from_secs(2);

/// Probes wait this much longer than a pause may last, for a flush that cannot be interrupted. Then
/// they run, also if the backup hangs.
pub(crate) const PAUSE_OVERRUN: Duration = Duration::from_secs(30);

/// How long a pause is remembered for the probes that it has met. Hardly one has a longer timeout.
pub(crate) const PAUSE_MEMORY: Duration = Duration::from_secs(600);

/// How long a command before or after a backup may take, unless the pod says otherwise: Velero's.
pub const BACKUP_HOOK_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest time that a pod can ask for. The leader waits a little longer for a job.
pub const BACKUP_ANNOTATION_TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// How often a replica's process is asked. A failover takes a few such rounds.
pub(crate) const REPLICA_POLL: Duration = Duration::from_millis(200);

/// For how long its answer counts: ten rounds, for a busy machine.
pub(crate) const REPLICA_STATUS_AGE: Duration = Duration::from_secs(2);

/// The pause before work on a replica is repeated that is too costly for each round.
pub(crate) const REPLICA_RETRY: Duration = Duration::from_secs(1);

/// How often the disk is compared with an unchanged assignment. A try may remove unused images.
pub(crate) const REPLICA_DISK_PERIOD: Duration = Duration::from_secs(5);

/// How soon a process gets a renewed certificate or another CA. Each look parses the key.
pub(crate) const REPLICA_KEYS_PERIOD: Duration = Duration::from_secs(2);

/// For the answer to a replica's note. Then the server is tested. A primary has 9 s to have a dead
/// replica dropped, and may need another server and another leader in that time.
pub(crate) const REPLICA_NOTE_WAIT: Duration = Duration::from_millis(1_500);

/// The least time between two notes that differ only in their progress, which is for people.
pub(crate) const REPLICA_PROGRESS_PERIOD: Duration = Duration::from_secs(2);

/// How often a replica without a process is reported again, for a new leader.
pub(crate) const REPLICA_NOTE_REPEAT: Duration = Duration::from_secs(10);

/// Connections on their way to replicas' processes. Each has a thread. More wait, as strangers of
/// the port.
pub(crate) const REPLICA_HAND_OVERS_COUNT: usize = 4;

/// How long one of them waits for a busy process. Then it is closed, and the primary dials again.
pub(crate) const REPLICA_HAND_OVER_WAIT: Duration = Duration::from_secs(1);

/// How long a pod waits for the array before it says why. A promotion takes less.
pub(crate) const REPLICA_SERVED_WAIT: Duration = Duration::from_secs(5);

/// How long all replicas and the array may take to grow before that is a failure. It allows for a
/// repeated note. The order keeps its turn meanwhile, and must end before it counts as hanging.
pub(crate) const REPLICA_GROWTH_WAIT: Duration = Duration::from_secs(30);

/// An array may be smaller than its images by less than this, because md rounds its size down.
pub(crate) const REPLICA_ROUNDING_BYTES: u64 = 1 << 20;

/// How often replicas without an assignment are looked for. Two looks in a row cause a warning, so
/// it is far longer than the deletion of a volume takes.
pub(crate) const REPLICA_UNASSIGNED_PERIOD: Duration = Duration::from_mins(2);

/// How long a node that shuts down waits for its replicas: longer than a lease and a stalled disk.
pub(crate) const REPLICA_STOP_WAIT: Duration = Duration::from_secs(30);

/// For the servers to drop the replicas of a machine that shuts down. A switchover comes first, and
/// its primary waits some seconds for the others.
pub(crate) const REPLICA_DROP_WAIT: Duration = Duration::from_secs(15);

/// The deleted replicas whose state files a node keeps, in 12 MiB. A cluster that is restored from
/// before an older deletion may wait for an administrator, and loses no write by itself.
pub(crate) const REPLICA_TOMBSTONES_COUNT: usize = 1024;
