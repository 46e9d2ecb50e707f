//! [`Prober`] over one raw socket that stays open. An answer counts whenever it is read, so an agent
//! that is short of CPU loses none.

use super::LinuxDataplane;
use super::forwarding::FORWARDING;
use super::netlink::Netlink;
use super::remote::Here;
use super::trial::{answer, request};
use crate::dataplane::RemoteNode;
use crate::limits::PROBE_PACKETS_COUNT;
use crate::probing::{Prober, Route, pod_side};
use parking_lot::Mutex;
use socket2::{Domain, Protocol, Socket, Type};
use std::collections::BTreeSet;
use std::io::{self, Read as _};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::{AtomicU16, Ordering};

#[derive(Debug)]
struct Echoes {
    here: Here,
    /// Not bound: the route to each address chooses the source.
    socket: Socket,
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
        netlink: Mutex::new(Netlink::open()?),
        // Another one than that of the trials.
        id: !(std::process::id() as u16),
        sequence: AtomicU16::new(0),
    }))
}

impl Prober for Echoes {
    fn covers(&self, node: &RemoteNode) -> bool {
        self.here.address.is_some() && self.here.reaches(node)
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
