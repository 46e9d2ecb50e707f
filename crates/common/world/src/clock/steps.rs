//! Steps of the time of day.

use crate::World;
use jiff::Timestamp;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// A smaller step does not matter to periods of a day.
const STEP: Duration = Duration::from_secs(600);

/// Notices when the time of day is set, by comparing it with the monotonic clock.
#[derive(Debug)]
pub struct StepDetector {
    world: World,
    /// Both clocks at the start, or when the last step was noticed.
    origin: Mutex<(Timestamp, Duration)>,
}

impl StepDetector {
    /// The start counts as a step, because a machine may boot with any time.
    pub fn new(world: World) -> Self {
        let origin = Mutex::new((world.now(), world.clock().monotonic()));
        Self { world, origin }
    }

    /// How long the clock has run without a step.
    pub fn steady_for(&self) -> Duration {
        let mut origin = self.origin.lock().unwrap_or_else(PoisonError::into_inner);
        let (now, monotonic) = (self.world.now(), self.world.clock().monotonic());
        let passed = monotonic.saturating_sub(origin.1);
        let expected = origin.0.checked_add(passed).unwrap_or(Timestamp::MAX);
        if now.duration_since(expected).unsigned_abs() < STEP {
            return passed;
        }
        *origin = (now, monotonic);
        Duration::ZERO
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_in_either_direction_starts_the_count_again() {
        let (world, clock) = crate::manual::world(Timestamp::UNIX_EPOCH, 1);
        let detector = StepDetector::new(world);
        for time in [Timestamp::UNIX_EPOCH + STEP * 100, Timestamp::UNIX_EPOCH] {
            clock.advance(STEP * 3);
            assert_eq!(detector.steady_for(), STEP * 3);
            clock.set(time);
            assert_eq!(detector.steady_for(), Duration::ZERO);
        }
    }
}
