//! How large, how many, how long. Each says why that number.

use std::time::Duration;

/// Of everything that one command reads of manifests, in bytes: ten thousand large objects, and
/// little for any machine.
pub const MANIFEST_BYTES: usize = 64 << 20;

/// Objects that one command reads at a time: enough that the way to the server does not count, few
/// enough for a busy one.
pub const READS: usize = 32;

/// Changes that `why` compares with its faults: days of a busy team's work.
pub(crate) const WHY_CHANGES: u32 = 500;

/// Objects that it reads of each: those of a large chart.
pub(crate) const WHY_CHANGED_OBJECTS: u32 = 200;

/// How long it waits for them. The findings are of use without.
pub(crate) const WHY_HISTORY_WAIT: Duration = Duration::from_secs(3);

/// Furthest edit distance at which a name is offered as what was meant.
pub(crate) const TYPO_DISTANCE: usize = 2;

/// How long `cluster check` waits for a server.
pub const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// Certificates allow for clocks that differ by less, so that does not cut a server off.
pub(crate) const FAR_CLOCK_SECONDS: u64 = 300;

/// How long `why` waits for the time of a silent server. Most often its machine is off.
pub(crate) const CLOCK_PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// Lines at the end of a failed container's log that `why` searches for the error: a long stack trace.
pub(crate) const WHY_LOG_LINES: i64 = 200;

/// Unhealthy custom resources of one kind and namespace in a survey. Nobody reads more one by one.
pub(crate) const WHY_CUSTOM_RESOURCES: usize = 50;

/// Of those lines together, in bytes: room for long lines of JSON.
pub(crate) const WHY_LOG_BYTES: i64 = 512 << 10;

/// How long `why` waits for a node's answer. One that is connected needs milliseconds.
pub(crate) const NODE_WAIT: Duration = Duration::from_secs(3);

/// How long it waits for the answers of all nodes, so that many silent ones do not add up.
pub(crate) const NODES_WAIT: Duration = Duration::from_secs(10);

/// Faults of pods that one wait prints. More would only repeat the first ones.
pub(crate) const FAULTS_TOLD: usize = 10;

/// Pods with signals that a survey gets one by one. With more, a whole list costs less.
pub(crate) const SURVEY_SINGLE_PODS: usize = 2_000;

/// A survey is repeated this often though nothing has changed: time, logs and sockets tell no watch.
pub(crate) const SURVEY_PERIOD: Duration = Duration::from_secs(5);

/// A repeated survey rests so many times as long as it took, so it uses a tenth of a core at most.
pub(crate) const SURVEY_REST: u32 = 9;

/// But no longer than this for each object, because it may only have waited for a dead node.
pub(crate) const SURVEY_REST_EACH: Duration = Duration::from_millis(10);

/// The pause after a survey or a watch has failed: an election takes about as long.
pub(crate) const SURVEY_RETRY: Duration = Duration::from_secs(1);

/// Changed namespaces that wait for a look of their own. More wait for the look at everything.
pub(crate) const SURVEY_NAMESPACES: usize = 32;

/// A server that the leader has not heard for so long is down, and not just slow or restarting.
pub(crate) const MEMBER_SILENCE: Duration = Duration::from_secs(10);
