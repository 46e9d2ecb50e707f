//! Other nodes, as tunnels and routes need them.

use crate::dataplane::RemoteNode;
use crate::ranges::first_host;
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr};

/// Another node, of either address family.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerNode {
    /// Its name.
    pub name: String,
    /// The address of its machine, to which tunnels lead.
    pub address: IpAddr,
    /// The addresses of its pods.
    pub pods: Ipv4Net,
}

impl PeerNode {
    /// The node as pods see it. An IPv6 node has the first address of its pod range (ADR 57).
    #[must_use]
    pub fn to_ipv4(&self) -> RemoteNode {
        RemoteNode {
            name: self.name.clone(),
            address: ipv4(self.address).unwrap_or_else(|| self.pod_side()),
            pods: self.pods,
        }
    }

    /// See [`crate::probing::pod_side`].
    #[must_use]
    pub fn pod_side(&self) -> Ipv4Addr {
        first_host(self.pods)
    }
}

impl From<RemoteNode> for PeerNode {
    fn from(node: RemoteNode) -> Self {
        Self {
            name: node.name,
            address: node.address.into(),
            pods: node.pods,
        }
    }
}

pub(crate) const fn ipv4(address: IpAddr) -> Option<Ipv4Addr> {
    match address {
        IpAddr::V4(address) => Some(address),
        IpAddr::V6(_) => None,
    }
}
