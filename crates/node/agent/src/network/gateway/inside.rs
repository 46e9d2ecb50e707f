//! The addresses at which the gateway would reach pods as itself, and so pass their network policies.

use crate::network::Network;
use ipnet::IpNet;
use pontoon_network::dataplane::ServiceKey;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// Whether an address is that of a pod, a service, a load balancer or a node. Node ports and host
/// ports lead from the last to pods.
pub(super) fn is_inside(network: &Network, address: SocketAddr) -> bool {
    let ip = address.ip().to_canonical();
    let settings = network.cluster.settings.read().clone();
    let own = settings
        .iter()
        .flat_map(|it| [&it.service_cidr, &it.pod_cidr]);
    let mut own = own.filter_map(|range| range.parse::<IpNet>().ok());
    let mut others = network.nodes.all().into_iter();
    own.any(|range| range.contains(&ip))
        || others.any(|node| ip == node.address || IpNet::from(node.pods).contains(&ip))
        || ip == network.dataplane.node_address()
        || network.services.has_address(ip)
        || is_local(SocketAddr::new(ip, address.port()))
}

/// Whether a client would meet the Ingresses at an address: at a node, or where all nodes share one.
pub(super) fn is_gateway(network: &Network, address: SocketAddr) -> bool {
    let ip = address.ip().to_canonical();
    let shared = ServiceKey {
        namespace: "kube-system".to_owned(),
        name: "pontoon-gateway".to_owned(),
    };
    matches!(address.port(), 80 | 443)
        && (network
            .nodes
            .all()
            .into_iter()
            .any(|node| ip == node.address)
            || ip == network.dataplane.node_address()
            || network.services.is_balanced_at(&shared, ip)
            || is_local(SocketAddr::new(ip, address.port())))
}

/// The kernel reaches an address of this machine from that address. No packet is sent.
fn is_local(address: SocketAddr) -> bool {
    let any: IpAddr = match address {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let source = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect(address)?;
        socket.local_addr()
    });
    source.is_ok_and(|source| source.ip() == address.ip())
}
