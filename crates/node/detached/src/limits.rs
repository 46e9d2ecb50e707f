//! Bounds on messages and waits.

use std::time::Duration;

/// One message: the gateway's table with 50,000 certificates.
pub(crate) const MESSAGE_BYTES: usize = 512 * 1024 * 1024;

/// For a process's answer to the agent. It may have to load such a message first.
pub(crate) const CONTROL_TIMEOUT: Duration = Duration::from_secs(30);

/// How often a process without an agent checks whether it is still wanted.
pub(crate) const ORPHAN_PERIOD_MILLIS: u16 = 500;
