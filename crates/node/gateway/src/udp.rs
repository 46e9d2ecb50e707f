//! The ports of UDP listeners. A port is open exactly while the table names it.

mod flows;
pub(crate) mod socket;

use crate::gateway::Shared;
use crate::limits::UDP_PORTS_COUNT;
use crate::ports::{Placement, Sockets, address_of};
use socket2::{Socket, Type};
use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use tokio::net::UdpSocket;
use tokio::task::JoinHandle;

/// A successor gets TCP sockets under their ports, and UDP sockets under the numbers from here on.
/// These are node ports, which no listener can have.
const FIRST_KEY: u16 = 30_000;

#[derive(Default)]
pub(crate) struct UdpPorts {
    sockets: Sockets,
    open: BTreeMap<u16, Task>,
}

/// It ends when it is dropped.
struct Task(JoinHandle<()>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl UdpPorts {
    /// Takes over the sockets of a predecessor.
    pub(crate) fn new(sockets: Sockets) -> Self {
        let sockets = sockets
            .into_values()
            .filter_map(|it| Some((address_of(&it)?.port(), it)));
        Self {
            sockets: sockets.collect(),
            open: BTreeMap::new(),
        }
    }

    pub(crate) fn for_successor(&self) -> impl Iterator<Item = (u16, &Socket)> {
        (FIRST_KEY..).zip(self.sockets.values())
    }

    /// Opens these ports and closes the others. Returns why some are not open.
    pub(crate) fn set(
        &mut self,
        wanted: &BTreeSet<u16>,
        placement: &Placement,
        shared: &Arc<Shared>,
    ) -> Vec<String> {
        self.open.retain(|port, _| wanted.contains(port));
        self.sockets.retain(|port, _| wanted.contains(port));
        let mut problems = Vec::new();
        for &port in wanted {
            if !self.open.contains_key(&port)
                && let Err(error) = self.listen(port, placement, shared)
            {
                problems.push(format!("port {port}/UDP cannot be opened: {error}"));
            }
        }
        problems
    }

    fn listen(&mut self, port: u16, placement: &Placement, shared: &Arc<Shared>) -> io::Result<()> {
        let full = self.sockets.len() >= UDP_PORTS_COUNT;
        let socket = match self.sockets.entry(port) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(_) if full => {
                return Err(io::Error::other(format!(
                    "a node serves at most {UDP_PORTS_COUNT} UDP ports"
                )));
            }
            Entry::Vacant(place) => place.insert(bind(port, placement)?),
        };
        let _runtime = shared.workers[usize::from(port) % shared.workers.len()].enter();
        let socket = UdpSocket::from_std(socket.try_clone()?.into())?;
        let task = tokio::spawn(flows::serve(socket, port, Arc::clone(shared)));
        self.open.insert(port, Task(task));
        Ok(())
    }
}

pub(crate) fn is_udp(socket: &Socket) -> bool {
    socket.r#type().is_ok_and(|it| it == Type::DGRAM)
}

fn bind(port: u16, placement: &Placement) -> io::Result<Socket> {
    match placement {
        Placement::Loopback => socket::bind((Ipv4Addr::LOCALHOST, 0).into()),
        Placement::Node(_) => socket::bind((Ipv6Addr::UNSPECIFIED, port).into())
            .or_else(|_| socket::bind((Ipv4Addr::UNSPECIFIED, port).into())),
    }
}
