//! Load balancers at 127.0.0.1 of a node with root.
//!
//! A socket relays each port to the service's cluster IP. Rules would need `route_localnet` on the
//! node's uplink (CVE-2020-8558), and would take the port from a program that listens there.

use crate::dataplane::{Protocol, ServiceRule};
use crate::exposure::Exposure;
use std::net::{Ipv4Addr, SocketAddr};

/// Where the relay for one of the gateway's ports listens, and a rule leads. The gateway's socket
/// keeps the port itself. Only root can listen at these ports while the agent is away.
pub(super) fn detour(protocol: Protocol, port: u16) -> Option<SocketAddr> {
    let port = match (protocol, port) {
        (Protocol::Tcp, 80) => 980,
        (Protocol::Tcp, 443) => 943,
        _ => return None,
    };
    Some(SocketAddr::from(([127, 80, 0, 1], port)))
}

/// Where the relays of a service connect to.
pub(super) fn targets(rule: &ServiceRule, exposure: &Exposure) -> Vec<(Protocol, SocketAddr)> {
    let is_wanted = exposure.addresses.contains(&Ipv4Addr::LOCALHOST);
    let Some(address) = rule.cluster_ips.first().filter(|_| is_wanted) else {
        return Vec::new();
    };
    let ports = rule.ports.iter();
    ports
        .map(|it| (it.protocol, SocketAddr::new(*address, it.port)))
        .collect()
}
