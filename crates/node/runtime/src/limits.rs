//! Bounds of the runtime contract.

/// Events kept for a slow listener. A node runs at most a few hundred containers, so this covers every one of them
/// dying at once; a listener further behind gets [`crate::RuntimeEvent::Lost`] and lists instead.
pub const EVENT_QUEUE_EVENTS: usize = 1024;

/// Chunks of standard input, output or resizes in flight between a client and an exec session. At 32 KiB a chunk it
/// is 512 KiB per session; a full queue makes the writer wait, which is the back-pressure a terminal expects.
pub const EXEC_QUEUE_CHUNKS: usize = 16;

/// Size of the largest chunk of exec output, in bytes.
pub const EXEC_CHUNK_BYTES: usize = 32 * 1024;

/// Size at which a log file is put aside, in bytes: kubelet's containerLogMaxSize.
pub const LOG_FILE_BYTES: u64 = 10 * 1024 * 1024;

/// Log files kept per container attempt, the current one included: kubelet's containerLogMaxFiles.
pub const LOG_FILES: usize = 5;

/// Longest piece of a line in one log entry, in bytes: containerd's max_container_log_line_size.
pub const LOG_LINE_BYTES: usize = 16 * 1024;

/// Calls the fake remembers for a test to look at; older ones are forgotten, so that a long test stays small.
pub const FAKE_CALLS: usize = 4096;

/// How long the conformance suite waits for anything, in seconds. Far above what any step takes; reaching it fails.
pub const CONFORMANCE_WAIT_SECONDS: u64 = 30;

/// Rounds of killing the processes of a control group before giving up. Each round kills one generation; only a
/// program that forks faster than it dies gets this far.
pub const CGROUP_KILL_ROUNDS: usize = 10_000;

/// Largest /etc/passwd or /etc/group that is read, in bytes. Those of large images have a few
/// kilobytes; an image must not fill the agent's memory.
pub const ACCOUNTS_BYTES: u64 = 4 * 1024 * 1024;

pub use pontoon_files::tree::TREE_OPEN_LEVELS;

/// Attempts to take a state directory before it counts as in use: half a second.
pub const LOCK_ATTEMPTS: usize = 50;

/// Looks at a process that is on a processor, for a moment at which it waits: a fifth of a second.
pub const REST_ATTEMPTS: usize = 20;

/// Pause between two attempts of these kinds.
pub const ATTEMPT_PAUSE: std::time::Duration = std::time::Duration::from_millis(10);

/// Size of a pod's /dev/shm: Docker's and containerd's default. A pod that needs more mounts an
/// `emptyDir` in memory there.
pub const SHARED_MEMORY_BYTES: u64 = 64 << 20;

/// Largest seccomp profile of a node, in bytes. Docker's own has 13 KiB.
pub const SECCOMP_PROFILE_BYTES: u64 = 1 << 20;

/// How long a call waits for a daemon that is away. A restart of the daemon takes a second or two,
/// and a caller should not notice it.
pub const SYNC_WAIT: std::time::Duration = std::time::Duration::from_secs(4);

/// Pause before a container is inspected again after a failure of the disk or the daemon.
pub const REFRESH_PAUSE: std::time::Duration = std::time::Duration::from_secs(1);

/// How long a killed container may take to end before the caller is told. It takes milliseconds; a
/// process that waits for a disk takes this long.
pub const KILL_WAIT: std::time::Duration = std::time::Duration::from_secs(15);

/// The unit of time for which the conformance suite watches a program outlive its stop signal.
pub const DRAIN_PAUSE: std::time::Duration = std::time::Duration::from_millis(200);

/// Pause between two attempts to remove a control group whose last process is being reaped.
pub const CGROUP_REMOVE_PAUSE: std::time::Duration = std::time::Duration::from_millis(4);

/// The longest run of a device's hook. Runtimes give a whole start 30 s or more.
pub const HOOK_SECONDS: u32 = 20;

/// How long the end of a pod waits for the kernel to empty a cgroup. That takes milliseconds, and
/// the removal of the pod tries again.
pub(crate) const CGROUP_EMPTY_WAIT: std::time::Duration = std::time::Duration::from_secs(1);
