//! What is asked of the kernel to reach other nodes: routes that carry our mark, and the VXLAN
//! interface.

use super::{Netlink, Request};
use ipnet::Ipv4Net;
use rtnetlink::packet_core::{NLM_F_CREATE, NLM_F_EXCL};
use rtnetlink::packet_route::link::{InfoData, InfoVxlan, LinkAttribute, LinkInfo};
use rtnetlink::packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
};
use rtnetlink::packet_route::route::{
    RouteAddress, RouteAttribute, RouteMessage, RouteMetric, RouteProtocol, RouteType,
};
use rtnetlink::packet_route::{AddressFamily, RouteNetlinkMessage};
use rtnetlink::{LinkVxlan, RouteMessageBuilder};
use std::io;
use std::net::{IpAddr, Ipv4Addr};

/// What tells our routes to other nodes from other programs' (`rtm_protocol`): a number that
/// `rtnetlink(7)` leaves to users and that iproute2's list gives to nobody.
pub(super) const OURS: RouteProtocol = RouteProtocol::Other(112);

/// A way out of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Way {
    /// The interface.
    pub(crate) index: u32,
    /// The router behind it; `None` where the destination is on the link itself.
    pub(crate) gateway: Option<Ipv4Addr>,
    /// Whether the destination is this node.
    pub(crate) local: bool,
    /// The largest packet, where the route takes less than its interface.
    pub(crate) mtu: Option<u32>,
}

/// One of our routes to another node's pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NodeRoute {
    /// Where to.
    pub(crate) to: Ipv4Net,
    /// By which way.
    pub(crate) way: Way,
}

impl Netlink {
    /// The way that a packet to `address` takes; an error when there is none.
    pub(crate) fn way_to(&mut self, address: Ipv4Addr) -> io::Result<Way> {
        self.look_up(lookup(address))
    }

    /// The same for a packet that comes from `source` through the interface `index`.
    pub(crate) fn way_from(
        &mut self,
        (source, index): (Ipv4Addr, u32),
        address: Ipv4Addr,
    ) -> io::Result<Way> {
        let mut route = lookup(address);
        route.header.source_prefix_length = 32;
        route.attributes.extend([
            RouteAttribute::Source(RouteAddress::Inet(source)),
            RouteAttribute::Iif(index),
        ]);
        self.look_up(route)
    }

    fn look_up(&mut self, route: RouteMessage) -> io::Result<Way> {
        self.ask(
            RouteNetlinkMessage::GetRoute(route),
            |answer| match answer {
                RouteNetlinkMessage::NewRoute(route) => Some(way_of(&route)),
                _ => None,
            },
        )
    }

    /// The index of the interface that has an address; `None` when it is none of the node's.
    pub(crate) fn index_of(&mut self, address: IpAddr) -> io::Result<Option<u32>> {
        let mut all = self.addresses()?.into_iter();
        Ok(all
            .find(|it| it.network.addr() == address)
            .map(|it| it.index))
    }

    /// Our routes to other nodes.
    pub(crate) fn node_routes(&mut self) -> io::Result<Vec<NodeRoute>> {
        let ours = self.all_routes()?.filter(|it| it.header.protocol == OURS);
        Ok(ours
            .filter_map(|route| {
                let (to, way) = (destination(&route)?, way_of(&route));
                Some(NodeRoute { to, way })
            })
            .collect())
    }
}

fn lookup(address: Ipv4Addr) -> RouteMessage {
    let route = RouteMessageBuilder::<Ipv4Addr>::new();
    route.destination_prefix(address, 32).build()
}

/// The address that a VXLAN interface sends from, if an attribute of a link says so.
pub(super) fn tunnel_from(attribute: &LinkAttribute) -> Option<IpAddr> {
    let LinkAttribute::LinkInfo(infos) = attribute else {
        return None;
    };
    infos.iter().find_map(|info| match info {
        LinkInfo::Data(InfoData::Vxlan(data)) => data.iter().find_map(|data| match data {
            InfoVxlan::Local(address) => Some(IpAddr::V4(*address)),
            InfoVxlan::Local6(address) => Some(IpAddr::V6(*address)),
            _ => None,
        }),
        _ => None,
    })
}

pub(super) fn destination(route: &RouteMessage) -> Option<Ipv4Net> {
    let to = route
        .attributes
        .iter()
        .find_map(|attribute| match attribute {
            RouteAttribute::Destination(RouteAddress::Inet(address)) => Some(*address),
            _ => None,
        })?;
    Ipv4Net::new(to, route.header.destination_prefix_length).ok()
}

pub(super) fn way_of(route: &RouteMessage) -> Way {
    let mut way = Way {
        index: 0,
        gateway: None,
        local: route.header.kind == RouteType::Local,
        mtu: None,
    };
    for attribute in &route.attributes {
        match attribute {
            RouteAttribute::Metrics(metrics) => {
                way.mtu = metrics.iter().find_map(|metric| match metric {
                    RouteMetric::Mtu(mtu) => Some(*mtu),
                    _ => None,
                });
            }
            RouteAttribute::Oif(index) => way.index = *index,
            RouteAttribute::Gateway(RouteAddress::Inet(gateway)) => way.gateway = Some(*gateway),
            _ => {}
        }
    }
    way
}

fn node_route(to: Ipv4Net, gateway: Ipv4Addr, index: u32, source: Ipv4Addr) -> RouteMessage {
    RouteMessageBuilder::<Ipv4Addr>::new()
        .destination_prefix(to.network(), to.prefix_len())
        .protocol(OURS)
        .gateway(gateway)
        .output_interface(index)
        .onlink()
        .pref_source(source)
        .build()
}

/// Routes another node's addresses by way of `gateway` behind an interface, in place of the route
/// that is there.
pub(crate) fn add_node_route(
    to: Ipv4Net,
    gateway: Ipv4Addr,
    index: u32,
    source: Ipv4Addr,
) -> Request {
    let message = RouteNetlinkMessage::NewRoute(node_route(to, gateway, index, source));
    Request::replace("add a route to another node's pods", message)
}

/// Gives one of our routes an MTU of its own, or with `None` that of its interface.
pub(crate) fn set_route_mtu(
    route: &NodeRoute,
    source: Ipv4Addr,
    mtu: Option<u32>,
) -> Option<Request> {
    let mut message = node_route(route.to, route.way.gateway?, route.way.index, source);
    let metrics = mtu.map(|mtu| RouteAttribute::Metrics(vec![RouteMetric::Mtu(mtu)]));
    message.attributes.extend(metrics);
    let message = RouteNetlinkMessage::NewRoute(message);
    Some(Request::replace(
        "set the MTU of a route to another node's pods",
        message,
    ))
}

/// Takes our route to `to` away.
pub(crate) fn delete_node_route(to: Ipv4Net) -> Request {
    let route = RouteMessageBuilder::<Ipv4Addr>::new()
        .destination_prefix(to.network(), to.prefix_len())
        .protocol(OURS)
        .build();
    let message = RouteNetlinkMessage::DelRoute(route);
    Request::delete(
        "remove a route to another node's pods",
        message,
        nix::libc::ESRCH,
    )
}

/// The VXLAN interface of one node.
pub(crate) struct Vxlan<'a> {
    pub(crate) name: &'a str,
    /// The group that [`super::delete_group`] removes.
    pub(crate) group: u32,
    pub(crate) mac: [u8; 6],
    /// The network's number, the same on every node (`VNI`).
    pub(crate) id: u32,
    /// The node's own address, from which packets are sent.
    pub(crate) local: IpAddr,
    pub(crate) mtu: u32,
}

/// Makes a VXLAN interface that learns nothing by itself: every neighbour is entered by hand.
pub(crate) fn add_vxlan(vxlan: &Vxlan<'_>, port: u16) -> Request {
    let link = LinkVxlan::new(vxlan.name, vxlan.id);
    let link = match vxlan.local {
        IpAddr::V4(local) => link.local(local),
        IpAddr::V6(local) => link.local6(local),
    };
    let message = link
        .port(port)
        .learning(false)
        .link_group(vxlan.group)
        .address(vxlan.mac.to_vec())
        .mtu(vxlan.mtu)
        .up()
        .build();
    Request {
        what: "make the VXLAN interface",
        message: RouteNetlinkMessage::NewLink(message),
        flags: NLM_F_CREATE | NLM_F_EXCL,
        already: None,
    }
}

/// Tells the VXLAN interface which node has a hardware address.
pub(crate) fn add_tunnel(index: u32, mac: [u8; 6], node: IpAddr) -> Request {
    let message = RouteNetlinkMessage::NewNeighbour(tunnel(index, mac, Some(node)));
    Request::replace("add a node to the VXLAN interface", message)
}

/// Has the VXLAN interface forget a hardware address.
pub(crate) fn delete_tunnel(index: u32, mac: [u8; 6]) -> Request {
    let message = RouteNetlinkMessage::DelNeighbour(tunnel(index, mac, None));
    Request::delete(
        "remove a node from the VXLAN interface",
        message,
        nix::libc::ENOENT,
    )
}

fn tunnel(index: u32, mac: [u8; 6], node: Option<IpAddr>) -> NeighbourMessage {
    let mut message = NeighbourMessage::default();
    message.header.family = AddressFamily::Bridge;
    message.header.ifindex = index;
    message.header.state = NeighbourState::Permanent;
    message.header.flags = NeighbourFlags::Own;
    message
        .attributes
        .push(NeighbourAttribute::LinkLayerAddress(mac.to_vec()));
    message
        .attributes
        .extend(node.map(|node| NeighbourAttribute::Destination(NeighbourAddress::from(node))));
    message
}
