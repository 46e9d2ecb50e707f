//! Opens the node ports, host ports and load balancer ports of a node without root at 127.0.0.1 of
//! the machine. A node with root opens only those of `linux/localhost.rs`.
//!
//! The thread in the machine's network binds each socket. All else runs in the node's network, and
//! connects to the same port there, so the usual rules choose the pod.

use super::relay;
use crate::dataplane::{HostPort, Protocol, ServiceKey, ServiceRule};
use crate::exposure::{Exposure, ServiceChange};
use crate::ledger::Ledger;
use crate::limits::{LOCAL_FLOWS_COUNT, LOCAL_PORT_RETRY, LOCAL_PORTS_COUNT, LOCAL_SCALE_MAX};
use nix::sys::resource::{Resource, getrlimit};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

/// What is added to a port that only root may open. The gateway's 80 is at 8080 too.
const UNPRIVILEGED_OFFSET: u16 = 8000;

/// A port in the node's network.
type Port = (Protocol, SocketAddr);

/// Where a port is opened, if not at the same number of 127.0.0.1.
type Detour = fn(Protocol, u16) -> Option<SocketAddr>;

/// The open ports. They close when this is dropped.
#[derive(Debug)]
pub(crate) struct LocalPorts {
    node: Ipv4Addr,
    wanted: watch::Sender<Wanted>,
    failure: Arc<Mutex<Option<String>>>,
}

#[derive(Debug, Default)]
struct Wanted {
    services: BTreeMap<ServiceKey, Vec<Port>>,
    /// Each with its pod, in words.
    host_ports: BTreeMap<Port, String>,
}

struct Opener {
    machine: Handle,
    detour: Detour,
    most_ports: usize,
    flows: Arc<Semaphore>,
    /// The one task that serves each port.
    open: BTreeMap<Port, JoinSet<()>>,
}

impl LocalPorts {
    /// To be called in the node's network. `machine` runs tasks in that of the machine.
    pub(crate) fn start(node: Ipv4Addr, machine: Handle, detour: Detour) -> Self {
        let (wanted, changes) = watch::channel(Wanted::default());
        let failure = Arc::new(Mutex::new(None));
        let files = getrlimit(Resource::RLIMIT_NOFILE).map_or(0, |(soft, _)| soft);
        let scale = usize::try_from(files / 1024)
            .map_or(LOCAL_SCALE_MAX, |it| it.clamp(1, LOCAL_SCALE_MAX));
        let opener = Opener {
            machine,
            detour,
            most_ports: scale * LOCAL_PORTS_COUNT,
            flows: Arc::new(Semaphore::new(scale * LOCAL_FLOWS_COUNT)),
            open: BTreeMap::new(),
        };
        tokio::spawn(opener.follow(changes, Arc::clone(&failure)));
        Self {
            node,
            wanted,
            failure,
        }
    }

    pub(crate) fn change_services(&self, change: &ServiceChange) {
        self.change_targets(change, |rule, exposure| {
            let ports = rule.ports.iter().flat_map(|port| {
                let balanced = exposure.addresses.first().map(|ip| (*ip, port.port));
                let of_node = port.node_port.map(|number| (self.node, number));
                let both = balanced.into_iter().chain(of_node);
                both.map(move |address| (port.protocol, SocketAddr::from(address)))
            });
            ports.collect()
        });
    }

    /// Opens only the ports that `targets` gives for each service.
    pub(crate) fn change_targets(
        &self,
        change: &ServiceChange,
        targets: impl Fn(&ServiceRule, &Exposure) -> Vec<Port>,
    ) {
        self.wanted.send_modify(|wanted| {
            if change.remove.is_none() {
                wanted.services.clear();
            }
            for key in change.remove.iter().flatten() {
                wanted.services.remove(key);
            }
            for (rule, exposure) in &change.upsert {
                let ports = targets(rule, exposure);
                if ports.is_empty() {
                    wanted.services.remove(&rule.key);
                } else {
                    wanted.services.insert(rule.key.clone(), ports);
                }
            }
        });
    }

    pub(crate) fn change_pods(&self, ledger: &Ledger) {
        let at =
            |ip: Ipv4Addr, port: HostPort| (port.protocol, SocketAddr::from((ip, port.host_port)));
        let mut all = BTreeMap::new();
        for (_, lease) in ledger.iter() {
            let bound = lease.bound_ports.iter();
            let bound = bound.filter(|it| it.address.is_loopback() || it.address == self.node);
            let everywhere = lease.host_ports.iter().map(|port| at(self.node, *port));
            for port in everywhere.chain(bound.map(|it| at(it.address, it.port))) {
                all.insert(port, format!("Pod {}/{}", lease.namespace, lease.name));
            }
        }
        self.wanted.send_modify(|wanted| wanted.host_ports = all);
    }

    /// Whether all ports are open, or why not.
    pub(crate) fn outcome(&self) -> Result<(), String> {
        self.failure.lock().clone().map_or(Ok(()), Err)
    }
}

impl Wanted {
    /// Each port with its owner, in words.
    fn ports(&self) -> BTreeMap<Port, String> {
        let mut all = self.host_ports.clone();
        for (key, ports) in &self.services {
            all.extend(ports.iter().map(|port| (*port, format!("Service {key}"))));
        }
        all
    }
}

impl Opener {
    async fn follow(
        mut self,
        mut changes: watch::Receiver<Wanted>,
        failure: Arc<Mutex<Option<String>>>,
    ) {
        loop {
            let wanted = changes.borrow_and_update().ports();
            let failed = self.reconcile(wanted).await;
            let retries = failed.is_some();
            let is_new = *failure.lock() != failed;
            if let Some(why) = failed.as_deref().filter(|_| is_new) {
                tracing::warn!(why, "a published port is not open at localhost");
            }
            *failure.lock() = failed;
            let ended = tokio::select! {
                changed = changes.changed() => changed.is_err(),
                () = tokio::time::sleep(LOCAL_PORT_RETRY), if retries => false,
            };
            if ended {
                return;
            }
        }
    }

    /// Returns the first failure.
    async fn reconcile(&mut self, wanted: BTreeMap<Port, String>) -> Option<String> {
        for (port, task) in &mut self.open {
            if !wanted.contains_key(port) {
                task.shutdown().await;
            }
        }
        self.open.retain(|port, _| wanted.contains_key(port));
        let mut failure = None;
        for (port, owner) in wanted {
            if let Err(error) = self.keep_open(port).await {
                let (protocol, number) = (port.0, port.1.port());
                failure.get_or_insert_with(|| {
                    format!(
                        "Port {number}/{protocol} of {owner} is not open on this machine: {error}."
                    )
                });
            }
        }
        failure
    }

    async fn keep_open(&mut self, port: Port) -> io::Result<()> {
        if self.open.contains_key(&port) {
            return Ok(());
        }
        if self.open.len() >= self.most_ports {
            return Err(io::Error::other(format!(
                "{} ports are open already",
                self.most_ports
            )));
        }
        let ((protocol, to), flows) = (port, Arc::clone(&self.flows));
        let at = (self.detour)(protocol, to.port());
        let at = at.unwrap_or_else(|| (Ipv4Addr::LOCALHOST, to.port()).into());
        let mut task = JoinSet::new();
        match protocol {
            Protocol::Tcp => {
                let socket = self.machine.spawn(bind(at, TcpListener::bind)).await??;
                socket.set_nonblocking(true)?;
                task.spawn(relay::tcp(socket.try_into()?, to, flows));
            }
            Protocol::Udp => {
                let socket = self.machine.spawn(bind(at, UdpSocket::bind)).await??;
                socket.set_nonblocking(true)?;
                task.spawn(relay::udp(socket.try_into()?, to, flows));
            }
        }
        self.open.insert(port, task);
        Ok(())
    }
}

/// It is a future so that the thread in the machine's network can run it.
async fn bind<T>(wanted: SocketAddr, open: fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    let port = wanted.port();
    let at = |port: u16| {
        let address = SocketAddr::new(wanted.ip(), port);
        open(address).map_err(|error| io::Error::new(error.kind(), format!("{address}: {error}")))
    };
    match at(port) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied && port < 1024 => {
            at(port + UNPRIVILEGED_OFFSET)
        }
        bound => bound,
    }
}
