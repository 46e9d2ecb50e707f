//! Bounds of one node's agent. Each says why that number.

pub use crate::compat::limits::*;
use std::time::Duration;

/// How often the clock is compared with a server's, and from which difference on it counts as
/// wrong. NTP keeps clocks far closer.
pub(crate) const CLOCK_PERIOD: Duration = Duration::from_secs(60);
pub(crate) const CLOCK_SKEW_SECONDS: i64 = 5;

/// How long a machine that shuts down waits beyond the grace for pods to give up their volumes, and
/// then for a server to take their last statuses.
pub const SHUTDOWN_SLACK: Duration = Duration::from_secs(5);

/// How often it looks whether a server has them.
pub const SHUTDOWN_LOOK_PERIOD: Duration = Duration::from_millis(50);

/// The longest that pods serve on while their spares start. With the longest grace and the slacks it
/// stays below `TimeoutStopSec` of the agent's unit.
pub(crate) const SHUTDOWN_SPARES_WAIT: Duration = Duration::from_secs(30);

/// How long controllers have to create spares, and a server to answer: an election fits into it.
pub(crate) const SHUTDOWN_SPARES_PATIENCE: Duration = Duration::from_secs(3);

/// How often a server is asked about the spares. Each answer reads the sets of all the node's pods.
pub(crate) const SHUTDOWN_SPARES_PERIOD: Duration = Duration::from_millis(250);

/// The priority from which a pod ends last: that of `system-cluster-critical`.
pub const SHUTDOWN_LAST_PRIORITY: i32 = 2_000_000_000;

/// Pods a node offers to run unless configured: kubelet's `maxPods`.
pub const PODS_DEFAULT_COUNT: usize = 110;

/// Inputs waiting for one pod's machine. Each answers an action or is one runtime event of the pod,
/// so a pod with a dozen containers stays far below; a full queue makes the sender wait.
pub const POD_INPUTS_COUNT: usize = 256;

/// Messages waiting to go up the session. The server takes them as fast as it commits; a full queue
/// makes reports wait where the latest of each pod wins.
pub const SESSION_UP_COUNT: usize = 64;

/// Pod reports in one message: about 2 KiB each, far below the largest gRPC message.
pub const REPORTS_PER_BATCH_COUNT: usize = 256;

/// Events waiting for a server. When full the oldest are dropped and counted: events are a
/// courtesy.
pub const EVENTS_WAITING_COUNT: usize = 1_000;

/// Events in one message.
pub const EVENTS_PER_BATCH_COUNT: usize = 128;

/// Distinct events remembered for counting repetitions: kubelet's event correlator remembers 4,096.
pub const EVENTS_REMEMBERED_COUNT: usize = 4_096;

/// How long a report that changes neither readiness nor phase waits for a later one of the same
/// pod.
pub const REPORT_DELAY: Duration = Duration::from_millis(50);

/// Pods remembered after their removal, so that a late assignment does not start them again.
pub const TOMBSTONES_COUNT: usize = 4_096;

/// How long a pod with an owner or a PVC waits for a session after a reboot. A server that is there
/// answers sooner; without one, the pod must start anyway.
pub(crate) const REBOOT_PATIENCE: Duration = Duration::from_secs(10);

/// First wait before a lost session is dialled again; it doubles and is jittered.
pub const RECONNECT_FIRST: Duration = Duration::from_millis(100);

/// A session that lasted this long was a good one: when it is lost another server is dialled after
/// [`RECONNECT_FIRST`]. Shorter ones are refusals, and the wait goes on doubling.
pub const SESSION_STOOD: Duration = Duration::from_secs(2);

/// Longest wait before a lost session is dialled again.
pub const RECONNECT_MAX: Duration = Duration::from_secs(5);

/// How often it is told in the log that there is no session, for the same reason.
pub const TELL_AGAIN: Duration = Duration::from_mins(5);

/// How long a server may take to greet.
pub const WELCOME_TIMEOUT: Duration = Duration::from_secs(15);

/// How often the machine's networks are compared with the cluster's ranges. A look lists all routes,
/// and a fault is to be named within 15 s.
pub const OVERLAP_LOOK_PERIOD: Duration = Duration::from_secs(10);

/// How often the node says that it lives until the server tells.
pub const HEARTBEAT_DEFAULT: Duration = Duration::from_secs(5);

/// How often the node compares its key and its host ports with what the cluster has. Other nodes
/// reach a new host port after this time.
pub const ANNOUNCE_PERIOD: Duration = Duration::from_secs(1);

/// How long a server may take to store them: an election and a write.
pub const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(10);

/// How often the age of that key is looked at. It lives for a month.
pub const KEY_AGE_PERIOD: Duration = Duration::from_secs(3_600);

/// How often runtimes are listed for truth: events only say when to look sooner.
pub const RELIST_PERIOD: Duration = Duration::from_secs(30);

/// First wait before a runtime that could not be listed is asked again; it doubles.
pub const RUNTIME_RETRY_FIRST: Duration = Duration::from_millis(200);

/// Longest wait before a runtime that could not be listed is asked again.
pub const RUNTIME_RETRY_MAX: Duration = Duration::from_secs(10);

/// The least a container has to end after its `preStop` hook used up the grace: kubelet's minimum.
pub const GRACE_AFTER_HOOK: Duration = Duration::from_secs(2);

/// The most that is read of a probe's or hook's answer, in bytes: kubelet reads 10 KiB.
pub const PROBE_ANSWER_BYTES: usize = 10 * 1024;

/// The most requests of one HTTP probe that is redirected: Go's client's.
pub const REDIRECTS_COUNT: usize = 10;

/// Bytes of a log read at once.
pub const LOG_CHUNK_BYTES: usize = 32 * 1024;

/// Logs, execs and port-forwards open at once on one node. Servers share 448 out, with the
/// reserves; the rest is for those that are still closing.
pub const TUNNELS_COUNT: usize = 512;

/// Frames in flight in one tunnel; at 32 KiB each it is 512 KiB.
pub const TUNNEL_FRAMES_COUNT: usize = 16;

/// How long a tunnel that is over waits for its other side to have read everything. Buffers hold a
/// few megabytes, which pass in this time where many streams share 1 Mbit/s.
pub const TUNNEL_END_TIMEOUT: Duration = Duration::from_mins(15);

/// How long a port-forward may take to connect.
pub const FORWARD_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How often disks and the files of pods are measured unless configured: as often as kubelet's
/// eviction manager does it.
pub const VOLUME_LOOK_PERIOD: Duration = Duration::from_secs(10);

/// The pause after a measurement is at least this many times as long as the measurement. Large
/// volumes then use at most a twentieth of a processor.
pub const VOLUME_LOOK_SHARE: u32 = 20;

pub use pontoon_lifecycle::limits::{DISK_FREE_PERCENT, MEMORY_FREE_BYTES, PIDS_FREE_PERCENT};

/// How often writes of the ledger that failed are repeated. Each failure is a line in the log.
pub const LEDGER_RETRY: Duration = Duration::from_secs(5);

/// How often memory and process ids are measured. They run out faster than a disk.
pub const MEMORY_LOOK_PERIOD: Duration = Duration::from_secs(2);

/// How long a condition of pressure outlasts the shortage, so that it does not flap: kubelet's.
pub const PRESSURE_TRANSITION: Duration = Duration::from_mins(5);

/// How long an evicted pod may take to end before the next one goes: kubelet's.
pub const EVICTION_WAIT: Duration = Duration::from_secs(30);

/// One pod gets at most the node's process ids divided by this, so a fork bomb leaves most of them.
pub const POD_PIDS_SHARE: u64 = 4;

/// How long making an empty file may take before the disk counts as failed: twice the kernel's
/// time-out for a SCSI or NVMe command.
pub(crate) const DISK_PROBE_WAIT: Duration = Duration::from_secs(60);

/// Periods of housekeeping for which an image stays after a pod asked for it: kubelet's two
/// minutes.
pub const IMAGE_IDLE_PERIODS: u32 = 12;

/// Periods of housekeeping for which metrics show one measurement of files: kubelet's minute.
pub const FILES_FRESH_PERIODS: u32 = 6;

/// How long a request for metrics waits for a runtime or for files. Prometheus waits ten seconds.
pub const CENSUS_WAIT: Duration = Duration::from_secs(2);

/// Connections at kubelet's port of which no request was allowed yet. One more pushes out the oldest
/// of the address that has most.
pub const PORT_STRANGERS_COUNT: usize = 32;

/// Connections there of allowed callers. A Prometheus keeps one for each page. Further ones count
/// as strangers'.
pub const PORT_KNOWN_COUNT: usize = 64;

/// How long such a stranger's connection lasts: as long as Prometheus waits for a page.
pub const PORT_STRANGER_TIMEOUT: Duration = Duration::from_secs(10);

/// The time between two questions to a server about strangers. The last of them waits 1.6 s.
pub const PORT_STRANGER_PACE: Duration = Duration::from_millis(50);

/// How long a request there waits for a server's decision. It leaves time to tell the caller.
pub const PORT_REVIEW_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a connection there may be without a request: kubelet's, and more than Prometheus'
/// usual minute.
pub const PORT_IDLE_TIMEOUT: Duration = Duration::from_secs(90);

/// Bytes of a request's head there. An ID token with many groups has some thousands.
pub const PORT_HEAD_BYTES: usize = 32 << 10;

/// The pause after a connection could not be accepted, as when the agent has no descriptor left.
pub const PORT_ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How often the port is tried while another program has it.
pub const PORT_RETRY: Duration = Duration::from_secs(5);

/// How often that is said. An event lasts an hour.
pub const PORT_TELL_AGAIN: Duration = Duration::from_mins(30);

/// Connections of other nodes. One more stays a stranger's, and ends soon.
pub(crate) const PEER_CONNECTIONS_COUNT: usize = 256;

/// Calls at once on one of them. More wait.
pub(crate) const PEER_STREAMS_COUNT: u32 = 32;

/// How often such a connection is tested, so that a lost node frees its places.
pub(crate) const PEER_PING: Duration = Duration::from_secs(20);

/// Blobs and archives on their way to other nodes, each with a buffer of 1 MiB. More are refused.
pub(crate) const IMAGE_UPLOADS_COUNT: usize = 64;

/// One message of an image. It is one HTTP/2 frame, so that ten transfers that share 1 Mbit/s do not
/// look stalled.
pub(crate) const IMAGE_PART_BYTES: usize = 16 << 10;

/// How long a pull waits for a server that hangs.
pub(crate) const IMAGE_CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// How often a node says that it is still downloading: three times in the life of its claim.
pub(crate) const IMAGE_CLAIM_RENEWAL: Duration = Duration::from_secs(5);

/// The first pause between two questions about another node's download.
pub(crate) const IMAGE_POLL_FIRST: Duration = Duration::from_millis(200);

/// The longest of these pauses.
pub(crate) const IMAGE_POLL_MAX: Duration = Duration::from_secs(3);

/// How long a node waits for another node's download, which may be slow or a lie.
pub(crate) const IMAGE_WAIT_MAX: Duration = Duration::from_mins(5);

/// After so many failed downloads of others, a node tries itself, and its pod shows the error.
pub(crate) const IMAGE_DOWNLOADERS_COUNT: usize = 2;

/// Images in one offer. Each can be a write.
pub(crate) const IMAGE_OFFERS_COUNT: usize = 16;

/// Pods that start within this time share one offer.
pub(crate) const IMAGE_OFFER_PAUSE: Duration = Duration::from_millis(200);

/// How often all images are offered. Servers remember few holders, and need new ones when those go.
pub(crate) const IMAGE_OFFER_PERIOD: Duration = Duration::from_mins(2);

/// How often a node asks for loaded images that lack their second copy.
pub(crate) const IMAGE_REPAIR_PERIOD: Duration = Duration::from_secs(15);

/// The longest pause after a failed copy, which may have moved a whole image.
pub(crate) const IMAGE_RETRY_MAX: Duration = Duration::from_mins(15);

/// How often a server is asked whether a name is a loaded image. That outlasts an election.
pub(crate) const IMAGE_CALL_ATTEMPTS: usize = 4;

/// How long an unused pinned name or built image stays. Undo reaches back 7 days and up to 2 hours.
pub(crate) const IMAGE_PIN_RETENTION: Duration = Duration::from_hours(7 * 24 + 2);

/// How often a node asks for unused pinned names and built images.
pub(crate) const IMAGE_PIN_PERIOD: Duration = Duration::from_mins(10);

/// How long an image may have one copy before that is a fault.
pub(crate) const IMAGE_REPAIR_GRACE: Duration = Duration::from_mins(1);

/// How long the last holder of a loaded image may take to answer. Each round trip of the handshake can
/// wait behind another transfer.
pub(crate) const IMAGE_LAST_HOLDER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a peer that has answered may take to begin an archive. Docker writes it to disk first.
pub(crate) const IMAGE_EXPORT_START: Duration = Duration::from_mins(2);

/// Room that is set aside for ending pods on a full disk: some records of each of 110.
pub const BALLAST_BYTES: u64 = 2 << 20;

/// How long that room is withheld while an evicted pod seems to run: a few times its grace.
pub const BALLAST_WAIT: Duration = Duration::from_secs(5);

/// How many changes of services are gathered into one change of rules: what is waiting when the
/// last one is done.
pub const SERVICES_PER_CHANGE_COUNT: usize = 1_024;

/// How long a new pod waits for its network policies. Then an event says why, and it tries again.
pub const POLICY_WAIT: Duration = Duration::from_secs(15);

/// How long a pod's address stays unused after the cluster has forgotten the pod. A node with a
/// session takes the address out of its network policies in well under a second.
pub const ADDRESS_REST: Duration = Duration::from_secs(10);

/// How long a prefetched image waits for its pod. The leader renews that every four minutes.
pub(crate) const PREFETCH_HOLD: Duration = Duration::from_secs(600);

/// Prefetched images that wait at once: far more than the pods of a node have.
pub(crate) const PREFETCH_HOLDS_COUNT: usize = 4096;

/// First wait after a change of rules that failed; it doubles up to [`RULES_RETRY_MAX`].
pub const RULES_RETRY_FIRST: Duration = Duration::from_millis(100);

/// Longest wait after a change of rules that failed.
pub const RULES_RETRY_MAX: Duration = Duration::from_secs(10);

/// How soon kube-proxy's ports yield to a workload. The gateway tries a busy port as often.
pub(crate) const PROXY_PORTS_PERIOD: Duration = Duration::from_secs(1);

/// Connections to one health check port of a service. One more pushes out the oldest of the address
/// that has most.
pub const HEALTH_CHECK_CLIENTS_COUNT: usize = 64;

/// How long such a connection lasts. A load balancer sends its request at once.
pub const HEALTH_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// One run of the address hook. It may wait until the provider has moved the address.
pub(crate) const ADDRESS_HOOK_TIMEOUT: Duration = Duration::from_secs(60);

/// Its first back-off. Visitors wait meanwhile.
pub(crate) const ADDRESS_HOOK_FIRST_RETRY: Duration = Duration::from_secs(1);

/// How often it is repeated, and its longest back-off. Providers limit requests.
pub(crate) const ADDRESS_HOOK_PERIOD: Duration = Duration::from_secs(60);

/// How often its file is checked, so that `why` follows a repair soon.
pub(crate) const ADDRESS_HOOK_CHECK_PERIOD: Duration = Duration::from_secs(5);

/// How much of that file is read. Linux reads as much for the `#!` line.
pub(crate) const ADDRESS_HOOK_HEAD_BYTES: u64 = 256;

/// Its runs at once. A node may take hundreds of addresses; the others wait.
pub(crate) const ADDRESS_HOOKS_COUNT: usize = 8;

/// The longest message read from a container's termination message file, in bytes: kubelet's
/// `MaxContainerTerminationMessageLength`.
pub const TERMINATION_MESSAGE_BYTES: usize = 4_096;

/// The most that the messages of a pod's containers have together, in bytes, shared equally:
/// kubelet's `MaxPodTerminationMessageLogLength`.
pub const TERMINATION_POD_BYTES: usize = 12 * 1_024;

/// The longest message taken from the end of a container's log, in bytes: kubelet's
/// `MaxContainerTerminationMessageLogLength`.
pub const TERMINATION_LOG_BYTES: usize = 2_048;

/// The most lines of it: kubelet's `MaxContainerTerminationMessageLogLines`.
pub const TERMINATION_LOG_LINES: usize = 80;

/// First wait before a cluster that could not be asked is asked again by a node that joins; it
/// doubles.
pub const ENROL_RETRY_FIRST: Duration = Duration::from_millis(200);

/// Longest wait before it is asked again.
pub const ENROL_RETRY_MAX: Duration = Duration::from_secs(10);

/// Time for the answer to one renewal: a signature, and a server that may be busy.
pub const RENEW_TIMEOUT: Duration = Duration::from_secs(15);

/// For a server to issue a token of a service account: a read of its store and a signature. A pod
/// that starts waits as long for a session.
pub const TOKEN_TIMEOUT: Duration = Duration::from_secs(15);

/// How often it is looked whether a pod has its first token, or the time of day has stepped. From
/// the renewal of a token to its end, some minutes are left.
pub const TOKEN_LOOK_PERIOD: Duration = Duration::from_secs(60);

/// After a renewal, how long until the next one at the earliest. A fifth of a token's life is left
/// to try again.
pub const TOKEN_RETRY: Duration = Duration::from_secs(30);

/// The pause after the node could not follow new authorities. The whole cluster waits for it.
pub const AUTHORITIES_RETRY: Duration = Duration::from_secs(2);

/// How long the node waits for the new tokens and `ca.crt` of its pods: two tries for each token. A
/// pod whose volumes fail must not hold up the cluster for ever.
pub const AUTHORITIES_PODS_WAIT: Duration = Duration::from_secs(90);

/// How often it looks at a pod meanwhile.
pub const AUTHORITIES_PODS_LOOK: Duration = Duration::from_millis(200);

/// How often the certificate is compared with the clock, and an invalid one is tried to be renewed.
/// The node has no session meanwhile.
pub(crate) const RENEW_CHECK_PERIOD: Duration = Duration::from_secs(5);

/// How often the renewal of a valid certificate is tried. It lives for months, and a third of its life
/// is left when it is due.
pub const RENEW_PERIOD: Duration = Duration::from_secs(3_600);

/// Longest wait for other nodes before a pod is told to end. They change their rules within
/// milliseconds. A node that hangs must not hold up the pods of all others.
pub const FAREWELL_MAX: Duration = Duration::from_secs(3);

/// Pairs of route and Service whose traffic is kept, under 1 kB each. Namespaces share them equally.
pub(crate) const ROUTE_WINDOWS_COUNT: usize = 1_024;
/// Pods of all these, and as many statuses, in equal shares: 1 MB. Those with errors stay.
pub(crate) const ROUTE_DETAILS_COUNT: usize = 4_096;
/// Statuses of one route. A finding names only the most frequent.
pub(crate) const ROUTE_STATUSES_COUNT: usize = 8;
/// A latency is usual after so many fast successes in a minute, and as many more for each slow request.
pub(crate) const USUAL_LATENCY_REQUESTS_COUNT: u64 = 5;

/// How often the gateway is asked for its metrics and problems. So soon its end is noticed, too.
pub(crate) const GATEWAY_CHECK_PERIOD: Duration = Duration::from_secs(1);

/// How long the gateway waits for a server's table and services before it gets the ledger's.
pub(crate) const GATEWAY_SYNC_MAX: Duration = Duration::from_secs(5);

/// Notes on sleep that are on their way. Further reports wait for the gateway's next check.
pub(crate) const SLEEP_NOTES_COUNT: usize = 16;

/// How long a server may take for one such note. An election fits.
pub(crate) const SLEEP_NOTE_TIMEOUT: Duration = Duration::from_secs(5);

/// Problems of the gateway that become events. The others follow when these are mended.
pub(crate) const GATEWAY_PROBLEMS_COUNT: usize = 16;

/// Failed checks in a row after which visitors are led elsewhere. One restart of the gateway takes fewer.
pub(crate) const GATEWAY_FAILURES_COUNT: usize = 3;

/// Listening sockets that are reported of one pod: more than a media server with a range of ports has.
pub(crate) const LISTENERS_COUNT: usize = 16_384;

/// A problem that lasts is reported again, well before its event expires.
pub(crate) const GATEWAY_REMINDER_PERIOD: Duration = Duration::from_secs(600);

/// How often an ExternalName behind a route is resolved. The system's resolver gives no TTL.
pub(crate) const EXTERNAL_NAME_PERIOD: Duration = Duration::from_secs(10);

/// How long a change of routes waits for the first addresses of its external names.
pub(crate) const EXTERNAL_NAME_FIRST_MAX: Duration = Duration::from_secs(1);

/// How often usage is measured: more often than an autoscaler looks.
pub const USAGE_PERIOD: Duration = Duration::from_secs(10);

/// Pods that are measured at once. A daemon may take a while for each.
pub const USAGE_AT_ONCE_COUNT: usize = 16;

/// Series of usage, of at most 15 kB each. A full node needs a few hundred, and the rest is for pods
/// that have ended.
pub(crate) const HISTORY_SERIES_COUNT: usize = 2_048;

/// A larger history is saved less often, to spare flash memory.
pub(crate) const HISTORY_SAVE_BYTES_PER_SECOND: u64 = 4_096;

/// The shortest and the longest time between two saves. A crash loses that much of the history.
pub(crate) const HISTORY_SAVE_PERIODS: [Duration; 2] =
    [Duration::from_secs(60), Duration::from_secs(600)];

/// Kept log files. A search may open them all. A CronJob that runs each minute makes 1,440 a day.
pub(crate) const KEPT_LOG_FILES_COUNT: usize = 4_096;

/// What a small kept file counts as: a block each for itself, its origin and two directories.
pub(crate) const KEPT_LOG_LEAST_BYTES: u64 = 16 * 1024;

/// Pods that come within this time share one question for their origins.
pub(crate) const ORIGINS_PAUSE: Duration = Duration::from_millis(50);

/// For the answer. A search waits for it, and its server gives up after ten seconds.
pub(crate) const ORIGINS_WAIT: Duration = Duration::from_secs(3);

/// Searches that read at once. The others wait, so that pods keep most of the node.
pub(crate) const SEARCH_THREADS_COUNT: usize = 2;

/// Blocks that a search reads before another has its turn: 2 MiB.
pub(crate) const SEARCH_STEP_BLOCKS: usize = 64;

/// How often a search that finds nothing tells the server that it goes on.
pub(crate) const SEARCH_SIGN_PERIOD: Duration = Duration::from_secs(2);

/// What a search shows of a line. It is more than the longest text that servers search for.
pub(crate) const FOUND_LINE_BYTES: usize = 16 * 1024;

/// How much later than the time of its file an entry can be: file systems have coarse clocks.
pub(crate) const LOG_TIME_SLACK_NANOS: i64 = 2_000_000_000;

/// The least time between two writes of a topic to the ledger. Each writes the whole topic.
pub const TOPIC_SAVE_PAUSE: Duration = Duration::from_millis(500);

/// How long a pull runs before its progress is in the pod's status, and the shortest pause between
/// two such reports of a node. Each one is a write to the cluster's log.
pub(crate) const PULL_PAUSE_FIRST: Duration = Duration::from_secs(2);

/// The pause between two reports of a pull is at least its age divided by this. So a pull of ten
/// minutes has about 25 reports.
pub(crate) const PULL_PAUSE_AGE_DIVISOR: u32 = 5;

/// The longest pause between two reports of a pull. A full node then writes two in a second.
pub(crate) const PULL_PAUSE_MAX: Duration = Duration::from_secs(60);

/// The pause between two reports to `pontoon image pull`. They are not stored, and a person reads
/// them.
pub(crate) const PULL_FRAME_PAUSE: Duration = Duration::from_millis(200);

/// Other nodes that one node probes. So many witnesses must fail with a node to hide its death.
pub const PEERS_COUNT: usize = 4;

/// How often each of them gets an echo request.
pub const PROBE_ROUND: Duration = Duration::from_millis(400);

/// Rounds without an answer after which a node is lost: two seconds after its last answer.
pub const LOST_ROUNDS_COUNT: u32 = 4;

/// Rounds after which a failure becomes a condition. Five seconds are enough for a repair, and for
/// a new node to set its network up.
pub const UNREACHABLE_ROUNDS_COUNT: u32 = 13;

/// How often the leader is told the same about other nodes. A new leader knows nothing before.
pub const PATHS_REPEAT: Duration = Duration::from_secs(2);

/// How long the session's server may take to answer when another node has just been lost. A wrong
/// guess costs a new session.
pub const SERVER_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a node that has witnesses gives a sign of life: four times in the silence after which
/// it can be suspected.
pub const PULSE_PERIOD: Duration = Duration::from_millis(500);

/// How often a service and DNS are tested. Each test of the service is a connection to a server.
pub const PATH_PERIOD: Duration = Duration::from_secs(5);

/// How long one such test may take. TCP sends a lost SYN again after a second.
pub const PATH_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The pause after a failed test that is not yet a condition.
pub const PATH_RETRY: Duration = Duration::from_secs(1);

/// Failed tests in a row that make a condition. Fewer happen while the agent starts.
pub const PATH_FAILURES_COUNT: u32 = 3;

/// Pods that the hollow nodes of a process take before the runtime looks at its sockets again.
pub(crate) const HOLLOW_TURNS_COUNT: usize = 4;

/// How long a DRA driver may be away before its slices go, as with kubelet. An update takes less.
pub const DRA_DRIVER_GRACE: Duration = Duration::from_secs(30);

/// Pause between two looks at the DRA drivers of a node that has any, and at claims that removed
/// pods have left.
pub const DRA_LOOK_PERIOD: Duration = Duration::from_secs(5);

/// Longest wait for a server's answer about ResourceClaims. A new leader takes a few seconds.
pub const DRA_NOTE_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a report waits for one source of signals. A slower one is in the next report.
pub(crate) const SIGNALS_WAIT: Duration = Duration::from_secs(1);

/// Signals of one kind in a report, and failing flows in memory: a few for each pod of a full node.
pub(crate) const SIGNALS_COUNT: usize = 1024;

/// The signals of a report as JSON. Servers refuse a report of over 1 MiB.
pub(crate) const SIGNALS_BYTES: usize = 256 << 10;

/// File systems whose growth is followed. Each takes under 1 KiB.
pub(crate) const FILE_SYSTEMS_COUNT: usize = 1024;

/// Restarts, and OOM kills, that are remembered of a container: an hour at the longest back-off.
pub(crate) const EXITS_COUNT: usize = 16;

/// A container is reported from this share of throttled time. Short bursts are usual.
pub(crate) const THROTTLED_PERCENT: u8 = 10;

/// A container is reported from this share of its memory limit, well before it is at risk.
pub(crate) const STRAINED_MEMORY_PERCENT: u8 = 75;

/// The steps in which growth is judged: for a runaway log, a leak, and a database.
pub(crate) const GROWTH_STEPS_SECONDS: [u32; 3] = [30, 300, 3600];

/// Steps that a forecast rests on. Most copies and warm-ups end within ten of the shortest.
pub(crate) const GROWTH_STEPS_COUNT: usize = 10;

/// Those of them that may show no growth, because programs write in batches.
pub(crate) const GROWTH_PAUSES_COUNT: usize = 2;

/// A forecast reaches this many times as far ahead as the growth was watched.
pub(crate) const GROWTH_HORIZON_FACTOR: f32 = 4.0;

/// How long `attach` shows output after its input has ended. A console answers its last command in
/// that time, and a script hardly notices it.
pub(crate) const ATTACH_LINGER: Duration = Duration::from_millis(500);

/// The part of a redirect's body that a probe's warning quotes. An event's note holds 1 KiB.
pub(crate) const PROBE_WARNING_BYTES: usize = 256;

/// The most names in a listing below `/logs/`. A full node has a few hundred containers.
pub(crate) const LOG_LISTING_COUNT: usize = 10_000;
