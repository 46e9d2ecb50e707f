//! Bounds of the runtime for containerd.

use std::time::Duration;

pub use pontoon_runtime::limits::{ACCOUNTS_BYTES, LOCK_ATTEMPTS};

/// How long a call waits for a containerd that is away before it says so. A restart of the daemon
/// takes a second or two, and a caller should not notice it.
pub const READY_WAIT: Duration = Duration::from_secs(4);

/// How often containerd is asked whether it still answers.
pub const PULSE_PERIOD: Duration = Duration::from_secs(2);

/// How long it may take to answer that. It takes a millisecond; a busy disk delays it.
pub const PULSE_WAIT: Duration = Duration::from_secs(4);

/// How often all tasks are compared with what is known, for events that were lost.
pub const LOOK_PERIOD: Duration = Duration::from_secs(30);

/// Pause before containerd is called again after it was away.
pub const RECONNECT_PAUSE: Duration = Duration::from_millis(200);

/// Pause between two attempts to get a first event, which proves that the stream of events flows.
pub const KNOCK_PAUSE: Duration = Duration::from_millis(20);

/// How long one step of containerd may take: it starts shims and runs runc, which takes a tenth of a
/// second, and much longer when a node starts a hundred pods at once.
pub const STEP_WAIT: Duration = Duration::from_secs(120);

/// How long a killed container may take to end before the caller is told. A process that waits for a
/// disk takes this long.
pub const KILL_WAIT: Duration = Duration::from_secs(10);

/// How long the logger may take to write what is left of the output.
pub const LOG_WAIT: Duration = Duration::from_secs(5);

/// How long a container's root may stay busy after it was read. A forked child holds it for a
/// millisecond, and longer on a node without free CPU.
pub(crate) const BUSY_WAIT: Duration = Duration::from_secs(10);

/// Pause between two looks at something that no event tells.
pub const LOOK_PAUSE: Duration = Duration::from_millis(10);

/// Bytes read from a program's output at once. The kernel's pipe holds 64 KiB; a quarter keeps the
/// logger small and still takes a full log entry.
pub const PIPE_READ_BYTES: usize = 16 * 1024;

/// Size of the memory file system at /dev/shm, in bytes: Docker's and containerd's default.
pub const SHM_BYTES: u64 = pontoon_runtime::limits::SHARED_MEMORY_BYTES;

/// Largest frame of an attached stream, in bytes: what the logger reads at once.
pub const FRAME_BYTES: usize = PIPE_READ_BYTES;

/// Callers attached to one container at once. Each costs the logger a descriptor.
pub const ATTACHED_COUNT: usize = 16;

/// Largest manifest, index or configuration of an image that is read, in bytes: what registries
/// accept.
pub const MANIFEST_BYTES: usize = 4 * 1024 * 1024;

/// How long a shim without a task may take to end by itself. It takes some milliseconds.
pub const ORPHAN_WAIT: Duration = Duration::from_millis(200);

/// Pause between two searches for such a shim. Each reads the names of all processes.
pub const ORPHAN_PAUSE: Duration = Duration::from_millis(25);
