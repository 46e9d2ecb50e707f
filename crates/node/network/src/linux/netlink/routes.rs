//! The IPv4 routes of all tables, whoever made them.

use super::remote::{OURS, way_of};
use super::{Netlink, Way};
use ipnet::Ipv4Net;
use rtnetlink::packet_route::route::{RouteAddress, RouteAttribute, RouteType};
use std::io;
use std::net::Ipv4Addr;

/// A route that delivers packets, to this machine or to another.
pub(crate) struct Route {
    pub(crate) to: Ipv4Net,
    pub(crate) way: Way,
    /// The address that the machine's own packets carry on it.
    pub(crate) source: Option<Ipv4Addr>,
}

impl Netlink {
    /// All such routes, apart from default routes and ours to other nodes.
    pub(crate) fn other_routes(&mut self) -> io::Result<Vec<Route>> {
        let routes = self.all_routes()?.filter_map(|route| {
            let delivers = matches!(route.header.kind, RouteType::Unicast | RouteType::Local);
            if !delivers || route.header.protocol == OURS {
                return None;
            }
            let (mut to, mut source) = (None, None);
            for attribute in &route.attributes {
                match attribute {
                    RouteAttribute::Destination(RouteAddress::Inet(ip)) => to = Some(*ip),
                    RouteAttribute::PrefSource(RouteAddress::Inet(ip)) => source = Some(*ip),
                    _ => {}
                }
            }
            Some(Route {
                to: Ipv4Net::new(to?, route.header.destination_prefix_length).ok()?,
                way: way_of(&route),
                source,
            })
        });
        Ok(routes.collect())
    }
}
