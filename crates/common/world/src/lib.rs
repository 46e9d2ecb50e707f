//! The only access to the clock and to random numbers.
//!
//! The program makes one [`World`] at its start and passes it to all parts that need the time or
//! random numbers. Pure crates never see it; they receive `now` as an argument. Tests use a
//! [`manual`] world and control both.
//!
//! This crate has no timers: drivers use those of tokio. It makes no secrets: `identity` makes keys
//! with the generator of ring, never from [`Entropy`].
//!
//! Invariants:
//! - [`Clock::monotonic`] never goes back; [`Clock::now`] may, when an operator sets the clock;
//! - no other crate of Pontoon asks the system for the time or for random numbers.

pub mod clock;
pub mod entropy;
#[doc(hidden)]
pub mod internal;
pub mod manual;

use std::sync::Arc;

pub use clock::{Clock, SystemClock};
pub use entropy::{Entropy, SystemEntropy};

/// A clock and a source of random numbers. A clone is two pointers and shares both.
#[derive(Clone)]
pub struct World {
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
}

impl World {
    /// Makes a world of these parts.
    pub fn new(clock: Arc<dyn Clock>, entropy: Arc<dyn Entropy>) -> Self {
        Self { clock, entropy }
    }

    /// The clock and the generator of the machine.
    #[must_use]
    pub fn real() -> Self {
        Self::new(Arc::new(SystemClock::start()), Arc::new(SystemEntropy))
    }

    /// The clock.
    #[must_use]
    pub fn clock(&self) -> &dyn Clock {
        &*self.clock
    }

    /// The source of random numbers.
    #[must_use]
    pub fn entropy(&self) -> &dyn Entropy {
        &*self.entropy
    }

    /// The time of day. Short for `clock().now()`.
    #[must_use]
    pub fn now(&self) -> jiff::Timestamp {
        self.clock.now()
    }
}

impl std::fmt::Debug for World {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("World")
            .field("now", &self.now())
            .finish_non_exhaustive()
    }
}
