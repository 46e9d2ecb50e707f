//! Limits of a take-over.

use std::time::Duration;

/// For one question to Docker. A daemon that hangs must not hang every apply.
pub(super) const DOCKER_ANSWER: Duration = Duration::from_secs(20);

/// For a node to make and mount the volumes. Formatting a large one takes seconds.
pub(super) const VOLUME_WAIT: Duration = Duration::from_secs(120);

/// For the agent to close the listener of a deleted Service.
pub(super) const LISTENER_WAIT: Duration = Duration::from_secs(2);

/// Between two looks for a mount or a socket, of which no object tells.
pub(super) const POLL_PERIOD: Duration = Duration::from_millis(200);

/// Between two updates of the spinner.
pub(super) const PROGRESS_PERIOD: Duration = Duration::from_millis(250);

/// Between two lines of progress in a log.
pub(super) const PROGRESS_LINE_PERIOD: Duration = Duration::from_secs(10);

/// Parents of a process that are looked at. Reused process ids could form a circle.
pub(super) const ANCESTOR_LEVELS: usize = 64;
