//! What the leader does next, and when. Pure.

use crate::limits::{RETRY_SECONDS, UPKEEP_SECONDS};
use crate::records::State;
use jiff::{Timestamp, civil::DateTime, tz::TimeZone};

/// How an id is written: the time in UTC.
const ID: &str = "%Y%m%d-%H%M%S";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    Backup,
    Thin,
    /// One repository of a check. So a long check delays no backup.
    Check,
    Nothing,
}

/// `since` is when the target was named.
pub(crate) fn next(state: &State, every_seconds: u64, since: i64, now: i64) -> Next {
    let every = i64::try_from(every_seconds).unwrap_or(i64::MAX);
    let is_due = state.backup.last.as_ref().is_none_or(|last| {
        let period = match last.error.as_str() {
            "" => every,
            _ => every.min(RETRY_SECONDS),
        };
        has_passed(last.started, period, now)
    });
    let (backup, check) = (&state.backup, &state.check);
    let is_checking = check.running.is_some() || check.requested > check.served;
    // Backups that take longer than their period must leave a turn to checks.
    let has_waited = check.running.as_ref().is_some_and(|run| {
        (backup.last.as_ref()).is_some_and(|last| last.started > run.started + UPKEEP_SECONDS)
    });
    if backup.running.is_some() {
        Next::Backup
    } else if state.must_thin {
        Next::Thin
    } else if backup.requested > backup.served {
        Next::Backup
    } else if check.running.is_none() && (is_checking || is_prune_due(state, since, now)) {
        Next::Check
    } else if is_due && !has_waited {
        Next::Backup
    } else if is_checking {
        Next::Check
    } else {
        Next::Nothing
    }
}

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

/// The id of a backup that begins at `now`. It sorts after `newest`, also if the clock went back.
pub(crate) fn id_after(newest: &str, now: i64) -> String {
    let newest = DateTime::strptime(ID, newest).and_then(|time| time.to_zoned(TimeZone::UTC));
    let earliest = newest.map_or(now, |time| time.timestamp().as_second() + 1);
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
        let at = |state: &State, seconds| next(state, 3_600, START, START + seconds);
        assert_eq!(at(&State::default(), 0), Next::Backup);
        assert_eq!(at(&after_backup(""), 3_599), Next::Nothing);
        assert_eq!(at(&after_backup(""), 3_600), Next::Backup);
        assert_eq!(at(&after_backup("full"), 599), Next::Nothing);
        assert_eq!(at(&after_backup("full"), 600), Next::Backup);
        assert_eq!(at(&after_backup(""), -5), Next::Nothing);
        assert_eq!(at(&after_backup(""), -7_200), Next::Backup, "a wrong clock");
    }

    #[test]
    fn a_check_gives_way_to_backups_for_a_day_at_most() {
        let mut state = after_backup("");
        let check = |started| Run {
            started,
            ..Run::default()
        };
        state.check.running = Some(check(START));
        assert_eq!(next(&state, 60, START, START + 1), Next::Check);
        assert_eq!(next(&state, 60, START, START + 60), Next::Backup);
        state.check.running = Some(check(START - UPKEEP_SECONDS - 1));
        assert_eq!(next(&state, 60, START, START + 60), Next::Check);
    }

    #[test]
    fn ids_rise_whatever_the_clock_does() {
        let first = id_after("", START);
        assert_eq!(first, "20270115-080000");
        assert_eq!(id_after(&first, START - 500), "20270115-080001");
        assert_eq!(id_after(&first, START + 60), "20270115-080100");
    }
}
