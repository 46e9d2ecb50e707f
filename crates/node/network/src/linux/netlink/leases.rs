//! Addresses with a lifetime. Ours have a prefix of full length and are deprecated from the start,
//! so the kernel does not choose them as a source. That also tells them from the machine's own.

use super::{Netlink, Request};
use ipnet::IpNet;
use rtnetlink::packet_route::address::{
    AddressAttribute, AddressFlags, AddressHeaderFlags, AddressMessage, CacheInfo,
};
use rtnetlink::packet_route::{AddressFamily, RouteNetlinkMessage};
use std::io;
use std::net::IpAddr;

/// An address of an interface.
pub(crate) struct Assigned {
    pub(crate) index: u32,
    pub(crate) network: IpNet,
    /// Whether it has the form that [`lease_address`] gives.
    pub(crate) floats: bool,
    /// Whether it is an IPv6 address that is temporary (RFC 8981), deprecated or a duplicate.
    pub(crate) is_transient: bool,
}

impl Netlink {
    /// All addresses of the namespace.
    pub(crate) fn addresses(&mut self) -> io::Result<Vec<Assigned>> {
        let answers = self.dump(RouteNetlinkMessage::GetAddress(AddressMessage::default()))?;
        let assigned = answers.into_iter().filter_map(|answer| {
            let RouteNetlinkMessage::NewAddress(AddressMessage {
                header, attributes, ..
            }) = answer
            else {
                return None;
            };
            // Where there are both, `Address` is the peer's.
            let address = attributes
                .iter()
                .fold(None, |found, attribute| match attribute {
                    AddressAttribute::Local(address) => Some(*address),
                    AddressAttribute::Address(address) => found.or(Some(*address)),
                    _ => found,
                })?;
            let network = IpNet::new(address, header.prefix_len).ok()?;
            let floats = network == IpNet::from(address)
                && header.flags.contains(AddressHeaderFlags::Deprecated)
                && !header.flags.contains(AddressHeaderFlags::Permanent);
            // In IPv6, the bit of `Secondary` means temporary.
            let transient = AddressHeaderFlags::Secondary
                | AddressHeaderFlags::Deprecated
                | AddressHeaderFlags::Dadfailed;
            Some(Assigned {
                index: header.index,
                network,
                floats,
                is_transient: address.is_ipv6() && header.flags.intersects(transient),
            })
        });
        Ok(assigned.collect())
    }
}

/// Gives an interface an address for so many seconds from now.
pub(crate) fn lease_address(index: u32, address: IpAddr, seconds: u32) -> Request {
    let (mut message, mut lifetime) = (message(index, address), CacheInfo::default());
    lifetime.ifa_valid = seconds;
    let flags = AddressFlags::Nodad | AddressFlags::Noprefixroute;
    message
        .attributes
        .push(AddressAttribute::CacheInfo(lifetime));
    message
        .attributes
        .extend(address.is_ipv6().then_some(AddressAttribute::Flags(flags)));
    let message = RouteNetlinkMessage::NewAddress(message);
    Request::replace("add a floating address", message)
}

/// Takes such an address away.
pub(crate) fn end_lease(index: u32, address: IpAddr) -> Request {
    let message = RouteNetlinkMessage::DelAddress(message(index, address));
    Request::delete(
        "remove a floating address",
        message,
        nix::libc::EADDRNOTAVAIL,
    )
}

fn message(index: u32, address: IpAddr) -> AddressMessage {
    let mut message = AddressMessage::default();
    message.header.family = if address.is_ipv4() {
        AddressFamily::Inet
    } else {
        AddressFamily::Inet6
    };
    message.header.prefix_len = IpNet::from(address).prefix_len();
    message.header.index = index;
    message.attributes = vec![
        AddressAttribute::Local(address),
        AddressAttribute::Address(address),
    ];
    message
}
