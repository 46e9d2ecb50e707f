//! The port through which an agent tests the paths to other nodes.

use crate::dataplane::RemoteNode;
use crate::peer_node::PeerNode;
use crate::ranges::first_host;
use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// How packets for another node's pods leave this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Route {
    /// Through VXLAN.
    Tunnel,
    /// As they are, over the link that both nodes share.
    Plain,
    /// No route leads to that node.
    Missing,
    /// Through WireGuard.
    Encrypted,
}

/// Sends ICMP echo requests. The other node's kernel answers them, so an answer does not depend on
/// its agent. No call blocks.
pub trait Prober: Send + Sync + fmt::Debug {
    /// Whether this node makes a route to that one's pods. It makes none to hollow nodes.
    fn covers(&self, node: &RemoteNode) -> bool;

    /// Sends one request. One that cannot be sent is one that nobody answers.
    fn ask(&self, address: Ipv4Addr);

    /// Who has answered since the last call.
    fn answered(&self) -> BTreeSet<Ipv4Addr>;

    /// The route that the kernel has to a node's pods.
    fn route(&self, node: &RemoteNode) -> Route;

    /// Whether this node passes packets on to its pods. Echoes between nodes do not need that.
    fn forwards(&self) -> bool;

    /// [`Prober::covers`] for a node of either address family.
    #[doc(hidden)]
    fn covers_peer(&self, node: &PeerNode) -> bool {
        self.covers(&node.to_ipv4())
    }

    /// Whether this node's tunnel runs over IPv6.
    #[doc(hidden)]
    fn uses_ipv6(&self) -> bool {
        false
    }

    /// This node's address, if no interface of the machine has it.
    #[doc(hidden)]
    fn lost_address(&self) -> Option<IpAddr> {
        None
    }

    /// [`Prober::ask`] over IPv6.
    #[doc(hidden)]
    fn ask_ipv6(&self, _address: Ipv6Addr) {}

    /// [`Prober::answered`] over IPv6.
    #[doc(hidden)]
    fn answered_ipv6(&self) -> BTreeSet<Ipv6Addr> {
        BTreeSet::new()
    }
}

/// A node's own address in the network of its pods. Packets reach it on the same way as its pods.
#[must_use]
pub fn pod_side(node: &RemoteNode) -> Ipv4Addr {
    first_host(node.pods)
}
