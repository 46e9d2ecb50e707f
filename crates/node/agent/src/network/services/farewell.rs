//! Before a pod is told to end, nobody may send it new connections: neither this node nor another.
//!
//! First this node's own rules leave the pod out. Then the cluster says that the pod is ending, and
//! a server answers when all connected nodes have that in their rules. Open connections go on.

use super::{Services, Standing, State};
use crate::limits::FAREWELL_MAX;
use crate::network::Network;
use pontoon_services::{Name, PodId};
use pontoon_types::internal::traffic::{self, PREFER_READY};
use std::time::Duration;
use tokio::sync::watch;

/// How far something is with the services.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The number of changes, those of the node's own pods among them.
    pub(super) changes: u64,
    /// The newest revision of a server that is contained.
    pub(crate) revision: u64,
}

impl Network {
    /// Returns when nobody sends new connections to a pod that is about to end. A pod that no service
    /// sends any is not waited for, and no pod longer than its grace period.
    pub(crate) async fn farewell(&self, uid: &str, grace: Duration) {
        if !self.services.is_leaving(uid) {
            return;
        }
        let farewell = async {
            self.services.local_rules_follow().await;
            let revision = self.services.left(uid).await;
            self.others.have(revision).await;
        };
        if tokio::time::timeout(grace.min(FAREWELL_MAX), farewell)
            .await
            .is_err()
            && !grace.is_zero()
        {
            tracing::warn!(
                uid,
                "some nodes may send a pod connections while it ends: they do not answer in time"
            );
        }
    }
}

impl Services {
    /// How far the rules are, as it changes.
    pub(crate) fn settled(&self) -> watch::Receiver<Progress> {
        self.settled.subscribe()
    }

    /// Whether a pod of this node has served until now and is about to end.
    pub(super) fn is_leaving(&self, uid: &str) -> bool {
        let (pod, state) = (PodId::of(uid), self.state.lock());
        state.local.get(&pod) == Some(&Standing::Leaving)
            && state.endpoints.services_of(pod).next().is_some()
    }

    /// Waits until the rules have every change so far.
    pub(super) async fn local_rules_follow(&self) {
        let changes = self.state.lock().progress.changes;
        let mut settled = self.settled.subscribe();
        // The sender lives as long as these services.
        let _ = settled.wait_for(|settled| settled.changes >= changes).await;
    }

    /// Waits until the servers say of all services that the pod is ending. Returns a revision at which
    /// they did.
    pub(super) async fn left(&self, uid: &str) -> u64 {
        let mut heard = self.heard.subscribe();
        loop {
            heard.mark_unchanged();
            if let Some(revision) = self.state.lock().left(PodId::of(uid)) {
                return revision;
            }
            // The sender lives as long as these services.
            let _ = heard.changed().await;
        }
    }
}

impl State {
    /// `None` while new connections may still go to the pod, as the servers say.
    fn left(&self, pod: PodId) -> Option<u64> {
        // In such a service, a pod that stops for a shutdown stays ready, and only ceases to serve.
        let prefers_ready = |name: &Name| {
            let known = self.table.get(name);
            known.is_some_and(|it| traffic::has(&it.object(), PREFER_READY))
        };
        let is_served = (self.endpoints.services_of(pod))
            .any(|(name, it)| it.ready && !it.terminating && (it.serving || !prefers_ready(name)));
        (!is_served).then_some(self.progress.revision)
    }
}
