//! Limits of the control loop.

use std::num::NonZeroUsize;
use std::time::Duration;

/// Proposals in flight at once. Enough to fill the group commit of a slow disk; few enough that a
/// new leader is not flooded by one that was cut off.
pub const PROPOSALS_IN_FLIGHT: usize = 256;

/// Keys planned between two looks at the change feed, so that planning never starves waking.
pub const PLANS_PER_TURN: usize = 128;

/// Objects that the plans of one turn write before other tasks get the thread. It is a
/// count and no time, so that a simulation can be repeated.
pub const WRITES_PER_TURN: usize = 16;

/// First wait after a failed plan or proposal; doubles with each further one (client-go's rate
/// limiter starts at 5 ms).
pub const BACKOFF_FIRST: Duration = Duration::from_millis(10);

/// Longest wait after failures. client-go allows 1000 s; a person waits for this.
pub const BACKOFF_LONGEST: Duration = Duration::from_secs(60);

/// Longest wait after refusals once something has changed, such as the template that was refused.
pub const BACKOFF_WOKEN: Duration = Duration::from_secs(2);

/// After the store has failed a binding or the like. With a full disk, it fails each one at once.
pub const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// How often every key is looked at though nothing changed. Kubernetes' controllers resync every
/// ten minutes or more.
pub const FULL_PASS: Duration = Duration::from_secs(300);

/// How long history is kept for watchers to resume from, unless somebody says otherwise:
/// Kubernetes' etcd compaction interval.
pub const HISTORY_KEPT: Duration = Duration::from_secs(300);

/// How often old history is compacted, at least.
pub const COMPACTION_PERIOD: Duration = Duration::from_secs(30);

/// Events waiting to be written; more are dropped and counted: they are advice, not state. Each
/// keeps a version of an object, some 3 kB.
pub const EVENTS_WAITING: usize = 8_192;

/// Series of equal events remembered, so that a repetition raises a count instead of making an
/// object: as many as client-go remembers. The one that was told longest ago is forgotten first.
pub const EVENT_SERIES: NonZeroUsize = NonZeroUsize::new(4_096).expect("not zero");

/// Bytes of memory that all events may hold. The oldest go first. Some 15,000 events of the usual
/// size: an hour of a busy cluster's.
pub const EVENTS_BYTES: usize = 20 << 20;

/// Events removed in one transaction: few enough that others do not wait for it, more than any one
/// transaction adds.
pub const EVENTS_REMOVED: usize = 1_000;

/// Keys whose trace is remembered until they are planned; a further one's plan begins a trace of
/// its own.
pub const TRACES: usize = 16_384;

/// Pods that are bound in one transaction: beyond this the fsync that they share costs next to
/// nothing, and a conflict on one of them has more written again.
pub const PLACEMENTS_PER_PROPOSAL: usize = 256;

/// Bytes of pods after which a transaction of bindings takes no more: far below what one may have.
pub const PLACEMENTS_BYTES: usize = 256 << 10;

/// Events written in one transaction: what piled up while the last one was written.
pub const EVENTS_PER_PROPOSAL: usize = 256;

/// How long the writer of events rests after a transaction: what they tell of goes before them.
/// With [`EVENTS_PER_PROPOSAL`], 2,560 a second; kube-scheduler's own limit is 50.
pub const EVENTS_PAUSE: Duration = Duration::from_millis(100);

/// How long it rests between two transactions that say why pods wait, with
/// [`PLACEMENTS_PER_PROPOSAL`] in each. A pod that is placed meanwhile costs none.
pub const REASONS_PAUSE: Duration = Duration::from_millis(250);

/// Longest `generateName` that is kept: 63 less five letters, as in Kubernetes.
pub const GENERATE_PREFIX_BYTES: usize = pontoon_objects::limits::GENERATE_PREFIX_BYTES;

/// Steps of one forecast: plans and rounds of the scheduler. A rollout of a thousand pods takes
/// about five thousand.
pub const FORECAST_STEPS: usize = 50_000;

/// How long one forecast may take: within the deadline of a client's call, with room to answer.
pub const FORECAST_TIME: Duration = Duration::from_secs(5);

/// How long a pod may take to start before a forecast no longer counts on it: the default progress
/// deadline of a Deployment.
pub const START_TIME: Duration = Duration::from_mins(10);

/// How far time may jump in a forecast: past the default progress deadline of ten minutes, and past
/// the longest minReadySeconds in use.
pub const FORECAST_HORIZON: Duration = Duration::from_secs(3_600);

/// Plans that wait for webhooks at once. Each holds a view. Further plans wait with back-off.
pub const PLANS_ASKING: usize = 128;

/// Bytes of objects in proposals on their way. Other writers wait behind them, for about 10 ms.
pub(crate) const BYTES_IN_FLIGHT: usize = 512 << 10;

/// The time in which progress is counted.
pub(crate) const PACING_WINDOW: Duration = Duration::from_secs(1);

/// Changes in one window from which on progress waits. Some hundred pods a second make so many.
pub(crate) const PACING_FLOOR: u32 = 500;

/// How long progress waits for each change above the floor.
pub(crate) const PACING_PER_CHANGE: Duration = Duration::from_millis(3);

/// The longest wait. The pods of one Deployment start within it on 5,000 nodes.
pub(crate) const PACING_LONGEST: Duration = Duration::from_secs(3);

/// The longest wait in a flood of a key whose pods are still starting. Most pods start within it.
pub(crate) const PACING_STARTING: Duration = Duration::from_secs(20);

/// Pods of new workloads that no node has reported yet. Pods can wait 2 s for a round, so this lets
/// 2,000 start in a second.
pub(crate) const WINDOW_PODS: usize = 4_096;

/// The most that one workload counts, so that a single large one holds up no other.
pub(crate) const WINDOW_SHARE_PODS: usize = 256;

/// How long pods count that nobody reports, such as those that fit on no node.
pub(crate) const WINDOW_TIMEOUT: Duration = Duration::from_secs(8);

/// How long the loop rests while workloads wait for the window. Its next proposals then share a sync.
pub(crate) const BACKLOG_PAUSE: Duration = Duration::from_millis(40);

/// [`WRITES_PER_TURN`] after such a rest: about as many pods as may be in flight.
pub(crate) const BACKLOG_WRITES_PER_TURN: usize = 128;

/// Turns in a row without work, after which the loop lets changes gather for some milliseconds. The
/// Events behind a pod's start are fewer, so its next step is not delayed.
pub(crate) const IDLE_TURNS: usize = 32;
