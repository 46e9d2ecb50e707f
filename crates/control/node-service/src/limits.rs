//! Limits of sessions and tunnels.

use std::time::Duration;

/// The volumes of a node from which on no forgotten one is added. It bounds what a node can make
/// the cluster store, at about ten times its pods.
pub const NODE_VOLUMES_FOR_ADOPTION: usize = 1_024;

/// How often a node is told again of an order for a volume that is not done.
pub const VOLUME_ORDER_PERIOD: Duration = Duration::from_secs(5);

/// The note with a node's key, which every node gets. It has room for 10,000 host ports.
pub const ANNOUNCEMENT_BYTES: usize = 64 << 10;

/// How much of the annotation that asks for a new key is passed on. A date or a uuid fits.
pub const ROTATION_BYTES: usize = 128;

/// Keys of deleted nodes that are removed with each new one. So they go faster than they come.
pub const STALE_KEYS: usize = 16;

/// The largest report of usage: room for 10,000 containers on a node.
pub const USAGE_BYTES: usize = 1 << 20;

/// How long a report of usage counts: a node may miss a few, as when it changes its server.
pub const USAGE_KEPT: Duration = Duration::from_secs(60);

/// How often reports of usage go to the other servers, and how long that may take.
pub const USAGE_SHARE_PERIOD: Duration = Duration::from_secs(2);

/// Signals of one kind in one answer. More than a person reads, and all kinds fit into one message.
pub(crate) const SIGNALS_PER_KIND: usize = 4_096;

/// Pods that the routes of one answer list together: about 4 MB. Further routes list none.
pub(crate) const SIGNAL_ENDPOINTS: usize = 65_536;

/// How much older than its object a signal may seem. Creation times are whole seconds, and come from
/// another server's clock.
pub(crate) const SIGNAL_SKEW_SECONDS: u32 = 3;

/// How much later than a policy's drop the caller's node may notice that no answer came.
pub(crate) const UNANSWERED_LAG_SECONDS: u32 = 30;

/// Kinds of denied calls that one server remembers. They fit into one message to another server.
pub(crate) const DENIALS: usize = 1_024;

/// The same for one namespace: room for an operator that lacks all its roles.
pub(crate) const DENIALS_PER_NAMESPACE: usize = 128;

/// The text that a caller chooses in one denied call. Real names are far shorter.
pub(crate) const DENIAL_TEXT_BYTES: usize = 400;

/// Open questions about logs and usage, of which each team has a share. More get 429.
pub(crate) const PAST_QUESTIONS: usize = 64;

/// Nodes that one question goes to. Each costs a tunnel and two batches. The rest is a gap.
pub(crate) const PAST_NODES: usize = 256;

/// In a cluster this small a search asks all nodes, and so finds pods that no index has yet.
pub(crate) const PAST_FEW_NODES: usize = 16;

/// For a node to open its tunnel. A node that hangs delays the whole answer by this.
pub(crate) const PAST_OPEN: Duration = Duration::from_secs(3);

/// For a node's next message. One that searches sends one every two seconds.
pub(crate) const PAST_SILENCE: Duration = Duration::from_secs(10);

/// Gaps that one message names. The others are counted.
pub(crate) const PAST_GAPS: usize = 10;

/// Each text of a search. Nodes compile it, and keep as much of a line between its pieces.
pub(crate) const SEARCH_TEXT_BYTES: usize = 2_048;

/// Lines in one message to a client, far below what gRPC takes.
pub(crate) const FOUND_BATCH_BYTES: usize = 64 << 10;

/// A tail, which the server holds whole to turn it round. The rest is a gap.
pub(crate) const FOUND_TAIL_BYTES: usize = 4 << 20;

/// After this time all nodes have measured in a step: they do every ten seconds.
pub(crate) const STEP_SETTLE_SECONDS: i64 = 12;

/// Owners of a pod that are followed: ReplicaSet, Deployment, an operator's object. They can loop.
pub(crate) const OWNER_DEPTH: usize = 3;

/// What a refused client is told to wait.
pub const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Frames that wait between a tunnel and its client: backpressure does the rest.
pub const TUNNEL_FRAMES: usize = 32;

/// Tunnels one node may have open or waiting, beside the reserves.
pub const TUNNELS_PER_NODE: usize = 256;

/// How long the agent has to answer an opened tunnel.
pub const TUNNEL_OPEN: Duration = Duration::from_secs(10);

/// A node of a move is lost after this silence. It reports every second.
pub(crate) const MOVE_SILENCE: Duration = Duration::from_secs(30);

/// Messages that wait for one agent's session: a slower agent waits on its stream, not here.
pub const SESSION_MESSAGES: usize = 256;

/// Heartbeats of agents: a tenth of what Kubernetes' node controller grants before it doubts a
/// node.
pub const HEARTBEAT: Duration = Duration::from_secs(4);

/// Silence after which a server forgets a node that has no object, and how often it looks for such.
/// A node that joins is heard a moment before its object is stored.
pub(crate) const DELETED_NODE_KEPT: Duration = Duration::from_secs(60);

/// How often a server tells the leader which nodes it has heard of: a fraction of the silence after
/// which a node can be suspected, and cheap, since it is one message for all nodes.
pub const SIGNS_PERIOD: Duration = Duration::from_millis(500);

/// Nodes in one note of paths. Agents probe four.
pub const PATHS_PER_NODE: usize = 16;

/// The size of such a note, with the longest names.
pub const PATHS_BYTES: usize = 8 << 10;

/// How long such a note counts. Agents repeat it every two seconds.
pub const PATHS_KEPT: Duration = Duration::from_secs(8);

/// For the leader's answer to that.
pub const SIGNS_DEADLINE: Duration = Duration::from_secs(2);

/// How long a server may reach no leader before it sends its agents away: longer than an election
/// takes, and short enough that an agent is heard of elsewhere long before its node's grace (50 s)
/// is over.
pub const CUT_OFF: Duration = Duration::from_secs(6);

/// A session that is silent for this long gives way to another boot id: a heartbeat and a half.
pub(crate) const BOOT_SILENCE: Duration = Duration::from_secs(6);

/// After these pauses a new session checks that the Node has its boot id. The second outlasts any greeting.
pub(crate) const BOOT_RECHECKS: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(30)];

/// How often the condition `Cloned` is written while a clone asks, which it does every few seconds.
pub(crate) const CLONE_REPORT_SECONDS: u64 = 60;

/// For another server to say whether a node has its session there. It looks into a map.
pub const LOCATE_DEADLINE: Duration = Duration::from_secs(2);

/// How long a server waits until all nodes have a change of services. Agents give up after three
/// seconds.
pub const SETTLED_DEADLINE: Duration = Duration::from_secs(5);

/// After a round, the next one waits this long for each session. A round costs a server some
/// 50 microseconds for each. With 1,000 nodes the pause is kube-proxy's `minSyncPeriod`.
pub const ROUND_PAUSE_PER_SESSION: Duration = Duration::from_millis(1);

/// A gateway's reports on sleep. Those of 10,000 Deployments fit.
pub(crate) const SLEEP_NOTE_BYTES: usize = 1 << 20;

/// Reports of one such note that are written at once, and so share a sync.
pub(crate) const SLEEP_WRITES_AT_ONCE: usize = 16;

/// The longest pause between rounds. A node waits three seconds for the others before it ends a pod.
pub const ROUND_PAUSE: Duration = Duration::from_secs(2);

/// Bytes of changes that are kept for the sessions that follow one topic. A session that is further
/// behind computes the topic anew.
pub const TOPIC_LOG_BYTES: usize = 8 << 20;

/// Bytes of statuses and events that wait in one session: two statuses of each of a node's pods. Then
/// the session is not read.
pub const BACKLOG_BYTES: u32 = 512 << 10;

/// Sessions that write statuses and events at once. They share a sync, and a client's request waits
/// behind no more of them.
pub const WRITING_SESSIONS: usize = 128;

/// Events of a node written in one transaction.
pub const EVENTS_PER_TRANSACTION: usize = 32;

/// Pod reports written in one transaction.
pub const REPORTS_PER_TRANSACTION: usize = 64;

/// The entries of a topic go to an agent in messages of about this size, well below gRPC's limit.
pub const FACTS_BYTES: usize = 512 * 1024;

/// Sessions that a round wakes before other tasks get a turn: about two milliseconds of work.
pub(crate) const SESSIONS_WOKEN: usize = 32;

/// Services that gain endpoints within one pause, from which on it is a flood.
pub(crate) const FLOOD_SERVICES: usize = 10;

/// The pauses between two rounds that only add endpoints in a flood: 8 s in the largest clusters.
pub(crate) const FLOOD_PAUSES: u32 = 4;

/// With no more sessions, a status is acknowledged at once.
pub(crate) const SESSIONS_ACKED_AT_ONCE: u32 = 100;

/// The longest wait of an acknowledgement. A node that shuts down waits five seconds for it.
pub(crate) const ACK_DELAY: Duration = Duration::from_millis(4_500);

/// A larger status is read by the decoder that counts its memory. A smaller one takes 10 MB at most.
pub(crate) const PLAIN_STATUS_BYTES: usize = 16 << 10;

/// Sessions that write their Node at once. When all nodes connect together, the others wait with
/// little memory, and a client's write waits behind no more than these.
pub(crate) const STARTING_SESSIONS: usize = 32;

/// After a transaction of statuses, the next one fills for this long for each session. A transaction
/// costs as much as ten statuses in it.
pub(crate) const REPORT_PAUSE_PER_SESSION: Duration = Duration::from_micros(20);

/// The longest such time. A node holds a status as long.
pub(crate) const REPORT_PAUSE: Duration = Duration::from_millis(50);

/// Sessions that send news before the runtime looks at its sockets again: a few milliseconds of work.
pub(crate) const SENDING_SESSIONS: usize = 16;

/// The differences to one table that are kept. Nearly all sessions come from the table before it.
pub(crate) const DIFFERENCES_KEPT: usize = 16;

/// Slices of a driver that one transaction deletes. Most drivers have one or two on a node.
pub const SLICES_PER_TRANSACTION: usize = 64;

/// A report with its config and three errors needs a few KiB. It is stored.
pub(crate) const REPLICA_NOTE_BYTES: usize = 16 * 1024;
