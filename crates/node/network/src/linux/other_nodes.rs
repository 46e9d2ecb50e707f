//! What the data plane does when it learns of other nodes, and while it knows them.

use super::guard::{CLOSED_CHAIN, Rules};
use super::netlink::Survey;
use super::openings::Firewall;
use super::plumbing::failed;
use super::{LinuxDataplane, mtu, remote, trial};
use crate::dataplane::DataplaneError;
use crate::peer_node::PeerNode;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

impl LinuxDataplane {
    /// Writes the guard's table. Until the nodes are named, those count that the VXLAN interface of
    /// an earlier process has. What that process has closed stays closed.
    pub(super) async fn post_guard(&self) -> Result<(), DataplaneError> {
        let survey = Survey::take().map_err(|error| failed("list links and routes", error))?;
        let tunnel = survey.links.get(&self.names.tunnel()).map(|it| it.index);
        let entered = survey.tunnels.iter().filter(|it| Some(it.0) == tunnel);
        let nodes = entered.map(|(_, node)| *node).collect();
        for firewall in [Firewall::Nftables, Firewall::Legacy] {
            // The keeper's first round tries again, and tells.
            let _ = self.stage_denials(firewall).await;
        }
        let earlier = self.nft.present(&self.names.guard()).await?;
        let is_closed = earlier.is_some_and(|it| it.chains.contains(CLOSED_CHAIN));
        let encryption = self.encryption.lock().await;
        let first = |rules: &mut Rules| {
            rules.nodes = nodes;
            rules.closed = is_closed.then(|| [self.config.services].into());
            encryption.seal(rules);
        };
        self.guard.lock().await.change(first).await
    }

    /// See [`crate::dataplane::Dataplane::connect_nodes`].
    pub(super) async fn connect(&self, nodes: Vec<PeerNode>) -> Result<(), DataplaneError> {
        let reached = nodes.iter().filter(|node| self.here.reaches(node));
        let addresses = reached.map(|node| node.address).collect();
        let is_cut_off = |it: &&PeerNode| self.here.is_other_machine(it) && !self.here.reaches(it);
        let cut_off = nodes.iter().filter(is_cut_off).map(|it| it.pods).collect();
        let change = |rules: &mut Rules| (rules.nodes, rules.cut_off) = (addresses, cut_off);
        let mut guard = self.guard.lock().await;
        let admitted = guard.change(change).await;
        self.remotes.lock().set(nodes).and(admitted)
    }

    /// Tries which near nodes are reached without a tunnel, and has pods keep their addresses on
    /// the way to those.
    pub(super) async fn try_plain_routes(&self) -> Result<(), DataplaneError> {
        let near = self.remotes.lock().near()?;
        let source = self.config.pods.network();
        let targets: BTreeSet<Ipv4Addr> = near.iter().map(remote::Near::target).collect();
        let answered = if targets.is_empty() {
            targets
        } else {
            tokio::task::spawn_blocking(move || trial::answering(source, &targets))
                .await
                .map_err(std::io::Error::other)
                .flatten()
                .map_err(|error| failed("send a trial packet", error))?
        };
        let plain = self.remotes.lock().choose(&near, &answered)?;
        self.table.lock().await.set_neighbours(plain).await
    }

    /// Finds the largest packets that reach the pods of some other nodes, and tells their routes.
    pub(super) async fn measure_routes(&self) -> Result<(), DataplaneError> {
        let mut searches = self.remotes.lock().next_searches()?;
        if searches.is_empty() {
            return Ok(());
        }
        let source = self.node_end();
        let measure = move || {
            mtu::search(&mut searches, |probes| trial::echoed(source, probes)).map(|()| searches)
        };
        let searches = tokio::task::spawn_blocking(measure)
            .await
            .map_err(std::io::Error::other)
            .flatten()
            .map_err(|error| failed("send a trial packet", error))?;
        self.remotes.lock().set_mtus(&searches)
    }
}
