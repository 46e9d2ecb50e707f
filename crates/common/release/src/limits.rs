//! Limits, with their reasons.

use std::ops::RangeInclusive;
use std::time::Duration;

/// The largest release file. It has room for an uncompressed debug build.
pub const RELEASE_BYTES: u64 = 1 << 30;

/// Manifest and signature take about 500 bytes.
pub(crate) const HEADER_BYTES: u64 = 8 << 10;

/// What a release may unpack to.
pub(crate) const UNPACKED_BYTES: u64 = 2 * RELEASE_BYTES;

/// An order has an id and a digest.
pub(crate) const ORDER_BYTES: u64 = 1 << 10;

/// Ids of answered orders. An upgrade takes four, so a late copy of one is still recognized.
pub(crate) const REMEMBERED_ORDERS: usize = 64;

/// The end of a failed command's output, which travels in every status.
pub(crate) const OUTPUT_BYTES: usize = 1 << 10;

/// What a pipe holds, so that one read empties it.
pub(crate) const PIPE_BYTES: usize = 64 << 10;

/// No order can turn the watchdog off.
pub(crate) const CONFIRM_SECONDS: RangeInclusive<u64> = 1..=3600;

/// Each start of the updater gives a trial its whole time again. A release that keeps crashing the
/// machine must still be rolled back.
pub(crate) const TRIAL_RESUMPTIONS: u32 = 2;

/// For restarting, rebooting and finishing. Three units may each need a minute to stop.
pub(crate) const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// Between two reads of the mailbox. Each order waits for half of it on average.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Between two looks at a running command.
pub(crate) const COMMAND_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Before a failed step is repeated. A step may restart services, so they get time to work.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// A file in the inbox that nobody has written to for so long was left by a crash.
pub(crate) const ABANDONED_AFTER: Duration = Duration::from_secs(3600);
