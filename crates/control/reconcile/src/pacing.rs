//! While many pods start, news of their progress is acted on in batches.
//!
//! Each pod that becomes ready would have its ReplicaSet, its Deployment and its endpoints written. On a
//! quiet cluster that happens at once. In a flood it waits, and one write then tells of many pods. Bad
//! news never waits: a pod that is deleted, ends, or stops being ready.

use crate::limits::{
    PACING_FLOOR, PACING_LONGEST, PACING_PER_CHANGE, PACING_STARTING, PACING_WINDOW,
};
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::{Endpoints, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_api::Resource as _;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Change, Key, View};
use std::time::Duration;

/// Counts progress. It has no clock.
#[derive(Debug, Default)]
pub(crate) struct Pacing {
    window_began: Duration,
    in_window: u32,
    in_last_window: u32,
    /// While workloads wait, a flood goes on through a quiet second.
    pub(crate) is_backlogged: bool,
}

impl Pacing {
    /// By when the keys that a change wakes are planned. `None` for at once.
    pub(crate) fn due(&mut self, change: &Change, view: &View, now: Duration) -> Option<Duration> {
        is_progress(change, view).then(|| self.count(now))?
    }

    /// Whether many pods start at present.
    pub(crate) fn is_flood(&self, now: Duration) -> bool {
        let is_recent = now.saturating_sub(self.window_began) < 2 * PACING_WINDOW;
        self.is_backlogged || (is_recent && self.in_last_window.max(self.in_window) >= PACING_FLOOR)
    }

    /// Until when a key waits once more whose pods are still starting. It has waited from `since` on.
    pub(crate) fn extended(&self, since: Duration, now: Duration) -> Option<Duration> {
        let due = self
            .waited(now)
            .filter(|_| self.is_flood(now))?
            .max(now + PACING_WINDOW);
        (due <= since + PACING_STARTING).then_some(due)
    }

    fn count(&mut self, now: Duration) -> Option<Duration> {
        let age = now.saturating_sub(self.window_began);
        if age >= PACING_WINDOW {
            let ended = std::mem::take(&mut self.in_window);
            self.in_last_window = if age < 2 * PACING_WINDOW { ended } else { 0 };
            self.window_began = now;
        }
        self.in_window = self.in_window.saturating_add(1);
        self.waited(now)
    }

    fn waited(&self, now: Duration) -> Option<Duration> {
        if self.is_backlogged {
            return Some(now + PACING_LONGEST);
        }
        let excess = self.in_last_window.checked_sub(PACING_FLOOR)?;
        Some(now + PACING_LONGEST.min(PACING_PER_CHANGE * excess))
    }
}

/// Whether a change asks for the work of a key, and so does not wait even as progress.
pub(crate) fn is_order(change: &Change, key: &Key) -> bool {
    change.before.is_none() && key.is::<ReplicaSet>() && change.object().key == *key
}

fn is_progress(change: &Change, view: &View) -> bool {
    let Some(after) = change.after.as_ref().filter(|it| !it.meta.deleting) else {
        return false;
    };
    let Some(before) = &change.before else {
        let is_made = after.key.is::<Pod>() || after.key.is::<ReplicaSet>();
        return (is_made && after.controller().is_some()) || after.key.is::<Service>();
    };
    let (was, is) = (&before.meta, &after.meta);
    let is_same_object = was.uid == is.uid && was.labels == is.labels && was.owners == is.owners;
    is_same_object
        && match &*after.key.resource {
            Pod::RESOURCE if was.node.is_none() => is.node.is_some(),
            Pod::RESOURCE => {
                let [was, is] = [before, after].map(|it| view.summary::<PodSummary>(it));
                was.is_ok_and(|it| !it.is_ready) && is.is_ok_and(|it| !it.is_terminal())
            }
            ReplicaSet::RESOURCE | Deployment::RESOURCE => was.generation == is.generation,
            Endpoints::RESOURCE | EndpointSlice::RESOURCE => true,
            _ => false,
        }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_api::Revision;
    use pontoon_state::{Key, Meta, Object};
    use serde_json::json;
    use std::sync::Arc;

    fn pod(phase: &str, ready: &str, deleted: Option<&str>) -> Option<Arc<Object>> {
        let status = json!({"phase": phase, "conditions": [{"type": "Ready", "status": ready}]});
        let pod = json!({"metadata": {"deletionTimestamp": deleted}, "spec": {"nodeName": "n"}, "status": status});
        let json = pod.to_string();
        Some(Arc::new(Object {
            key: Key::new("pods", "a", "p"),
            revision: Revision(1),
            meta: Meta::read("pods", json.as_bytes()).unwrap(),
            json: json.into(),
        }))
    }

    #[test]
    fn progress_waits_only_in_a_flood_and_bad_news_never() {
        let (starting, ready) = (pod("Pending", "False", None), pod("Running", "True", None));
        let (mut pacing, view) = (Pacing::default(), View::default());
        let mut due = |before: &Option<_>, after: &Option<_>, now: Duration| {
            let (before, after) = (before.clone(), after.clone());
            pacing.due(&Change { before, after }, &view, now)
        };
        for _ in 0..10_000 {
            assert_eq!(due(&starting, &ready, Duration::ZERO), None);
        }
        let now = PACING_WINDOW;
        assert_eq!(due(&starting, &ready, now), Some(now + PACING_LONGEST));
        for (before, after) in [
            (&ready, pod("Running", "False", None)),
            (&ready, pod("Running", "True", Some("2026-01-01T00:00:00Z"))),
            (&starting, pod("Failed", "False", None)),
            (&starting, None),
        ] {
            assert_eq!(due(before, &after, now), None, "{after:?}");
        }
        assert_eq!(due(&starting, &ready, 2 * PACING_WINDOW), None);
    }

    #[test]
    fn starting_pods_are_awaited_for_a_limited_time_and_only_while_the_flood_lasts() {
        let (mut pacing, now) = (Pacing::default(), 2 * PACING_STARTING);
        assert_eq!(pacing.extended(now, now), None);
        (0..10_000).for_each(|_| _ = pacing.count(now - PACING_WINDOW));
        pacing.count(now);
        assert_eq!(pacing.extended(now, now), Some(now + PACING_LONGEST));
        assert_eq!(pacing.extended(now - PACING_STARTING, now), None);
        assert_eq!(pacing.extended(now, now + 2 * PACING_WINDOW), None);
    }
}
