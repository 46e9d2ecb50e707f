//! Limits of consensus.

use std::time::Duration;

/// How long a proposal is retried while there is no leader, and its outcome waited for while no bytes
/// move. Longer than several elections, shorter than a client's patience (kubectl's request default is 30 s).
pub const PROPOSE_DEADLINE: Duration = Duration::from_secs(10);

/// How long a linearizable read is retried.
pub const READ_DEADLINE: Duration = Duration::from_secs(10);

/// Reads that wait for a confirmation at once; more wait for room. Some hundred bytes each.
pub const WAITING_READS: usize = 16_384;

/// Reads that share one confirmation: all that wait.
pub const READS_PER_ROUND: usize = WAITING_READS;

/// Proposals on their way to the leader in one message, and those that wait for the next one; more
/// wait for room.
pub const FORWARD_PROPOSALS: usize = 1_024;

/// Proposals that wait for a leader's next batch; more wait for room. One append holds so many.
pub(crate) const BATCH_PROPOSALS: usize = 1_024;

/// Batches that a leader has under way before the next one waits: one is synced while another is
/// applied.
pub(crate) const BATCHES_IN_FLIGHT: usize = 2;

/// The longest that a batch waits for an earlier one. So distant followers or a slow disk cost a
/// write no second round trip.
pub(crate) const BATCH_WAIT: Duration = Duration::from_millis(10);

/// Bytes of a command that its proposer keeps decoded for `apply`. A larger one would double the
/// memory of its wait.
pub(crate) const KEPT_COMMAND_BYTES: usize = 4 << 10;

/// Messages with proposals that are under way to a leader at once: enough that the way does not
/// count, few enough that under load each carries many.
pub const FORWARDS: usize = 8;

/// Digests kept for comparison: a follower that applied fewer revisions than this since the one
/// asked for still knows it. 40 bytes each.
pub const DIGESTS: usize = 4_096;

/// How long a member may take to apply what it is asked the digest of; one that lags more is
/// compared the next time.
pub const COMPARE_DEADLINE: Duration = Duration::from_secs(2);

/// Pause before asking again when there is no leader and nothing announced one.
pub const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Time to connect to a peer: TCP and TLS take two of the longest round trips, and a busy machine
/// some time.
pub const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_000);

/// Time to connect to a peer at the first try, for what is urgent; each further try has twice as
/// long, up to [`CONNECT_TIMEOUT`]. So a peer that could not be reached for a moment is found again
/// soon: the system itself would try again only after a second.
pub const FIRST_CONNECT_TIMEOUT: Duration = Duration::from_millis(250);

/// Longest round trip between members that elections and heartbeats adapt to: half around the
/// world, and some more.
pub const MAX_ROUND_TRIP: Duration = Duration::from_millis(300);

/// How often a member measures the round trips to the others. A message a second costs nothing that
/// shows.
pub const PROBE_PERIOD: Duration = Duration::from_secs(1);

/// How long the answer may take: several of the longest round trips, with a connection to be made.
pub const PROBE_DEADLINE: Duration = Duration::from_secs(3);

/// How long a starting member waits for the others' reports before it votes or follows: two tries to
/// connect. It is less than [`APPEND_STALL`].
pub(crate) const START_PROBES: Duration = Duration::from_secs(1);

/// How long it then votes only for the longest log that was reported: several elections. That log's
/// owner may be unable to win.
pub(crate) const LONGEST_LOG_KEPT: Duration = Duration::from_secs(3);

/// How long a voter may lag and apply nothing, or a leader commit nothing, before it is unhealthy:
/// longer than an election and several slow syncs.
pub(crate) const STALL: Duration = Duration::from_secs(10);

/// Answers of a member that its round trip is taken from: with three, one fast answer among slow
/// ones is enough, and a network that has changed is known after three seconds.
pub const ROUND_TRIP_SAMPLES: usize = 3;

/// Pause before a member asks again whether others hear no leader either, on a network without
/// delay. They heard the last heartbeat some milliseconds later or earlier than it did.
pub const RETRY_ELECTION: Duration = Duration::from_millis(50);

/// How long a leader may take to confirm a read: two of the longest round trips, since a heartbeat
/// may be on its way, and some more.
pub const CONFIRM_TIMEOUT: Duration = Duration::from_millis(1_000);

/// Time a peer may take to answer an append. Then the stream is given up, unless its bytes still arrive.
pub const APPEND_STALL: Duration = Duration::from_millis(2_000);

/// How long a transfer that has moved may stand still: TCP repeats a lost packet several times in it.
pub(crate) const TRANSFER_STALL: Duration = Duration::from_secs(10);

/// How much longer a request waits while bytes move. At 1 Mbit/s, the largest transaction reaches the
/// leader and then its four followers in six minutes.
pub(crate) const SLOW_WAIT: Duration = Duration::from_mins(10);

/// From this size on, a request could hold up a ping: [`FORWARDS`] of them take a second at 1 Mbit/s.
pub(crate) const LARGE_REQUEST_BYTES: usize = 16 << 10;

/// The smallest frame that counts as part of a transfer. Heartbeats and probes are far smaller.
pub(crate) const BULK_FRAME_BYTES: usize = 1 << 10;

/// A message that needs so long to arrive shows a full link: more than the longest round trip, and
/// less than a leader may be silent.
pub(crate) const SLOW_MESSAGE: Duration = Duration::from_millis(400);

/// How long a link then counts as full: a probe's period, and TCP's repeats of a lost packet.
pub(crate) const CONGESTION_KEPT: Duration = Duration::from_secs(4);

/// How long a heartbeat may take on a full link. At [`APPEND_STALL`], its connection would be given up.
pub(crate) const CONGESTED_HEARTBEAT: Duration = Duration::from_millis(1_900);

/// How often an open connection to a peer is probed, and how long the answer may take.
pub const KEEPALIVE: Duration = Duration::from_secs(2);

/// Bytes on one stream between two members before they are read: an append and the next one.
pub const STREAM_WINDOW_BYTES: u32 = 4 << 20;

/// The same of a whole connection: the most that HTTP/2 allows, which is enough for 511 streams
/// that nobody reads. Logs that a client stopped reading travel beside what members tell each other
/// of nodes, and must not hold it up.
pub const CONNECTION_WINDOW_BYTES: u32 = (1 << 31) - 1;

/// Time for a whole snapshot to a member of 0.3.0, which does not tell its progress: at 10 MB/s this is 6 GB.
pub const SNAPSHOT_DEADLINE: Duration = Duration::from_mins(10);

/// Bytes of entries in one append: well below the largest message, above the largest transaction's
/// need only in that one entry may exceed it.
pub const APPEND_BYTES: usize = 2 << 20;

/// Entries applied in one batch of the state.
pub const APPLY_ENTRIES: usize = 1_024;

/// How long a snapshot that was received waits for the answers to earlier appends: a slow disk's
/// sync. It is sent again afterwards.
pub const HANDOVER_DEADLINE: Duration = Duration::from_secs(10);

/// How often it is looked whether Raft has taken a snapshot in. Appends wait meanwhile.
pub const HANDOVER_POLL: Duration = Duration::from_millis(1);

/// Frames of a snapshot read ahead of the network.
pub const SNAPSHOT_FRAMES: usize = 2;

/// Proposals of this replica that may wait for their outcome at once: beyond it, proposing is
/// refused as unavailable. Raft's own queue has the same order of size.
pub const WAITING_PROPOSALS: usize = 65_536;

/// Connections of replicas that may be accepted and not yet served at once. A cluster has five
/// servers with six connections each.
pub const ACCEPTING: usize = 32;

/// Connections that may be in their handshake at once. One more pushes out the oldest of the address
/// that has most.
pub const HANDSHAKES: usize = 256;

/// Refused connections that are told in the log in each [`REFUSALS_PERIOD`]: enough to see who
/// knocks, too few to fill a disk.
pub const REFUSALS_LOGGED: u32 = 10;

/// See [`REFUSALS_LOGGED`].
pub const REFUSALS_PERIOD: Duration = Duration::from_secs(60);

/// Time for a TLS handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long Raft may take to say why it ends when applying has ended: it is told at once, unless
/// that was a panic.
pub const LAST_WORDS: Duration = Duration::from_secs(1);

/// How long shutting down waits for Raft's tasks: they are past their last await, and then some.
pub const TASK_END: Duration = Duration::from_secs(5);

/// How often it looks whether they have ended: they have nothing to tell it with.
pub const TASK_END_POLL: Duration = Duration::from_millis(2);

/// Space that proposals leave on the data directory's file system, in bytes: for what is on its way
/// already, for flushes and compactions, and for the log's and snapshots' own housekeeping.
pub const RESERVED_BYTES: u64 = 64 << 20;

/// Space below which a follower takes no entries, in bytes: for a segment of the log, a flush of
/// the state, and what is committed and not applied yet. Above it, it acknowledges on a disk on
/// which it would not lead.
pub const FLOOR_BYTES: u64 = 32 << 20;

/// Space that a member must have to be handed leadership by one that has none, in bytes: so much
/// more than the reserve that it does not come back at once.
pub const ROOMY_BYTES: u64 = 2 * RESERVED_BYTES;

/// How often a replica looks after its disk: with the asking and handing over, a leader without
/// room is gone within two elections.
pub const HEALTH_PERIOD: Duration = Duration::from_millis(500);

/// Looks in a row at which a member must not have been heard to be told as silent in the log: two
/// seconds.
pub const SILENT_LOOKS: u32 = 4;

/// How long the others may take to say what their disks are like.
pub const ASK_DISK: Duration = Duration::from_secs(1);

/// How much of the last ten seconds may go into slow syncs before another is to lead: a disk that
/// hiccups once stays.
pub const SLOW_SHARE: Duration = Duration::from_secs(5);

/// How long after handing over for lack of room a member does so again, or asks again when nobody
/// was better off.
pub const FULL_PAUSE: Duration = Duration::from_secs(10);

/// How long after handing over for a slow disk a member does so again: leadership must not wander
/// when all disks are slow in turn.
pub const SLOW_PAUSE: Duration = Duration::from_mins(5);

/// How long an answer about free space is good for. At the speed of a fast disk the reserve lasts
/// longer.
pub const SPACE_CHECK: Duration = Duration::from_millis(200);

/// How long after a refusal for a full disk the replica reports that outage. A busy server has
/// answered the refused request by then.
pub(crate) const DISK_FULL_KEPT: Duration = Duration::from_secs(1);

/// How many times [`crate::Tuning::log_bytes`] the log may have while a snapshot is on its way to a
/// follower, which needs what is behind it: a gigabyte.
pub const HELD_LOGS: u64 = 16;

/// How often the state's files are searched for garbage. A search can read all of them.
pub(crate) const RECLAIM_PERIOD: Duration = Duration::from_mins(5);

/// The same with less than [`TIGHT_BYTES`] free: as often as history expires.
pub(crate) const RECLAIM_PERIOD_TIGHT: Duration = Duration::from_secs(30);

/// Free space that RocksDB can use up before it compacts by itself.
pub(crate) const TIGHT_BYTES: u64 = 2 << 30;

/// How often the log's size is looked at: a fast disk takes some hundred megabytes in this time.
pub const TRIM_PERIOD: Duration = Duration::from_secs(1);

/// How often the membership is compared with the records while they differ, and at most when the
/// store changes.
pub const MEMBERSHIP_PERIOD: Duration = Duration::from_millis(200);

/// How long one step of the membership may take before it is looked at again: a step needs a
/// majority, and goes on by itself.
pub const MEMBERSHIP_DEADLINE: Duration = Duration::from_secs(10);

/// How far behind the leader a member may be and count as caught up, in log entries: the work of a
/// fraction of a second.
pub const CAUGHT_UP_ENTRIES: u64 = 1_000;

/// How far a learner may be behind in time: a few large entries need minutes on a narrow link, and
/// writes would wait for them once it votes.
pub(crate) const CAUGHT_UP_TIME: Duration = Duration::from_secs(2);

/// How long ago a member may have been heard and count as there, in milliseconds: many heartbeats,
/// and less than a person notices.
pub const HEARD_RECENTLY: u64 = 2_000;

/// How long a successor may take to be elected. It needs one round of votes.
pub const TRANSFER_DEADLINE: Duration = Duration::from_secs(5);

/// How long another member may take to answer a question about the membership.
pub const ASK_DEADLINE: Duration = Duration::from_secs(3);

/// How often the leader compares keys with the other members. Who rotates tells them at once; this
/// is for those who were away.
pub const KEYS_PERIOD: Duration = Duration::from_secs(10);

/// Pause between two steps of sealing values anew, each of a megabyte at most: a tenth of what a
/// disk can do, and gigabytes in minutes.
pub const RESEAL_PAUSE: Duration = Duration::from_millis(20);

/// How long a member is without a leader before it asks whether it still is one: several elections.
pub const LEADERLESS: Duration = Duration::from_secs(3);

/// How long a member without a majority waits for the silent voters before it refuses a request: a
/// first try to connect, and an answer.
pub const LAST_PROBE: Duration = Duration::from_millis(500);

/// Bytes of objects after which a batch is applied. It is in memory about five times: as entries, as
/// objects, sealed, in the engine's batch, and in the memtable.
pub(crate) const APPLY_BYTES: usize = 4 << 20;

/// How often a proposal takes its size on disk: in the log, as a version, and in the journal.
pub(crate) const WRITE_COPIES: u64 = 3;

/// A deletion leaves this many times its size above the floor. So many like it can be in memtables.
pub(crate) const DELETION_MARGIN_FACTOR: u64 = 256;

/// The bounds of that margin. Compactions need the space below it, and no flush is larger.
pub(crate) const DELETION_MARGIN_BYTES: (u64, u64) = (1 << 20, 16 << 20);

/// [`crate::Tuning::log_bytes`] with less than [`ROOMY_BYTES`] free: one segment.
pub(crate) const SHORT_LOG_BYTES: u64 = 8 << 20;

/// How often the history is compared with the free space. What is younger never expires.
pub(crate) const HISTORY_LOOK: Duration = Duration::from_secs(2);

/// History expires early when it is this part of the free space. The rest is for the compaction of
/// the files, which writes all current objects once more.
pub(crate) const HISTORY_SHARE: u64 = 4;

/// The steps in which the history's size is known.
pub(crate) const HISTORY_STEP_BYTES: u64 = 1 << 20;
