//! Flow control between the loop and the nodes (ADR 38).
//!
//! The loop makes pods faster than nodes can report them. Without a limit, all workloads of a flood
//! would start together and be ready last, and each would have its counts written many times. So new
//! workloads wait while too many pods are unreported. Namespaces take turns.
//!
//! It counts pods and does not know them: any report of a pending pod makes room, and so does time.

use crate::limits::{WINDOW_PODS, WINDOW_SHARE_PODS, WINDOW_TIMEOUT};
use crate::queue::Work;
use pontoon_objects::summaries::{Phase, PodSummary};
use pontoon_state::{Change, View};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// It has no clock.
#[derive(Debug, Default)]
pub(crate) struct Window {
    /// When workloads were let in, and their unreported pods. The oldest is first.
    admitted: VecDeque<(Duration, usize)>,
    unreported: usize,
    /// The keys that wait in each namespace, with their pods.
    waiting: BTreeMap<Arc<str>, VecDeque<(Work, usize)>>,
    turns: VecDeque<Arc<str>>,
    /// Keys that wait until no workload does.
    idle: BTreeSet<Work>,
}

impl Window {
    /// Whether any workload waits.
    pub(crate) fn is_backlogged(&self) -> bool {
        !self.turns.is_empty()
    }

    /// Whether a new workload may start at once. Otherwise [`Window::next`] returns it later.
    pub(crate) fn admits(&mut self, work: &Work, pods: usize, now: Duration) -> bool {
        if !self.is_backlogged() && self.has_room(now) {
            self.count(pods, now);
            return true;
        }
        let waiting = self.waiting.entry(work.1.namespace.clone()).or_default();
        if waiting.is_empty() {
            self.turns.push_back(work.1.namespace.clone());
        }
        waiting.push_back((work.clone(), pods));
        false
    }

    /// A workload that has waited, and may start.
    pub(crate) fn next(&mut self, now: Duration) -> Option<Work> {
        let namespace = self.has_room(now).then(|| self.turns.pop_front())??;
        let waiting = self.waiting.get_mut(&namespace)?;
        let (work, pods) = waiting.pop_front()?;
        if waiting.is_empty() {
            self.waiting.remove(&namespace);
        } else {
            self.turns.push_back(namespace);
        }
        self.count(pods, now);
        Some(work)
    }

    /// When a waiting workload gets room at the latest.
    pub(crate) fn due(&self) -> Option<Duration> {
        let oldest = self
            .admitted
            .front()
            .filter(|_| self.unreported >= WINDOW_PODS);
        (self.is_backlogged()).then(|| oldest.map_or(Duration::ZERO, |it| it.0 + WINDOW_TIMEOUT))
    }

    /// Notes whether a key is to be woken when no workload waits.
    pub(crate) fn set_idle(&mut self, work: &Work, is_idle: bool) {
        match is_idle {
            true => self.idle.insert(work.clone()),
            false => self.idle.remove(work),
        };
    }

    /// The idle keys, once no workload waits.
    pub(crate) fn take_idle(&mut self) -> BTreeSet<Work> {
        match self.is_backlogged() {
            true => BTreeSet::new(),
            false => std::mem::take(&mut self.idle),
        }
    }

    pub(crate) fn observe(&mut self, change: &Change, view: &View) {
        if self.unreported > 0
            && let Some(pod) = change.before.as_ref().filter(|it| it.meta.node.is_some())
            && (view.summary::<PodSummary>(pod)).is_ok_and(|it| it.phase == Phase::Pending)
        {
            self.reported();
        }
    }

    fn reported(&mut self) {
        if let Some((_, pods)) = self.admitted.front_mut() {
            *pods -= 1;
            self.unreported -= 1;
            self.admitted.pop_front_if(|(_, pods)| *pods == 0);
        }
    }

    fn has_room(&mut self, now: Duration) -> bool {
        while let Some((_, pods)) = self
            .admitted
            .pop_front_if(|it| it.0 + WINDOW_TIMEOUT <= now)
        {
            self.unreported -= pods;
        }
        self.unreported < WINDOW_PODS
    }

    fn count(&mut self, pods: usize, now: Duration) {
        let pods = pods.clamp(1, WINDOW_SHARE_PODS);
        self.admitted.push_back((now, pods));
        self.unreported += pods;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_state::Key;

    const START: Duration = Duration::ZERO;

    fn work(namespace: &str, name: &str) -> Work {
        (0, Key::new("deployments.apps", namespace, name))
    }

    /// Huge workloads have filled it, and these wait with one pod each.
    fn full(waiting: &[Work]) -> Window {
        let mut window = Window::default();
        for _ in 0..WINDOW_PODS / WINDOW_SHARE_PODS {
            assert!(window.admits(&work("flood", "first"), 1_000_000, START));
        }
        assert!(waiting.iter().all(|it| !window.admits(it, 1, START)));
        window
    }

    #[test]
    fn each_report_makes_room_and_namespaces_take_turns() {
        let all = [work("flood", "a"), work("flood", "b"), work("quiet", "c")];
        let mut window = full(&all);
        for at in [0, 2, 1] {
            assert_eq!(window.next(START), None);
            window.reported();
            assert_eq!(window.due(), Some(START));
            assert_eq!(window.next(START).as_ref(), Some(&all[at]));
        }
        assert_eq!(window.due(), None);
    }

    #[test]
    fn pods_that_nobody_reports_hold_others_only_until_the_timeout() {
        let (workload, service) = (work("quiet", "a"), work("quiet", "service"));
        let mut window = full(std::slice::from_ref(&workload));
        window.set_idle(&service, true);
        assert_eq!(
            (window.due(), window.take_idle().len()),
            (Some(WINDOW_TIMEOUT), 0)
        );
        assert_eq!(window.next(WINDOW_TIMEOUT), Some(workload));
        assert_eq!(window.take_idle(), [service].into());
    }
}
