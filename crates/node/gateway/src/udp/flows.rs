//! The flows of one UDP port. Each joins one client with one pod through a socket of its own.
//!
//! Nothing is queued here: a datagram that a socket does not take at once is dropped.

use super::Task;
use super::socket::{self, Ends};
use crate::gateway::Shared;
use crate::limits::{
    ACCEPT_PAUSE, CONNECTIONS_PER_FLOW_COUNT, DATAGRAM_BYTES, FLOW_IDLE_TIMEOUT, WATCH_PERIOD,
};
use crate::pod::{MARK, Pod};
use crate::rule::Backends;
use crate::service::Service;
use crate::table::Table;
use nix::sys::socket::{MsgFlags, recv};
use parking_lot::Mutex;
use pontoon_routes::Port;
use socket2::SockRef;
use std::collections::HashMap;
use std::io;
use std::os::fd::AsRawFd as _;
use std::sync::Arc;
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::time::{Instant, interval, sleep};

struct Flows {
    outer: Arc<UdpSocket>,
    port: Port,
    shared: Arc<Shared>,
    all: HashMap<Ends, Flow>,
}

struct Flow {
    service: Arc<Service>,
    pod: Arc<Pod>,
    inner: Arc<PodSocket>,
    answering: Task,
}

struct PodSocket {
    socket: UdpSocket,
    /// The time of the last datagram in either direction.
    used: Mutex<Instant>,
}

pub(super) async fn serve(outer: UdpSocket, port: u16, shared: Arc<Shared>) {
    let outer = Arc::new(outer);
    let mut flows = Flows {
        outer: Arc::clone(&outer),
        port: Port::Udp(port),
        shared,
        all: HashMap::new(),
    };
    let (mut buffer, mut checks) = (vec![0; DATAGRAM_BYTES], interval(WATCH_PERIOD));
    loop {
        let received = tokio::select! {
            it = outer.async_io(Interest::READABLE, || socket::receive(&outer, &mut buffer)) => Some(it),
            _ = checks.tick() => None,
        };
        match received {
            Some(Ok((ends, length))) => flows.forward(ends, &buffer[..length]),
            Some(Err(_)) => sleep(ACCEPT_PAUSE).await,
            None => flows.sweep(),
        }
    }
}

impl Flows {
    fn forward(&mut self, ends: Ends, datagram: &[u8]) {
        let table = self.shared.table.load();
        let Some(backends) = table.relay(self.port, ends.dialled.to_canonical()) else {
            return;
        };
        let known = self.all.get(&ends).filter(|flow| flow.is_live(backends));
        if known.is_some_and(|flow| flow.send(datagram)) {
            return;
        }
        self.all.remove(&ends);
        if let Some(flow) = Flow::open(&self.outer, ends, backends)
            && flow.send(datagram)
        {
            self.all.insert(ends, flow);
            self.evict(&table);
        }
    }

    fn sweep(&mut self) {
        let (table, port) = (self.shared.table.load(), self.port);
        self.all.retain(|ends, flow| {
            let backends = table.relay(port, ends.dialled.to_canonical());
            backends.is_some_and(|backends| flow.is_live(backends))
        });
        self.evict(&table);
    }

    /// Each port has an equal share of the flows, so a flood at one leaves the others alone. Beyond it
    /// the idlest flows end, an eighth at once so that sorting is rare.
    fn evict(&mut self, table: &Table) {
        let ports = table.udp_ports().count().max(1);
        let share = (self.shared.capacity / CONNECTIONS_PER_FLOW_COUNT / ports).max(1);
        if self.all.len() <= share {
            return;
        }
        let mut by_use = Vec::from_iter(self.all.iter().map(|(ends, it)| (it.used(), *ends)));
        by_use.sort_unstable_by_key(|(used, _)| *used);
        for (_, ends) in by_use.iter().rev().skip(share - share / 8) {
            self.all.remove(ends);
        }
    }
}

impl Flow {
    /// `None` without a pod or a socket.
    fn open(outer: &Arc<UdpSocket>, ends: Ends, backends: &Backends) -> Option<Self> {
        let service = backends.choose()?.service.clone()?;
        let pod = service.next(&[], None)?;
        let socket = socket::unbound(pod.address).ok()?;
        // A node that may not set marks has no policies either.
        let _ = socket.set_mark(MARK);
        socket.connect(&pod.address.into()).ok()?;
        let inner = Arc::new(PodSocket {
            socket: UdpSocket::from_std(socket.into()).ok()?,
            used: Mutex::new(Instant::now()),
        });
        let answering = Task(tokio::spawn(answer(
            Arc::clone(&inner),
            Arc::clone(outer),
            ends,
        )));
        Some(Self {
            service,
            pod,
            inner,
            answering,
        })
    }

    fn used(&self) -> Instant {
        *self.inner.used.lock()
    }

    fn is_live(&self, backends: &Backends) -> bool {
        self.used().elapsed() < FLOW_IDLE_TIMEOUT
            && backends.has(&self.service)
            && !self.pod.is_retired()
            && !self.answering.0.is_finished()
    }

    /// Whether the flow can go on.
    fn send(&self, datagram: &[u8]) -> bool {
        *self.inner.used.lock() = Instant::now();
        // tokio's `try_send` would drop the first datagram, because it has not seen the socket ready.
        let sent = SockRef::from(&self.inner.socket).send(datagram);
        !sent.is_err_and(|error| is_refusal(&error))
    }
}

/// Ends when the pod refuses datagrams.
async fn answer(inner: Arc<PodSocket>, outer: Arc<UdpSocket>, ends: Ends) {
    let pass_one = || {
        // On the stack, so that a flow that waits has no buffer.
        let mut buffer = [0; DATAGRAM_BYTES];
        let length = recv(inner.socket.as_raw_fd(), &mut buffer, MsgFlags::empty())?;
        *inner.used.lock() = Instant::now();
        let _ = socket::answer(&outer, ends, &buffer[..length]);
        io::Result::Ok(())
    };
    loop {
        let passed = inner
            .socket
            .async_io(Interest::READABLE | Interest::ERROR, pass_one)
            .await;
        if passed.is_err_and(|error| is_refusal(&error)) {
            return;
        }
    }
}

/// A full queue, or a datagram that is too large for the path, costs only that datagram.
fn is_refusal(error: &io::Error) -> bool {
    !matches!(
        error.raw_os_error(),
        Some(nix::libc::EAGAIN | nix::libc::ENOBUFS | nix::libc::EMSGSIZE)
    )
}
