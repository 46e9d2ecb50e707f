//! The cluster's ranges of services and pods must not overlap the machine's own networks.
//!
//! A first start is refused. A later one only warns: what has worked must start again after an
//! upgrade or a reboot, and by then the ranges cannot be changed.

use crate::config::ipv4_network;
use crate::node::Ground;
use pontoon_network::interfaces::{Interfaces, Overlap};
use std::path::Path;

/// The cure before a cluster exists.
pub(crate) const CHOOSE_OTHERS: &str = "choose other ranges with --service-cidr and --pod-cidr";

/// The cure for a machine that joins one.
pub(crate) const MOVE_NETWORK: &str = "move that network out of the range, or make the cluster with another --service-cidr or --pod-cidr";

impl Ground {
    /// For a node that is about to set its network up on the machine. From then on it reports an
    /// overlap as a condition.
    pub(crate) fn watch_ranges(&mut self) {
        let (services, pods) = (&self.service_cidr, &self.cluster_cidr);
        warn_of_overlap(services, pods);
        self.agent.ranges = ipv4_network(services).zip(ipv4_network(pods));
    }
}

/// Whether the node of this directory has never had a network.
pub(crate) fn is_new_node(data_dir: &Path) -> bool {
    !data_dir.join("network").exists()
}

/// For a first start.
pub(crate) fn refuse_overlap(services: &str, pods: &str, cure: &str) -> anyhow::Result<()> {
    match overlap(services, pods) {
        Some(overlap) if !overlap.is_in_wider_route => anyhow::bail!("{overlap}: {cure}"),
        _ => Ok(()),
    }
}

/// For every start.
pub(crate) fn warn_of_overlap(services: &str, pods: &str) {
    if let Some(overlap) = overlap(services, pods) {
        tracing::warn!("{overlap}: nodes and pods do not reach machines within that range");
    }
}

fn overlap(services: &str, pods: &str) -> Option<Overlap> {
    let unread = |error: &std::io::Error| tracing::warn!(%error, "the machine's networks cannot be compared with the cluster's ranges");
    let machine = Interfaces::read().inspect_err(unread).ok()?;
    machine.overlap(ipv4_network(services)?, ipv4_network(pods)?)
}
