//! What a pod listens on, and whether a connection from outside arrives there.

use crate::{fields, limits::LISTENERS_COUNT};
use serde_json::Value;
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
pub(crate) fn protocol(port: &Value) -> &str {
    port["protocol"].as_str().unwrap_or("TCP")
}

/// The ports that a pod's containers and sidecars declare.
pub(crate) fn declared(pod: &Value) -> impl Iterator<Item = &Value> {
    let sidecars = fields::list(pod, "/spec/initContainers").iter();
    let sidecars = sidecars.filter(|container| container["restartPolicy"] == "Always");
    let containers = fields::list(pod, "/spec/containers").iter().chain(sidecars);
    containers.flat_map(|container| fields::list(container, "/ports"))
}

pub(crate) fn reach(listeners: &[Listener], protocol: &str, port: u64) -> Reach {
    if !matches!(protocol, "TCP" | "UDP") {
        return Reach::Unknown;
    }
    let at_port = listeners
        .iter()
        .filter(|it| it.protocol == protocol && u64::from(it.port) == port);
    match at_port.min_by_key(|it| it.is_inside()) {
        Some(best) if best.is_inside() => Reach::Inside(best.address),
        Some(_) => Reach::Open,
        None => Reach::Closed,
    }
}

/// Such as `0.0.0.0:80, 127.0.0.1:9000`.
pub(crate) fn told(listeners: &[Listener], protocol: &str) -> String {
    let all: Vec<String> = listeners
        .iter()
        .filter(|it| it.protocol == protocol)
        .map(|it| SocketAddr::new(it.address, it.port).to_string())
        .collect();
    match all.len() {
        0 => format!("no {protocol} port"),
        1..=LISTENERS_COUNT => all.join(", "),
        count => format!(
            "{} and {} more",
            all[..LISTENERS_COUNT].join(", "),
            count - LISTENERS_COUNT
        ),
    }
}

/// The cure for [`Reach::Inside`].
pub(crate) const BIND_ALL: &str =
    "A loopback address is reached only from inside the pod. The program must listen on 0.0.0.0.";
