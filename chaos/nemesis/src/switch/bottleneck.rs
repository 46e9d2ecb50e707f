//! A narrow link: frames leave one after the other at a fixed rate, from a queue that drops what does not fit.

use crate::limits::NARROW_QUEUE;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

#[derive(Debug)]
pub(super) struct Bottleneck {
    bytes_per_second: NonZeroU64,
    /// When the queue is empty.
    free_at: Instant,
}

impl Bottleneck {
    pub(super) const fn new(bytes_per_second: NonZeroU64, now: Instant) -> Self {
        Self {
            bytes_per_second,
            free_at: now,
        }
    }

    /// When a frame has passed; `None` when the queue is full.
    pub(super) fn admit(&mut self, bytes: usize, now: Instant) -> Option<Instant> {
        if self.free_at > now + NARROW_QUEUE {
            return None;
        }
        let nanos = bytes as u64 * 1_000_000_000 / self.bytes_per_second;
        self.free_at = self.free_at.max(now) + Duration::from_nanos(nanos);
        Some(self.free_at)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn frames_leave_at_the_rate_and_a_full_queue_drops_them() {
        let now = Instant::now();
        let at = |millis| now + Duration::from_millis(millis);
        let mut link = Bottleneck::new(NonZeroU64::new(125_000).unwrap(), now);
        let passed: Vec<Instant> = (0..10).filter_map(|_| link.admit(1_250, now)).collect();
        assert_eq!(passed, [10, 20, 30, 40, 50, 60].map(at));
        assert_eq!(link.admit(1_250, at(10)), Some(at(70)));
        // An idle link saves nothing up.
        assert_eq!(link.admit(1_250, at(1_000)), Some(at(1_010)));
    }
}
