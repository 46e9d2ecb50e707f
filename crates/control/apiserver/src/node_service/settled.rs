//! Whether all nodes have a change of services in their rules.
//!
//! A node asks it before it ends a pod: by then, no node sends the pod new connections. Only nodes
//! with a session count. The asking agent has a time limit, so a node that hangs holds up nobody for
//! long.

use super::{Inner, down};
use crate::limits::SETTLED_DEADLINE;
use futures::future::join_all;
use pontoon_api::Revision;
use pontoon_wire::node::v1 as wire;
use pontoon_wire::node::v1::relay_client::RelayClient;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tonic::Status;
use wire::down::Message as Down;

impl Inner {
    /// Answers an agent once all nodes have the changes up to `revision`. Within the deadline, or not
    /// at all.
    pub(super) fn await_nodes(
        self: &Arc<Self>,
        revision: u64,
        sender: mpsc::Sender<Result<wire::Down, Status>>,
    ) {
        let inner = Arc::clone(self);
        tokio::spawn(async move {
            let settled = async {
                tokio::join!(inner.nodes_here(revision), inner.nodes_elsewhere(revision));
            };
            if tokio::time::timeout(SETTLED_DEADLINE, settled)
                .await
                .is_ok()
            {
                let answer = Down::NodesSettled(wire::NodesSettled { revision });
                // The agent may have gone.
                let _ = sender.send(Ok(down(answer))).await;
            }
        });
    }

    /// Waits for the nodes with a session at this server.
    pub(super) async fn nodes_here(&self, revision: u64) {
        // Before that, sessions may not have been told.
        if self
            .verbs
            .replica
            .reached(Revision(revision))
            .await
            .is_none()
        {
            return;
        }
        let sessions: Vec<watch::Receiver<u64>> = {
            let sessions = self.sessions.lock();
            sessions
                .values()
                .filter_map(|s| s.settled.clone())
                .collect()
        };
        join_all(sessions.into_iter().map(|mut settled| async move {
            // An error means that the session has ended.
            let _ = settled.wait_for(|settled| *settled >= revision).await;
        }))
        .await;
    }

    /// Waits for the nodes of the other servers. A server that does not answer has no session that
    /// matters: its nodes go to another one.
    async fn nodes_elsewhere(&self, revision: u64) {
        let ask = |id: u64| async move {
            let request = wire::NodesSettledRequest { revision };
            let Ok(channel) = self.others.channel(id).await else {
                return;
            };
            let answer = RelayClient::new(channel).nodes_settled(request).await;
            if let Err(status) = answer {
                tracing::debug!(member = id, %status, "a server does not say what its nodes have");
            }
        };
        join_all(self.others.ids().into_iter().map(ask)).await;
    }
}
