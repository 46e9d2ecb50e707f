//! What a pod listens on, and whether a connection from outside arrives there.

use crate::object::{Items as _, Pod};
use k8s_openapi::api::core::v1::ContainerPort;
use pontoon_api::pod::is_sidecar;
use std::net::{IpAddr, SocketAddr};

/// A socket that accepts connections or datagrams, as a node reports it.
#[derive(Debug, Clone, PartialEq, Eq, serde::Deserialize)]
#[non_exhaustive]
pub struct Listener {
    /// `TCP` or `UDP`.
    pub protocol: String,
    /// The address that it is bound to.
    pub address: IpAddr,
    /// Its port.
    pub port: u16,
}

/// What becomes of a connection to a port at the pod's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    Open,
    /// A program listens on this loopback address only.
    Inside(IpAddr),
    Closed,
    /// Nodes do not report the protocol.
    Unknown,
}

impl Listener {
    pub(crate) fn is_inside(&self) -> bool {
        self.address.to_canonical().is_loopback()
    }
}

/// The protocol of a container's or a service's port.
pub(crate) fn protocol(protocol: &Option<String>) -> &str {
    protocol.as_deref().unwrap_or("TCP")
}

/// The ports that a pod's containers and sidecars declare.
pub(crate) fn declared(pod: &Pod) -> impl Iterator<Item = &ContainerPort> {
    let sidecars = pod.spec.init_containers.items().filter(|it| is_sidecar(it));
    let containers = pod.spec.containers.iter().chain(sidecars);
    containers.flat_map(|it| it.ports.items())
}

pub(crate) fn reach(listeners: &[Listener], protocol: &str, port: i32) -> Reach {
    if !matches!(protocol, "TCP" | "UDP") {
        return Reach::Unknown;
    }
    let at_port = listeners
        .iter()
        .filter(|it| it.protocol == protocol && i32::from(it.port) == port);
    match at_port.min_by_key(|it| it.is_inside()) {
        Some(best) if best.is_inside() => Reach::Inside(best.address),
        Some(_) => Reach::Open,
        None => Reach::Closed,
    }
}

pub(crate) fn sockets(listeners: &[Listener], protocol: &str) -> Vec<SocketAddr> {
    let all = listeners.iter().filter(|it| it.protocol == protocol);
    all.map(|it| SocketAddr::new(it.address, it.port)).collect()
}
