//! Bounds on what plugins can ask of the agent.

use std::time::Duration;

/// Resources of one node. Each stays in the Node; a machine with split GPUs has about ten.
pub const RESOURCES_COUNT: usize = 128;

/// The longest name of a resource. It becomes the name of a file.
pub const NAME_BYTES: usize = 240;

/// Connections to kubelet's socket at once; more wait.
pub const CONNECTIONS_COUNT: usize = 64;

/// For one call of a plugin: kubelet gives `PreStartContainer` as long.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Attempts to reach a plugin that has registered: ten seconds, as kubelet waits.
pub const DIAL_ATTEMPTS: usize = 50;

/// Pause between two of them.
pub const DIAL_PAUSE: Duration = Duration::from_millis(200);

/// The largest frame of HTTP/2 that a client may send unasked (RFC 9113, section 4.2).
pub const FRAME_BYTES: usize = 16_384;

/// The largest CDI specification. That of a machine with eight split GPUs has about 100 KiB.
pub const SPECIFICATION_BYTES: u64 = 4 * 1024 * 1024;

/// CDI devices of one container. A claim has at most 32 devices, each with a few names.
pub const CDI_DEVICES_COUNT: usize = 1024;

/// For preparing or releasing a claim, with the wait for earlier calls: kubelet gives a call as long.
pub const CLAIM_TIMEOUT: Duration = Duration::from_secs(45);

/// The largest answer of a DRA driver. It names some dozens of devices, and goes to the disk.
pub const CLAIM_ANSWER_BYTES: usize = 256 * 1024;
