//! Which peers WireGuard is to have, and the changes that lead there. Pure.
//!
//! WireGuard answers a peer wherever its last packet came from. That is how a node behind NAT is
//! reached, so an endpoint is left alone for as long as the peer is heard.

use crate::dataplane::Protocol;
use crate::limits::{ENDPOINT_SILENCE, ENDPOINT_TRIAL, KEEPALIVE_SECONDS};
use crate::linux::remote::Here;
use crate::linux::wireguard::{Peer, PeerChange};
use crate::peer_node::PeerNode;
use crate::ranges::overlap;
use ipnet::Ipv4Net;
use pontoon_policy::encryption::{Announcement, Member, PublicKey};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Instant;

/// What follows from the other nodes for this one.
#[derive(Debug, Default)]
pub(super) struct Plan {
    peers: BTreeMap<PublicKey, Wanted>,
    /// The addresses of all other nodes, also of those without a key.
    pub(super) addresses: BTreeSet<Ipv4Addr>,
    pub(super) host_ports: BTreeSet<(Ipv4Addr, Protocol, u16)>,
}

#[derive(Debug)]
struct Wanted {
    node: PeerNode,
    allowed: BTreeSet<Ipv4Net>,
    /// Where it may be reached, in the order of trying.
    endpoints: Vec<SocketAddr>,
}

/// What is remembered of each peer from one look to the next.
#[derive(Debug, Default)]
pub(super) struct Trials(BTreeMap<PublicKey, Trial>);

#[derive(Debug)]
struct Trial {
    endpoints: Vec<SocketAddr>,
    received: u64,
    /// When it was last heard, or another endpoint was tried.
    since: Instant,
    is_heard: bool,
}

impl Plan {
    pub(super) fn of(here: &Here, others: &BTreeMap<String, Member>) -> Self {
        // Hollow nodes and IPv6 nodes have an address among those of pods.
        let is_machine = |it: Ipv4Addr| !here.cluster.contains(&it) && Some(it) != here.address;
        let mut holders = BTreeMap::<Ipv4Addr, usize>::new();
        for member in others.values().filter(|it| is_machine(it.address)) {
            *holders.entry(member.address).or_default() += 1;
        }
        let mut plan = Self::default();
        for (name, member) in others {
            let (address, pods) = (member.address, member.pods.trunc());
            let has_pods = here.cluster.contains(&pods) && !overlap(here.pods, pods);
            let Some(announced) = member.announced.as_ref().filter(|_| has_pods) else {
                continue;
            };
            // Behind two NATs, two nodes can have one address. It then leads to neither.
            let alone = (holders.get(&address) == Some(&1)).then_some(address.into());
            let underlay = member.ipv6.map_or(IpAddr::V4(address), IpAddr::V6);
            let direct = (underlay.is_ipv6() || is_machine(address))
                .then_some(SocketAddr::new(underlay, announced.port));
            let name = name.clone();
            plan.peers.entry(announced.key).or_insert(Wanted {
                node: PeerNode {
                    name,
                    address: underlay,
                    pods,
                },
                allowed: alone.into_iter().chain([pods]).collect(),
                endpoints: direct.into_iter().chain(member.endpoint).collect(),
            });
            plan.host_ports.extend(host_ports(address, announced));
        }
        plan.addresses = holders.into_keys().collect();
        plan
    }

    /// The nodes whose pods are reached.
    pub(super) fn nodes(&self) -> impl Iterator<Item = &PeerNode> {
        self.peers.values().map(|peer| &peer.node)
    }

    /// What makes the peers and their addresses right.
    pub(super) fn changes(&self, present: &BTreeMap<PublicKey, Peer>) -> Vec<PeerChange> {
        let gone = || {
            present
                .iter()
                .filter(|(key, _)| !self.peers.contains_key(key))
        };
        // A node with a new key is still where it was.
        let places = gone().flat_map(|(_, it)| it.allowed.iter().map(|net| (*net, it.endpoint)));
        let places: BTreeMap<_, _> = places.collect();
        let mut changes: Vec<_> = gone().map(|(key, _)| PeerChange::Remove(*key)).collect();
        for (key, wanted) in &self.peers {
            let peer = present.get(key);
            if peer
                .is_none_or(|it| it.allowed != wanted.allowed || it.keepalive != KEEPALIVE_SECONDS)
            {
                let earlier = places.get(&wanted.node.pods).copied().flatten();
                let first = earlier.or(wanted.endpoints.first().copied());
                changes.push(PeerChange::Put {
                    key: *key,
                    allowed: wanted.allowed.clone(),
                    endpoint: first.filter(|_| peer.is_none()),
                });
            }
        }
        changes
    }
}

fn host_ports(
    address: Ipv4Addr,
    announced: &Announcement,
) -> impl Iterator<Item = (Ipv4Addr, Protocol, u16)> {
    let tcp = announced
        .tcp_host_ports
        .iter()
        .map(|it| (Protocol::Tcp, it));
    let udp = announced
        .udp_host_ports
        .iter()
        .map(|it| (Protocol::Udp, it));
    tcp.chain(udp)
        .map(move |(protocol, port)| (address, protocol, *port))
}

impl Trials {
    /// Tries the next endpoint of each peer that is silent, and the first of one that has moved.
    pub(super) fn changes(
        &mut self,
        plan: &Plan,
        present: &BTreeMap<PublicKey, Peer>,
        now: Instant,
    ) -> Vec<PeerChange> {
        self.0.retain(|key, _| plan.peers.contains_key(key));
        let changes = plan.peers.iter().filter_map(|(key, wanted)| {
            let trial = self.0.entry(*key).or_insert_with(|| Trial {
                endpoints: wanted.endpoints.clone(),
                received: 0,
                since: now,
                is_heard: false,
            });
            let next = trial.next(&wanted.endpoints, present.get(key)?, now)?;
            Some(PeerChange::Move(*key, next))
        });
        changes.collect()
    }
}

impl Trial {
    fn next(&mut self, endpoints: &[SocketAddr], peer: &Peer, now: Instant) -> Option<SocketAddr> {
        if peer.received != self.received {
            (self.received, self.since) = (peer.received, now);
            self.is_heard = peer.received > 0;
        }
        let fresh = endpoints.iter().find(|it| !self.endpoints.contains(it));
        let patience = match self.is_heard {
            true => ENDPOINT_SILENCE,
            false => ENDPOINT_TRIAL,
        };
        let is_given_up = |it| self.endpoints.contains(&it) && !endpoints.contains(&it);
        let is_due = now - self.since >= patience
            || peer.endpoint.is_none_or(is_given_up)
            || (fresh.is_some() && !self.is_heard);
        self.endpoints = endpoints.to_vec();
        if !is_due {
            return None;
        }
        (self.since, self.is_heard) = (now, false);
        let later = endpoints
            .iter()
            .skip_while(|it| Some(**it) != peer.endpoint);
        let next = fresh.or_else(|| later.skip(1).chain(endpoints).next());
        next.copied().filter(|it| Some(*it) != peer.endpoint)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::linux::names::Names;

    const NAT: &str = "198.51.100.9:4000";

    fn key(number: u8) -> PublicKey {
        PublicKey::new([number; 32])
    }

    fn member(number: u8, address: &str, announced: Option<u8>) -> Member {
        let pods = format!("10.244.{number}.0/24").parse().unwrap();
        let mut member = Member::new(address.parse().unwrap(), pods);
        member.announced = announced.map(|it| Announcement::new(key(it)));
        member
    }

    fn plan(members: &[Member]) -> Plan {
        let here = Here {
            address: "10.0.0.1".parse().ok(),
            ipv6: None,
            pods: "10.244.1.0/24".parse().unwrap(),
            cluster: "10.244.0.0/16".parse().unwrap(),
            names: Names::new("test", "/".as_ref()).unwrap(),
        };
        let named = members.iter().map(|it| (it.pods.to_string(), it.clone()));
        Plan::of(&here, &named.collect())
    }

    /// The kernel's peers when it has the plan, and each was last seen at `endpoint`.
    fn seen(plan: &Plan, endpoint: &str, received: u64) -> BTreeMap<PublicKey, Peer> {
        let peer = |wanted: &Wanted| Peer {
            allowed: wanted.allowed.clone(),
            endpoint: endpoint.parse().ok(),
            keepalive: KEEPALIVE_SECONDS,
            received,
        };
        (plan.peers.iter().map(|(key, it)| (*key, peer(it)))).collect()
    }

    #[test]
    fn a_peer_may_send_from_its_pods_and_from_an_address_that_it_has_alone() {
        let plan = plan(&[
            member(1, "10.0.0.9", Some(1)),
            member(2, "10.0.0.2", Some(2)),
            member(3, "10.0.0.3", Some(3)),
            member(4, "10.0.0.3", None),
            member(5, "10.0.0.1", Some(5)),
        ]);
        let allowed = plan.peers.values().map(|it| format!("{:?}", it.allowed));
        let expected = [
            "{10.0.0.2/32, 10.244.2.0/24}",
            "{10.244.3.0/24}",
            "{10.244.5.0/24}",
        ];
        assert_eq!(allowed.collect::<Vec<_>>(), expected);
        assert_eq!(
            format!("{:?}", plan.addresses),
            "{10.0.0.2, 10.0.0.3, 10.0.0.9}"
        );
    }

    #[test]
    fn an_ipv6_node_is_looked_for_at_its_ipv6_address() {
        let mut node = member(2, "10.244.2.1", Some(2));
        node.ipv6 = "fd77::2".parse().ok();
        let put = PeerChange::Put {
            key: key(2),
            allowed: [node.pods].into(),
            endpoint: Some("[fd77::2]:51830".parse().unwrap()),
        };
        assert_eq!(plan(&[node]).changes(&BTreeMap::new()), [put]);
    }

    #[test]
    fn a_node_behind_nat_is_looked_for_where_it_was_when_its_key_changes() {
        let before = plan(&[member(2, "10.0.0.2", Some(2))]);
        let present = seen(&before, NAT, 1);
        assert_eq!(before.changes(&present), []);
        let put = PeerChange::Put {
            key: key(3),
            allowed: present[&key(2)].allowed.clone(),
            endpoint: NAT.parse().ok(),
        };
        let changes = plan(&[member(2, "10.0.0.2", Some(3))]).changes(&present);
        assert_eq!(changes, [PeerChange::Remove(key(2)), put]);
    }

    #[test]
    fn endpoints_are_tried_in_turn_only_while_the_peer_is_silent_or_has_moved() {
        let (inner, outer) = ("10.0.0.2:51830", "203.0.113.2:51830");
        let mut node = member(2, "10.0.0.2", Some(2));
        node.endpoint = outer.parse().ok();
        let (mut trials, mut now) = (Trials::default(), Instant::now());
        let mut look = |node: &Member, after, endpoint, received| {
            let plan = plan(std::slice::from_ref(node));
            now += after;
            trials
                .changes(&plan, &seen(&plan, endpoint, received), now)
                .pop()
        };
        let moved = |to: &str| Some(PeerChange::Move(key(2), to.parse().unwrap()));
        assert_eq!(look(&node, ENDPOINT_TRIAL, inner, 0), None);
        assert_eq!(look(&node, ENDPOINT_TRIAL, inner, 0), moved(outer));
        assert_eq!(look(&node, ENDPOINT_TRIAL, outer, 0), moved(inner));
        assert_eq!(look(&node, ENDPOINT_SILENCE, NAT, 148), None);
        assert_eq!(look(&node, ENDPOINT_TRIAL, NAT, 148), None);
        assert_eq!(look(&node, ENDPOINT_SILENCE, NAT, 148), moved(inner));
        node.address = [10, 0, 0, 7].into();
        assert_eq!(
            look(&node, ENDPOINT_TRIAL, inner, 296),
            moved("10.0.0.7:51830")
        );
    }
}
