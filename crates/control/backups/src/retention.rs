//! Which backups and copies stay. Pure.
//!
//! As in restic, a rule counts days, weeks or months that have a backup. So time in which backups
//! fail, or a clock that jumps, removes nothing.

use crate::limits::KEPT_FOLLOW_UPS;
use crate::records::{Backup, Entry, Series};
use jiff::{Timestamp, civil::Date, tz::TimeZone};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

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

    /// The same where a round counts as one backup. It keeps its first and its last. One between
    /// them goes if it was incomplete and `is_within(it, last)`.
    pub(crate) fn kept_of_rounds<'a>(
        &self,
        backups: &[(&'a str, &'a Backup)],
        is_within: impl Fn(&str, &str) -> bool,
    ) -> BTreeSet<&'a str> {
        let mut rounds = BTreeMap::<&str, Vec<(&str, &Backup)>>::new();
        for &(id, backup) in backups {
            let round = match backup.completes.as_str() {
                "" => id,
                first => first,
            };
            rounds.entry(round).or_default().push((id, backup));
        }
        let times: Vec<_> = rounds
            .iter()
            .map(|(id, all)| (*id, all[0].1.time))
            .collect();
        let mut kept = BTreeSet::new();
        for round in self.kept(&times) {
            kept.insert(rounds[round][0].0);
            if let [_, between @ .., (last, _)] = &rounds[round][..] {
                let needed = between
                    .iter()
                    .filter(|(id, it)| it.pending == 0 || !is_within(id, last));
                kept.extend(needed.take(KEPT_FOLLOW_UPS).map(|(id, _)| *id));
                kept.insert(*last);
            }
        }
        kept
    }
}

/// The entries of a series that stay: that of each backup that `stays`, and before each of these
/// the same PVC's newest copy and newest crash-consistent copy. A claim that exists also keeps
/// its last entry, its last result and the start of its wait, whatever became of their backups.
pub(crate) fn kept_entries(
    series: &Series,
    stays: impl Fn(&str) -> bool,
    claim_exists: bool,
) -> Vec<Entry> {
    let last = series.entries.last().filter(|_| claim_exists);
    let result = last.and_then(|it| series.last_result(&it.claim_uid));
    let pending = last.and_then(|it| series.pending_since(&it.claim_uid));
    // It is that of an earlier PVC until the present one has a good copy.
    let good = series.entries.iter().rfind(|it| {
        claim_exists && it.is_result() && it.copy().is_some() && !it.outcome.is_failure()
    });
    let (mut need_copy, mut need_consistent) = (BTreeSet::new(), BTreeSet::new());
    let mut kept = Vec::new();
    for entry in series.entries.iter().rev() {
        let uid = entry.claim_uid.as_str();
        let mut is_kept =
            stays(&entry.backup) || [last, result, pending, good].contains(&Some(entry));
        if is_kept {
            need_copy.insert(uid);
            need_consistent.insert(uid);
        }
        if entry.is_result() && entry.copy().is_some() {
            is_kept |= need_copy.remove(uid);
            is_kept |= !entry.outcome.is_failure() && need_consistent.remove(uid);
        }
        if is_kept {
            kept.push(entry.clone());
        }
    }
    kept.reverse();
    kept
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::records::{Origin, Outcome, VolumeCopy};
    use proptest::prelude::*;

    /// Of each entry: its uid, and 0 for a good copy, 1 for an inconsistent one, 2 for a failure.
    fn series(attempts: impl IntoIterator<Item = (u8, usize)>) -> Series {
        let entry = |(number, (uid, kind)): (usize, (u8, usize))| Entry {
            backup: format!("{number:03}"),
            claim_uid: uid.to_string(),
            outcome: match kind {
                2 => Outcome::Failed("no".into()),
                _ => Outcome::Copied(VolumeCopy {
                    not_at_one_moment: "torn".repeat(kind),
                    ..VolumeCopy::default()
                }),
            },
            origin: Origin::Own,
        };
        Series {
            entries: attempts.into_iter().enumerate().map(entry).collect(),
            ..Series::default()
        }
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
        let series = series([(0, 0), (0, 2), (0, 0)]);
        assert_eq!(kept_entries(&series, |_| false, false), []);
        let kept = kept_entries(&series, |id| id == "001", false);
        assert_eq!(kept, series.entries[..2]);
    }

    #[test]
    fn a_round_whose_backups_have_expired_still_waits_for_a_copy_that_began_in_it() {
        let mut series = series([(0, 2), (0, 2), (0, 0)]);
        series.entries[0].origin = Origin::Pending;
        series.entries[1].origin = Origin::Pending;
        series.entries[2].origin = Origin::Late("000".into());
        series.entries = kept_entries(&series, |id| id == "002", true);
        assert!(!series.is_awaited("0", "000"));
        assert!(series.is_awaited("0", "001"));
    }

    #[test]
    fn follow_ups_push_no_backup_out_and_go_when_the_last_has_their_copies() {
        let first = Backup::default();
        let follow_up = Backup {
            completes: "2".into(),
            pending: 1,
            ..Backup::default()
        };
        let all = [
            ["0", "1", "2"].map(|id| (id, &first)),
            ["3", "4", "5"].map(|id| (id, &follow_up)),
        ];
        let keep = Retention {
            last: 2,
            ..Retention::STANDARD
        };
        let kept = keep.kept_of_rounds(&all.concat(), |id, _| id == "3");
        assert_eq!(Vec::from_iter(kept), ["1", "2", "4", "5"]);
    }

    proptest! {
        #[test]
        fn each_backup_keeps_the_copies_that_its_restore_takes(
            runs in prop::collection::vec(((0..2_u8, 0..3_usize), any::<bool>()), 0..30),
        ) {
            let all = series(runs.iter().map(|it| it.0));
            let stays = |id: &str| runs[id.parse::<usize>().unwrap()].1;
            let kept = kept_entries(&all, stays, true);
            let listed = all.entries.iter().filter(|it| stays(&it.backup));
            prop_assert!(kept.len() <= 3 * listed.clone().count() + 4);
            for Entry { backup, claim_uid, .. } in listed.chain(all.entries.last()) {
                let [before, after] = [&all.entries, &kept].map(|entries| Series {
                    entries: entries.iter().filter(|it| it.backup <= *backup).cloned().collect(),
                    ..Series::default()
                });
                prop_assert_eq!(before.newest_copy(claim_uid), after.newest_copy(claim_uid));
                prop_assert_eq!(
                    before.newest_copy_of_any_kind(claim_uid),
                    after.newest_copy_of_any_kind(claim_uid)
                );
            }
        }
    }
}
