//! Notices that a leader commits nothing, although its heartbeats are answered.

use crate::consensus::Consensus;
use crate::limits::STALL;
use crate::{membership, metrics};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The last entry that a leader has applied, and since when another waits behind it.
#[derive(Debug, Default)]
pub(crate) struct Backlog(Mutex<Option<(u64, Instant)>>);

impl Backlog {
    /// `last` is the end of the log, if this member leads.
    fn note(&self, applied: u64, last: Option<u64>, now: Instant) {
        let mut waiting = self.0.lock();
        let unchanged = waiting.filter(|(before, _)| *before == applied);
        let is_behind = last.is_some_and(|last| applied < last);
        *waiting = is_behind.then_some(unchanged.unwrap_or((applied, now)));
    }

    /// How long the entry after `applied` has waited.
    fn age(&self, applied: u64, now: Instant) -> Duration {
        let waiting = self.0.lock().filter(|(before, _)| *before == applied);
        waiting.map_or(Duration::ZERO, |(_, since)| now - since)
    }
}

impl Consensus {
    /// Looks whether entries wait, and sets the metric.
    pub(crate) fn note_backlog(&self) {
        let (seen, now) = (self.inspect(), Instant::now());
        let applied = self.last_applied().index;
        self.backlog
            .note(applied, seen.last_log.filter(|_| seen.leads), now);
        let age = self.backlog.age(applied, now);
        ::metrics::gauge!(metrics::COMMIT_WAIT_SECONDS).set(age.as_secs_f64());
    }
}

/// What to tell an administrator if this replica leads, and an entry has waited for long.
#[must_use]
pub fn commit_fault(replica: &Consensus) -> Option<String> {
    let applied = replica.last_applied().index;
    let age = replica.backlog.age(applied, Instant::now());
    if age < STALL || replica.no_majority().is_some() {
        return None;
    }
    let members = membership::progress(&replica.raft)?;
    let lacking = members
        .iter()
        .filter(|it| it.voter && it.matched <= applied);
    let slow: Vec<String> = lacking.map(|it| format!("member {}", it.id)).collect();
    let voters = members.iter().filter(|it| it.voter).count();
    let cause = if voters - slow.len() > voters / 2 {
        "its own disk. Check that disk, or run `pontoon cluster transfer`".to_owned()
    } else {
        format!(
            "{}. A large write may still be on its way. If not, check their network and their disks",
            slow.join(" and ")
        )
    };
    Some(format!(
        "it leads, and no write has been committed for {} s: log entry {} waits for {cause}",
        age.as_secs(),
        applied + 1
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_entry_that_waits_at_a_leader_grows_old() {
        let (backlog, start) = (Backlog::default(), Instant::now());
        let looks = [
            ("idle", 5, Some(5), 0),
            ("still idle", 5, Some(5), 0),
            ("a write", 5, Some(6), 0),
            ("it waits", 5, Some(6), 1),
            ("more wait", 5, Some(9), 2),
            ("one is applied", 6, Some(9), 0),
            ("another leads", 6, None, 0),
        ];
        for (period, (what, applied, last, periods)) in (0_u32..).zip(looks) {
            let now = start + STALL * period;
            backlog.note(applied, last, now);
            assert_eq!(backlog.age(applied, now), STALL * periods, "{what}");
        }
    }
}
