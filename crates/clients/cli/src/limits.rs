//! How large, how many, how deep. Each says why that number.

pub(crate) use pontoon_operations::internal::limits::{CHECK_TIMEOUT, MANIFEST_BYTES, READS};
use std::time::Duration;

/// How often a survey that takes long asks whether writes are committed: before a read gives up.
pub(crate) const WHY_COMMITS_PERIOD: Duration = Duration::from_secs(8);

/// Of the objects that one request applies, in bytes: half of what a transaction carries, for
/// defaults are added to them.
pub const APPLY_BYTES: usize = 4 << 20;

/// How long a compose project waits in a cluster without a ready node, as one that has just started.
/// The clusters of unit tests never get one.
pub(crate) const FIRST_NODE_WAIT: Duration = Duration::from_secs(if cfg!(test) { 0 } else { 10 });

/// Objects that a row of `history` names: what fits beside the other columns.
pub const HISTORY_OBJECTS_SHOWN: usize = 2;

/// Of the answer to a question, in bytes: far more than "yes".
pub const ANSWER_BYTES: u64 = 256;

/// Most directories below one given to `-R`: a link that leads to itself must end.
pub const DIRECTORY_DEPTH: usize = 32;

/// How many containers' logs are followed at once: kubectl's `--max-log-requests`.
pub const LOG_STREAMS: usize = 5;

/// Of one line of a log that gets a prefix, in bytes: a longer one is cut, so that nothing is kept
/// without bound.
pub const LOG_LINE_BYTES: usize = 1 << 20;

/// Lines of each container's log where a selector chose it: kubectl's default.
pub const SELECTED_TAIL_LINES: i64 = 10;

/// Connections that one `port-forward` carries at once: more than a browser opens.
pub const FORWARD_CONNECTIONS: usize = 256;

/// Pause between two looks at how servers are getting on with a new key.
pub const KEYS_PAUSE: Duration = Duration::from_millis(500);

/// From this difference on a clock counts as wrong. NTP keeps clocks far closer.
pub const CLOCK_SKEW_SECONDS: i64 = 5;

/// Room for the log, a snapshot and some images.
pub const DISK_FREE_BYTES: u64 = 2 << 30;

/// How many syncs are timed: enough for a median.
pub const SYNC_PROBES: usize = 21;

/// An SSD syncs several times faster.
pub const SYNC_SLOW: Duration = Duration::from_millis(10);

/// How long a unit that joins may make no progress. A server copies the whole state first.
pub const SETUP_TIMEOUT: Duration = Duration::from_secs(600);

/// Growth of its data directory that counts as progress. An idle server writes less in that time.
pub(crate) const SETUP_PROGRESS_BYTES: u64 = 1 << 20;

/// How long a server that has joined may take to listen. It reads its whole store first.
pub const SERVER_START_TIMEOUT: Duration = Duration::from_secs(120);

/// Between two looks at a unit. One that has failed is inactive for two seconds.
pub const SETUP_PAUSE: Duration = Duration::from_millis(200);

/// A move of smaller volumes stops a pod about as long as its restart does, and gets no warning.
pub(crate) const SLOW_MOVE_BYTES: u64 = 1 << 30;

/// Between two attempts to evict a pod that a disruption budget holds.
pub const EVICTION_PAUSE: Duration = Duration::from_secs(1);

/// Between two steps of a drain. Most wait for little, which must not cost a second each.
pub(crate) const DRAIN_POLL: Duration = Duration::from_millis(250);

/// How long a drain waits when only failed pulls are left. The servers try again within this time.
pub(crate) const PREFETCH_PATIENCE: Duration = Duration::from_secs(40);

/// How long a call may take that reads or tries the backup target, which may be slow and far away.
pub const TARGET_DEADLINE: Duration = Duration::from_secs(600);

/// How long a server may read a copy before a restore deletes the current data: 1 TB at 12 MB/s.
pub(crate) const VERIFY_DEADLINE: Duration = Duration::from_hours(24);

/// How long a wait for a backup or a restore goes on without a server: enough for a restart.
pub const FOLLOW_PATIENCE: Duration = Duration::from_secs(120);

/// The pause before that wait asks again.
pub const FOLLOW_PAUSE: Duration = Duration::from_millis(500);

/// How long `cluster upgrade` and `cluster reboot` wait for the API. The only server may be rebooting.
pub(crate) const MAINTENANCE_PATIENCE: Duration = Duration::from_secs(20 * 60);

/// One call of a release's upload. All servers sync it within the call's deadline.
pub(crate) const RELEASE_PIECE_BYTES: u64 = 1 << 20;

/// The width of a progress bar: it leaves room for its words in 80 columns.
pub const BAR_CHARACTERS: usize = 24;

/// Claims whose backup `cluster check` tells of one by one. A dead node may have hundreds.
pub const CLAIMS_NAMED: usize = 5;

/// How long `cluster recover` waits for the new cluster. The server writes every object twice.
pub const RECOVER_TIMEOUT: Duration = Duration::from_mins(10);

/// How often it asks meanwhile: no watch outlives the server's restart.
pub const RECOVER_PAUSE: Duration = Duration::from_millis(200);

/// How often `cluster rotate authorities` asks. It must see the new certificates before the API
/// shows them, which is three seconds later at the soonest.
pub const AUTHORITIES_PAUSE: Duration = Duration::from_millis(250);

/// How long it goes on asking without an answer: enough for a server to start again.
pub const AUTHORITIES_SILENCE: Duration = Duration::from_secs(120);

/// How often it prints what it waits for. The reason why a member does not answer changes all the time.
pub const AUTHORITIES_REPEAT: Duration = Duration::from_secs(5);

/// When a step takes this much longer than the grace period, it says what to do.
pub const AUTHORITIES_STALLED: Duration = Duration::from_secs(30);

/// How often a wait reads the note of an Ingress again. It costs a few small reads.
pub(crate) const NOTE_PERIOD: Duration = Duration::from_secs(1);

/// How often `ack` tries its write. The status of a failing object changes often.
pub(crate) const ACK_ATTEMPTS: usize = 5;

/// Of a name in a CRD of the files, which each version repeats. The server refuses longer ones.
pub const CRD_NAME_BYTES: usize = 253;

/// The search for the shortest diff of one object is quadratic. After this time a longer one is shown.
pub const DIFF_SEARCH: Duration = Duration::from_secs(1);

/// How long a command asks whether the cluster is a trial restore. That needs a quorum, and
/// `cluster status` must answer without one.
pub(crate) const TRIAL_NOTICE_TIMEOUT: Duration = Duration::from_secs(2);
/// For the server of `pontoon dev` to show that it runs. It is on this machine.
pub const DEV_ANSWER: Duration = Duration::from_millis(250);

/// For the names that completion offers. The shell takes no keys meanwhile.
pub const COMPLETION_ANSWER: Duration = Duration::from_secs(1);

/// For the pod of `run -i` to start: a large image is pulled within it.
pub const RUN_START: Duration = Duration::from_secs(300);

/// For a node to report that the program of `run -i` has ended, also across a change of leader.
pub const RUN_END: Duration = Duration::from_secs(15);

/// Pieces of an archive between the connection and the disk. The faster side waits.
pub const COPY_CHUNKS: usize = 16;

/// Of the headers of one file in a container's archive: far more than a path and its attributes.
pub const COPY_HEADER_BYTES: u64 = 1 << 20;

/// Skipped files that `cp` names. The others are counted, to keep it to one screen.
pub const COPY_WARNINGS: usize = 20;

/// How long the pod for a copy lives if its command was killed.
pub(crate) const COPY_POD_LIFE: Duration = Duration::from_secs(24 * 3600);

/// How long a command that is done waits to learn the cluster's servers: a few slow round trips.
pub(crate) const KNOWN_SERVERS_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a wait prints a line where there is no terminal. CI jobs end what stays silent.
pub(crate) const PROGRESS_PERIOD: Duration = Duration::from_secs(10);

/// How long `init` and `join` wait for a node of their name to fall silent. Servers notice within 50 s.
#[cfg(feature = "machine")]
pub(crate) const NAMESAKE_PATIENCE: Duration = Duration::from_secs(60);

/// How long the cluster has to sign a certificate. That takes one write, or an election too.
pub(crate) const SIGNING_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the cluster has to serve a new CRD. That takes one write, or an election too.
pub(crate) const ESTABLISHED_TIMEOUT: Duration = Duration::from_secs(30);

/// How long `cluster remove` waits for other nodes to miss a silent one. Those of a dead server need 15 s.
pub(crate) const WITNESS_PATIENCE: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 20 });
