//! Shares the open alerts and the messages among namespaces. The cluster's own come first.

use super::{Key, describe};
use crate::limits::{
    ALERT_SUMMARIES_COUNT, CLUSTER_ALERTS_COUNT, FREE_PER_ALERT_COUNT, NAMESPACE_ALERTS_COUNT,
    OPEN_ALERTS_COUNT,
};
use crate::{Subject, survey::Survey, verdict::Verdict, wording::State};
use pontoon_types::internal::suggest;
use std::collections::{BTreeMap, BTreeSet};

const SUMMARY_KIND: &str = "AlertSummary";

/// How many alerts are open, without summaries.
pub(super) struct Shares {
    by_namespace: BTreeMap<String, usize>,
    /// A record of an earlier release may have more than a share. That costs the others nothing.
    of_namespaces: usize,
}

impl Shares {
    pub(super) fn of(open: &BTreeSet<Key>) -> Self {
        let mut by_namespace = BTreeMap::<String, usize>::new();
        for key in open.iter().filter(|it| it.kind != SUMMARY_KIND) {
            *by_namespace.entry(key.namespace.clone()).or_default() += 1;
        }
        let namespaces = by_namespace.iter().filter(|it| !it.0.is_empty());
        let of_namespaces = namespaces.map(|it| NAMESPACE_ALERTS_COUNT.min(*it.1)).sum();
        Self {
            by_namespace,
            of_namespaces,
        }
    }

    /// Counts a new alert, unless its share is used up.
    pub(super) fn admit(&mut self, key: &Key) -> bool {
        if key.kind == SUMMARY_KIND {
            return true;
        }
        let own = self.by_namespace.entry(key.namespace.clone()).or_default();
        let fits = if key.namespace.is_empty() {
            *own < CLUSTER_ALERTS_COUNT
        } else {
            *own < NAMESPACE_ALERTS_COUNT
                && self.of_namespaces + *own * FREE_PER_ALERT_COUNT < OPEN_ALERTS_COUNT
        };
        *own += usize::from(fits);
        self.of_namespaces += usize::from(fits && !key.namespace.is_empty());
        fits
    }

    /// Namespaces take turns, the one with the fewest open alerts first. Each keeps its own order.
    pub(super) fn sort<T>(&self, all: Vec<(Key, T)>) -> Vec<(Key, T)> {
        let mut turns = BTreeMap::<String, usize>::new();
        let mut ranked = Vec::from_iter(all.into_iter().map(|item| {
            let namespace = &item.0.namespace;
            let turn = turns.entry(namespace.clone()).or_default();
            *turn += 1;
            (
                (
                    !namespace.is_empty(),
                    *turn,
                    self.by_namespace.get(namespace).copied(),
                ),
                item,
            )
        }));
        ranked.sort_by_key(|it| it.0);
        ranked.into_iter().map(|it| it.1).collect()
    }
}

/// The order in which to send `waiting` to a receiver that has the alerts in `sent`.
pub fn alerts_in_turns<T>(sent: &BTreeSet<Key>, waiting: Vec<(Key, T)>) -> Vec<(Key, T)> {
    Shares::of(sent).sort(waiting)
}

/// Adds a cause for each namespace with faults that get no alert of their own.
pub fn summarize_alerts(survey: &mut Survey, open: &BTreeSet<Key>) {
    let faults = survey.causes.iter().map(|it| describe(&it.0));
    let new = BTreeSet::from_iter(faults.filter(|(key, raises)| *raises && !open.contains(key)));
    let summaries = open.iter().filter(|it| it.kind == SUMMARY_KIND);
    let mut summarized = BTreeSet::from_iter(summaries.map(|it| it.namespace.clone()));
    let (mut shares, mut left_out) = (Shares::of(open), BTreeMap::<String, usize>::new());
    for (key, _) in shares.sort(Vec::from_iter(new)) {
        if shares.admit(&key) {
            continue;
        }
        if summarized.len() < ALERT_SUMMARIES_COUNT {
            summarized.insert(key.namespace.clone());
        }
        let scope = summarized.get(&key.namespace).cloned().unwrap_or_default();
        *left_out.entry(scope).or_default() += 1;
    }
    let causes = left_out.into_iter().map(|(namespace, faults)| {
        let why = match namespace.as_str() {
            "" => suggest!("pontoon why"),
            namespace => suggest!("pontoon why -n {}", namespace),
        };
        let verdict = Verdict::unhealthy(State::alerts_left_out(faults)).next(why);
        (
            verdict.about(Subject::new(SUMMARY_KIND, &namespace, "more")),
            Vec::new(),
        )
    });
    survey.causes = causes.chain(std::mem::take(&mut survey.causes)).collect();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::{
        tests::survey,
        tracker::{AlertTracker, AlertUpdate, OpenAlert},
    };
    use jiff::Timestamp;
    use std::time::Duration;

    fn flood(namespace: &str, count: usize) -> Vec<String> {
        (0..count)
            .map(|n| format!("Service {namespace}/s{n}"))
            .collect()
    }

    fn due(faults: &[String], open: &BTreeSet<Key>) -> Vec<Key> {
        let mut survey = survey(&Vec::from_iter(faults.iter().map(String::as_str)));
        summarize_alerts(&mut survey, open);
        let open = open
            .iter()
            .map(|it| (it.clone(), OpenAlert::default()))
            .collect();
        let mut due =
            AlertTracker::default().observe(&survey, &open, Duration::ZERO, Timestamp::UNIX_EPOCH);
        due.retain(|it| !matches!(it.1, AlertUpdate::Firing { is_news: false, .. }));
        due.into_iter().map(|it| it.0).collect()
    }

    #[test]
    fn a_flood_takes_neither_the_places_nor_the_first_messages() {
        let mut faults = flood("a", 1_100);
        faults.extend(["Service z/web", "Node /one"].map(str::to_owned));
        let key = |n: usize| Key::of(&Subject::new("Service", "a", &format!("s{n}")), &None);
        for (open, more) in [(1, NAMESPACE_ALERTS_COUNT - 1), (OPEN_ALERTS_COUNT, 0)] {
            let due = due(&faults, &(0..open).map(key).collect());
            let names = Vec::from_iter(due.iter().map(|it| it.name.as_str()));
            assert_eq!(names[..3], ["one", "web", "more"]);
            assert_eq!(names.len(), 3 + more);
        }
    }

    #[test]
    fn many_floods_leave_a_bounded_record_that_comes_to_rest() {
        let faults = Vec::from_iter((0..300).flat_map(|n| flood(&format!("n{n}"), 6)));
        let open = BTreeSet::from_iter(due(&faults, &BTreeSet::new()));
        assert!(open.len() <= OPEN_ALERTS_COUNT + ALERT_SUMMARIES_COUNT + 1);
        assert_eq!(Shares::of(&open).by_namespace.len(), 300);
        assert!(open.iter().any(|it| it.namespace.is_empty()));
        assert!(due(&faults, &open).is_empty());
    }
}
