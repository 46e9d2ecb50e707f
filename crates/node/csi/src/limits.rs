//! How long drivers may take.

use std::time::Duration;

/// For a call about a volume, as with kubelet. Formatting a large disk takes that long.
pub const VOLUME_CALL_TIMEOUT: Duration = Duration::from_secs(120);

/// For a call of the registration. Drivers that start meanwhile wait for it.
pub const REGISTRATION_CALL_TIMEOUT: Duration = Duration::from_secs(20);
