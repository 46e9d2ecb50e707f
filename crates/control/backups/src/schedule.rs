//! What the leader does next, and when. Pure.

use crate::limits::{RETRY_SECONDS, UPKEEP_SECONDS};
use crate::records::State;
use jiff::{Timestamp, civil::DateTime, tz::TimeZone};

/// How an id is written: the time in UTC.
const ID: &str = "%Y%m%d-%H%M%S";

/// After a failure, retention may wait long for the target. A backup goes first then.
pub(crate) fn is_thinning_due(state: &State) -> bool {
    let task = &state.backup;
    let has_failed = task.last.as_ref().is_some_and(|it| !it.error.is_empty());
    let gives_way = has_failed && (task.running.is_some() || task.requested > task.served);
    state.must_thin && !gives_way && !state.is_checking_objects()
}

/// A follow-up that still waits for volumes holds up no round.
pub(crate) fn is_round_due(state: &State, every_seconds: u64, now: i64) -> bool {
    let (task, every) = (
        &state.backup,
        i64::try_from(every_seconds).unwrap_or(i64::MAX),
    );
    let serves = match &task.running {
        Some(run) if run.completes.is_empty() || run.is_sealed => return false,
        Some(run) => run.serves,
        None => task.served,
    };
    task.requested > serves
        || task.last.as_ref().is_none_or(|last| {
            let period = match last.error.is_empty() || last.is_cancelled {
                true => every,
                false => every.min(RETRY_SECONDS),
            };
            has_passed(last.started, period, now)
        })
}

/// `since` is when the target was named.
pub(crate) fn is_prune_due(state: &State, since: i64, now: i64) -> bool {
    let last = if state.pruned == 0 {
        since
    } else {
        state.pruned
    };
    has_passed(last, UPKEEP_SECONDS, now)
}

/// A time that is a whole period ahead came from a wrong clock, and holds nothing up.
pub(crate) fn has_passed(then: i64, period: i64, now: i64) -> bool {
    now.abs_diff(then) >= period.unsigned_abs()
}

/// When the backup with this id began.
pub(crate) fn time_of(id: &str) -> Option<i64> {
    let time = DateTime::strptime(ID, id).and_then(|time| time.to_zoned(TimeZone::UTC));
    Some(time.ok()?.timestamp().as_second())
}

/// The id of a backup that begins at `now`. It sorts after `newest`, also if the clock went back.
pub(crate) fn id_after(newest: &str, now: i64) -> String {
    let earliest = time_of(newest).map_or(now, |time| time + 1);
    let time = Timestamp::from_second(now.max(earliest)).unwrap_or_default();
    time.strftime(ID).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Run;

    const START: i64 = 1_800_000_000;

    fn after_backup(error: &str) -> State {
        let mut state = State::default();
        state.backup.last = Some(Run {
            started: START,
            error: error.into(),
            ..Run::default()
        });
        state
    }

    #[test]
    fn backups_come_at_once_then_each_period_and_sooner_after_a_failure() {
        let is_due = |state: &State, seconds| is_round_due(state, 3_600, START + seconds);
        assert!(is_due(&State::default(), 0));
        assert!(!is_due(&after_backup(""), 3_599));
        assert!(is_due(&after_backup(""), 3_600));
        assert!(!is_due(&after_backup("full"), 599));
        assert!(is_due(&after_backup("full"), 600));
        assert!(!is_due(&after_backup(""), -5));
        assert!(is_due(&after_backup(""), -7_200), "a wrong clock");
    }

    #[test]
    fn ids_rise_whatever_the_clock_does() {
        let first = id_after("", START);
        assert_eq!(first, "20270115-080000");
        assert_eq!(id_after(&first, START - 500), "20270115-080001");
        assert_eq!(id_after(&first, START + 60), "20270115-080100");
    }
}
