//! Pontoon's own labels and annotations of pods.

use crate::duration;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The label, with the value `true`, of a pod that waits to take the place of another. No budget
/// counts it until it has.
pub const SUCCESSOR: &str = "pontoon/successor";

/// The annotation that does for one pod what kubelet's `maxContainerRestartPeriod` does for a node
/// (KEP-5593).
pub const MAX_RESTART_PERIOD: &str = "pontoon/max-container-restart-period";

/// Kubelet's bounds of that setting.
const RESTART_PERIODS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_mins(5);

/// Reads the value of [`MAX_RESTART_PERIOD`]. `None` unless it is a duration from 1s to 5m.
#[must_use]
pub fn max_restart_period(text: &str) -> Option<Duration> {
    duration::parse(text).filter(|period| RESTART_PERIODS.contains(period))
}
