//! Whether all nodes have a change of services in their rules.
//!
//! A node asks it before it ends a pod: by then, no node sends the pod new connections. Only nodes
//! with a session count. The asking agent has a time limit, so a node that hangs holds up nobody for
//! long.

use super::Sessions;
use crate::calls::down;
use crate::limits::SETTLED_DEADLINE;
use futures::future::join_all;
use parking_lot::Mutex;
use pontoon_api::Revision;
use pontoon_wire::internal::node::v1 as wire;
use pontoon_wire::internal::node::v1::relay_client::RelayClient;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tonic::Status;
use wire::down::Message as Down;

/// How far the nodes of this server are.
#[derive(Default)]
pub(crate) struct Settled {
    /// How many sessions are at each revision.
    counts: Mutex<BTreeMap<u64, usize>>,
    /// `None` without a session.
    least: watch::Sender<Option<u64>>,
}

/// Up to which revision one node has the changes of services. It counts until it is dropped.
pub(crate) struct Progress {
    all: Arc<Settled>,
    revision: u64,
}

impl Settled {
    fn replace(&self, before: Option<u64>, after: Option<u64>) {
        let mut counts = self.counts.lock();
        if let Some(after) = after {
            *counts.entry(after).or_insert(0) += 1;
        }
        if let Some(before) = before {
            match counts.get_mut(&before) {
                Some(count @ 2..) => *count -= 1,
                _ => _ = counts.remove(&before),
            }
        }
        let least = counts.keys().next().copied();
        (self.least).send_if_modified(|known| std::mem::replace(known, least) != least);
    }
}

impl Progress {
    pub(crate) fn new(all: &Arc<Settled>) -> Self {
        all.replace(None, Some(0));
        Self {
            all: all.clone(),
            revision: 0,
        }
    }

    pub(crate) fn set(&mut self, revision: u64) {
        let before = std::mem::replace(&mut self.revision, revision);
        self.all.replace(Some(before), Some(revision));
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.all.replace(Some(self.revision), None);
    }
}

impl Sessions {
    /// Answers an agent once all nodes have the changes up to `revision`. Within the deadline, or not
    /// at all.
    pub(crate) fn await_nodes(
        self: &Arc<Self>,
        revision: u64,
        sender: mpsc::Sender<Result<Box<wire::Down>, Status>>,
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
                let _ = sender.send(Ok(down(answer).into())).await;
            }
        });
    }

    /// Waits for the nodes with a session at this server.
    pub(crate) async fn nodes_here(&self, revision: u64) {
        if let Some(needed) = self.dispatcher.services_through(Revision(revision)).await {
            let mut least = self.settled.least.subscribe();
            // The sender lives as long as this.
            let _ = (least.wait_for(|least| least.is_none_or(|least| least >= needed.0))).await;
        }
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
