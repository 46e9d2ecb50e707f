//! Bounds of the process runtime.

/// Bytes read from a program's output at once. The kernel's pipe holds 64 KiB; a quarter keeps the shim small and
/// still takes a full log entry.
pub const PIPE_READ_BYTES: usize = 16 * 1024;

/// Entries of a directory that can be shown again when a volume needs a new name in it. Each costs a mount, of
/// which the kernel allows 100,000 per namespace.
pub const SHOWN_ENTRIES: usize = 4096;

/// Size of the memory file system that holds new names beside existing entries, in bytes: names and small files.
pub const SHOWN_BYTES: u64 = 64 * 1024 * 1024;

/// How long a shim may take to kill its container and report before it is killed itself, in seconds. Killing takes
/// milliseconds; a process stuck in the kernel's disk wait takes this long.
pub const SHIM_KILL_SECONDS: u64 = 10;

/// How long a shim may take to start a program, in seconds. It takes milliseconds; a host path on a dead network file
/// system takes this long.
pub const SHIM_START_SECONDS: u64 = 30;

/// The processor time for which a start may wait under a small cpu limit, in seconds. It needs tens
/// of milliseconds, and many times that on a slow or emulated processor.
pub(crate) const SHIM_START_CPU_SECONDS: u64 = 3;

/// Largest report of a shim or request to it, in bytes: an environment is at most this large by `execve`'s own limit
/// of 128 KiB per string and 2 MiB in all.
pub const SHIM_REPORT_BYTES: u64 = 4 * 1024 * 1024;

/// Rounds of killing adopted descendants before a shim without a pid namespace gives up. Each round kills one
/// generation; only a program that forks faster than it dies gets this far.
pub const KILL_ROUNDS: usize = 10_000;

/// Attempts to remove a control group whose last process is still being reaped by the kernel.
pub const CGROUP_REMOVE_ATTEMPTS: usize = 50;

/// Pause between those attempts, in milliseconds.
pub const CGROUP_REMOVE_PAUSE_MILLIS: u64 = 4;

/// Attempts to take the state directory before it counts as in use.
pub const LOCK_ATTEMPTS: usize = pontoon_runtime::limits::LOCK_ATTEMPTS;

/// Pause between those attempts, in milliseconds.
pub const LOCK_PAUSE_MILLIS: u64 = pontoon_runtime::limits::ATTEMPT_PAUSE.as_millis() as u64;

/// Longest pause between two looks at processes that have outlived their shim, in seconds.
pub const SETTLE_PAUSE_SECONDS: u64 = 1;

/// Size of a container's /dev/shm in bytes: Docker's and containerd's default. A pod that needs
/// more mounts an emptyDir.
pub const SHARED_MEMORY_BYTES: u64 = pontoon_runtime::limits::SHARED_MEMORY_BYTES;

/// How long a killed process may take to end before the others are looked at again, in
/// milliseconds.
pub const KILL_WAIT_MILLIS: u16 = 1000;

/// Users and groups of a pod with `hostUsers: false`: Kubernetes' default.
pub const POD_IDS: u32 = 65_536;

/// The node's ids that such pods get. `useradd` and systemd give out only ids below and above these
/// (systemd's "Users, Groups, UIDs and GIDs on systemd Systems"). They suffice for 4,094 pods.
pub const POD_ID_RANGE: std::ops::Range<u32> = 0x7000_0000..0x7ffe_0000;

/// Agents that are attached to one program at once. Each is a person who looks at it.
pub const ATTACH_GUESTS: usize = 16;

/// Longest contents of a frame between an agent and a shim, in bytes: one reading of a pipe.
pub const ATTACH_FRAME_BYTES: usize = PIPE_READ_BYTES;

/// Bytes that wait for one who is attached, or for the program, before the other side has to wait:
/// four frames.
pub const ATTACH_QUEUE_BYTES: usize = 4 * ATTACH_FRAME_BYTES;

/// How long those who are attached may take for the last output of a program that has ended, in
/// seconds.
pub const ATTACH_FAREWELL_SECONDS: u64 = 10;

/// How much of a hook's standard error goes into the message of its failure, in bytes.
pub const HOOK_WORDS_BYTES: usize = 1024;

/// Pause between two looks at a hook that runs, in milliseconds. Most take a few.
pub const HOOK_PAUSE_MILLIS: u64 = 2;

/// Zombies of a container's program from which on its probes get a reaper. A program that waits
/// for its children seldom has so many at once.
pub(crate) const ZOMBIES_TOLERATED_COUNT: usize = 16;

/// Rounds of killing a reaper's children, a millisecond apart. The container may have stopped the
/// reaper, so they end well before [`SHIM_KILL_SECONDS`].
pub(crate) const REAPER_ROUNDS: usize = 1_000;

/// The most input that a shim keeps for a slow program after its senders have detached. A socket
/// holds about 200 KiB, so this is the rest of several. More is dropped.
pub(crate) const ATTACH_BACKLOG_BYTES: usize = ATTACH_QUEUE_BYTES + (1 << 20);
