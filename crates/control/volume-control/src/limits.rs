//! Limits of operations, moves and replicas.

use std::time::Duration;

/// While new nodes join a restored cluster, the volumes of a lost node wait for a node of their own.
/// After this time without a join they share one.
pub(crate) const JOINS_SETTLE: Duration = Duration::from_secs(60);

/// How long a node keeps room for pods after their volumes have come. A workload may have been scaled
/// down meanwhile.
pub(crate) const ARRIVAL: Duration = Duration::from_secs(120);

/// How long a restore that was given up stays, so that `why` can tell of it.
pub(crate) const GIVEN_UP: Duration = Duration::from_secs(3_600);

/// Moves that copy at once. They share the leader's network and the disks of their nodes.
pub(crate) const MOVES_AT_ONCE: usize = 4;

/// How often the leader looks for moves and writes their progress, and how long a client waits for
/// news of one.
pub(crate) const MOVE_POLL: Duration = Duration::from_secs(1);

/// Passes of a move while its pods run. A volume that changes faster than it is copied gains nothing
/// from more.
pub(crate) const MOVE_PASSES: usize = 3;

/// After a pass that sent less, the pods stop. A link of 1 Gbit/s carries it in 0.1 s.
pub(crate) const MOVE_REST_BYTES: u64 = 12 << 20;

/// Attempts of a move that may break off under one leader. Each copies everything again.
pub(crate) const MOVE_ATTEMPTS: u32 = 4;

/// The pause before a move asks a node or a disruption budget again. Its pods may be stopped.
pub(crate) const MOVE_RETRY: Duration = Duration::from_secs(2);

/// How long a move waits for a node without a session: enough for a reboot.
pub(crate) const MOVE_UNREACHABLE: Duration = Duration::from_secs(300);

/// A move that reads nothing for so long says so. It is twice a pod's usual grace period.
pub(crate) const MOVE_STALL: Duration = Duration::from_secs(60);

/// A replica's error becomes part of two annotations.
pub const REPLICA_ERROR_CHARS: usize = 512;

/// The progress of a resync is stored at most 20 times.
pub(crate) const RESYNC_STEP_PERCENT: u8 = 5;

/// How long a promotion waits for the best candidate. A report takes one sync and one write.
pub(crate) const CANDIDATE_PATIENCE: Duration = Duration::from_secs(3);

/// A machine that reboots is back sooner, and then needs only what has changed.
pub(crate) const REBUILD_DELAY: Duration = Duration::from_secs(600);

/// Rebuilds share a node's disk and link with its pods.
pub(crate) const REBUILDS_PER_NODE: usize = 4;

/// A deleted node that returns still deletes its image, unless a record has more retired nodes.
pub(crate) const RETIRED_REPLICAS: usize = 8;

/// It exceeds the usual grace periods of databases. Afterwards pods may use the old primary again.
pub(crate) const SWITCHOVER_TIMEOUT: Duration = Duration::from_secs(3600);

/// How soon a promotion or a switchover notices the end of a wait.
pub(crate) const REPLICA_POLL: Duration = Duration::from_secs(1);

/// How often a volume looks for a node again. That may read all pods.
pub(crate) const REPLICA_RETRY: Duration = Duration::from_secs(10);

/// Changes within this time share a pass. It delays each step of a failover.
pub(crate) const REPLICA_PAUSE: Duration = Duration::from_millis(10);

/// How often all volumes are planned, in case a change woke none.
pub(crate) const REPLICA_FULL_PASS: Duration = Duration::from_secs(600);

/// The pods of one volume whose images its secondaries keep. Few volumes have more than two.
pub(crate) const REPLICA_PULLED_PODS: usize = 8;

/// Each pull takes a tunnel, and competes with the pulls of pods that wait.
pub(crate) const REPLICA_PULLS_PER_NODE: usize = 2;

/// A registry that hangs must not keep a node from its other pulls.
pub(crate) const REPLICA_PULL_TURN: Duration = Duration::from_secs(900);

/// Volumes that were released at most this far apart left their pod together. A change of leader fits in.
pub(crate) const SAME_SWITCH_SECONDS: u64 = 30;
