//! Durations and bounds. Where Kubernetes has a number, it is Kubernetes'.

use std::time::Duration;

/// The first wait before a container is restarted: kubelet's `backOffPeriod`.
pub const RESTART_BACKOFF_FIRST: Duration = Duration::from_secs(10);

/// The longest wait before a container is restarted: kubelet's `MaxContainerBackOff`.
pub const RESTART_BACKOFF_MAX: Duration = Duration::from_secs(300);

/// How long a container has to have run for its wait to begin at the first again: twice the longest wait, as in
/// client-go's `flowcontrol.Backoff`.
pub const RESTART_BACKOFF_RESET: Duration = Duration::from_secs(600);

/// Docker's wait before the second restart, its longest wait, and the run after which it begins anew.
pub(crate) const DOCKER_BACKOFF: [Duration; 3] = [
    Duration::from_millis(200),
    Duration::from_mins(1),
    Duration::from_secs(10),
];

/// How often a container that a reboot interrupted may fail early, whatever its `pontoon/restart`.
/// At Docker's pace that gives its database more than two minutes.
pub(crate) const COMEBACK_RESTARTS_COUNT: u8 = 12;

/// A failure is early within this time, which covers the usual timeouts for a connection.
pub(crate) const COMEBACK_RUN: Duration = Duration::from_mins(1);

/// How long `ErrImagePull` is shown before it turns into `ImagePullBackOff`. A kubelet turns at its next sync.
pub const PULL_ERROR_SHOWN: Duration = Duration::from_secs(1);

/// How often a container whose configuration is incomplete is tried again when no reference changes: a kubelet's
/// `workerBackOffPeriod`.
pub const CONFIG_RETRY: Duration = Duration::from_secs(10);

/// The first wait after a runtime that did not answer; it doubles.
pub const UNAVAILABLE_RETRY_FIRST: Duration = Duration::from_secs(1);

/// The longest wait after a runtime that did not answer.
pub const UNAVAILABLE_RETRY_MAX: Duration = Duration::from_secs(60);

/// The first wait after volumes that could not be set up: kubelet's `initialDurationBeforeRetry`.
pub const VOLUMES_RETRY_FIRST: Duration = Duration::from_millis(500);

/// The longest wait after volumes that could not be set up: kubelet's `maxDurationBeforeRetry`.
pub const VOLUMES_RETRY_MAX: Duration = Duration::from_secs(122);

/// How long to wait before a stop that failed is tried again.
pub const STOP_RETRY: Duration = Duration::from_secs(2);

/// The shortest grace a pod gets: kubelet raises zero to one second.
pub const GRACE_MIN: Duration = Duration::from_secs(1);

/// The grace of a container that is stopped when the pod's own is used up: kubelet's `minimumGracePeriodInSeconds`.
pub const GRACE_LATE: Duration = Duration::from_secs(2);

/// Kubernetes' default of `terminationGracePeriodSeconds`.
pub const GRACE_DEFAULT_SECONDS: i64 = 30;

/// The longest grace taken seriously, in seconds (a day): a bound on sums of times.
pub const GRACE_MAX_SECONDS: i64 = 86_400;

/// The longest message kept of a failure, in bytes: kubelet cuts termination messages at 4 KiB.
pub const MESSAGE_BYTES: usize = 4096;

/// How long to wait before a resize that failed is tried again. Memory may have been freed by then.
pub const RESIZE_RETRY: Duration = Duration::from_secs(5);

/// Part of a small file system that has to be free, in percent: kubelet's `nodefs.available`.
pub const DISK_FREE_PERCENT: u64 = 10;

/// Memory that has to be free, in bytes: kubelet's `memory.available`.
pub const MEMORY_FREE_BYTES: u64 = 100 << 20;

/// Part of the process ids that have to be free, in percent.
pub const PIDS_FREE_PERCENT: u64 = 10;

/// The shortest pause between extra probes. It leaves half of the 0.2 s in which a program that
/// listens is to be Ready for the probe and the report.
pub const EXTRA_PROBE_PAUSE_MIN: Duration = Duration::from_millis(100);

/// For how long a container that has never passed a probe gets extra ones. After that a period is
/// little beside the time that it has taken.
pub const EXTRA_PROBES_FOR: Duration = Duration::from_secs(300);

/// The pause between extra probes over the network is this part of the time since the first. So a
/// container gets at most 450.
pub const EXTRA_PROBE_AGE_DIVISOR: u32 = 100;

/// The same for commands, each of which starts a process. A container gets at most 70.
pub const EXTRA_EXEC_AGE_DIVISOR: u32 = 10;

/// The pause is at least so many times as long as the last probe took. So a busy node or program
/// gets fewer.
pub const EXTRA_PROBE_REST_FACTOR: u32 = 4;

/// So long a container may be down for a change of its image before the status shows it.
pub const IMAGE_SWAP: Duration = Duration::from_secs(2);
