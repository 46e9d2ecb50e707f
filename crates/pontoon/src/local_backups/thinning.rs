//! Which backups on a server's disk are kept. It is pure.

use crate::limits::{LOCAL_BACKUP_BYTES, LOCAL_BACKUP_CLUSTERS, LOCAL_BACKUP_PERIODS};
use std::collections::BTreeSet;

/// What counts of a backup.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub cluster: &'a str,
    /// Seconds since 1970.
    pub time: i64,
    pub bytes: u64,
}

/// The places of the backups to keep, the most valuable first. `all` begins with the newest, which
/// is always kept.
///
/// Only hours, days and weeks that have a backup count. So nothing expires because the cluster was
/// idle or the clock jumped.
pub(super) fn kept(all: &[Candidate<'_>]) -> Vec<usize> {
    let mut kept = last_of_each(all, LOCAL_BACKUP_CLUSTERS, |it| it.cluster);
    let by_time: BTreeSet<usize> = LOCAL_BACKUP_PERIODS
        .into_iter()
        .flat_map(|(seconds, count)| last_of_each(all, count, |it| it.time.div_euclid(seconds)))
        .filter(|at| !kept.contains(at))
        .collect();
    kept.extend(by_time);
    let mut total = 0;
    kept.retain(|at| {
        let fits = *at == 0 || total + all[*at].bytes <= LOCAL_BACKUP_BYTES;
        total += if fits { all[*at].bytes } else { 0 };
        fits
    });
    kept
}

/// The newest backup of each of the `count` newest groups.
fn last_of_each<'a, G: Ord>(
    all: &[Candidate<'a>],
    count: usize,
    group: impl Fn(&Candidate<'a>) -> G,
) -> Vec<usize> {
    let mut seen = BTreeSet::new();
    let first = (0..all.len()).filter(|at| seen.insert(group(&all[*at])));
    first.take(count).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600;

    /// What is left after a backup at each of these hours.
    fn after(
        backups: impl Iterator<Item = (&'static str, i64)>,
        bytes: u64,
    ) -> Vec<(&'static str, i64)> {
        let mut all = Vec::new();
        for (cluster, hour) in backups {
            let time = hour * HOUR;
            all.insert(
                0,
                Candidate {
                    cluster,
                    time,
                    bytes,
                },
            );
            let kept: BTreeSet<usize> = kept(&all).into_iter().collect();
            all = kept.into_iter().map(|at| all[at]).collect();
        }
        all.iter().map(|it| (it.cluster, it.time / HOUR)).collect()
    }

    #[test]
    fn a_year_of_hours_leaves_a_day_of_hours_a_week_of_days_and_four_weeks() {
        let last = 52 * 168 - 1;
        let left = after((0..=last).map(|hour| ("a", hour)), 1);
        let ages: Vec<i64> = left.iter().map(|(_, hour)| last - hour).collect();
        let older = [24, 48, 72, 96, 120, 144, 168, 336, 504];
        assert_eq!(ages, (0..24).chain(older).collect::<Vec<_>>());
    }

    #[test]
    fn the_last_backup_of_an_earlier_cluster_outlives_those_of_the_next() {
        let backups = [("real", 0)]
            .into_iter()
            .chain((0..2_000).map(|hour| ("empty", hour)));
        assert!(after(backups, LOCAL_BACKUP_BYTES / 2).contains(&("real", 0)));
    }

    #[test]
    fn the_size_is_bounded_and_the_newest_stays() {
        let hours = || (0..50).map(|hour| ("a", hour));
        assert_eq!(after(hours(), LOCAL_BACKUP_BYTES / 3).len(), 3);
        assert_eq!(after(hours(), 2 * LOCAL_BACKUP_BYTES), [("a", 49)]);
    }
}
