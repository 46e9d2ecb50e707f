//! Tells the data plane whether the addresses of pods are closed to machines outside the cluster.

use crate::network::Network;
use ipnet::Ipv4Net;
use pontoon_policy::internal::pod_addresses::{CLOSED, TOPIC};
use std::sync::Arc;
use tokio::task::JoinSet;

/// Call it before the session starts.
pub(super) fn start(network: &Network, tasks: &mut JoinSet<()>) {
    let mut topic = network.cluster.topics.follow(TOPIC);
    let dataplane = Arc::clone(&network.dataplane);
    tasks.spawn(async move {
        loop {
            let known = topic.borrow_and_update().clone();
            let is_closed = known.entries.contains_key(CLOSED);
            let ranges: Vec<Ipv4Net> = known
                .entries
                .keys()
                .filter_map(|it| it.parse().ok())
                .collect();
            // The ledger may be behind, so only a server opens them.
            if (is_closed || known.revision.is_some())
                && let Err(error) = dataplane.close_pod_addresses(is_closed, &ranges).await
            {
                tracing::warn!(%error, is_closed, "the rules for pod addresses cannot be written");
            }
            if topic.changed().await.is_err() {
                return;
            }
        }
    });
}
