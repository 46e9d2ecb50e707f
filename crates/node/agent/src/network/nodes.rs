//! The node's copy of where the other nodes' pods are. It outlives the agent, so that pods of
//! different nodes reach each other while every server is away.

use crate::ledger::Ledger;
use crate::limits::{RULES_RETRY_FIRST, RULES_RETRY_MAX};
use parking_lot::Mutex;
use pontoon_network::dataplane::{Dataplane, RemoteNode};
use pontoon_network::internal::PeerNode;
use pontoon_wire::internal::node::v1::{Facts, NodeRoutes};
use prost::Message as _;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{Notify, watch};

/// The ledger's entry for IPv6 nodes. Earlier versions could not read them among the others.
const IPV6_NODES: &str = "ipv6-nodes";

/// The other nodes.
#[derive(Debug, Default)]
pub(crate) struct Nodes {
    known: Mutex<BTreeMap<String, PeerNode>>,
    /// What a server called these routes, if it did.
    digest: Mutex<Option<u64>>,
    changed: Notify,
    /// Wakes who looks after the network: a new node may be reached without a tunnel.
    connected: Notify,
    /// Whether a server or the ledger has named the nodes. Each change of them sets it again.
    named: watch::Sender<bool>,
}

impl Nodes {
    /// Begins with what the ledger holds. Reads a small file.
    pub(crate) fn restore(&self, of_ipv4: Vec<RemoteNode>, ledger: &Ledger) {
        let of_ipv6 = ledger.topic::<Vec<PeerNode>>(IPV6_NODES);
        let mut nodes = of_ipv6.ok().flatten().unwrap_or_default();
        nodes.extend(of_ipv4.into_iter().map(PeerNode::from));
        if nodes.is_empty() {
            return;
        }
        let named = nodes.into_iter().map(|node| (node.name.clone(), node));
        *self.known.lock() = named.collect();
        self.named.send_replace(true);
        self.changed.notify_one();
    }

    pub(crate) fn digest(&self) -> Option<u64> {
        *self.digest.lock()
    }

    /// Takes a change that a server has encoded for all nodes, `own` among them.
    pub(crate) fn take_shared(
        &self,
        facts: &Facts,
        own: &str,
        ledger: &Ledger,
    ) -> Result<(), prost::DecodeError> {
        for entry in &facts.entries {
            let mut update = NodeRoutes::decode(&*entry.value)?;
            update.nodes.retain(|route| route.name != own);
            self.update(&update, ledger);
        }
        *self.digest.lock() = Some(facts.revision);
        Ok(())
    }

    /// Takes what a server says, and keeps it.
    pub(crate) fn update(&self, update: &NodeRoutes, ledger: &Ledger) {
        *self.digest.lock() = None;
        let mut known = self.known.lock();
        let had_ipv6 = known.values().any(|it| it.address.is_ipv6());
        if update.all {
            known.clear();
        }
        for name in &update.gone {
            known.remove(name);
        }
        for route in &update.nodes {
            let (Ok(address), Ok(pods)) = (route.address.parse(), route.pod_cidr.parse()) else {
                tracing::warn!(
                    ?route,
                    "a node's addresses cannot be read; its pods are out of reach"
                );
                known.remove(&route.name);
                continue;
            };
            let node = PeerNode {
                name: route.name.clone(),
                address,
                pods,
            };
            known.insert(route.name.clone(), node);
        }
        let (of_ipv6, of_ipv4): (Vec<&PeerNode>, Vec<&PeerNode>) =
            known.values().partition(|it| it.address.is_ipv6());
        ledger.put_nodes(&Vec::from_iter(of_ipv4.into_iter().map(PeerNode::to_ipv4)));
        if had_ipv6 || !of_ipv6.is_empty() {
            ledger.put_topic(IPV6_NODES, &of_ipv6);
        }
        drop(known);
        self.named.send_replace(true);
        self.changed.notify_one();
    }

    pub(crate) fn all(&self) -> Vec<PeerNode> {
        self.known.lock().values().cloned().collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.known.lock().is_empty()
    }

    /// Changes when the nodes do. It counts as changed at first if they are known.
    pub(crate) fn changes(&self) -> watch::Receiver<bool> {
        let mut changes = self.named.subscribe();
        if *changes.borrow() {
            changes.mark_changed();
        }
        changes
    }

    /// Tells the data plane of every change; run it as a task for as long as the agent lives.
    pub(crate) async fn run(self: Arc<Self>, dataplane: Arc<dyn Dataplane>) {
        let mut retry = RULES_RETRY_FIRST;
        loop {
            self.changed.notified().await;
            match dataplane.connect_peers(self.all()).await {
                Ok(()) => {
                    retry = RULES_RETRY_FIRST;
                    self.connected.notify_one();
                }
                Err(error) => {
                    tracing::warn!(%error, "routes to other nodes could not be changed; trying again");
                    tokio::time::sleep(retry).await;
                    retry = (retry * 2).min(RULES_RETRY_MAX);
                    self.changed.notify_one();
                }
            }
        }
    }

    /// Returns when routes have changed since the last call.
    pub(crate) async fn connected(&self) {
        self.connected.notified().await;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_wire::internal::node::v1::NodeRoute;

    fn route(name: &str, address: &str, pods: &str) -> NodeRoute {
        NodeRoute {
            name: name.into(),
            address: address.into(),
            pod_cidr: pods.into(),
        }
    }

    fn list_of_all(nodes: Vec<NodeRoute>) -> NodeRoutes {
        NodeRoutes {
            all: true,
            nodes,
            gone: vec![],
        }
    }

    fn names(nodes: &Nodes) -> Vec<String> {
        nodes.known.lock().keys().cloned().collect()
    }

    #[test]
    fn a_list_of_all_replaces_what_was_known_and_a_change_adds_to_it() {
        let (nodes, ledger) = (Nodes::default(), Ledger::blank());
        let all = list_of_all(vec![
            route("a", "10.0.0.1", "10.244.0.0/24"),
            route("b", "10.0.0.2", "10.244.1.0/24"),
        ]);
        nodes.update(&all, &ledger);
        let change = NodeRoutes {
            all: false,
            nodes: vec![route("c", "fd00::3", "10.244.2.0/24")],
            gone: vec!["a".into()],
        };
        nodes.update(&change, &ledger);
        assert_eq!(names(&nodes), ["b", "c"]);
        nodes.update(&all, &ledger);
        assert_eq!(names(&nodes), ["a", "b"]);
    }

    #[tokio::test]
    async fn ipv6_nodes_are_restored_and_stay_out_of_the_file_that_earlier_versions_read() {
        let directory = tempfile::tempdir().unwrap();
        let (ledger, _) = Ledger::open(directory.path()).unwrap();
        let writer = tokio::spawn(Arc::clone(&ledger).run());
        let ipv4 = route("a", "10.0.0.1", "10.244.0.0/24");
        let ipv6 = route("b", "fd00::2", "10.244.1.0/24");
        let mut nodes = Nodes::default();
        for (routes, wanted, of_ipv4) in [
            (vec![ipv6.clone()], "b", 0),
            (vec![ipv4.clone(), ipv6], "ab", 1),
            (vec![ipv4], "a", 1),
        ] {
            let update = list_of_all(routes);
            nodes.update(&update, &ledger);
            ledger.flush().await;
            let (reopened, kept) = Ledger::open(directory.path()).unwrap();
            assert_eq!(kept.nodes.len(), of_ipv4);
            let before = std::mem::take(&mut nodes);
            nodes.restore(kept.nodes, &reopened);
            assert_eq!(names(&nodes).concat(), wanted);
            assert_eq!(nodes.all(), before.all());
        }
        writer.abort();
    }

    #[test]
    fn shared_routes_lose_the_own_node_and_an_older_server_voids_their_digest() {
        let (nodes, ledger) = (Nodes::default(), Ledger::blank());
        let mut all = NodeRoutes::default();
        (all.nodes).extend(["a", "b"].map(|name| route(name, "10.0.0.1", "10.244.0.0/24")));
        let (key, value) = (String::new(), all.encode_to_vec().into());
        let facts = Facts {
            entries: vec![pontoon_wire::internal::node::v1::Fact { key, value }],
            revision: 7,
            ..Facts::default()
        };
        nodes.take_shared(&facts, "a", &ledger).unwrap();
        assert_eq!((names(&nodes), nodes.digest()), (vec!["b".into()], Some(7)));
        nodes.update(&all, &ledger);
        assert_eq!(nodes.digest(), None);
    }

    #[test]
    fn a_node_whose_addresses_cannot_be_read_is_no_other_nodes_trouble() {
        let nodes = Nodes::default();
        let update = list_of_all(vec![
            route("a", "fe80::1", "x"),
            route("b", "10.0.0.2", "10.244.1.0/24"),
        ]);
        nodes.update(&update, &Ledger::blank());
        assert_eq!(names(&nodes), ["b"]);
    }
}
