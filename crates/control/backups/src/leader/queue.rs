//! Which volumes a backup has yet to copy, and in which order. Pure.

use crate::claims::{self, Subject};
use crate::groups;
use crate::records::{self, Job, Outcome, Run, Series};
use pontoon_state::View;
use pontoon_state::records::Record as _;
use std::collections::{BTreeMap, BTreeSet};

/// Volumes that get their jobs together.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) node: String,
    pub(super) namespace: String,
    pub(super) members: Vec<Subject>,
}

/// What is left of one look at all subjects. It can be made again from the records at any time.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// The next one first.
    pub(super) waiting: Vec<Group>,
    /// Subjects whose outcome needs no job.
    pub(super) settled: Vec<(Subject, Outcome)>,
    pub(super) total: u64,
    pub(super) has_retry: bool,
}

/// What the series of a group's members say.
#[derive(Default)]
struct History {
    lacks_result: bool,
    is_retry_due: bool,
    has_entry: bool,
    /// The round of the last attempt, and the size of the last copies.
    as_of: String,
    bytes: u64,
}

impl History {
    fn of(view: &View, members: &[Subject], run: &Run, now: i64) -> Self {
        let mut history = Self::default();
        for Subject { path, uid, .. } in members {
            let series: Series = records::get(view, path).unwrap_or_default();
            history.lacks_result |= series.result_since(uid, run.round()).is_none();
            history.is_retry_due |= series.is_retry_due(uid, now);
            history.has_entry |= series.entry(&run.id).is_some();
            if let Some(last) = series.last_result(uid) {
                history.as_of = last.as_of().to_owned();
            }
            let bytes = series.newest_copy(uid).map_or(0, |(_, copy)| copy.bytes);
            history.bytes = history.bytes.saturating_add(bytes);
        }
        history
    }
}

impl Queue {
    pub(super) fn of(view: &View, run: &Run, is_up: impl Fn(&str) -> bool, now: i64) -> Self {
        let jobs = Job::all(view).filter(|(_, job)| job.fill.is_none());
        let busy: BTreeSet<String> = jobs.map(|(_, job)| job.series).collect();
        let (mut queue, mut waiting) = (Self::default(), Vec::new());
        let mut turns = BTreeMap::<String, usize>::new();
        for members in groups::all(view) {
            if !crate::images::is_image(&members[0].path) {
                queue.total += members.len() as u64;
            }
            let history = History::of(view, &members, run, now);
            // A second result in one backup would replace the first before any archive has it.
            let is_blocked = (history.has_entry && run.has_news)
                || members.iter().any(|it| busy.contains(&it.path));
            if members.iter().any(|it| it.place.is_err()) {
                if history.lacks_result && !is_blocked {
                    queue.settle(members);
                }
                continue;
            }
            let group = Group {
                node: members[0].node().unwrap_or_default().to_owned(),
                namespace: claims::split(&members[0].path).0.to_owned(),
                members,
            };
            let is_retry = history.is_retry_due && is_up(&group.node);
            if !is_blocked && (history.lacks_result || is_retry) {
                queue.has_retry |= is_retry;
                waiting.push(((history.as_of, history.bytes), group));
            } else {
                *turns.entry(group.namespace).or_default() += 1;
            }
        }
        // Namespaces take turns. Within one, the longest wait comes first, then the smallest size.
        waiting.sort_by(|a, b| a.0.cmp(&b.0));
        let mut by_turn = BTreeMap::<usize, Vec<Group>>::new();
        for (_, group) in waiting {
            let turn = turns.entry(group.namespace.clone()).or_default();
            by_turn.entry(*turn).or_default().push(group);
            *turn += 1;
        }
        queue.waiting = by_turn.into_values().flatten().collect();
        queue
    }

    /// For a group with a member that cannot be copied. One that is not covered stands alone.
    fn settle(&mut self, members: Vec<Subject>) {
        let paths: Vec<&str> = members.iter().map(|it| &*it.path).collect();
        let errors = members.iter().map(|it| match &it.place {
            Err(Outcome::Failed(why)) => Some(why.clone()),
            _ => None,
        });
        let outcomes = groups::failed(&paths, &Vec::from_iter(errors))
            .unwrap_or_else(|| Vec::from_iter(members[0].place.clone().err()));
        self.settled.extend(members.into_iter().zip(outcomes));
    }

    pub(super) fn fail(&mut self, group: Group, error: &str) {
        let members = group.members.into_iter();
        (self.settled).extend(members.map(|it| (it, Outcome::Failed(error.to_owned()))));
    }
}
