//! The addresses that a node may report for itself and for its pods. Routes, services and network
//! policies go by them, so a false one draws the traffic of others.

mod compat;

#[allow(deprecated)]
pub use compat::foreign_to_pods;

use super::labels::is_other_node;
use crate::Request;
use crate::json::items;
use crate::outline::{self, Lenient, List, Text};
use crate::summaries::NodeSummary;
use crate::traffic::ServiceAddresses;
use ipnet::{IpNet, Ipv4Net};
use k8s_openapi::api::core::v1::{Node, NodeSpec, PodStatus, Service};
use pontoon_state::records::{self, Wish};
use pontoon_state::{DecodeError, View};
use serde::Deserialize;
use serde_json::Value;
use std::net::{IpAddr, SocketAddr};

/// More addresses than a machine reports. Each new one is looked for among all nodes and services.
const ADDRESSES: usize = 64;

/// A node that says which addresses it has.
#[derive(Debug)]
#[non_exhaustive]
pub struct Claimant<'a> {
    view: &'a View,
    node: &'a str,
    stored: &'a Value,
    pod_network: Option<Ipv4Net>,
    services: Option<Ipv4Net>,
    /// Addresses that its connection shows to be its machine's. It may share these with a server
    /// or a node on the same machine, and take them from a node that had them before.
    pub proven: Vec<IpAddr>,
}

#[derive(Default, Deserialize)]
#[serde(default, bound = "'de: 'a")]
struct Status<'a> {
    addresses: List<Address<'a>>,
}

/// An entry of `status.addresses`, which no kind may have checked.
#[derive(Default, PartialEq, Deserialize)]
#[serde(default, bound = "'de: 'a")]
struct Address<'a> {
    address: Text<'a>,
    r#type: Lenient<Option<&'a str>>,
}

impl<'a> Claimant<'a> {
    /// `stored` is its Node before the change, with the pod range.
    #[must_use]
    pub fn of(view: &'a View, request: &Request, node: &'a str, stored: &'a Value) -> Self {
        Self {
            view,
            node,
            stored,
            pod_network: request.pod_network,
            services: request.addresses.and_then(|it| it.cidr().parse().ok()),
            proven: Vec::new(),
        }
    }

    /// The entries of `status.addresses` that it may have, and a phrase for each of the others.
    #[must_use]
    pub fn sift(&self, claimed: &Value) -> (Vec<Value>, Vec<String>) {
        let (mut kept, mut refusals) = (Vec::new(), Vec::new());
        if items(claimed).len() > ADDRESSES {
            refusals.push(format!("more than {ADDRESSES} addresses"));
        }
        let stored: Status<'_> = outline::status(self.stored);
        for json in items(claimed).take(ADDRESSES) {
            let entry: Address<'_> = outline::read(json);
            match self.objection(&entry, stored.addresses.iter().any(|old| **old == entry)) {
                None => kept.push(json.clone()),
                Some(why) => refusals.push(format!("the address {:?}, {why}", *entry.address)),
            }
        }
        (kept, refusals)
    }

    fn objection(&self, entry: &Address<'_>, is_old: bool) -> Option<String> {
        if is_old {
            return None;
        }
        let text = *entry.address;
        // One spelling for each address lets the search below compare texts.
        let address = text.parse::<IpAddr>().ok();
        match address.filter(|ip| ip.to_canonical().to_string() == text) {
            Some(address) => self.holder(address).map(|it| format!("which is {it}")),
            None if address.is_some() || entry.r#type.0?.ends_with("IP") => {
                Some("which is not an IP address in its shortest form".into())
            }
            None => is_other_node(self.view, self.node, text)
                .then(|| "which is the name of another node".into()),
        }
    }

    /// Whose address it is, if not this node's.
    fn holder(&self, address: IpAddr) -> Option<String> {
        // A node that nobody reaches has one of these.
        if address.is_loopback() || in_pod_range(self.stored, address) {
            return None;
        }
        let is_in =
            |range: Option<Ipv4Net>| range.is_some_and(|it| IpNet::V4(it).contains(&address));
        if is_in(self.pod_network) {
            return Some("in the range of pods".into());
        }
        if is_in(self.services) {
            return Some("in the range of services".into());
        }
        if self.proven.contains(&address) {
            return None;
        }
        let mut members = records::members(self.view).into_iter();
        if let Some((id, _)) = members.find(|(_, member)| {
            member.wish != Wish::Removed && hosts(member).any(|host| host == address)
        }) {
            return Some(format!("that of server {id}"));
        }
        self.stored_holder(address)
            .unwrap_or_else(|error| Some(format!("not known to be free: {error}")))
    }

    /// The other node or the service that has an address.
    fn stored_holder(&self, address: IpAddr) -> Result<Option<String>, DecodeError> {
        let text = address.to_string().into_boxed_str();
        for node in self.view.of::<Node>().list(None) {
            let name = &*node.key().name;
            if name != self.node && node.summary::<NodeSummary>()?.addresses.contains(&text) {
                return Ok(Some(format!("that of node {name}")));
            }
        }
        for service in self.view.of::<Service>().list(None) {
            if service.summary::<ServiceAddresses>()?.has(address) {
                return Ok(Some("that of a service".into()));
            }
        }
        Ok(None)
    }
}

/// The IP addresses at which a server is reached.
pub fn hosts(member: &records::Member) -> impl Iterator<Item = IpAddr> + '_ {
    let both = [&member.api_address, &member.peer_address].into_iter();
    both.filter_map(|address| Some(address.parse::<SocketAddr>().ok()?.ip()))
}

/// The first new address in a pod's status that is neither its node's nor in that node's range, with
/// its field.
pub(super) fn first_foreign<'a>(
    view: &View,
    node: &str,
    [old, new]: [&'a PodStatus; 2],
) -> Option<(&'static str, &'a String)> {
    let is_own = may_give_pods(view, node);
    let is_foreign = |ip: &String, old: &Option<String>| {
        !ip.is_empty() && Some(ip) != old.as_ref() && !is_own(ip)
    };
    let of_pod = new.pod_ips.iter().flatten().map(|it| &it.ip);
    let of_host = new.host_ips.iter().flatten().map(|it| &it.ip);
    let pod = of_pod
        .chain(&new.pod_ip)
        .find(|ip| is_foreign(ip, &old.pod_ip));
    let host = of_host
        .chain(&new.host_ip)
        .find(|ip| is_foreign(ip, &old.host_ip));
    Some("podIP").zip(pod).or(Some("hostIP").zip(host))
}

/// The test whether an address is a node's own, or in the range of its pods.
pub fn may_give_pods(view: &View, node: &str) -> impl Fn(&str) -> bool + use<> {
    let node = view.of::<Node>().find("", node);
    let node = node.and_then(|it| it.summary::<NodeSummary>().ok());
    move |text| {
        node.as_ref().is_some_and(|node| {
            let is_in = |address: IpAddr| node.pod_ranges.iter().any(|it| it.contains(&address));
            text.parse().is_ok_and(is_in) || node.addresses.iter().any(|own| **own == *text)
        })
    }
}

fn in_pod_range(node: &Value, address: IpAddr) -> bool {
    let spec: NodeSpec = outline::spec(node);
    let ranges = spec.pod_cidrs.iter().flatten().chain(&spec.pod_cidr);
    let mut ranges = ranges.filter_map(|range| range.parse::<IpNet>().ok());
    ranges.any(|range| range.contains(&address))
}
