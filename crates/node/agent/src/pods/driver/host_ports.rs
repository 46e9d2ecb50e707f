//! The ports of the node that a pod asks for. Pure.

use k8s_openapi::api::core::v1::Pod;
use pontoon_network::dataplane::{HostPort, Protocol};
use pontoon_network::exposure::BoundPort;
use std::net::Ipv4Addr;

/// Those on all addresses of the node.
pub(super) fn everywhere(pod: &Pod) -> Vec<HostPort> {
    all(pod)
        .filter(|bound| bound.address.is_unspecified())
        .map(|bound| bound.port)
        .collect()
}

/// Those with a `hostIP`.
pub(super) fn bound(pod: &Pod) -> Vec<BoundPort> {
    all(pod)
        .filter(|bound| !bound.address.is_unspecified())
        .collect()
}

fn all(pod: &Pod) -> impl Iterator<Item = BoundPort> {
    let containers = pod.spec.iter().flat_map(|spec| {
        let init = spec.init_containers.iter().flatten();
        spec.containers
            .iter()
            .chain(init.filter(|c| c.restart_policy.as_deref() == Some("Always")))
    });
    containers
        .flat_map(|c| c.ports.iter().flatten())
        .filter_map(|port| {
            let address = match port.host_ip.as_deref() {
                None | Some("" | "::") => Ipv4Addr::UNSPECIFIED,
                Some(address) => address.parse().ok()?,
            };
            let protocol = match port.protocol.as_deref() {
                None | Some("TCP") => Protocol::Tcp,
                Some("UDP") => Protocol::Udp,
                Some(_) => return None,
            };
            let port = HostPort {
                protocol,
                host_port: u16::try_from(port.host_port?).ok().filter(|p| *p > 0)?,
                container_port: u16::try_from(port.container_port).ok()?,
            };
            Some(BoundPort { address, port })
        })
}
