//! The machine's Ethernet interfaces, and packet sockets on them.

use super::frames::{self, Mac, Sign};
use crate::interfaces::is_routable;
use crate::limits::{FLOAT_BUFFER_BYTES, FLOAT_FRAMES_COUNT};
use crate::linux::netlink::{Assigned, Netlink};
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::{LinkAddr, bind, setsockopt, sockopt};
use socket2::{Domain, SockFilter, Socket, Type};
use std::io::{self, Read as _};
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;

/// Interfaces and addresses at one moment.
pub(super) struct Links {
    ethernets: Vec<(LinkAddr, InterfaceFlags)>,
    addresses: Vec<Assigned>,
}

/// The interface on which an address is announced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Interface {
    link: LinkAddr,
    pub(super) index: u32,
    pub(super) mac: Mac,
    /// An address of the interface of the same family.
    pub(super) source: IpAddr,
    pub(super) has_carrier: bool,
}

/// A socket for ARP or NDP on one interface.
#[derive(Debug)]
pub(super) struct Wire(Socket);

impl Links {
    pub(super) fn read() -> io::Result<Self> {
        let ethernets = nix::ifaddrs::getifaddrs()?
            .filter_map(|found| Some((*found.address?.as_link_addr()?, found.flags)))
            .filter(|(link, _)| link.hatype() == nix::libc::ARPHRD_ETHER)
            .collect();
        Ok(Self {
            ethernets,
            addresses: Netlink::open()?.addresses()?,
        })
    }

    pub(super) fn macs(&self) -> Vec<Mac> {
        self.ethernets
            .iter()
            .filter_map(|(link, _)| link.addr())
            .collect()
    }

    /// The interface that has this floating address.
    pub(super) fn floats_on(&self, address: IpAddr) -> Option<u32> {
        let found = self
            .addresses
            .iter()
            .find(|found| found.floats && found.network.addr() == address);
        found.map(|found| found.index)
    }

    /// See [`crate::floating::stable_address`].
    pub(super) fn stable(&self, source: IpAddr) -> Option<IpAddr> {
        let Some(found) = self.addresses.iter().find(|it| it.network.addr() == source) else {
            return source.is_ipv4().then_some(source);
        };
        if matches!(source, IpAddr::V6(it) if it.is_unicast_link_local()) {
            return None;
        }
        if !found.floats && !found.is_transient {
            return Some(source);
        }
        let others = self.addresses.iter().filter(|it| {
            let address = it.network.addr();
            it.index == found.index
                && !it.floats
                && address.is_ipv4() == source.is_ipv4()
                && (it.network.contains(&source) || is_routable(address))
        });
        let best = others.min_by_key(|it| (!it.network.contains(&source), it.is_transient));
        best.map(|it| it.network.addr())
    }

    /// Whether the machine neither has the address nor an interface for it.
    pub(super) fn lacks_place(&self, address: IpAddr, home: Option<IpAddr>) -> bool {
        let is_fixed = |it: &Assigned| !it.floats && it.network.addr() == address;
        !self.addresses.iter().any(is_fixed) && self.place(address, home).is_err()
    }

    pub(super) fn place(
        &self,
        address: IpAddr,
        home: Option<IpAddr>,
    ) -> Result<Interface, &'static str> {
        let fixed = || self.addresses.iter().filter(|found| !found.floats);
        if fixed().any(|found| found.network.addr() == address) {
            return Err("it is an address of this machine already");
        }
        let near = fixed()
            .filter(|found| found.network.contains(&address))
            .max_by_key(|found| found.network.prefix_len());
        let source = near.or_else(|| {
            let home = fixed().find(|found| Some(found.network.addr()) == home)?;
            fixed().find(|found| {
                found.index == home.index && found.network.addr().is_ipv4() == address.is_ipv4()
            })
        });
        let place = source.and_then(|source| {
            let (link, flags) = self
                .ethernets
                .iter()
                .find(|(link, _)| link.ifindex() == source.index as usize)?;
            Some(Interface {
                link: *link,
                index: source.index,
                mac: link.addr()?,
                source: source.network.addr(),
                has_carrier: flags.contains(InterfaceFlags::IFF_RUNNING),
            })
        });
        place.ok_or("no Ethernet interface of this machine is in its network")
    }
}

impl Interface {
    /// Places that are equal in this share a socket.
    pub(super) fn wire(&self) -> (u32, bool) {
        (self.index, self.source.is_ipv6())
    }
}

impl Wire {
    pub(super) fn open(place: &Interface) -> io::Result<Self> {
        let protocol = if place.source.is_ipv6() {
            frames::IPV6
        } else {
            frames::ARP
        };
        let socket = Socket::new(
            Domain::PACKET,
            Type::RAW.nonblocking(),
            Some(i32::from(protocol.to_be()).into()),
        )?;
        if protocol == frames::IPV6 {
            socket.attach_filter(&only_advertisements())?;
        }
        // Only the machine's own root may pass the system's limit.
        if setsockopt(&socket, sockopt::RcvBufForce, &FLOAT_BUFFER_BYTES).is_err() {
            socket.set_recv_buffer_size(FLOAT_BUFFER_BYTES)?;
        }
        bind(socket.as_raw_fd(), &place.link)?;
        Ok(Self(socket))
    }

    pub(super) fn send(&self, frame: &[u8]) -> io::Result<()> {
        self.0.send(frame).map(drop)
    }

    /// What has arrived since the last call.
    pub(super) fn signs(&self) -> impl Iterator<Item = Sign> {
        let frames = std::iter::from_fn(move || {
            let mut frame = [0; 128];
            let length = (&self.0).read(&mut frame).ok()?;
            Some(frames::read(&frame[..length]))
        });
        frames.take(FLOAT_FRAMES_COUNT).flatten()
    }
}

/// A classic BPF program that looks at the next header of IPv6 and the type of ICMP.
fn only_advertisements() -> [SockFilter; 6] {
    let load_byte = |offset| SockFilter::new(0x30, 0, 0, offset);
    let skip_unless = |value: u8, steps| SockFilter::new(0x15, 0, steps, value.into());
    let keep = |bytes| SockFilter::new(0x06, 0, 0, bytes);
    [
        load_byte(20),
        skip_unless(frames::ICMPV6, 3),
        load_byte(54),
        skip_unless(frames::ADVERTISEMENT, 1),
        keep(128),
        keep(0),
    ]
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// One interface, on which a /128 floats and `fd77::abcd` is temporary.
    fn machine(networks: &[&str]) -> Links {
        let mut all = nix::ifaddrs::getifaddrs().unwrap();
        let link = all
            .find_map(|it| it.address?.as_link_addr().copied())
            .unwrap();
        let assigned = |text: &&str| Assigned {
            index: link.ifindex().try_into().unwrap(),
            network: text.parse().unwrap(),
            floats: text.ends_with("/128"),
            is_transient: text.starts_with("fd77::abcd"),
        };
        Links {
            ethernets: vec![(link, InterfaceFlags::IFF_RUNNING)],
            addresses: networks.iter().map(assigned).collect(),
        }
    }

    #[test]
    fn a_floating_temporary_or_link_local_address_is_not_the_machines_own() {
        let all = [
            "fd77::80/128",
            "fd99::80/128",
            "fe80::1/64",
            "fd77::abcd/64",
            "fd77::1/64",
        ];
        for source in ["fd77::80", "fd99::80", "fd77::abcd", "fd77::1"] {
            assert_eq!(machine(&all).stable(ip(source)), Some(ip("fd77::1")));
        }
        for source in ["fd77::80", "fe80::1", "fd77::81"] {
            assert_eq!(machine(&all[..3]).stable(ip(source)), None, "{source}");
        }
    }

    #[test]
    fn an_ipv6_home_is_a_place_for_any_ipv6_address() {
        let (links, home) = (machine(&["fd77::1/64"]), Some(ip("fd77::1")));
        assert!(links.lacks_place(ip("fd99::80"), None));
        assert!(!links.lacks_place(ip("fd99::80"), home));
        assert!(!links.lacks_place(ip("fd77::1"), home));
        assert!(links.lacks_place(ip("203.0.113.80"), home));
    }
}
