//! Bounds of the runtime for Docker.

use std::time::Duration;

/// The oldest version of Docker's API that is used: that of Docker 20.10.
pub const OLDEST_API: (u32, u32) = (1, 41);

/// The API of Docker 26. Up to it, `NetworkDisabled` spares a container the hook `libnetwork-setkey`.
/// Docker 28 has no such hook, and would leave out /etc/hostname.
pub(crate) const NETWORK_HOOK_API: (u32, u32) = (1, 45);

/// How long a call waits for a Docker that is away. A quick restart of the daemon goes unnoticed.
pub const READY_WAIT: Duration = Duration::from_secs(4);

/// How often Docker is asked whether it still answers.
pub const PULSE_PERIOD: Duration = Duration::from_secs(2);

/// How long it may take to answer that. It takes a millisecond, and longer on a busy node.
pub const PULSE_WAIT: Duration = Duration::from_secs(5);

/// How often Docker's list is compared with what is known, for events that were lost.
pub const SURVEY_PERIOD: Duration = Duration::from_secs(30);

/// How long the first comparison may take. One container that hangs must not hold up the node.
pub const SURVEY_WAIT: Duration = Duration::from_secs(20);

/// Pause before Docker is called again after it was away or in conflict.
pub const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Attempts at a name that Docker is still creating or removing for an agent that died: 20 seconds.
pub const CONFLICT_ATTEMPTS: usize = 100;

/// How long one step may take. It takes half a second, and far longer for a hundred pods at once.
pub const STEP_WAIT: Duration = Duration::from_secs(120);

/// How long a pull may report no progress. Docker is silent while it registers a large layer.
pub const PULL_SILENCE: Duration = Duration::from_secs(300);

/// How long Docker may take to read an archive: tens of gigabytes on a slow disk.
pub const LOAD_WAIT: Duration = Duration::from_secs(3600);

/// How long the end of a killed container may take before the caller is told.
pub const KILL_WAIT: Duration = Duration::from_secs(15);

/// First pause between two questions about a command. It doubles up to [`RETRY_PAUSE`].
pub const EXEC_PAUSE: Duration = Duration::from_millis(5);

/// Largest frame of a stream, and largest refusal, in bytes. Docker's frames have at most 32 KiB.
pub const FRAME_BYTES: usize = 1024 * 1024;

/// Size of each of the two files in which Docker keeps a container's output, in bytes. They hold
/// what a program writes while no agent runs.
pub const KEPT_LOG_BYTES: u64 = 10 * 1024 * 1024;

/// The end of a log that is read to find where copying stopped, in bytes: 64 of the longest entries.
pub const LOG_TAIL_BYTES: u64 = 1024 * 1024;

/// How far before the last copied entry Docker's log is read again, in seconds. The two streams are
/// not in strict order, and all pieces of a long line have the time of the first.
pub const LOG_OVERLAP_SECONDS: i64 = 10;

/// Images whose users are remembered. A node seldom runs more; the others cost a container each.
pub const REMEMBERED_IMAGES: usize = 32;

/// Links that are followed to an image's /etc/passwd. Images of Nix have two.
pub const LINKS_COUNT: usize = 8;
