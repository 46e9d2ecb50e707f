//! What leads packets into WireGuard, and nowhere else while that is away: its interface, `ip rule`s,
//! and routes with a protocol number of their own.

use super::remote::{destination, way_of};
use super::{CREATE, Netlink, REPLACE, Request};
use ipnet::Ipv4Net;
use rtnetlink::packet_route::route::{
    RouteAttribute, RouteHeader, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use rtnetlink::packet_route::rule::{RuleAction, RuleAttribute, RuleMessage};
use rtnetlink::packet_route::{AddressFamily, RouteNetlinkMessage};
use rtnetlink::{LinkUnspec, LinkWireguard, RouteMessageBuilder};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr};

pub(crate) const MAIN_TABLE: u32 = RouteHeader::RT_TABLE_MAIN as u32;

/// The number after that of our routes to other nodes' pods.
const PROTOCOL: RouteProtocol = RouteProtocol::Other(113);

/// Before the rules of VPNs such as Tailscale (5210) and wg-quick (32764).
const RULE_PRIORITY: u32 = 112;

/// A black hole counts only when no other route to the same network is there.
const BLACK_HOLE_METRIC: u32 = 4_000;

/// One route or rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Diversion {
    BlackHole {
        table: u32,
        to: Ipv4Net,
    },
    Route {
        table: u32,
        to: Ipv4Net,
        index: u32,
    },
    /// Packets from a network are looked up in a table.
    From {
        table: u32,
        source: Ipv4Net,
    },
    /// So are those that have a bit in their mark.
    Marked {
        table: u32,
        bit: u32,
    },
}

impl Netlink {
    /// Those of all instances on the machine.
    pub(crate) fn diversions(&mut self) -> io::Result<BTreeSet<Diversion>> {
        let routes = RouteMessageBuilder::<Ipv4Addr>::new().build();
        let mut rules = RuleMessage::default();
        rules.header.family = AddressFamily::Inet;
        let mut answers = self.dump(RouteNetlinkMessage::GetRoute(routes))?;
        answers.extend(self.dump(RouteNetlinkMessage::GetRule(rules))?);
        let found = answers.iter().filter_map(|answer| match answer {
            RouteNetlinkMessage::NewRoute(route) => Diversion::of_route(route),
            RouteNetlinkMessage::NewRule(rule) => Diversion::of_rule(rule),
            _ => None,
        });
        Ok(found.collect())
    }
}

impl Diversion {
    pub(crate) const fn table(self) -> u32 {
        match self {
            Self::BlackHole { table, .. }
            | Self::Route { table, .. }
            | Self::From { table, .. }
            | Self::Marked { table, .. } => table,
        }
    }

    pub(crate) fn add(self) -> Request {
        let message = self.message();
        let is_rule = matches!(message, RouteNetlinkMessage::NewRule(_));
        Request {
            what: "add a route or a rule for WireGuard",
            message,
            flags: if is_rule { CREATE } else { REPLACE },
            already: Some(nix::libc::EEXIST),
        }
    }

    pub(crate) fn delete(self) -> Request {
        let (message, already) = match self.message() {
            RouteNetlinkMessage::NewRule(it) => {
                (RouteNetlinkMessage::DelRule(it), nix::libc::ENOENT)
            }
            RouteNetlinkMessage::NewRoute(it) => {
                (RouteNetlinkMessage::DelRoute(it), nix::libc::ESRCH)
            }
            _ => unreachable!("a diversion is a rule or a route"),
        };
        Request::delete("remove a route or a rule for WireGuard", message, already)
    }

    fn message(self) -> RouteNetlinkMessage {
        let route = |to: Ipv4Net| {
            let route = RouteMessageBuilder::<Ipv4Addr>::new().table_id(self.table());
            (route.destination_prefix(to.network(), to.prefix_len())).protocol(PROTOCOL)
        };
        let rule = |length, mut attributes: Vec<RuleAttribute>| {
            let mut rule = RuleMessage::default();
            rule.header.family = AddressFamily::Inet;
            rule.header.action = RuleAction::ToTable;
            rule.header.src_len = length;
            attributes.push(RuleAttribute::Table(self.table()));
            attributes.push(RuleAttribute::Priority(RULE_PRIORITY));
            rule.attributes = attributes;
            RouteNetlinkMessage::NewRule(rule)
        };
        match self {
            Self::BlackHole { to, .. } => {
                let hole = route(to).kind(RouteType::BlackHole);
                RouteNetlinkMessage::NewRoute(hole.priority(BLACK_HOLE_METRIC).build())
            }
            Self::Route { to, index, .. } => {
                let route = route(to).output_interface(index).scope(RouteScope::Link);
                RouteNetlinkMessage::NewRoute(route.build())
            }
            Self::From { source, .. } => {
                let address = RuleAttribute::Source(source.network().into());
                rule(source.prefix_len(), vec![address])
            }
            Self::Marked { bit, .. } => rule(
                0,
                vec![RuleAttribute::FwMark(bit), RuleAttribute::FwMask(bit)],
            ),
        }
    }

    fn of_route(route: &RouteMessage) -> Option<Self> {
        let to = destination(route).filter(|_| route.header.protocol == PROTOCOL)?;
        let table = route.attributes.iter().find_map(|it| match it {
            RouteAttribute::Table(table) => Some(*table),
            _ => None,
        })?;
        let index = way_of(route).index;
        Some(match route.header.kind {
            RouteType::BlackHole => Self::BlackHole { table, to },
            _ => Self::Route { table, to, index },
        })
    }

    fn of_rule(rule: &RuleMessage) -> Option<Self> {
        let (mut table, mut source, mut bit) = (None, None, None);
        for attribute in &rule.attributes {
            match attribute {
                RuleAttribute::Table(found) => table = Some(*found),
                RuleAttribute::FwMark(found) => bit = Some(*found),
                RuleAttribute::Source(IpAddr::V4(found)) => {
                    source = Ipv4Net::new(*found, rule.header.src_len).ok();
                }
                _ => {}
            }
        }
        let table = table?;
        let from = source.map(|source| Self::From { table, source });
        from.or(bit.map(|bit| Self::Marked { table, bit }))
    }
}

/// Makes a WireGuard interface that is down. [`super::delete_group`] removes it with its `group`.
pub(crate) fn add_wireguard(name: &str, group: u32) -> Request {
    let link = LinkWireguard::new(name).link_group(group);
    Request {
        what: "make the WireGuard interface",
        message: RouteNetlinkMessage::NewLink(link.build()),
        flags: CREATE,
        already: None,
    }
}

/// Brings it up with an MTU. It opens its port then.
pub(crate) fn start_wireguard(index: u32, mtu: u32) -> Request {
    let link = LinkUnspec::new_with_index(index).mtu(mtu).up();
    Request {
        what: "open the UDP port of WireGuard",
        message: RouteNetlinkMessage::SetLink(link.build()),
        flags: 0,
        already: None,
    }
}
