//! The rules of the guard as a script for `nft`. Pure.
//!
//! - A pod sends only IPv4, and only from an address that the node routes to its link. That is
//!   checked before fragments are joined, so that it adds none to the packet of another.
//! - The VXLAN interface takes only what another node has sent to this node's address. The outer
//!   packet gets a mark, and an inner one without it is dropped. A look at the network's number
//!   would not do: with segmentation offload a rule sees only the first of many datagrams.
//! - A node passes on nothing to another node's VXLAN port that it could masquerade as its own.
//! - Packets for the pods of a node of the other address family do not take the default route.

use super::{Denials, Sealed, outsiders};
use crate::linux::names::Names;
use crate::linux::openings::Firewall;
use crate::linux::remote::{self, Here, VXLAN_PORT};
use crate::peer_node::ipv4;
use ipnet::Ipv4Net;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

/// The bit of a packet's mark which says that a node has sent it to the VXLAN port.
const FROM_NODE_MARK: u32 = 0x0020_0000;

/// What the table is made from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::linux) struct Rules {
    here: Here,
    has_ipv6: bool,
    /// The addresses of the other nodes.
    pub(in crate::linux) nodes: BTreeSet<IpAddr>,
    /// The pod ranges of nodes of the other address family.
    pub(in crate::linux) cut_off: Vec<Ipv4Net>,
    /// What counts in their place while the cluster encrypts.
    pub(in crate::linux) sealed: Option<Sealed>,
    /// The ranges of services, while they and that of pods are closed to other machines.
    pub(in crate::linux) closed: Option<BTreeSet<Ipv4Net>>,
    pub(super) denials: BTreeMap<Firewall, Denials>,
}

impl Rules {
    /// `has_ipv6` says whether the kernel has it.
    pub(in crate::linux) const fn new(here: Here, has_ipv6: bool) -> Self {
        Self {
            here,
            has_ipv6,
            nodes: BTreeSet::new(),
            cut_off: Vec::new(),
            sealed: None,
            closed: None,
            denials: BTreeMap::new(),
        }
    }

    pub(super) fn table(&self) -> String {
        self.here.names.guard()
    }

    /// Removes the tables, whether they are there or not.
    pub(super) fn removal(&self) -> String {
        let table = self.table();
        let families = ["ip"].into_iter().chain(self.has_ipv6.then_some("ip6"));
        let remove = |it| format!("add table {it} {table}\ndelete table {it} {table}\n");
        families.map(remove).collect()
    }

    /// Replaces the tables.
    pub(super) fn script(&self) -> String {
        let of_ipv4: BTreeSet<_> = self.nodes.iter().copied().filter_map(ipv4).collect();
        let (nodes, rest) = match &self.sealed {
            Some(sealed) => (&sealed.nodes, sealed.script(&self.here)),
            None => (&of_ipv4, self.clear() + &self.other_family()),
        };
        let mut script = self.removal() + &self.common(nodes) + &rest;
        script.extend(
            self.closed
                .as_ref()
                .map(|it| outsiders::closed(&self.here, it)),
        );
        script.extend(self.denials.values().map(|it| it.script(&self.here)));
        if self.has_ipv6 {
            script += &no_ipv6(&self.here.names);
        }
        script
    }

    fn common(&self, nodes: &BTreeSet<Ipv4Addr>) -> String {
        let (table, links) = (self.table(), self.here.names.link_prefix());
        let pods: Ipv4Net = self.here.pods.trunc();
        let (nodes, network) = (elements(nodes), remote::number(self.here.cluster));
        format!(
            "table ip {table} {{
  set nodes {{ type ipv4_addr; {nodes}}}
  chain from_pod {{
    ip saddr 0.0.0.0/8 drop
    fib saddr . iif oif missing counter drop
  }}
  chain to_vxlan {{
    iifname \"{links}*\" @th,96,24 {network} counter drop
    ip daddr @nodes ip saddr != @nodes counter drop
    ip daddr @nodes ct status dnat counter drop
  }}
  chain from_outside {{
    ip saddr {pods} counter drop
  }}
  chain sources {{
    type filter hook prerouting priority -450;
    iifname \"{links}*\" goto from_pod
    iifname != \"lo\" goto from_outside
  }}
  chain forward {{
    type filter hook forward priority -160;
    udp dport {VXLAN_PORT} goto to_vxlan
  }}
}}
"
        )
    }

    /// Pods send no IPv6, but the machine may forward that of others, such as Docker's containers.
    fn ipv6_nodes(&self) -> String {
        let table = self.table();
        let nodes = elements(self.nodes.iter().filter(|it| it.is_ipv6()));
        format!(
            "table ip6 {table} {{
  set nodes {{ type ipv6_addr; {nodes}}}
  chain forward {{
    type filter hook forward priority -160;
    udp dport {VXLAN_PORT} ip6 daddr @nodes ip6 saddr != @nodes counter drop
    udp dport {VXLAN_PORT} ip6 daddr @nodes ct status dnat counter drop
  }}
}}
"
        )
    }

    fn other_family(&self) -> String {
        if self.cut_off.is_empty() {
            return String::new();
        }
        // A set of nftables refuses ranges that overlap.
        let (table, ranges) = (self.table(), elements(Ipv4Net::aggregate(&self.cut_off)));
        format!(
            "table ip {table} {{
  set cut_off {{ type ipv4_addr; flags interval; {ranges}}}
  chain other_family {{
    type filter hook postrouting priority 50;
    ip daddr @cut_off counter drop
  }}
}}
"
        )
    }

    fn clear(&self) -> String {
        let (table, tunnel) = (self.table(), self.here.names.tunnel());
        let Some(address) = self.here.underlay() else {
            return String::new();
        };
        let (mark, others) = (FROM_NODE_MARK, !FROM_NODE_MARK);
        let (family, nodes) = match address {
            IpAddr::V4(_) => ("ip", String::new()),
            IpAddr::V6(_) => ("ip6", self.ipv6_nodes()),
        };
        format!(
            "table ip {table} {{
  chain from_outside {{
    iifname \"{tunnel}\" meta mark & {mark:#x} == 0 counter drop
    iifname \"{tunnel}\" meta mark set meta mark & {others:#x}
  }}
}}
{nodes}table {family} {table} {{
  chain from_nodes {{
    type filter hook prerouting priority -300;
    udp dport {VXLAN_PORT} {family} daddr {address} {family} saddr @nodes meta mark set meta mark | {mark:#x}
  }}
}}
"
        )
    }
}

fn no_ipv6(names: &Names) -> String {
    let (table, links, tunnel) = (names.guard(), names.link_prefix(), names.tunnel());
    format!(
        "table ip6 {table} {{
  chain sources {{
    type filter hook prerouting priority -450;
    iifname \"{links}*\" drop
    iifname \"{tunnel}\" drop
  }}
}}
"
    )
}

/// The end of a set's declaration. `nft` takes no empty list.
pub(in crate::linux) fn elements(all: impl IntoIterator<Item = impl ToString>) -> String {
    let all: Vec<String> = all.into_iter().map(|it| it.to_string()).collect();
    match all.is_empty() {
        true => String::new(),
        false => format!("elements = {{ {} }}; ", all.join(", ")),
    }
}
