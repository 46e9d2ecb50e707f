//! Stops this server when its nodes have left for a newer cluster (ADR 28).

use super::ThisServer;
use crate::fence::strays::{Departure, Sighting};
use crate::limits::{MEET_LONG_PATIENCE, RETURN_GRACE};
use pontoon_api::Revision;
use pontoon_identity::epoch::first_revision;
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
        match departure {
            Some(Departure::SeveralNodes(epoch)) => self.fence.hear(&epoch, "most of its nodes"),
            Some(Departure::OnlyNode(epoch))
                if self.has_returned_since(&epoch) && self.lacks_a_voter().await =>
            {
                self.fence.hear(&epoch, "its only node");
            }
            _ => {}
        }
    }

    /// Whether this process began after the cluster of an epoch was made, as a lost server's does.
    fn has_returned_since(&self, epoch: &str) -> bool {
        let uptime = self.world.clock().monotonic().saturating_sub(self.started);
        let began = self
            .world
            .now()
            .as_second()
            .saturating_sub_unsigned(uptime.as_secs());
        // The first revision of a restored cluster follows the clock.
        let own = pontoon_state::epoch::next(Revision(0), began, began);
        uptime >= RETURN_GRACE && own.map(|it| it.0) >= first_revision(epoch)
    }

    /// A follower's Raft does not hear other followers, so this asks them.
    async fn lacks_a_voter(&self) -> bool {
        let members = self.consensus.members();
        let mut others = self.others();
        others.retain(|other| members.iter().any(|it| it.id == other.member && it.voter));
        for other in others {
            let url = format!("https://{}", other.api);
            let answer = timeout(MEET_LONG_PATIENCE, self.ask(&url)).await;
            if !matches!(answer, Ok(Ok(_))) {
                return true;
            }
        }
        false
    }
}
