//! [`Prober`] over one raw socket that stays open. An answer counts whenever it is read, so an agent
//! that is short of CPU loses none.

use super::LinuxDataplane;
use super::forwarding::FORWARDING;
use super::netlink::Netlink;
use super::remote::Here;
use super::trial::{answer, request};
use crate::dataplane::RemoteNode;
use crate::limits::PROBE_PACKETS_COUNT;
use crate::peer_node::PeerNode;
use crate::probing::{Prober, Route, pod_side};
use parking_lot::Mutex;
use socket2::{Domain, Protocol, Socket, Type};
use std::collections::BTreeSet;
use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4, UdpSocket};
use std::sync::atomic::{AtomicU16, Ordering};

/// The types of ICMPv6 messages (RFC 4443).
const ECHO_REQUEST_V6: u8 = 128;
const ECHO_REPLY_V6: u8 = 129;

#[derive(Debug)]
struct Echoes {
    here: Here,
    /// Not bound: the route to each address chooses the source.
    socket: Socket,
    /// A raw socket too, on an IPv6 node. This type tells the sender, which is not in the packet.
    ipv6: Option<UdpSocket>,
    netlink: Mutex<Netlink>,
    id: u16,
    sequence: AtomicU16,
}

pub(super) fn open(plane: &LinuxDataplane) -> io::Result<Box<dyn Prober>> {
    let socket = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4))?;
    socket.set_nonblocking(true)?;
    Ok(Box::new(Echoes {
        here: plane.here.clone(),
        socket,
        ipv6: plane.here.ipv6.map(|_| open_ipv6()).transpose()?,
        netlink: Mutex::new(Netlink::open()?),
        // Another one than that of the trials.
        id: !(std::process::id() as u16),
        sequence: AtomicU16::new(0),
    }))
}

fn open_ipv6() -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6))?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

impl Prober for Echoes {
    fn covers(&self, node: &RemoteNode) -> bool {
        self.covers_peer(&node.clone().into())
    }

    fn covers_peer(&self, node: &PeerNode) -> bool {
        self.here.underlay().is_some() && self.here.is_other_machine(node)
    }

    fn uses_ipv6(&self) -> bool {
        self.ipv6.is_some()
    }

    fn lost_address(&self) -> Option<IpAddr> {
        let address = self.here.underlay()?;
        let interface = self.netlink.lock().index_of(address).ok()?;
        interface.is_none().then_some(address)
    }

    fn ask_ipv6(&self, address: Ipv6Addr) {
        let Some(socket) = &self.ipv6 else { return };
        // The kernel replaces the checksum.
        let mut message = request(self.id, self.sequence.fetch_add(1, Ordering::Relaxed));
        message[0] = ECHO_REQUEST_V6;
        let _ = socket.send_to(&message, (address, 0));
    }

    fn answered_ipv6(&self) -> BTreeSet<Ipv6Addr> {
        let reads = (0..PROBE_PACKETS_COUNT).map_while(|_| {
            let mut message = [0_u8; 8];
            let (_, from) = self.ipv6.as_ref()?.recv_from(&mut message).ok()?;
            let is_ours = message[0] == ECHO_REPLY_V6 && message[4..6] == self.id.to_be_bytes();
            Some(match from.ip() {
                IpAddr::V6(from) if is_ours => Some(from),
                _ => None,
            })
        });
        reads.flatten().collect()
    }

    fn ask(&self, address: Ipv4Addr) {
        let message = request(self.id, self.sequence.fetch_add(1, Ordering::Relaxed));
        let _ = self
            .socket
            .send_to(&message, &SocketAddrV4::new(address, 0).into());
    }

    fn answered(&self) -> BTreeSet<Ipv4Addr> {
        let mut packet = [0; 128];
        let reads = (0..PROBE_PACKETS_COUNT).map_while(|_| {
            let length = (&self.socket).read(&mut packet).ok()?;
            Some(answer(&packet[..length], self.id))
        });
        reads.flatten().collect()
    }

    fn route(&self, node: &RemoteNode) -> Route {
        let mut netlink = self.netlink.lock();
        let way = netlink.way_to(pod_side(node));
        // The pods of a node without a key lie in a black hole.
        if let Ok(index) = netlink.link_index(&self.here.names.wireguard())
            && way.as_ref().ok().is_none_or(|way| way.index == index)
        {
            return Route::Encrypted;
        }
        match way.ok().and_then(|way| way.gateway) {
            Some(gateway) if gateway == node.pods.network() => Route::Tunnel,
            Some(gateway) if gateway == node.address => Route::Plain,
            _ => Route::Missing,
        }
    }

    fn forwards(&self) -> bool {
        !std::fs::read_to_string(FORWARDING).is_ok_and(|value| value.trim() == "0")
    }
}
