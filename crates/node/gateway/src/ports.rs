//! The listening sockets. A port is open exactly while the table names it.

use crate::client;
use crate::gateway::Shared;
use crate::limits::{ACCEPT_PAUSE, BACKLOG_COUNT, DEAD_PEER_TIMEOUT, PORTS_COUNT};
use crate::udp::{UdpPorts, is_udp};
use pontoon_types::internal::suggest;
use socket2::{Domain, Socket, TcpKeepalive, Type};
use std::collections::{BTreeMap, btree_map::Entry};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// Sockets by the port of the table.
pub(crate) type Sockets = BTreeMap<u16, Socket>;

pub(crate) enum Placement {
    /// Each port is itself on all addresses, except these.
    Node(BTreeMap<u16, SocketAddr>),
    /// Each port is a free one of 127.0.0.1.
    Loopback,
}

pub(crate) struct Ports {
    pub(crate) sockets: Sockets,
    /// The TCP ports that could not be opened, by their problem.
    pub(crate) unopened: BTreeMap<String, u16>,
    placement: Placement,
    open: BTreeMap<u16, Accepting>,
    udp: UdpPorts,
}

/// What a connection knows of its port.
pub(crate) struct Door {
    /// The port of the table.
    pub(crate) port: u16,
    closed: AtomicBool,
}

struct Accepting(Arc<Door>, JoinHandle<()>);

impl Drop for Accepting {
    fn drop(&mut self) {
        self.0.closed.store(true, Relaxed);
        self.1.abort();
    }
}

impl Door {
    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Relaxed)
    }
}

impl Ports {
    /// `sockets` come from a predecessor, or from another network namespace.
    pub(crate) fn new(placement: Placement, sockets: Sockets) -> Self {
        let (udp, sockets): (Sockets, Sockets) =
            sockets.into_iter().partition(|(_, it)| is_udp(it));
        Self {
            sockets,
            placement,
            udp: UdpPorts::new(udp),
            open: BTreeMap::new(),
            unopened: BTreeMap::new(),
        }
    }

    /// Opens the ports of the table and closes the others. Returns why some are not open.
    pub(crate) fn set(&mut self, shared: &Arc<Shared>) -> Vec<String> {
        let table = shared.table.load();
        let wanted = table.ports();
        // Another program can close a listener, as `ss -K` does.
        let listens = |socket: &Socket| socket.is_listener().unwrap_or(true);
        self.open
            .retain(|port, _| wanted.contains(port) && self.sockets.get(port).is_some_and(listens));
        self.sockets.retain(|port, socket| {
            wanted.contains(port) || {
                stop_listening(socket);
                // A socket of another namespace could not be made again.
                self.placement.moved(*port).is_some()
            }
        });
        let mut problems = self
            .udp
            .set(&table.udp_ports().collect(), &self.placement, shared);
        self.unopened.clear();
        for port in wanted {
            if !self.open.contains_key(&port)
                && let Err(error) = self.listen(port, shared)
            {
                let problem = self.placement.explain(port, &error);
                self.unopened.insert(problem.clone(), port);
                problems.push(problem);
            }
        }
        problems
    }

    /// Copies of all sockets.
    pub(crate) fn for_successor(&self) -> io::Result<Sockets> {
        let tcp = self.sockets.iter().map(|(port, socket)| (*port, socket));
        let all = tcp.chain(self.udp.for_successor());
        all.map(|(key, socket)| Ok((key, socket.try_clone()?)))
            .collect()
    }

    /// Stops accepting. The sockets go on listening for a successor that has them.
    pub(crate) fn leave(&mut self) {
        self.open.clear();
        self.sockets.clear();
        self.udp = UdpPorts::default();
    }

    fn listen(&mut self, port: u16, shared: &Arc<Shared>) -> io::Result<()> {
        let fixed = match self.placement {
            Placement::Loopback => Some((Ipv4Addr::LOCALHOST, 0).into()),
            Placement::Node(_) => self.placement.moved(port),
        };
        let full = self.sockets.len() >= PORTS_COUNT;
        let socket = match self.sockets.entry(port) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(_) if full => {
                return Err(io::Error::other(format!(
                    "a node serves at most {PORTS_COUNT} ports"
                )));
            }
            Entry::Vacant(place) => place.insert(unbound(fixed)?),
        };
        // An unbound socket has the unspecified address of its family.
        if let Some(own) = address_of(socket).filter(|own| own.port() == 0) {
            socket.bind(&fixed.unwrap_or((own.ip(), port).into()).into())?;
        }
        // Accepted connections inherit this.
        tune(socket, DEAD_PEER_TIMEOUT)?;
        socket.listen(BACKLOG_COUNT)?;
        let _runtime = shared.workers[0].enter();
        let listener = TcpListener::from_std(socket.try_clone()?.into())?;
        let door = Arc::new(Door {
            port,
            closed: AtomicBool::new(false),
        });
        let task = tokio::spawn(accept(listener, Arc::clone(shared), Arc::clone(&door)));
        self.open.insert(port, Accepting(door, task));
        Ok(())
    }
}

impl Placement {
    fn moved(&self, port: u16) -> Option<SocketAddr> {
        match self {
            Self::Node(moved) => moved.get(&port).copied(),
            Self::Loopback => None,
        }
    }

    fn explain(&self, port: u16, error: &io::Error) -> String {
        let real = self.moved(port).map_or(port, |moved| moved.port());
        let why = match error.kind() {
            io::ErrorKind::AddrInUse => format!(
                "another program listens on it (`{command}` names it). End that program",
                command = suggest!("ss -ltnp sport = {}", real)
            ),
            io::ErrorKind::PermissionDenied => "only root may listen on it. Run as root".to_owned(),
            _ => return format!("port {real} cannot be opened: {error}"),
        };
        format!(
            "port {real} cannot be opened: {why}, or move the port with --gateway-ports {port}=PORT"
        )
    }
}

/// A socket for an address. Without one it is for all addresses, those of IPv6 too if possible.
pub(crate) fn unbound(address: Option<SocketAddr>) -> io::Result<Socket> {
    let new = |address: SocketAddr| {
        let socket = Socket::new(
            Domain::for_address(address),
            Type::STREAM.nonblocking(),
            None,
        )?;
        socket.set_reuse_address(true)?;
        if address.is_ipv6() {
            socket.set_only_v6(false)?;
        }
        io::Result::Ok(socket)
    };
    match address {
        Some(address) => new(address),
        None => new((Ipv6Addr::UNSPECIFIED, 0).into())
            .or_else(|_| new((Ipv4Addr::UNSPECIFIED, 0).into())),
    }
}

/// Closes the port in every process that has the socket. It can listen again later.
pub(crate) fn stop_listening(socket: &Socket) {
    // A socket that does not listen would remember the shutdown, and pass it to each connection.
    if socket.is_listener().unwrap_or(false) {
        let _ = socket.shutdown(Shutdown::Read);
    }
}

pub(crate) fn address_of(socket: &Socket) -> Option<SocketAddr> {
    socket.local_addr().ok()?.as_socket()
}

/// Makes a connection send at once, and break when its peer's kernel is silent for `dead`.
pub(crate) fn tune(socket: &Socket, dead: Duration) -> io::Result<()> {
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_keepalive(
        &TcpKeepalive::new()
            .with_time(dead / 2)
            .with_interval(dead / 5),
    )?;
    socket.set_tcp_user_timeout(Some(dead))
}

async fn accept(listener: TcpListener, shared: Arc<Shared>, door: Arc<Door>) {
    for (worker, runtime) in shared.workers.iter().enumerate().cycle() {
        let Ok(stream) = listener
            .accept()
            .await
            .and_then(|(stream, _)| stream.into_std())
        else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        // This task may be aborted where it waits, and must not wait for a place that is free.
        let place = tokio::task::unconstrained(Arc::clone(&shared.places).acquire_owned());
        let Ok(place) = place.await else { return };
        runtime.spawn(client::serve(
            stream,
            Arc::clone(&shared),
            Arc::clone(&door),
            worker,
            place,
        ));
    }
}
