//! Limits log lines that anybody outside can cause. A few lines of each kind are written in each
//! period, and the others are counted.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Duration;

/// Allows some lines of each kind in each period. There are few kinds, and the program names them.
#[derive(Debug)]
pub struct Seldom {
    lines: u32,
    period: Duration,
    kinds: Mutex<HashMap<&'static str, Kind>>,
}

#[derive(Debug, Default)]
struct Kind {
    began: Duration,
    admitted: u32,
    held_back: u64,
}

impl Seldom {
    /// Allows `lines` of each kind in each `period`.
    #[must_use]
    pub fn new(lines: u32, period: Duration) -> Self {
        Self {
            lines,
            period,
            kinds: Mutex::default(),
        }
    }

    /// Whether a line of a kind may be written at `now`. `now` must never go back. If the line may
    /// be written, returns how many lines of this kind were left out before it, so that the line
    /// can say so.
    pub fn admit(&self, kind: &'static str, now: Duration) -> Option<u64> {
        let mut kinds = self.kinds.lock();
        let kind = kinds.entry(kind).or_default();
        if now.saturating_sub(kind.began) >= self.period {
            kind.began = now;
            kind.admitted = 0;
        }
        if kind.admitted >= self.lines {
            kind.held_back += 1;
            return None;
        }
        kind.admitted += 1;
        Some(std::mem::take(&mut kind.held_back))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_lines_of_each_kind_are_written_in_each_period_and_the_rest_is_counted() {
        let seldom = Seldom::new(2, Duration::from_secs(10));
        let at = |second| seldom.admit("knock", Duration::from_secs(second));
        assert_eq!([at(1), at(1)], [Some(0), Some(0)]);
        assert_eq!([at(2), at(9)], [None, None]);
        let other = seldom.admit("shout", Duration::from_secs(9));
        assert_eq!(other, Some(0), "one kind does not hide another");
        assert_eq!([at(10), at(11)], [Some(2), Some(0)]);
        assert_eq!(at(12), None);
        assert_eq!(at(99), Some(1));
    }
}
