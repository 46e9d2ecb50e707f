//! Sizes and times of a simulated year.

use std::time::Duration;

/// Each is server and node, and has one replica of the site.
pub(crate) const MACHINES: usize = 3;

/// Between two requests to each gateway, and between two writes to the database.
pub(crate) const REQUEST_PERIOD: Duration = Duration::from_millis(200);

/// How long a client waits to connect, and for the answer. A gateway tries another pod after one
/// second.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Bytes of an answer that are read: the database's writes of some days.
pub(crate) const ANSWER_BYTES: u64 = 16 << 20;

/// Between two signs of life of a process. A shorter overlap of two processes can go unseen.
pub(crate) const BEAT_PERIOD: Duration = Duration::from_millis(50);

/// Between two writes to the API, and between two runs of `pontoon why`. Each starts a client.
pub(crate) const CLIENT_PERIOD: Duration = Duration::from_secs(4);

/// How long a command may take that waits for nothing.
pub(crate) const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// How long any other command may take. An upgrade gives up by itself before that.
pub(crate) const COMMAND_TIMEOUT: Duration = Duration::from_secs(600);

/// The trial of a release whose server crashes: the shortest that an upgrade allows.
pub(crate) const TRIAL_SECONDS: u32 = 20;

/// How long a condition may take with a debug build on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(180);

/// The shortest pause between two tests of a condition.
pub(crate) const POLL_MIN: Duration = Duration::from_millis(100);

/// The longest. Most tests start a client, which takes CPU from what they wait for.
pub(crate) const POLL_MAX: Duration = Duration::from_secs(1);

/// Answers in a row that show that a gateway serves: two from each replica.
pub(crate) const ANSWERS_IN_A_ROW: usize = 2 * MACHINES;

/// Failed requests that are at most this far apart belong to one outage.
pub(crate) const OUTAGE_GAP: Duration = Duration::from_secs(3);

/// Judged answers of `why` that end a fault of an application. Several show a finding that flaps.
pub(crate) const ORACLE_ANSWERS: usize = 3;

/// A machine's disk, in a sparse file.
pub(crate) const DISK_BYTES: u64 = 2 << 30;

/// The agents' eviction threshold. They give no volume the last one and a half times this.
pub(crate) const EVICTION_BYTES: u64 = 512 << 20;

/// The padding of a large image: much more than anything else frees during a step.
pub(crate) const LARGE_IMAGE_BYTES: u64 = 48 << 20;

pub(crate) const DAY_SECONDS: i64 = 86_400;

/// From this age on, a step lets only one day pass. The cluster CA lasts ten years, and replacing
/// it is an operator's job.
pub(crate) const MAX_AGE_SECONDS: i64 = 8 * 365 * DAY_SECONDS;

/// A step restores one of so many newest backups. The retention keeps eight.
pub(crate) const RECENT_BACKUPS: usize = 4;
