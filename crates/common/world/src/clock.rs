//! The time of day, and the time that has passed.

#[doc(hidden)]
pub(crate) mod steps;

use jiff::Timestamp;
use std::time::{Duration, Instant};

/// A source of time.
pub trait Clock: Send + Sync + 'static {
    /// The time of day. It can jump in both directions. Write it into objects, but do not measure
    /// with it.
    fn now(&self) -> Timestamp;

    /// The time since a fixed point of this process. It never goes back. Measure with it.
    fn monotonic(&self) -> Duration;
}

/// The machine's clock.
#[derive(Debug, Clone)]
pub struct SystemClock {
    started: Instant,
}

impl SystemClock {
    /// A clock whose monotonic time is zero at this call.
    #[must_use]
    pub fn start() -> Self {
        Self {
            started: Instant::now(),
        }
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }
}
