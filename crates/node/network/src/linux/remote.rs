//! The way to the pods of other nodes.
//!
//! A node that has just been heard of is reached through VXLAN (RFC 7348), which works wherever the
//! nodes reach each other. Where the two share a link, the plain route is tried with a packet, and
//! used once that is answered: it costs nothing and carries larger packets. Both lead to the same
//! addresses, so open connections survive the change. IPv6 nodes always use VXLAN (ADR 57).
//!
//! What the kernel has is the truth: routes carry our mark, each change begins by reading them, and
//! an agent that is started again finds them as they were.
//!
//! The first address of a node's pod network is the node's end of its pods' links. The network's
//! own address is for trials alone: its route is always the plain one.

use super::mtu::Search;
use super::names::{Names, pod_mac};
use super::netlink::{
    Link, Netlink, NodeRoute, Request, Survey, Vxlan, Way, add_address, add_neighbour,
    add_node_route, add_tunnel, add_vxlan, delete_link, delete_node_route, delete_tunnel,
    set_route_mtu, set_up,
};
use super::plumbing::{LOOPBACK, failed, refused};
use super::sysctls::Sysctl;
use crate::dataplane::DataplaneError;
use crate::limits::{ETHERNET_MTU_BYTES, MTU_NODES_COUNT};
use crate::peer_node::{PeerNode, ipv4};
use crate::ranges::{first_host, overlap};
use ipnet::Ipv4Net;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

/// The port that IANA gave to VXLAN.
pub(super) const VXLAN_PORT: u16 = 4789;

/// What VXLAN adds to a packet: Ethernet, UDP and its own header, behind that of IP.
const VXLAN_BYTES: u32 = 30;

const IPV4_HEADER_BYTES: u32 = 20;
const IPV6_HEADER_BYTES: u32 = 40;

/// What is needed of a node's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Here {
    /// The address of an IPv4 node.
    pub(super) address: Option<Ipv4Addr>,
    /// The address of an IPv6 node. No node has both.
    pub(super) ipv6: Option<Ipv6Addr>,
    pub(super) pods: Ipv4Net,
    pub(super) cluster: Ipv4Net,
    pub(super) names: Names,
}

/// Routes to other nodes' pods.
#[derive(Debug)]
pub(super) struct Remotes {
    here: Here,
    netlink: Arc<Mutex<Netlink>>,
    nodes: Vec<PeerNode>,
    /// What [`Remotes::set`] was given last.
    named: Vec<PeerNode>,
    /// WireGuard has the routes. `nodes` are then its peers, and only their MTU is looked after.
    is_suspended: bool,
    /// The place in `nodes` at which the next check of MTUs begins.
    next_measured: usize,
    /// Why the last call of [`Remotes::set`] failed.
    refusal: Option<String>,
}

/// A node on a link of this one.
#[derive(Debug, Clone)]
pub(super) struct Near {
    node: PeerNode,
    address: Ipv4Addr,
    way: Way,
}

impl Near {
    /// What a trial is sent to.
    pub(super) fn target(&self) -> Ipv4Addr {
        self.node.pods.network()
    }
}

/// The two ways to one node.
#[derive(Debug, Clone, Copy)]
enum Road {
    Plain(Ipv4Addr, Way),
    Tunnel(u32),
}

impl Remotes {
    pub(super) fn new(here: Here, netlink: Arc<Mutex<Netlink>>) -> Self {
        Self {
            here,
            netlink,
            nodes: Vec::new(),
            named: Vec::new(),
            is_suspended: false,
            next_measured: 0,
            refusal: None,
        }
    }

    /// Has exactly these nodes' pods reached. A node that is reached already keeps its way.
    pub(super) fn set(&mut self, nodes: Vec<PeerNode>) -> Result<(), DataplaneError> {
        self.named.clone_from(&nodes);
        if self.is_suspended {
            return Ok(());
        }
        let result = self.connect(nodes);
        self.refusal = result.as_ref().err().map(ToString::to_string);
        result
    }

    /// Leaves the routes to WireGuard, which has these peers.
    pub(super) fn suspend(&mut self, peers: Vec<PeerNode>) {
        (self.is_suspended, self.nodes, self.refusal) = (true, peers, None);
    }

    /// Makes the routes in the clear again. The keeper repeats what fails of that.
    pub(super) fn resume(&mut self) -> Result<(), DataplaneError> {
        let named = self.named.iter().filter(|node| self.here.reaches(node));
        (self.is_suspended, self.nodes) = (false, named.cloned().collect());
        self.repair()
    }

    pub(super) fn refusal(&self) -> Option<&str> {
        self.refusal.as_deref()
    }

    /// Whether the kernel has all that leads to the nodes.
    pub(super) fn is_whole(&self, survey: &Survey) -> Result<bool, DataplaneError> {
        let has_routes = !self.is_suspended && !self.nodes.is_empty();
        let Some(address) = self.here.underlay().filter(|_| has_routes) else {
            return Ok(self.refusal.is_none());
        };
        let name = self.here.names.tunnel();
        let fits = |link: &&Link| self.fits(link, address, survey.link_with(address));
        let Some(tunnel) = survey.links.get(&name).filter(fits) else {
            return Ok(false);
        };
        for setting in tunnel_settings(&name) {
            if setting.is_low()? {
                return Ok(false);
            }
        }
        let (present, index) = (self.routes()?, tunnel.index);
        Ok(self.refusal.is_none()
            && tunnel.up
            && survey.has_address(index, first_host(self.here.pods))
            && survey.has_address(LOOPBACK, self.here.pods.network())
            && self.nodes.iter().all(|node| {
                self.is_reached(node, &present, index)
                    && survey
                        .neighbours
                        .contains(&(index, node.pods.network().into()))
                    && survey.tunnels.contains(&(index, node.address))
            }))
    }

    /// Makes again what leads to the nodes.
    pub(super) fn repair(&mut self) -> Result<(), DataplaneError> {
        self.connect(self.nodes.clone())
    }

    fn connect(&mut self, nodes: Vec<PeerNode>) -> Result<(), DataplaneError> {
        let nodes: Vec<_> = nodes
            .into_iter()
            .filter(|node| self.here.reaches(node))
            .collect();
        let Some(address) = self.here.underlay() else {
            return Ok(());
        };
        if nodes.is_empty() && self.routes()?.is_empty() {
            self.nodes = nodes;
            return Ok(());
        }
        let tunnel = self.tunnel(address)?;
        let present = self.routes()?;
        let mut steps = vec![add_address(LOOPBACK, self.here.pods.network())];
        steps.extend(self.leave(&nodes, &present, tunnel));
        for node in &nodes {
            steps.extend(enter(node, tunnel));
            if !self.is_reached(node, &present, tunnel) {
                steps.push(self.route(node, Road::Tunnel(tunnel)));
            }
        }
        self.netlink.lock().change(steps).map_err(refused)?;
        self.nodes = nodes;
        Ok(())
    }

    fn is_reached(&self, node: &PeerNode, routes: &BTreeMap<Ipv4Net, Way>, tunnel: u32) -> bool {
        let route = routes.get(&node.pods);
        route.is_some_and(|way| way.index == tunnel || self.is_plain_way(way, node))
    }

    /// Whether a route leads straight to a node. Either node may have moved to another network.
    fn is_plain_way(&self, route: &Way, node: &PeerNode) -> bool {
        let is_on_link = |way: Way| way.gateway.is_none() && way.index == route.index;
        route.gateway.is_some_and(|gateway| {
            gateway == node.address && self.netlink.lock().way_to(gateway).is_ok_and(is_on_link)
        })
    }

    /// Takes away what belongs to nodes that are gone, or that have another range or address.
    fn leave(
        &self,
        nodes: &[PeerNode],
        present: &BTreeMap<Ipv4Net, Way>,
        tunnel: u32,
    ) -> Vec<Request> {
        let stays = |net: &Ipv4Net| {
            nodes
                .iter()
                .any(|node| node.pods == *net || trial_net(node) == *net)
        };
        let routes = present.keys().filter(|net| !stays(net));
        let tunnels = self.nodes.iter().filter(|old| !nodes.contains(old));
        routes
            .map(|net| delete_node_route(*net))
            .chain(tunnels.map(|old| delete_tunnel(tunnel, pod_mac(old.pods.network()))))
            .collect()
    }

    /// The nodes on a link of this one, with a plain route for a trial to each.
    pub(super) fn near(&self) -> Result<Vec<Near>, DataplaneError> {
        let source = self.here.pods.network();
        let mut near = Vec::new();
        let mut steps = Vec::new();
        for node in self.nodes.iter().filter(|_| !self.is_suspended) {
            let Some(address) = ipv4(node.address) else {
                continue;
            };
            // Without a way to the node there is none to its pods.
            let Ok(way) = self.netlink.lock().way_to(address) else {
                continue;
            };
            if way.gateway.is_none() && !way.local {
                let to = trial_net(node);
                steps.push(add_node_route(to, address, way.index, source));
                near.push(Near {
                    node: node.clone(),
                    address,
                    way,
                });
            }
        }
        self.netlink.lock().change(steps).map_err(refused)?;
        Ok(near)
    }

    /// Uses the plain way to those near nodes whose trial was answered, and the tunnel to the
    /// others. Gives the addresses of the former.
    pub(super) fn choose(
        &self,
        near: &[Near],
        answered: &BTreeSet<Ipv4Addr>,
    ) -> Result<BTreeSet<Ipv4Addr>, DataplaneError> {
        if self.is_suspended {
            return Ok(BTreeSet::new());
        }
        let present = self.routes()?;
        let tunnel = self.tunnel_index()?;
        let mut steps = Vec::new();
        let mut plain = BTreeSet::new();
        for Near { node, address, way } in
            near.iter().filter(|near| self.nodes.contains(&near.node))
        {
            let route = present.get(&node.pods);
            let is_plain = route.is_some_and(|way| way.gateway == Some(*address));
            if answered.contains(&node.pods.network()) {
                plain.insert(*address);
                if !is_plain {
                    tracing::info!(
                        node = node.name,
                        "the node's pods are reached by a plain route"
                    );
                    steps.push(self.route(node, Road::Plain(*address, *way)));
                }
            } else if let (true, Some(tunnel)) = (is_plain, tunnel) {
                tracing::warn!(
                    node = node.name,
                    "the plain route to the node's pods does not answer; VXLAN is used"
                );
                steps.push(self.route(node, Road::Tunnel(tunnel)));
            }
        }
        self.netlink.lock().change(steps).map_err(refused)?;
        Ok(plain)
    }

    /// The routes whose MTU is to be checked. All nodes take turns.
    pub(super) fn next_searches(&mut self) -> Result<Vec<Search>, DataplaneError> {
        if self.nodes.is_empty() {
            return Ok(Vec::new());
        }
        let present = self.routes()?;
        let links = self.netlink.lock().links();
        let links = links.map_err(|error| failed("list interfaces", error))?;
        let first = self.next_measured % self.nodes.len();
        let count = MTU_NODES_COUNT.min(self.nodes.len());
        self.next_measured = first + count;
        let nodes = self.nodes.iter().cycle().skip(first).take(count);
        let searches = nodes.filter_map(|node| {
            let (to, way) = (node.pods, *present.get(&node.pods)?);
            let link = links.iter().find(|link| link.index == way.index)?;
            Some(Search::new(NodeRoute { to, way }, link.mtu))
        });
        Ok(searches.collect())
    }

    /// Gives routes the MTU that was found for them, unless they have changed meanwhile.
    pub(super) fn set_mtus(&self, searches: &[Search]) -> Result<(), DataplaneError> {
        let present = self.routes()?;
        let steps = searches.iter().filter_map(|search| {
            let (route, found) = (&search.route, search.found?);
            let mtu = (found < search.link_mtu).then_some(found.into());
            if mtu == route.way.mtu || present.get(&route.to) != Some(&route.way) {
                return None;
            }
            tracing::info!(pods = %route.to, mtu = found, "the way to a node has another MTU");
            set_route_mtu(route, first_host(self.here.pods), mtu)
        });
        self.netlink.lock().change(steps.collect()).map_err(refused)
    }

    fn route(&self, node: &PeerNode, road: Road) -> Request {
        let source = first_host(self.here.pods);
        match road {
            Road::Plain(address, way) => add_node_route(node.pods, address, way.index, source),
            Road::Tunnel(index) => add_node_route(node.pods, node.pods.network(), index, source),
        }
    }

    /// Our routes, by where they lead.
    fn routes(&self) -> Result<BTreeMap<Ipv4Net, Way>, DataplaneError> {
        let routes = self.netlink.lock().node_routes();
        let routes = routes.map_err(|error| failed("list routes", error))?;
        // Those of another cluster on this machine are its own.
        let ours = |route: &NodeRoute| self.here.cluster.contains(&route.to);
        Ok(routes
            .into_iter()
            .filter(ours)
            .map(|route| (route.to, route.way))
            .collect())
    }

    /// The VXLAN interface, made if it is not there as it should be.
    fn tunnel(&self, local: IpAddr) -> Result<u32, DataplaneError> {
        let name = self.here.names.tunnel();
        let mut netlink = self.netlink.lock();
        let links = netlink
            .links()
            .map_err(|error| failed("list interfaces", error))?;
        let own = netlink.index_of(local);
        let own = own.map_err(|error| failed("find the node's own address", error))?;
        let uplink = links.iter().find(|link| Some(link.index) == own);
        let found = links.iter().find(|link| link.name == name);
        if !found.is_some_and(|link| self.fits(link, local, uplink)) {
            let vxlan = Vxlan {
                name: &name,
                group: self.here.names.link_group(),
                mac: pod_mac(self.here.pods.network()),
                id: number(self.here.cluster),
                local,
                mtu: self.here.tunnel_mtu(uplink, VXLAN_BYTES),
            };
            let steps = vec![delete_link(&name), add_vxlan(&vxlan, VXLAN_PORT)];
            netlink.change(steps).map_err(refused)?;
        }
        let index = netlink
            .link_index(&name)
            .map_err(|error| failed("find the VXLAN interface", error))?;
        // What is masqueraded on its way through the tunnel gets this address, to which others know
        // the way.
        let steps = vec![
            set_up(index),
            add_address(index, first_host(self.here.pods)),
        ];
        netlink.change(steps).map_err(refused)?;
        for setting in tunnel_settings(&name) {
            setting.raise()?;
        }
        Ok(index)
    }

    /// While no interface has the node's address, any MTU will do.
    fn fits(&self, tunnel: &Link, local: IpAddr, uplink: Option<&Link>) -> bool {
        (uplink.is_none() || tunnel.mtu == self.here.tunnel_mtu(uplink, VXLAN_BYTES))
            && tunnel.tunnel_from == Some(local)
            && tunnel.mac == pod_mac(self.here.pods.network())
    }

    fn tunnel_index(&self) -> Result<Option<u32>, DataplaneError> {
        let name = self.here.names.tunnel();
        let links = self.netlink.lock().links();
        let links = links.map_err(|error| failed("list interfaces", error))?;
        Ok(links
            .into_iter()
            .find(|link| link.name == name)
            .map(|link| link.index))
    }

    /// Takes every route to other nodes away; the VXLAN interface goes with the group of links.
    pub(super) fn clear(&mut self) -> Result<(), DataplaneError> {
        self.nodes.clear();
        let routes = self.routes()?;
        let steps = routes.keys().map(|net| delete_node_route(*net));
        let own = super::netlink::delete_address(LOOPBACK, self.here.pods.network());
        self.netlink
            .lock()
            .change(steps.chain([own]).collect())
            .map_err(refused)
    }
}

impl Here {
    /// The address that tunnels send from. Without one there is no way to other nodes.
    pub(super) fn underlay(&self) -> Option<IpAddr> {
        self.address.map(IpAddr::V4).or(self.ipv6.map(IpAddr::V6))
    }

    /// Whether a node is one to make a route to. A VXLAN interface has one address family.
    pub(super) fn reaches(&self, node: &PeerNode) -> bool {
        self.is_other_machine(node) && node.address.is_ipv6() == self.ipv6.is_some()
    }

    /// Whether a node is another one, with an address that is not itself a pod's (as hollow nodes
    /// have), and pods that are part of this cluster and not ours.
    pub(super) fn is_other_machine(&self, node: &PeerNode) -> bool {
        self.cluster.contains(&node.pods)
            && !ipv4(node.address).is_some_and(|it| self.cluster.contains(&it))
            && !overlap(self.pods, node.pods)
            && Some(node.address) != self.underlay()
    }

    /// The MTU of a tunnel that adds `overhead` bytes behind the outer IP header.
    pub(super) fn tunnel_mtu(&self, uplink: Option<&Link>, overhead: u32) -> u32 {
        let header = self.ipv6.map_or(IPV4_HEADER_BYTES, |_| IPV6_HEADER_BYTES);
        let mtu = uplink.map_or(ETHERNET_MTU_BYTES, |link| link.mtu);
        mtu.saturating_sub(header + overhead)
    }
}

/// A node may send through the tunnel while the plain way is used in the other direction.
pub(super) fn tunnel_settings(name: &str) -> [Sysctl; 2] {
    [Sysctl::loose_paths(name), Sysctl::forwarding(name)]
}

/// Where trials are sent: the address of the node's pod network.
fn trial_net(node: &PeerNode) -> Ipv4Net {
    node.pods.network().into()
}

/// What the VXLAN interface knows of a node: its hardware address stands for the network's address,
/// so none is asked for.
fn enter(node: &PeerNode, tunnel: u32) -> [Request; 2] {
    let network = node.pods.network();
    [
        add_neighbour(tunnel, network, pod_mac(network)),
        add_tunnel(tunnel, pod_mac(network), node.address),
    ]
}

/// The number of a cluster's VXLAN network: the same on its every node, and another for another pod
/// network.
pub(super) fn number(cluster: Ipv4Net) -> u32 {
    cluster.network().to_bits() >> 8
}
