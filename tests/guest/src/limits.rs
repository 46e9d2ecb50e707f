//! Bounds of a run in guests.

use std::time::Duration;

/// Guests that run at once, if the machine has as many cores. Each boots and fills its caches
/// first, so more of them save little.
pub const GUESTS_COUNT: usize = 4;

/// Memory of a guest, in MiB: containerd, the test program and their files in the page cache.
pub const MEMORY_MIB: u32 = 1536;

/// Size of the scratch disk, in MiB. Its file is sparse.
pub const DISK_MIB: u32 = 4096;

/// How long a guest may take to boot, to finish a case, or to end. The slowest step takes a quarter
/// of a minute on an idle core, and twenty times as long on a crowded machine.
pub const STEP_WAIT: Duration = Duration::from_secs(600);

/// Pause between two looks at a guest's report.
pub const LOOK_PAUSE: Duration = Duration::from_millis(100);

/// Room for the frames that a capture has not looked at: those of a whole case.
pub const CAPTURE_BYTES: usize = 128 << 20;
