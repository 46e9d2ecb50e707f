//! Which backups and copies stay. Pure.
//!
//! As in restic, a rule counts days, weeks or months that have a backup. So time in which backups
//! fail, or a clock that jumps, removes nothing.

use crate::records::Entry;
use jiff::{Timestamp, civil::Date, tz::TimeZone};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How many backups stay: the newest ones, and the newest of each day, week and month in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Retention {
    pub(crate) last: u32,
    pub(crate) daily: u32,
    pub(crate) weekly: u32,
    pub(crate) monthly: u32,
}

/// Names the day, week or month of a date.
type Period = fn(Date) -> (i16, i16);

impl Retention {
    pub(crate) const STANDARD: Self = Self {
        last: 8,
        daily: 7,
        weekly: 4,
        monthly: 6,
    };

    /// The ids that stay, of backups with their times, the oldest first. The newest always stays.
    pub(crate) fn kept<'a>(&self, backups: &[(&'a str, i64)]) -> BTreeSet<&'a str> {
        let newest = backups.iter().rev().take(self.last.max(1) as usize);
        let mut kept: BTreeSet<&str> = newest.map(|(id, _)| *id).collect();
        let rules: [(u32, Period); 3] = [
            (self.daily, |date| (date.year(), date.day_of_year())),
            (self.weekly, |date| {
                let date = date.iso_week_date();
                (date.year(), date.week().into())
            }),
            (self.monthly, |date| (date.year(), date.month().into())),
        ];
        for (count, period) in rules {
            let mut seen = BTreeSet::new();
            let firsts = backups.iter().rev().filter(|(_, time)| {
                let time = Timestamp::from_second(*time).unwrap_or_default();
                seen.insert(period(time.to_zoned(TimeZone::UTC).date()))
            });
            kept.extend(firsts.take(count as usize).map(|(id, _)| *id));
        }
        kept
    }
}

/// The entries of a claim that stay: that of each backup, and the copy before each that has none.
/// A claim that exists also keeps its last entry and its last copy, whatever became of their backups.
pub(crate) fn kept_entries(
    entries: &[Entry],
    backups: &BTreeSet<String>,
    claim_exists: bool,
) -> Vec<Entry> {
    let mut kept = Vec::new();
    let mut needs_copy = false;
    for (age, entry) in entries.iter().rev().enumerate() {
        let is_copy = entry.copy().is_some();
        if backups.contains(&entry.backup) || (claim_exists && age == 0) || (needs_copy && is_copy)
        {
            kept.push(entry.clone());
            needs_copy = !is_copy;
        }
    }
    kept.reverse();
    kept
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::records::{Outcome, VolumeCopy};
    use proptest::prelude::*;

    fn entries(copied: &[bool]) -> Vec<Entry> {
        let entry = |(number, is_copy): (usize, &bool)| Entry {
            backup: format!("{number:03}"),
            claim_uid: "u".into(),
            outcome: match is_copy {
                true => Outcome::Copied(VolumeCopy::default()),
                false => Outcome::Failed("no".into()),
            },
        };
        copied.iter().enumerate().map(entry).collect()
    }

    #[test]
    fn a_year_of_backups_is_thinned_to_recent_ones_days_weeks_and_months() {
        let start: Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        let mut present: Vec<(String, i64)> = Vec::new();
        for step in 0..365 * 4 {
            let time = start.as_second() + step * 6 * 3_600;
            let id = Timestamp::from_second(time).unwrap().strftime("%m-%d %H");
            present.push((id.to_string(), time));
            let all = present.clone();
            let all: Vec<_> = all.iter().map(|(id, time)| (id.as_str(), *time)).collect();
            let kept = Retention::STANDARD.kept(&all);
            present.retain(|(id, _)| kept.contains(id.as_str()));
        }
        let ids: Vec<&str> = present.iter().map(|(id, _)| id.as_str()).collect();
        assert_eq!(
            ids.join(", "),
            "07-31 18, 08-31 18, 09-30 18, 10-31 18, 11-30 18, 12-13 18, 12-20 18, 12-25 18, \
             12-26 18, 12-27 18, 12-28 18, 12-29 18, 12-30 00, 12-30 06, 12-30 12, 12-30 18, \
             12-31 00, 12-31 06, 12-31 12, 12-31 18"
        );
    }

    #[test]
    fn a_deleted_claim_keeps_nothing_after_its_last_backup() {
        let entries = entries(&[true, false, true]);
        assert_eq!(kept_entries(&entries, &BTreeSet::new(), false), []);
        let kept = kept_entries(&entries, &["001".to_owned()].into(), false);
        assert_eq!(kept, entries[..2]);
    }

    proptest! {
        #[test]
        fn failures_never_cost_a_claim_its_last_copy(runs: Vec<(bool, bool)>) {
            let all = entries(&runs.iter().map(|(copied, _)| *copied).collect::<Vec<_>>());
            let stay = all.iter().zip(&runs).filter(|(_, (_, stays))| *stays);
            let backups: BTreeSet<String> = stay.map(|(entry, _)| entry.backup.clone()).collect();
            let kept = kept_entries(&all, &backups, true);
            let copy_at = |entries: &[Entry], id: &str| {
                entries.iter().rfind(|it| it.backup.as_str() <= id && it.copy().is_some()).cloned()
            };
            for id in backups.iter().map(String::as_str).chain(["999"]) {
                prop_assert_eq!(copy_at(&kept, id), copy_at(&all, id));
            }
            prop_assert!(kept.len() <= 2 * backups.len() + 2);
        }
    }
}
