//! Stops this server when its nodes have left for a newer cluster (ADR 28).

use super::ThisServer;
use crate::fence::strays::Sighting;
use crate::limits::MEET_LONG_PATIENCE;
use pontoon_state::Replica as _;
use std::net::IpAddr;
use tokio::time::timeout;

impl ThisServer {
    pub(super) fn note_stray(&self, node: &str, epoch: Option<&str>, from: Option<IpAddr>) {
        if epoch.is_some_and(|it| self.fence.verify(it).is_none()) {
            return;
        }
        let sighting = Sighting {
            epoch: epoch.map(str::to_owned),
            from: from.map(|it| it.to_canonical()),
            at: self.world.clock().monotonic(),
        };
        if self.strays.lock().note(&self.view(), node, sighting) {
            tracing::warn!(
                node,
                "a node of another cluster dials this server; `pontoon why` says what to do"
            );
        }
    }

    pub(super) fn stray_fault(&self) -> Option<String> {
        let mut strays = self.strays.lock();
        strays.expire(self.world.clock().monotonic());
        strays.fault()
    }

    pub(super) async fn weigh_strays(&self) {
        if self.stray_fault().is_none() {
            return;
        }
        // A server that is cut off may know too few nodes, and would stop the others with it.
        let Ok(Ok(view)) = timeout(MEET_LONG_PATIENCE, self.consensus.read()).await else {
            return;
        };
        let departure = self.strays.lock().departure(&view);
        if let Some(epoch) = departure {
            self.fence.hear(&epoch, "most of its nodes");
        }
    }
}
