//! Says which pods a backup has paused, so that the agent holds nothing against them.

use super::source::Source;
use crate::limits::{FREEZE_TIMEOUT, PAUSE_MEMORY, PAUSE_OVERRUN, PAUSE_RECOVERY};
use pontoon_lifecycle::internal::PodObjects;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// The current and the recent pauses of a node, each with its end. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Pauses(watch::Sender<Vec<(Arc<Scope>, Instant)>>);

#[derive(Debug)]
struct Scope {
    /// They also select the pods that come during the pause.
    sources: Vec<Source>,
    /// The uids of the pods that were there at its start.
    pods: BTreeSet<String>,
    is_interrupted: AtomicBool,
}

/// Announces a pause until it is dropped.
pub(super) struct Announcement<'a> {
    pauses: &'a Pauses,
    scope: Arc<Scope>,
}

impl Pauses {
    /// Waits until the pod is not paused.
    pub async fn wait(&self, pod: &PodObjects) {
        let mut changes = self.0.subscribe();
        while let Some(end) = self.last_end(pod).filter(|end| *end > Instant::now()) {
            let _ = timeout_at(end, changes.changed()).await;
        }
    }

    /// Ends the pod's pause early. Its backup tries again.
    pub async fn interrupt(&self, pod: &PodObjects) {
        for (scope, _) in self.0.borrow().iter().filter(|it| it.0.includes(pod)) {
            scope.is_interrupted.store(true, Relaxed);
        }
        let _ = timeout(FREEZE_TIMEOUT, self.wait(pod)).await;
    }

    /// Runs an action outside of the pod's pauses. It repeats one that a pause may have made fail.
    pub async fn avoid<T, F: Future<Output = T>>(
        &self,
        pod: &PodObjects,
        action: impl Fn() -> F,
        has_succeeded: fn(&T) -> bool,
    ) -> T {
        loop {
            self.wait(pod).await;
            let began = Instant::now();
            let outcome = action().await;
            if has_succeeded(&outcome)
                || self
                    .last_end(pod)
                    .is_none_or(|end| end + PAUSE_RECOVERY <= began)
            {
                return outcome;
            }
            sleep(PAUSE_RECOVERY).await;
        }
    }

    /// `None` while one of the pods is in another pause, whose end would end this one too.
    pub(super) fn announce(
        &self,
        sources: &[Source],
        pods: BTreeSet<String>,
        limit: Duration,
    ) -> Option<Announcement<'_>> {
        let scope = Arc::new(Scope {
            sources: sources.to_vec(),
            pods,
            is_interrupted: AtomicBool::new(false),
        });
        let is_free = self.0.send_if_modified(|all| {
            let now = Instant::now();
            all.retain(|(_, end)| *end + PAUSE_MEMORY > now);
            let is_free = all
                .iter()
                .all(|(other, end)| *end <= now || other.pods.is_disjoint(&scope.pods));
            if is_free {
                all.push((Arc::clone(&scope), now + limit + PAUSE_OVERRUN));
            }
            is_free
        });
        if !is_free {
            return None;
        }
        Some(Announcement {
            pauses: self,
            scope,
        })
    }

    fn last_end(&self, pod: &PodObjects) -> Option<Instant> {
        let all = self.0.borrow();
        all.iter()
            .filter(|it| it.0.includes(pod))
            .map(|it| it.1)
            .max()
    }
}

impl Scope {
    fn includes(&self, pod: &PodObjects) -> bool {
        self.sources.iter().any(|it| it.is_used_by(pod))
    }
}

impl Announcement<'_> {
    pub(super) fn is_interrupted(&self) -> bool {
        self.scope.is_interrupted.load(Relaxed)
    }
}

impl Drop for Announcement<'_> {
    fn drop(&mut self) {
        self.pauses.0.send_modify(|all| {
            for (_, end) in all.iter_mut().filter(|it| Arc::ptr_eq(&it.0, &self.scope)) {
                *end = Instant::now();
            }
        });
    }
}
