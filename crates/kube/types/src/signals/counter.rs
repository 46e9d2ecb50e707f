//! Counts events over the two windows of a [`Tally`], in constant memory.

use super::{RECENT_SECONDS, Tally, WINDOW_SECONDS};
use std::time::Duration;

/// The parts of a window. A count leaves a window at most one part early.
const BUCKETS: u32 = 12;

/// A rolling counter. Its `now` is the time since any fixed start, by a monotonic clock.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RollingCounter {
    recent: Ring<{ RECENT_SECONDS / BUCKETS }>,
    total: Ring<{ WINDOW_SECONDS / BUCKETS }>,
    first: u32,
    last: u32,
}

/// Counts only over the recent window, in half the memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecentCounter {
    ring: Ring<{ RECENT_SECONDS / BUCKETS }>,
    last: u32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Ring<const SECONDS: u32>([u32; BUCKETS as usize]);

impl RollingCounter {
    /// Counts `count` events. A time before that of the last event counts as that time.
    pub fn add(&mut self, now: Duration, count: u64) {
        if count == 0 {
            return;
        }
        let second = self.second(now);
        if self.is_quiet(now) {
            self.first = second;
        }
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        self.recent.add(self.last, second, count);
        self.total.add(self.last, second, count);
        self.last = second;
    }

    /// The counts at `now`. All fields are zero if it is quiet.
    #[must_use]
    pub fn tally(&self, now: Duration) -> Tally {
        let second = self.second(now);
        match self.total.sum(self.last, second) {
            0 => Tally::default(),
            total => Tally {
                recent: self.recent.sum(self.last, second),
                total,
                first_ago: second - self.first,
                last_ago: second - self.last,
            },
        }
    }

    /// Whether nothing happened within the window, so that the counter can be dropped.
    #[must_use]
    pub fn is_quiet(&self, now: Duration) -> bool {
        self.total.sum(self.last, self.second(now)) == 0
    }

    fn second(&self, now: Duration) -> u32 {
        second(now, self.last)
    }
}

impl RecentCounter {
    /// Counts `count` events. A time before that of the last event counts as that time.
    pub fn add(&mut self, now: Duration, count: u64) {
        let second = second(now, self.last);
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        self.ring.add(self.last, second, count);
        self.last = second;
    }

    /// The events within [`RECENT_SECONDS`].
    #[must_use]
    pub fn sum(&self, now: Duration) -> u64 {
        self.ring.sum(self.last, second(now, self.last))
    }
}

fn second(now: Duration, last: u32) -> u32 {
    u32::try_from(now.as_secs()).unwrap_or(u32::MAX).max(last)
}

impl<const SECONDS: u32> Ring<SECONDS> {
    fn add(&mut self, last: u32, now: u32, count: u32) {
        for bucket in (last / SECONDS + 1..=now / SECONDS).take(self.0.len()) {
            self.0[(bucket % BUCKETS) as usize] = 0;
        }
        let current = &mut self.0[(now / SECONDS % BUCKETS) as usize];
        *current = current.saturating_add(count);
    }

    fn sum(&self, last: u32, now: u32) -> u64 {
        ((now / SECONDS).saturating_sub(BUCKETS - 1)..=last / SECONDS)
            .map(|bucket| u64::from(self.0[(bucket % BUCKETS) as usize]))
            .sum()
    }
}

impl Tally {
    /// Whether nothing happened within the window.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.total == 0
    }

    /// Adds the tally of another source.
    pub fn merge(&mut self, other: Self) {
        if self.is_empty() {
            *self = other;
        } else if !other.is_empty() {
            self.recent = self.recent.saturating_add(other.recent);
            self.total = self.total.saturating_add(other.total);
            self.first_ago = self.first_ago.max(other.first_ago);
            self.last_ago = self.last_ago.min(other.last_ago);
        }
    }

    /// Adds the time for which it was held. A count stays until its last event leaves the window.
    pub fn age(&mut self, seconds: u32) {
        self.first_ago = self.first_ago.saturating_add(seconds);
        self.last_ago = self.last_ago.saturating_add(seconds);
        if self.is_empty() || self.last_ago >= WINDOW_SECONDS {
            *self = Self::default();
        } else if self.last_ago >= RECENT_SECONDS {
            self.recent = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally(recent: u64, total: u64, first_ago: u32, last_ago: u32) -> Tally {
        Tally {
            recent,
            total,
            first_ago,
            last_ago,
        }
    }

    #[test]
    fn counts_leave_their_windows_and_a_quiet_window_starts_anew() {
        let at = Duration::from_secs;
        let mut counter = RollingCounter::default();
        counter.add(at(100), 2);
        counter.add(at(130), 3);
        assert_eq!(counter.tally(at(159)), tally(5, 5, 59, 29));
        assert_eq!(counter.tally(at(160)), tally(3, 5, 60, 30));
        assert_eq!(counter.tally(at(699)), tally(0, 5, 599, 569));
        assert!(counter.is_quiet(at(700)));
        (1000..3000).for_each(|second| counter.add(at(second), 1));
        assert_eq!(counter.tally(at(2999)), tally(60, 600, 1999, 0));
    }

    #[test]
    fn both_counters_agree_on_the_recent_window() {
        let (mut rolling, mut recent) = (RollingCounter::default(), RecentCounter::default());
        for step in 0..200_u64 {
            let now = Duration::from_secs(step * step / 40);
            rolling.add(now, step % 3);
            recent.add(now, step % 3);
            for later in [0, 30, 59, 60].map(|it| now + Duration::from_secs(it)) {
                assert_eq!(recent.sum(later), rolling.tally(later).recent, "{later:?}");
            }
        }
    }

    #[test]
    fn an_empty_tally_gives_no_times_to_a_merge() {
        let mut merged = Tally::default();
        for other in [tally(1, 2, 90, 30), Tally::default(), tally(1, 1, 20, 20)] {
            merged.merge(other);
        }
        assert_eq!(merged, tally(2, 3, 90, 20));
        merged.age(40);
        assert_eq!(merged, tally(0, 3, 130, 60));
        merged.age(540);
        assert_eq!(merged, Tally::default());
    }
}
