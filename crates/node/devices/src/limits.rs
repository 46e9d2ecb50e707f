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
