//! How long syncs take: whether a disk has become so slow that others should do its work.
//!
//! One sync that takes long is a disk's hiccup. What counts is how much of the last seconds went into syncs each of which took longer than
//! any should; one that has not come back yet counts as far as it has come.

use crate::limits::{SLOW_SYNC, SLOW_WINDOW};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The syncs that took too long, of late. At most as many as fit into the window.
#[derive(Debug, Default)]
pub(super) struct Pace {
    begun: Option<Instant>,
    slow: VecDeque<(Instant, Instant)>,
}

impl Pace {
    pub(super) const fn begin(&mut self, now: Instant) {
        self.begun = Some(now);
    }

    pub(super) fn end(&mut self, now: Instant) {
        let Some(begun) = self.begun.take() else {
            return;
        };
        if now.duration_since(begun) >= SLOW_SYNC {
            self.slow.push_back((begun, now));
        }
        while self
            .slow
            .front()
            .is_some_and(|(_, end)| now.duration_since(*end) >= SLOW_WINDOW)
        {
            self.slow.pop_front();
        }
    }

    /// How much of the last [`SLOW_WINDOW`] went into syncs that took longer than [`SLOW_SYNC`].
    pub(super) fn slow(&self, now: Instant) -> Duration {
        let under_way = self
            .begun
            .filter(|begun| now.duration_since(*begun) >= SLOW_SYNC)
            .map(|begun| (begun, now));
        let of_window = |(begun, end): (Instant, Instant)| {
            let (before, after) = (now.duration_since(begun), now.duration_since(end));
            before.min(SLOW_WINDOW).saturating_sub(after)
        };
        self.slow
            .iter()
            .copied()
            .chain(under_way)
            .map(of_window)
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pace whose syncs each took so many milliseconds, one behind the other, and when the last ended.
    fn of(syncs: &[u64]) -> (Pace, Instant) {
        let (mut pace, mut now) = (Pace::default(), Instant::now());
        for sync in syncs {
            pace.begin(now);
            now += Duration::from_millis(*sync);
            pace.end(now);
        }
        (pace, now)
    }

    #[test]
    fn syncs_that_take_longer_than_any_should_add_up() {
        let (pace, now) = of(&[1; 1_000]);
        assert_eq!(pace.slow(now), Duration::ZERO);
        let (pace, now) = of(&[5, 2_000, 5, 3_000, 5]);
        assert_eq!(pace.slow(now), Duration::from_secs(5));
        let (pace, now) = of(&[30_000]);
        assert_eq!(pace.slow(now), SLOW_WINDOW);
    }

    #[test]
    fn what_is_long_ago_is_forgotten_and_what_has_not_come_back_counts() {
        let (mut pace, mut now) = of(&[4_000]);
        now += SLOW_WINDOW - Duration::from_secs(1);
        assert_eq!(pace.slow(now), Duration::from_secs(1));
        now += Duration::from_secs(1);
        assert_eq!(pace.slow(now), Duration::ZERO);
        pace.begin(now);
        assert_eq!(pace.slow(now + SLOW_SYNC / 2), Duration::ZERO);
        assert_eq!(pace.slow(now + SLOW_SYNC), SLOW_SYNC);
    }
}
