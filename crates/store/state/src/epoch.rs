//! The revision at which the history of a restored cluster begins.
//!
//! A restored cluster continues from an older state than clients have seen. Revisions that clients
//! still have must not be valid in it. They can come from the backup, from writes of the lost
//! cluster after the backup, or from an earlier restore of the same backup. So the history begins
//! at a revision that none of these can have reached: two million for each second since 2026. No
//! cluster writes this often.

use crate::limits::LAST_EPOCH;
use pontoon_types::Revision;

/// 2026-01-01T00:00:00Z in seconds since 1970. Epochs are counted from here, so that they last for
/// more than a century.
const ZERO_SECONDS: i64 = 1_767_225_600;

/// Revisions for each second. A cluster that writes less often than this is never ahead of the
/// clock.
const REVISIONS_PER_SECOND: u64 = 1 << 21;

/// The distance to the next epoch when the clock cannot be used. It is more than all writes since
/// any backup.
const STEP: u64 = 1 << 40;

/// The first revision after a restore. The backup is of `revision`, was made at `made`, and is
/// restored at `now`, both in seconds since 1970. `None` when no revisions are left.
///
/// The clock makes sure that two restores of one backup have different histories. If the clock is
/// behind the time of the backup, the time of the backup is used. The revision can be ahead of
/// both, for example after a restore with a clock that was ahead. Then the next step is used.
#[must_use]
pub fn next(revision: Revision, made: i64, now: i64) -> Option<Revision> {
    let seconds = u64::try_from(now.max(made).saturating_sub(ZERO_SECONDS)).unwrap_or(0);
    let by_clock = seconds
        .checked_mul(REVISIONS_PER_SECOND)
        .filter(|begin| *begin > revision.0 && *begin <= LAST_EPOCH.0);
    let by_step = || (revision.0 / STEP).checked_add(1)?.checked_mul(STEP);
    let begin = Revision(by_clock.or_else(by_step)?);
    (begin <= LAST_EPOCH).then_some(begin)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    const NOW: i64 = ZERO_SECONDS + 30_000_000;

    #[test]
    fn a_later_restore_of_the_same_backup_is_another_history() {
        let first = next(Revision(5), NOW - 60, NOW).unwrap();
        let second = next(Revision(5), NOW - 60, NOW + 1).unwrap();
        // More than a cluster can write within a second.
        assert!(second.0 - first.0 >= 1_000_000);
        assert!(first.0 >= STEP, "far above what the lost cluster wrote");
    }

    #[test]
    fn a_clock_that_is_wrong_gives_a_later_history_all_the_same() {
        let restored = next(Revision(5), NOW - 60, NOW).unwrap();
        // Restored again, on a machine with a clock at 1970.
        let backup = Revision(restored.0 + 1_000);
        let again = next(backup, NOW + 3_600, 0).unwrap();
        assert_eq!(Some(again), next(backup, NOW + 3_600, NOW + 3_600));
        assert!(again.0 > restored.0 + 1_000_000);
        // Backed up and restored on that machine.
        let ahead = next(backup, 0, 0).unwrap();
        assert!(ahead > backup && ahead.0.is_multiple_of(STEP));
    }

    #[test]
    fn revisions_that_are_used_up_are_told() {
        assert_eq!(next(LAST_EPOCH, 0, NOW), None);
        assert_eq!(next(Revision(u64::MAX), i64::MAX, i64::MIN), None);
    }

    proptest! {
        #[test]
        fn it_is_above_the_backup_and_clients_can_count_on(revision in 0_u64..1 << 54, made: i64, now: i64) {
            if let Some(begin) = next(Revision(revision), made, now) {
                prop_assert!(begin.0 > revision && begin <= LAST_EPOCH);
            } else {
                prop_assert!(revision >= LAST_EPOCH.0 - STEP);
            }
        }
    }
}
