//! The least that a leader's log must hold, by what other members report.
//!
//! With intact disks, no candidate wins without the committed entries (Raft, section 5.4). So the
//! committed floor refuses only candidates that would win through lost data.

use crate::durable::At;
use crate::limits::{LONGEST_LOG_KEPT, STALL, START_PROBES};
use crate::messages::LogReport;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

/// What this process has heard about the log since its start.
#[derive(Debug, Default)]
pub(crate) struct Floor {
    marks: Mutex<Marks>,
    /// When the first probes ended.
    probed: watch::Sender<Option<Instant>>,
}

#[derive(Debug, Default)]
struct Marks {
    committed: At,
    /// The end of the longest log in the first probes. Its owner may not know that it is committed.
    longest: At,
    /// The last applied entry, and since when a committed entry waits behind it.
    waiting: Option<(At, Instant)>,
}

impl Floor {
    pub(crate) fn committed(&self) -> At {
        self.marks.lock().committed
    }

    pub(crate) fn note_committed(&self, committed: At) {
        let mut marks = self.marks.lock();
        marks.committed = marks.committed.max(committed);
    }

    pub(crate) fn note_report(&self, report: LogReport) {
        self.note_committed(report.committed.unwrap_or_default());
        if self.probed.borrow().is_none() {
            let mut marks = self.marks.lock();
            marks.longest = marks.longest.max(report.last.unwrap_or_default());
        }
    }

    pub(crate) fn end_first_probes(&self, now: Instant) {
        self.probed.send_replace(Some(now));
    }

    /// Waits for the end of the first probes.
    pub(crate) async fn first_probes(&self) {
        let mut probed = self.probed.subscribe();
        // They never end at a replica that is shut down meanwhile.
        let _ = tokio::time::timeout(2 * START_PROBES, probed.wait_for(Option::is_some)).await;
    }

    /// Whether a candidate whose log ends at `last` may get this member's vote.
    pub(crate) fn admits(&self, last: At, now: Instant) -> bool {
        let Some(probed) = *self.probed.borrow() else {
            return false;
        };
        let marks = self.marks.lock();
        last >= marks.committed && (last >= marks.longest || now >= probed + LONGEST_LOG_KEPT)
    }

    pub(crate) fn note_applied(&self, applied: At, now: Instant) {
        let mut marks = self.marks.lock();
        let unchanged = marks.waiting.filter(|(before, _)| *before == applied);
        marks.waiting = (applied < marks.committed).then_some(unchanged.unwrap_or((applied, now)));
    }

    /// The last committed entry, if this member lacks it and has applied nothing for [`STALL`].
    pub(crate) fn stalled(&self, applied: At, now: Instant) -> Option<At> {
        let marks = self.marks.lock();
        let (before, since) = marks.waiting?;
        (before == applied && now >= since + STALL).then_some(marks.committed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(term: u64, index: u64) -> At {
        At { term, index }
    }

    #[test]
    fn committed_entries_bind_for_good_and_the_longest_log_only_after_a_start() {
        let (floor, now) = (Floor::default(), Instant::now());
        let report = |last| LogReport {
            committed: Some(at(2, 10)),
            last: Some(last),
            ..LogReport::default()
        };
        floor.note_report(report(at(2, 12)));
        floor.note_report(LogReport::default());
        assert!(!floor.admits(at(2, 12), now), "others may still answer");
        floor.end_first_probes(now);
        floor.note_report(report(at(2, 99)));
        assert!(floor.admits(at(2, 12), now));
        assert!(!floor.admits(at(2, 11), now));
        let later = now + LONGEST_LOG_KEPT;
        assert!(floor.admits(at(2, 10), later));
        assert!(!floor.admits(at(2, 9), later));
        assert!(!floor.admits(at(1, 50), later));
    }

    #[test]
    fn a_member_is_stalled_only_while_it_lags_and_applies_nothing() {
        let (floor, start) = (Floor::default(), Instant::now());
        let stalled = |index, periods: u32| {
            let now = start + STALL * periods;
            floor.note_applied(at(1, index), now);
            floor.stalled(at(1, index), now)
        };
        floor.note_committed(at(1, 5));
        assert_eq!([stalled(5, 0), stalled(5, 1)], [None; 2], "idle");
        floor.note_committed(at(1, 9));
        assert_eq!([stalled(5, 2), stalled(6, 3)], [None; 2], "slow");
        assert_eq!(stalled(6, 4), Some(at(1, 9)));
        assert_eq!(stalled(7, 5), None);
    }
}
