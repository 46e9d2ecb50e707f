//! The machine's Ethernet interfaces, and packet sockets on them.

use super::frames::{self, Mac, Sign};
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
