//! What not even an administrator grants: addresses and ports that are in use.

use super::Grants;
use crate::node_restriction::addresses::hosts;
use crate::pools;
use crate::services::NODE_PORTS;
use crate::summaries::NodeSummary;
use crate::traffic::ServiceAddresses;
use crate::traffic::ports::{self, ServicePorts};
use crate::traffic::reserved_ports;
use ipnet::{IpNet, Ipv4Net};
use k8s_openapi::api::core::v1::{Node, Service};
use k8s_openapi::api::networking::v1::ServiceCIDR;
use pontoon_routes::Port;
use pontoon_state::{DecodeError, Key, View, records};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

/// Git servers have it at addresses of their own.
const SSH: Port = Port::Tcp(22);

/// Why the Service `own` cannot have these ports at an address. Without `pod_network`, only the
/// nodes' parts of it count.
pub(super) fn find(
    view: &View,
    own: &Key,
    pod_network: Option<Ipv4Net>,
    address: Ipv4Addr,
    wanted: &BTreeSet<Port>,
) -> Result<Option<String>, DecodeError> {
    let ip = IpAddr::V4(address);
    if let Some(range) = range_of(view, pod_network, ip)? {
        return Ok(Some(format!("the address belongs to {range}")));
    }
    let is_machine = is_machine(view, ip)?;
    let mut taken: Vec<(Port, String)> = Vec::new();
    // They count at every address, because a machine may have some that the cluster does not know.
    for (number, protocol, holder) in reserved_ports::of(view)? {
        let port = ports::port(protocol, number).filter(|it| is_machine || *it != SSH);
        taken.extend(port.map(|port| (port, holder.to_owned())));
    }
    if is_machine {
        let inside = wanted.iter().filter(|it| NODE_PORTS.contains(&it.number()));
        taken.extend(inside.map(|port| (*port, "the range of node ports".to_owned())));
        if !ports::are_open_to(view, &own.namespace) {
            let served = wanted.iter().filter(|it| ports::has_sites(view, **it));
            let holder = format!(
                "the gateway's sites, unless an administrator runs {}",
                ports::advice(&own.namespace)
            );
            taken.extend(served.map(|port| (*port, holder.clone())));
        }
    }
    let name = |key: &Key| format!("service {}/{}", key.namespace, key.name);
    let grants = Grants::of(view);
    for (key, _, held) in grants
        .addresses()
        .filter(|it| it.0 != own && it.1 == address)
    {
        taken.extend(held.iter().map(|port| (*port, name(key))));
    }
    for service in view.of::<Service>().list(None).filter(|it| it.key() != own) {
        let held: BTreeSet<Port> = if service
            .summary::<ServiceAddresses>()?
            .assigned
            .contains(&ip)
        {
            service.summary::<ServicePorts>()?.listed.clone()
        } else if is_machine {
            service.summary::<ServicePorts>()?.at_nodes.clone()
        } else {
            continue;
        };
        taken.extend(held.into_iter().map(|port| (port, name(service.key()))));
    }
    let clash = taken.into_iter().find(|it| wanted.contains(&it.0));
    Ok(clash.map(|(port, holder)| format!("port {port} belongs to {holder}")))
}

/// The range from which the cluster itself gives out this address.
fn range_of(
    view: &View,
    pod_network: Option<Ipv4Net>,
    ip: IpAddr,
) -> Result<Option<&'static str>, DecodeError> {
    if pools::of(view).values().any(|it| it.ranges.contains(ip)) {
        return Ok(Some("an address pool"));
    }
    let mut of_pods = Vec::from_iter(pod_network.map(IpNet::V4));
    for node in view.of::<Node>().list(None) {
        of_pods.extend_from_slice(&node.summary::<NodeSummary>()?.pod_ranges);
    }
    if of_pods.iter().any(|it| it.contains(&ip)) {
        return Ok(Some("the pod network"));
    }
    let has_it = |text: &String| text.parse::<IpNet>().is_ok_and(|it| it.contains(&ip));
    for cidr in view.of::<ServiceCIDR>().list(None) {
        let cidrs = cidr.content()?.spec.and_then(|spec| spec.cidrs);
        if cidrs.iter().flatten().any(has_it) {
            return Ok(Some("the service network"));
        }
    }
    Ok(None)
}

/// Whether a node or a server has the address.
fn is_machine(view: &View, ip: IpAddr) -> Result<bool, DecodeError> {
    let text = ip.to_string().into_boxed_str();
    for node in view.of::<Node>().list(None) {
        if node.summary::<NodeSummary>()?.addresses.contains(&text) {
            return Ok(true);
        }
    }
    let mut members = records::members(view).into_iter();
    Ok(members.any(|(_, member)| hosts(&member).any(|host| host == ip)))
}
