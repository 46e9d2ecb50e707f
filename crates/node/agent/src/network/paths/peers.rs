//! Which other nodes this one probes, and what their answers mean. It reads no clock.
//!
//! All nodes stand on a ring, in the order of the hashes of their names, and each probes the next
//! few. So each node has as many witnesses, and similar names do not put them into one rack.
//! Misses are counted in rounds: an agent that did not run has missed nothing.

use crate::cluster::observed::Observation;
use crate::limits::{LOST_ROUNDS_COUNT, PEERS_COUNT, UNREACHABLE_ROUNDS_COUNT};
use pontoon_network::internal::PeerNode;
use pontoon_network::probing::{Prober, Route};
use pontoon_types::internal::suggest;
use sha2::{Digest as _, Sha256};
use std::net::IpAddr;
use std::time::Duration;

/// How far this node reaches another one that has answered it before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerPath {
    Pods,
    Machine,
    LostMillis(u64),
}

#[derive(Debug)]
pub(super) struct Peers {
    own: String,
    /// By name. `None` until the other nodes are known.
    peers: Option<Vec<Peer>>,
    /// Rounds in a row in which this node did not forward packets.
    not_forwarding: u32,
}

#[derive(Debug)]
struct Peer {
    node: PeerNode,
    /// When the last round's requests were sent.
    asked: Option<Duration>,
    /// When the last request was sent that got an answer.
    reached: Option<Duration>,
    pods_have_answered: bool,
    /// Rounds in a row without an answer from the pods' network.
    pod_misses: u32,
    /// Rounds in a row without any answer.
    misses: u32,
}

impl Peers {
    pub(super) fn new(own: &str) -> Self {
        Self {
            own: own.to_owned(),
            peers: None,
            not_forwarding: 0,
        }
    }

    /// Takes the other nodes. A peer that stays keeps its history, unless its addresses changed.
    pub(super) fn choose(&mut self, mut nodes: Vec<PeerNode>, prober: &dyn Prober) {
        let own = place(&self.own);
        nodes.retain(|node| prober.covers_peer(node));
        nodes.sort_by_cached_key(|node| place(&node.name).wrapping_sub(own));
        nodes.truncate(PEERS_COUNT);
        nodes.sort_by(|a, b| a.name.cmp(&b.name));
        let mut before = self.peers.take().unwrap_or_default();
        let peers = nodes.into_iter().map(|node| {
            let found = before.iter().position(|peer| peer.node == node);
            found.map_or_else(|| Peer::new(node), |at| before.swap_remove(at))
        });
        self.peers = Some(peers.collect());
    }

    /// Counts the answers to the last round, and asks again.
    pub(super) fn round(&mut self, prober: &dyn Prober, now: Duration) {
        let (answered, answered_ipv6) = (prober.answered(), prober.answered_ipv6());
        count(&mut self.not_forwarding, prober.forwards());
        for peer in self.peers.iter_mut().flatten() {
            if let Some(asked) = peer.asked.replace(now) {
                let pods = answered.contains(&peer.node.pod_side());
                let any = pods
                    || match peer.node.address {
                        IpAddr::V4(it) => answered.contains(&it),
                        IpAddr::V6(it) => answered_ipv6.contains(&it),
                    };
                count(&mut peer.pod_misses, pods);
                count(&mut peer.misses, any);
                peer.pods_have_answered |= pods;
                peer.reached = any.then_some(asked).or(peer.reached);
            }
            prober.ask(peer.node.pod_side());
            if peer.pod_misses > 0 {
                match peer.node.address {
                    IpAddr::V4(it) => prober.ask(it),
                    IpAddr::V6(it) => prober.ask_ipv6(it),
                }
            }
        }
    }

    /// What the leader is told. A node that has never answered is left out: it may filter ICMP.
    pub(super) fn report(&self, now: Duration) -> super::Report {
        let paths = self.peers.iter().flatten().filter_map(|peer| {
            let lost = now.saturating_sub(peer.reached?).as_millis();
            let path = if peer.misses >= LOST_ROUNDS_COUNT {
                PeerPath::LostMillis(lost.try_into().unwrap_or(u64::MAX))
            } else if peer.pods_have_answered && peer.pod_misses < LOST_ROUNDS_COUNT {
                PeerPath::Pods
            } else {
                PeerPath::Machine
            };
            Some((peer.node.name.clone(), path))
        });
        paths.collect()
    }

    /// The nodes whose pods do not answer, unless this node itself forwards nothing.
    pub(super) fn unreachable(&self) -> Vec<String> {
        let forwards = self.not_forwarding < UNREACHABLE_ROUNDS_COUNT;
        let peers = self.peers.iter().flatten();
        let failing = peers.filter(|it| forwards && it.pod_misses >= UNREACHABLE_ROUNDS_COUNT);
        failing.map(|it| it.node.name.as_str().to_owned()).collect()
    }

    /// The condition `PodsUnreachable`. `None` while it is too early to say.
    pub(super) fn observation(&self, prober: &dyn Prober) -> Option<Observation> {
        let (own, peers) = (&self.own, self.peers.as_ref()?);
        let seen = Observation::new;
        // The leader knows by this reason that the node has no witness.
        if peers.is_empty() {
            let message = format!("Node {own} has no other node to test.");
            return Some(seen(false, "NoOtherNodes", message));
        }
        if self.not_forwarding >= UNREACHABLE_ROUNDS_COUNT {
            let message = format!(
                "The pods of node {own} do not reach those of {}: {own} does not forward packets. \
                 Next: run `sysctl -w net.ipv4.ip_forward=1` on {own}",
                names(peers.iter())
            );
            return Some(seen(true, "ForwardingOff", message));
        }
        let failing = peers.iter();
        let failing = failing.filter(|peer| peer.pod_misses >= UNREACHABLE_ROUNDS_COUNT);
        let causes: Vec<_> = failing.map(|peer| (peer, peer.cause(prober))).collect();
        // A machine that answers is named first, because nothing else reports such a fault.
        let Some((peer, cause)) = causes.iter().min_by_key(|(_, cause)| *cause) else {
            let message = format!(
                "Node {own} reaches the pod network of {}.",
                names(peers.iter())
            );
            let is_known = peers.iter().all(|peer| peer.pods_have_answered);
            return is_known.then(|| seen(false, "PodNetworksAnswer", message));
        };
        let (reason, explanation) = match prober.lost_address() {
            Some(address) => (
                "NodeAddressLost",
                format!(
                    "No interface of {own} has the node's address {address}. \
                     Next: restore that address, or restart the agent with another --node-ip"
                ),
            ),
            None => cause.words(own, &peer.node, prober.route(&peer.node.to_ipv4())),
        };
        let all = names(causes.iter().map(|(peer, _)| *peer));
        let message = format!("Node {own} does not reach the pod network of {all}. {explanation}");
        Some(seen(true, reason, message))
    }
}

/// Why a pod network probably does not answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    OtherFamily,
    Tunnel,
    Link,
    NoRoute,
    NeverAnswered,
    Silent,
}

impl Cause {
    fn words(self, own: &str, node: &PeerNode, route: Route) -> (&'static str, String) {
        let (tunnel, port) = match route {
            Route::Encrypted => ("WireGuard", pontoon_policy::encryption::PORT),
            _ => ("VXLAN", 4_789),
        };
        let (name, address, pods) = (&node.name, node.address, node.pods);
        match self {
            Self::OtherFamily => (
                "AddressFamiliesDiffer",
                format!(
                    "One of {own} and {name} ({address}) uses IPv4 and the other IPv6, and no tunnel \
                     joins the two families. \
                     Next: give all nodes an address of the same family with --node-ip"
                ),
            ),
            Self::Tunnel => (
                "TunnelBlocked",
                format!(
                    "The machine of {name} answers at {address}, but not through {tunnel}: a firewall \
                     probably drops UDP port {port}, or its agent has not set the network up. \
                     Next: allow UDP port {port} between {own} and {name}, in both directions"
                ),
            ),
            Self::Link => (
                "PodAddressesDropped",
                format!(
                    "The machine of {name} answers at {address}, but not at an address of {pods}: \
                     a firewall or the link probably drops the addresses of pods. \
                     Next: allow the pods' addresses between {own} and {name}"
                ),
            ),
            Self::NoRoute => (
                "NoRoute",
                format!(
                    "{own} has no route to {pods} by way of {name}: another program may have \
                     removed or overridden it. Next: run `{command}` on {own}",
                    command = suggest!("ip route get {}", node.pod_side())
                ),
            ),
            Self::NeverAnswered => (
                "NodeNeverAnswered",
                format!(
                    "The machine of {name} has never answered at {address} either: it is off, or a \
                     firewall is between them. \
                     Next: allow ICMP echo and UDP port {port} between {own} and {name}"
                ),
            ),
            Self::Silent => (
                "NodeSilent",
                format!(
                    "The machine of {name} has stopped answering at {address} too: it is off, it \
                     has lost that address, or the network between them is cut. \
                     Next: run `{command}` on {own}",
                    command = suggest!("ping {}", address)
                ),
            ),
        }
    }
}

impl Peer {
    const fn new(node: PeerNode) -> Self {
        Self {
            node,
            asked: None,
            reached: None,
            pods_have_answered: false,
            pod_misses: 0,
            misses: 0,
        }
    }

    fn cause(&self, prober: &dyn Prober) -> Cause {
        // WireGuard joins the families where one machine has both.
        if self.node.address.is_ipv6() != prober.uses_ipv6() && !self.pods_have_answered {
            return Cause::OtherFamily;
        }
        if self.reached.is_none() {
            return Cause::NeverAnswered;
        }
        if self.misses >= LOST_ROUNDS_COUNT {
            return Cause::Silent;
        }
        match prober.route(&self.node.to_ipv4()) {
            Route::Tunnel | Route::Encrypted => Cause::Tunnel,
            Route::Plain => Cause::Link,
            _ => Cause::NoRoute,
        }
    }
}

fn count(misses: &mut u32, succeeded: bool) {
    *misses = if succeeded {
        0
    } else {
        misses.saturating_add(1)
    };
}

fn names<'a>(peers: impl Iterator<Item = &'a Peer>) -> String {
    let names: Vec<&str> = peers.map(|peer| peer.node.name.as_str()).collect();
    names.join(", ")
}

/// A node's place on the ring. Agents of all versions must agree on it.
fn place(name: &str) -> u64 {
    let hash = Sha256::digest(name.as_bytes());
    u64::from_be_bytes(std::array::from_fn(|at| hash[at]))
}

#[cfg(test)]
mod tests;
