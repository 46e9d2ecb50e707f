//! What the host ports of a pod put into the table.

use super::{Flow, Fragment};
use crate::dataplane::{HostPort, Protocol};
use crate::exposure::BoundPort;
use std::net::{Ipv4Addr, SocketAddrV4};

impl Fragment {
    /// For ports on all addresses of the node, apart from loopback.
    pub(in crate::linux) fn of_host_ports(ip: Ipv4Addr, ports: &[HostPort]) -> Self {
        let mut fragment = Self::default();
        ports
            .iter()
            .for_each(|port| fragment.add_host_port(ip, None, *port));
        fragment
    }

    /// Adds ports on one address each. `link` is the node's end of the pod's link.
    pub(in crate::linux) fn with_bound_ports(
        mut self,
        ip: Ipv4Addr,
        link: &str,
        ports: &[BoundPort],
    ) -> Self {
        for bound in ports {
            self.add_host_port(ip, Some(bound.address), bound.port);
            if bound.address.is_loopback() {
                self.elements
                    .insert(("localnet", format!("\"{link}\"")), String::new());
            }
        }
        self
    }

    fn add_host_port(&mut self, ip: Ipv4Addr, address: Option<Ipv4Addr>, port: HostPort) {
        let HostPort {
            protocol,
            host_port,
            container_port,
        } = port;
        let key = match address {
            Some(address) => (
                "boundports",
                format!("{address} . {protocol} . {host_port}"),
            ),
            None => ("hostports", format!("{protocol} . {host_port}")),
        };
        self.elements
            .insert(key, format!(" : {ip} . {container_port}"));
        self.hairpin.insert(ip);
        if protocol == Protocol::Udp {
            self.flows.insert(Flow {
                address,
                port: host_port,
                endpoint: SocketAddrV4::new(ip, container_port),
            });
        }
    }
}
