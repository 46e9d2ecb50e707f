//! From values and their targets to a number of replicas, in whole numbers.

use std::cmp::Ordering;

/// How far a ratio may be above and below 1 without a change, in thousandths.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tolerance {
    pub(super) up: i128,
    pub(super) down: i128,
}

/// A value and its target, in the same unit.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Ratio {
    pub(super) value: i128,
    pub(super) target: i128,
}

/// What is known of one pod.
#[derive(Debug, Clone, Copy)]
pub(super) enum Sample {
    Measured(i128),
    /// It is starting, so its value says nothing of the load.
    Unready,
    Missing,
}

/// One pod's part in a metric.
#[derive(Debug, Clone, Copy)]
pub(super) struct Share {
    pub(super) sample: Sample,
    pub(super) target: i128,
    /// What it is taken to use when it is missing and the others ask for fewer pods.
    pub(super) full: i128,
}

pub(super) fn count(number: i128) -> i32 {
    i32::try_from(number.max(0)).unwrap_or(i32::MAX)
}

impl Ratio {
    fn side(self) -> Ordering {
        self.value.cmp(&self.target)
    }

    pub(super) fn is_within(self, tolerance: Tolerance) -> bool {
        let bound = |thousandths: i128| self.target.saturating_mul(thousandths);
        (bound(1000 - tolerance.down)..=bound(1000 + tolerance.up))
            .contains(&self.value.saturating_mul(1000))
    }

    /// So many pods times the ratio, rounded up.
    pub(super) fn times(self, pods: i128) -> i32 {
        let target = self.target.max(1);
        count(self.value.saturating_mul(pods).saturating_add(target - 1) / target)
    }

    /// The sum and the number of the measured pods, and of those that `guess` has a value for.
    pub(super) fn of(shares: &[Share], guess: impl Fn(&Share) -> Option<i128>) -> (Self, i128) {
        let (mut sum, mut pods) = (Self::default(), 0);
        for share in shares {
            let value = match share.sample {
                Sample::Measured(value) => Some(value),
                _ => guess(share),
            };
            if let Some(value) = value {
                sum.value += value;
                sum.target += share.target;
                pods += 1;
            }
        }
        (sum, pods)
    }
}

/// The replicas that bring the average to its target. Pods without a value count against the
/// change that the others ask for.
pub(super) fn replicas(shares: &[Share], current: i32, tolerance: Tolerance) -> i32 {
    let side = Ratio::of(shares, |_| None).0.side();
    let (careful, pods) = Ratio::of(shares, |share| match (side, share.sample) {
        (Ordering::Greater, _) => Some(0),
        (Ordering::Less, Sample::Missing) => Some(share.full),
        _ => None,
    });
    let wanted = careful.times(pods);
    let agrees = careful.side() == side && wanted.cmp(&current) == side;
    if agrees && !careful.is_within(tolerance) {
        wanted
    } else {
        current
    }
}
