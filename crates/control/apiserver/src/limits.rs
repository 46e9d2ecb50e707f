//! Limits of the API server. Each says why that number.

pub use crate::compat::limits::*;
use std::time::Duration;

pub use pontoon_objects::limits::{
    APPLY_STRETCH, GENERATE_ATTEMPTS, GENERATE_PREFIX_BYTES, STATUS_TRAILER_BYTES,
};

/// How long the history has a change: a mistake of Friday is found after a week's holiday.
pub const HISTORY_MILLISECONDS: i64 = 7 * 24 * 3_600_000;

/// How often the leader drops what is older. Until then, reads pass over it.
pub const HISTORY_EXPIRY_PERIOD: Duration = Duration::from_secs(3600);

/// Requests that read the journal at once. Each may take a processor for a second.
pub const HISTORY_READERS: usize = 2;

/// Changes in a listing that names no number: a screen.
pub const HISTORY_CHANGES_USUAL: usize = 20;

/// Most changes in a listing. With their objects, they fit into a message.
pub const HISTORY_CHANGES: usize = 2_000;

/// Objects that a listing names of each change.
pub const HISTORY_OBJECTS_LISTED: usize = 10;

/// Objects that are named of one change that is asked for. They fit into a message.
pub const HISTORY_OBJECTS: usize = 30_000;

/// Bytes that a listing reads and sends to name changed fields: both versions of the largest
/// object, or of some hundred usual ones.
pub(crate) const HISTORY_DETAIL_BYTES: usize = 4 << 20;

/// Bytes of objects in an answer of the history: half a message.
pub const HISTORY_ANSWER_BYTES: usize = 8 << 20;

/// The least time between two notes of which revision is the present. A read at a time may miss
/// what controllers wrote within this time before it.
pub const HISTORY_MARK_PAUSE: Duration = Duration::from_millis(250);

/// Such notes that are kept: more than an hour of constant writes, in 256 KiB.
pub const HISTORY_MARKS: usize = 16_384;

/// How far a client's clock may be ahead when it asks for the present.
pub const HISTORY_SKEW_MILLISECONDS: i64 = 5_000;

/// Bytes that are read of a user agent, a session and a command. Every entry has them.
pub const TOOL_TEXT_BYTES: usize = 96;

/// Times an undo is planned again because a controller wrote one of its objects meanwhile.
pub const UNDO_ATTEMPTS: usize = 32;

/// How long one call of an undo waits for objects to go: well within a client's deadline.
pub const UNDO_WAIT: Duration = Duration::from_secs(3);

/// How long an OpenID Connect provider may take for one document. People wait for it.
pub const OIDC_TIMEOUT: Duration = Duration::from_secs(5);

/// The least time between two requests for the provider's keys, which any bad token can cause.
pub const OIDC_PAUSE: Duration = Duration::from_secs(10);

/// After this time the provider's keys are fetched again, so that a withdrawn key stops counting.
pub const OIDC_KEYS_AGE: Duration = Duration::from_secs(300);

/// Bytes of a document of the provider. Large providers send 20 KiB.
pub const OIDC_DOCUMENT_BYTES: usize = 256 << 10;

/// How long an adapter of metrics may take. It is less than [`ADAPTER_ANSWER_KEPT`], so that all
/// answers for one autoscaler are there at the same time.
pub const ADAPTER_DEADLINE: Duration = Duration::from_secs(8);

/// How long an adapter's answer is used: less than the period of an autoscaler.
pub const ADAPTER_ANSWER_KEPT: Duration = Duration::from_secs(12);

/// The largest answer of an adapter: values for 50,000 pods.
pub const ADAPTER_ANSWER_BYTES: usize = 16 << 20;

/// Questions to adapters at once; more wait. Each may take a tunnel of the adapter's node.
pub const ADAPTER_QUESTIONS: usize = 16;

/// Requests that wait for the audit log: a second at full speed. More are counted as lost.
pub const AUDIT_QUEUE: usize = 16_384;

/// Bodies that wait for the audit log: ten of the largest, or some thousand usual ones.
pub const AUDIT_BODIES_BYTES: usize = 32 << 20;

/// Bytes of a text of the client in an audit event. Names and URLs are much shorter.
pub const AUDIT_TEXT_BYTES: usize = 2_048;

/// Annotations of policies and webhooks in one entry of the audit log. One policy may have 20.
pub const AUDIT_ANNOTATIONS: usize = 64;

/// Bytes at which the audit log begins a new file: Kubernetes' default.
pub const AUDIT_FILE_BYTES: u64 = 100 << 20;

/// Older files of the audit log that are kept, so that all take 1 GiB at most.
pub const AUDIT_OLD_FILES: u32 = 9;

/// Requests served at once, watches and streams aside: twice Kubernetes' 400 readers and 200
/// writers together, so that a thousand clients who write at once share syncs and are not sent
/// away. Further ones get 429, unless a reserve has room for them.
pub const CONCURRENT_REQUESTS: usize = 1_200;

/// A draft that takes longer is costly. A usual one takes less than a millisecond.
pub const COSTLY_DRAFT: Duration = Duration::from_millis(20);

/// Drafts that leave the runtime's workers after one slow draft, which may only have been preempted.
pub(crate) const TRIAL_DRAFTS: usize = 16;

/// Drafts that leave the runtime's workers when costly ones recur: more than can be served at once.
pub const DRAFTS_ASIDE: usize = 2 * CONCURRENT_REQUESTS;

/// gRPC calls whose answer has not begun. Each may hold a small message that is not whole yet.
pub const CONCURRENT_CALLS: usize = 2 * CONCURRENT_REQUESTS;

/// The same for calls without credentials: a fleet that joins at once.
pub const OPEN_CALLS: usize = 1_024;

/// The message of such a call. A request to join has two signing requests and some names.
pub const OPEN_MESSAGE_BYTES: usize = 32 << 10;

/// How long such a message may take to arrive.
pub const OPEN_MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Exchanges of accounts without any right, and streams of reflection. A client that does not read
/// can make each hold a window of HTTP/2.
pub const STREAMS_WITHOUT_RIGHTS: usize = 64;

/// Fields of one gRPC message, not counting those inside others. Two bytes can make a call of an
/// exchange. It is more than [`APPLY_OBJECTS`], and than the calls that fit [`EXCHANGE_BYTES`].
pub const MESSAGE_FIELDS: usize = 16_384;

/// A body or message of up to this size needs no budget, and on gRPC no right. Nearly all objects
/// are smaller.
pub const SMALL_BODY_BYTES: usize = 64 << 10;

/// Larger bodies that one team has in the server at once: the largest gRPC message.
pub const TEAM_BODY_BYTES: usize = pontoon_wire::MAX_MESSAGE_BYTES;

/// Requests that wait for that budget. Each may hold a window of HTTP/2.
pub const BODIES_WAITING: usize = 256;

/// A body that takes up to this much memory when decoded is worked on within a millisecond.
pub const SMALL_DECODED_BYTES: usize = 256 << 10;

/// A stored object up to this size is not weighed before a write. Most pods are smaller.
pub(crate) const SMALL_STORED_BYTES: usize = 16 << 10;

/// Memory of the larger decoded bodies of one team.
pub const TEAM_DECODED_BYTES: usize = 128 << 20;

/// The larger decoded bodies of all users take this part of a server's memory, as do the bodies of
/// administrators and the stored objects of writes. A write holds its object about five times.
pub(crate) const REQUESTS_MEMORY_SHARE: usize = 16;

/// One decoded body may take this part, and is then worked on alone.
pub(crate) const LARGEST_DECODED_SHARE: usize = 8;

/// It may always take this much, because the largest ConfigMap in protobuf is estimated at half of it.
pub(crate) const LARGEST_DECODED_BYTES_AT_LEAST: usize = 64 << 20;

/// Memory for each byte of YAML or protobuf, where three bytes can make a map.
pub const DECODED_PER_BYTE: usize = 32;

/// Longest label or field selector: what fits a URL. Every object of a list is held against it.
pub const SELECTOR_BYTES: usize = HEADER_BYTES as usize;

/// Warnings in the headers of an answer. Python's client takes 100 headers.
pub const WARNINGS_SENT: usize = 64;

/// Bytes of those warnings together. Node.js takes 16 KiB of headers.
pub const WARNINGS_SENT_BYTES: usize = 12 << 10;

/// How long the body of a refused request is discarded, so that a client which sends before it
/// reads gets the refusal and not a reset.
pub const DISCARD_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a flow counts as not alone after another one ran. People pause between commands.
pub const CONTENTION: Duration = Duration::from_secs(10);

/// A flow is quiet while it uses no more than one part in so many of a processor.
pub const QUIET_RATIO: u32 = 20;

/// What a quiet flow may use at once beyond that: the discovery of one kubectl.
pub const QUIET_BURST: Duration = Duration::from_millis(10);

/// Requests of a busy flow that are under way at once beside other flows, for each processor. Each
/// also causes work without a seat, in its connection and in the store, and others wait behind that.
pub const UNDER_WAY_PER_PROCESSOR: usize = 4;

/// How long such a request counts. One that takes longer waits for a disk, a body or a webhook.
pub const UNDER_WAY: Duration = Duration::from_millis(5);

/// How long a seat is kept for the request whose turn it is.
pub const SEAT_OFFER: Duration = Duration::from_millis(5);

/// While flows compete, a poll that takes longer would be felt by the other tasks of its worker.
pub const SLOW_POLL: Duration = Duration::from_millis(2);

/// Polls of a flow that leave the runtime's workers after a slow one: those of a dozen requests.
pub const SLOW_POLLS_ASIDE: usize = 48;

/// How long a 429 is held back: half of [`RETRY_AFTER`].
pub const REFUSAL_PAUSE: Duration = Duration::from_millis(500);

/// Refusals that are held back at once. Further ones are sent at once.
pub const PAUSED_REFUSALS: usize = 8_192;

/// Connections that have shown no credentials: the clients of a large cluster that come back at
/// once. Each may hold a handshake or headers that are not whole.
pub const STRANGER_CONNECTIONS: usize = 2_048;

/// How long such a connection may go without a request: longer than a join may wait.
pub const STRANGER_IDLE: Duration = Duration::from_secs(30);

/// Lists of one user that are worked on at once; the others wait. A list can take a processor for
/// a long time. An operator starts with some dozens of them, which pass in a few rounds.
pub const LISTS_PER_USER: usize = 8;

/// Watches and streams (logs, exec, port-forward) open at once: each costs some kilobytes, and
/// thousands of nodes and informers hold a few each.
pub const CONCURRENT_WATCHES: usize = 20_000;

/// Connections of known users that are open at once.
pub const CONNECTIONS: usize = 20_000;

/// Streams a client may have open on one HTTP/2 connection: Kubernetes' own
/// `--http2-max-streams-per-connection` of 250 holds back informers of large programs.
pub const HTTP2_STREAMS: u32 = 1_000;

/// Calls of one exchange that are done at once: as many as a connection may have streams. Further
/// ones are not read yet.
pub const EXCHANGE_CALLS: usize = HTTP2_STREAMS as usize;

/// Writes that an exchange drafts before it yields. The first proposal wakes Raft's task into the
/// worker's LIFO slot, from which no other worker can steal it. Fewer would shorten Raft's batches.
pub(crate) const EXCHANGE_BURST_WRITES: usize = 16;

/// Bytes of answers that go in one message of an exchange, before the last of them.
pub const EXCHANGE_BYTES: usize = 256 << 10;

/// Bytes that a client may send on one stream before they are read: a body of the common size at
/// once. Fixed: hyper's adaptive window asks for the round trip's time with nearly every small
/// request, and each of those is a frame and a system call on both sides.
pub const HTTP2_STREAM_WINDOW_BYTES: u32 = 1 << 20;

/// The same of a whole connection: as much as all its streams may send. A stream that nobody reads
/// fills its own window, and must not take what the others need, such as an agent's heartbeats.
/// Kubernetes' API server sizes its connections by the same rule.
pub const HTTP2_CONNECTION_WINDOW_BYTES: u32 = HTTP2_STREAMS * HTTP2_STREAM_WINDOW_BYTES;

/// Streams a client may reset before they are accepted (CVE-2023-44487, rapid reset): h2's own
/// default.
pub const HTTP2_PENDING_RESETS: usize = 20;

/// Streams we reset because of the client's errors before the connection ends (CVE-2024-2758): h2's
/// own default.
pub const HTTP2_LOCAL_RESETS: usize = 1_024;

/// Bytes of one request's headers.
pub const HEADER_BYTES: u32 = 64 << 10;

/// A connection that has not sent its request's headers within this time is closed (slowloris).
pub const HEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// A TLS handshake that takes longer is given up.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Refused connections that are told in the log in each [`REFUSALS_PERIOD`]: enough to see who
/// knocks, too few to fill a disk.
pub const REFUSALS_LOGGED: u32 = 10;

/// See [`REFUSALS_LOGGED`].
pub const REFUSALS_PERIOD: Duration = Duration::from_secs(60);

/// Between a revocation and the end of the connections it concerns: long enough for the answer to
/// whoever revokes themselves.
pub const CUT_DELAY: Duration = Duration::from_millis(200);

/// The pause after the revocations were read, for each of them, up to [`CUT_DELAY`] in all. It is
/// many times what reading one takes, so that a fleet that joins does not keep a core busy.
pub const REVOCATION_PAUSE: Duration = Duration::from_micros(100);

/// A body that stands still for so long is given up.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(60);

/// A slower body counts as standing still, so a trickle cannot hold a team's budget. Four bodies
/// that share 1 Mbit/s are faster.
pub(crate) const BODY_SLOWEST_BYTES_PER_SECOND: u32 = 16 << 10;

/// How often an idle HTTP/2 connection is asked whether it lives.
pub const KEEP_ALIVE: Duration = Duration::from_secs(30);

/// How long it may take to answer that.
pub const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a stopping server waits for requests that run; watches are ended at once.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a read waits for a revision this replica has not applied.
pub const REVISION_WAIT: Duration = Duration::from_secs(3);

/// Objects read from history at once for a page.
pub const HISTORY_PAGE: usize = 500;

/// Views kept so that the next page of a list finds the same present.
pub const PAGE_VIEWS: usize = 32;

/// How long such a view is kept. Pages later than this read the store's history.
pub const PAGE_VIEW_AGE: Duration = Duration::from_secs(300);

/// Bytes of a list's answer sent at once.
pub const LIST_CHUNK_BYTES: usize = 64 << 10;

/// Bytes of objects from which on a table is made while it is sent. Parsed, they take several times as much.
pub(crate) const RENDERED_LIST_BYTES: usize = 4 << 20;

/// How often a watch that asked for bookmarks gets one when nothing it sees changes: Kubernetes'
/// `defaultBookmarkFrequency`.
pub const BOOKMARK_PERIOD: Duration = Duration::from_secs(60);

/// How often watches and gRPC health notice a lost quorum. The store itself needs about five seconds.
pub(crate) const QUORUM_POLL: Duration = Duration::from_secs(1);

/// Largest request of gRPC health, which needs no credentials. It holds only a service's name.
pub(crate) const HEALTH_REQUEST_BYTES: usize = 1024;

/// Shortest life of a watch without `timeoutSeconds`; up to twice this, so that they do not all
/// return together. Kubernetes' `--min-request-timeout`.
pub const WATCH_LIFETIME: Duration = Duration::from_secs(1_800);

/// Change sets of one resource kept at hand for its watchers: a second of writes at full speed,
/// more than a watcher that keeps up ever lags. A slower one reads the feed.
pub const FANOUT_REVISIONS: usize = 4_096;

/// Bytes of objects those may hold for one resource.
pub const FANOUT_BYTES: usize = 8 << 20;

/// The answer of a webhook, beyond twice its question: the largest body as a patch in base64.
pub const WEBHOOK_ANSWER_BYTES: usize = 4 << 20;

/// Idle connections to all webhooks. Each may hold one of a node's tunnels.
pub const WEBHOOK_CONNECTIONS_KEPT: usize = 64;

/// How long such a connection is kept: less than the minute after which proxies drop it.
pub const WEBHOOK_IDLE: Duration = Duration::from_secs(30);

/// Between the last bytes of an HTTP body that breaks off and its abort: an abort discards what is
/// not sent yet.
pub const ABORT_DELAY: Duration = Duration::from_millis(100);

/// Bytes of one message of a WebSocket client: kubectl sends 32 KiB at once.
pub const WEBSOCKET_MESSAGE_BYTES: usize = 1 << 20;

/// How long a WebSocket that is over waits for the client's goodbye.
pub const WEBSOCKET_CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a client of SPDY has to open the streams of a command: as long as kubelet waits.
pub const SPDY_OPEN_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a port-forward without connections waits for a silent client: kubelet's
/// `streamingConnectionIdleTimeout`.
pub const SPDY_IDLE_TIMEOUT: Duration = Duration::from_secs(4 * 3600);

/// How long a connection of SPDY that is over waits for the client to close it. A slow reader may
/// have megabytes of a command's output before it.
pub const SPDY_CLOSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Bytes of SPDY that are read at once: what client-go writes at once.
pub const SPDY_READ_BYTES: usize = 32 << 10;

/// Bytes of a terminal's size that is not complete yet. A whole one has about 30.
pub const TERMINAL_SIZE_BYTES: usize = 1 << 10;

/// Largest page behind `proxy` whose links are rewritten. It is in memory meanwhile.
pub const PROXY_PAGE_BYTES: usize = 1 << 20;

/// Of a node's list of a pod's sockets: room for the 16,384 that an agent reports at most.
pub(crate) const LISTENERS_BYTES: usize = 2 << 20;

/// Objects a collection's deletion works on at once.
pub const DELETE_CONCURRENCY: usize = 16;

/// Objects in one `Apply`. Generated configuration of large sites has some thousands. The bytes of
/// all objects together are limited by [`pontoon_state::limits::TRANSACTION_BYTES`].
pub const APPLY_OBJECTS: usize = 10_000;

/// An `Apply` of more objects than this waits for its turn: only one is worked on at a time,
/// because the largest take a hundred megabytes of memory.
pub const APPLY_OBJECTS_BESIDE_OTHERS: usize = 1_000;

/// The same for the bytes of its objects.
pub const APPLY_BYTES_BESIDE_OTHERS: usize = 2 << 20;

/// Bytes of results in the answer to an apply: the 4 MiB that gRPC libraries accept by default, less
/// the framing of ten thousand results.
pub(crate) const APPLY_ANSWER_BYTES: usize = (4 << 20) - (64 << 10);

/// Of the name of a set, which is the value of a label.
pub const SET_NAME_BYTES: usize = 63;

/// Objects in a server's folder of manifests. The inventories of five servers share one ConfigMap.
pub const FOLDER_OBJECTS: usize = 1_000;

/// Problems of a folder that are stored. The next ones appear when these are mended.
pub const FOLDER_PROBLEMS: usize = 10;

/// Of one such problem, which may quote a long value.
pub const FOLDER_PROBLEM_BYTES: usize = 1_024;

/// Forecasts of plans made at once, each on a thread of its own; further ones wait. One leaves the
/// other processors to requests.
pub const FORECASTS: usize = 1;

/// How often it is looked whether the cluster's own objects are there: as often as Kubernetes does
/// for its service.
pub const BOOTSTRAP_PERIOD: Duration = Duration::from_secs(10);

/// A server that the leader has not heard for this long, in milliseconds, gets no requests of pods:
/// as long as Kubernetes' API servers keep an endpoint that is not renewed.
pub const SILENT_MS: u64 = 15_000;

/// Backups sent at once. Each keeps the view it is made of, which costs what changes meanwhile.
pub const CONCURRENT_BACKUPS: usize = 2;

/// Pieces of a backup that wait to be sent. Behind them the backup waits, and nothing else does.
pub const BACKUP_MESSAGES: usize = 4;

/// Bytes of a backup in one message: a piece that one large object makes longer is sent in several.
pub const BACKUP_MESSAGE_BYTES: usize = 512 << 10;

/// How long a backup waits for a client to read on, before the view is given up.
pub const BACKUP_PATIENCE: Duration = Duration::from_secs(60);

/// Longest `fieldManager`, in bytes: Kubernetes' limit.
pub const MANAGER_BYTES: usize = 128;

/// How long discovery waits for the newest definitions. Clients ask for it before everything else,
/// so it must also answer while there is no leader.
pub const CATALOGUE_WAIT: Duration = Duration::from_secs(2);

/// How often a watch of custom objects looks whether their definition has changed.
pub const DEFINITION_POLL: Duration = Duration::from_secs(1);

/// How long an extension API server may take to begin its answer: Kubernetes' request time-out.
pub const EXTENSION_WAIT: Duration = Duration::from_secs(60);

/// How often each extension API server is asked for its resources, and how long it may take.
pub const EXTENSION_CHECK: Duration = Duration::from_secs(5);

/// How long an extension's first answer waits for its check: the pause before one, and the check.
pub(crate) const EXTENSION_ANNOUNCEMENT: Duration = EXTENSION_CHECK.saturating_mul(2);

/// How often that answer looks for the check's result. A look reads only memory.
pub(crate) const EXTENSION_ANNOUNCEMENT_POLL: Duration = Duration::from_millis(50);

/// Extension API servers that are checked at once. Clusters have a handful.
pub const EXTENSION_CHECKS_AT_ONCE: usize = 32;

/// Longest list of an extension's resources, in bytes. Adapters of metrics list thousands.
pub const EXTENSION_DISCOVERY_BYTES: usize = 8 << 20;

/// Characters of a uid in a folder's inventory, where whole ones would not fit. Nobody chooses a uid,
/// and these 32 random bits only tell objects of one name apart.
pub(crate) const FOLDER_UID_CHARACTERS: usize = 8;
