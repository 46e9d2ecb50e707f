//! Addresses that nodes take on trust.
//!
//! Nodes send the traffic for the address in a service's status to its pods (CVE-2020-8554). They
//! and the gateway send a service's traffic to whatever its endpoints name (CVE-2021-25740). The role
//! `edit` can write neither, but a Role with `*` can. So a right in one namespace is not enough: the
//! programs that write these for a living have theirs in the whole cluster.

use crate::Review;
use crate::json::items;
use crate::rbac::{self, Access};
use crate::summaries::{NodeSummary, PodSummary};
use crate::traffic::ServiceAddresses;
use ipnet::IpNet;
use k8s_openapi::Resource as _;
use k8s_openapi::api::core::v1::{Endpoints, Node, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::ServiceCIDR;
use pontoon_api::{Resource as _, pool};
use pontoon_state::{DecodeError, View};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The addresses of pods, services and nodes.
struct Inside(Vec<IpNet>);

pub(super) fn objection(review: &Review<'_>, new: &Value) -> Option<String> {
    let (target, old) = (review.target, review.old.unwrap_or(&Value::Null));
    let kind = target.descriptor();
    let what = match (kind.group, kind.plural, &*target.subresource) {
        ("", Service::RESOURCE, "status") if balances(old) != balances(new) => {
            "the addresses of a load balancer"
        }
        ("", Pod::RESOURCE, "status") if !review.user.in_group("system:nodes") => {
            let differs = |member| old["status"][member] != new["status"][member];
            (differs("podIP") || differs("podIPs")).then_some("the address of a pod")?
        }
        ("", Endpoints::RESOURCE, "")
        | (EndpointSlice::GROUP, EndpointSlice::URL_PATH_SEGMENT, "") => {
            let address = (!has_right_everywhere(review)).then(|| foreign(review, old, new))??;
            return Some(format!(
                "{address} is an address of the cluster, and of no pod in this namespace. Such an endpoint needs the right to write {} in all namespaces",
                kind.plural
            ));
        }
        _ => return None,
    };
    (!has_right_everywhere(review)).then(|| {
        let plural = kind.plural;
        format!("to change {what}, you need the right to write {plural}/status in all namespaces")
    })
}

/// Whether the user may make this write in every namespace.
pub(in crate::admission) fn has_right_everywhere(review: &Review<'_>) -> bool {
    let kind = review.target.descriptor();
    let allows = |verb| {
        let right = rbac::Request {
            verb,
            group: kind.group,
            resource: kind.plural,
            subresource: &review.target.subresource,
            ..rbac::Request::default()
        };
        Access::of(review.view).allows(review.user, &right)
    };
    review.user.in_group("system:masters") || ["update", "patch", "create"].into_iter().any(allows)
}

/// The parts of a status by which nodes take traffic.
fn balances(service: &Value) -> (Vec<&Value>, Option<&Value>) {
    let status = &service["status"];
    let addresses = items(&status["loadBalancer"]["ingress"]).filter(|it| it["ip"].is_string());
    let of_pool = items(&status["conditions"]).find(|it| it["type"] == pool::CONDITION);
    (addresses.collect(), of_pool.map(|it| &it["message"]))
}

/// An address that a write adds, or gives other ports, and that is somebody else's.
fn foreign(review: &Review<'_>, old: &Value, new: &Value) -> Option<IpAddr> {
    let ((before, old_ports), (mut added, ports)) = (endpoints(old), endpoints(new));
    if ports.is_subset(&old_ports) {
        added.retain(|address| !before.contains(address));
    }
    added.first()?;
    for pod in review.view.of::<Pod>().list(Some(&review.target.namespace)) {
        // A pod that cannot be read makes no address the namespace's own.
        if let Ok(pod) = pod.summary::<PodSummary>()
            && !pod.is_terminal()
            && let Some(own) = pod.address.as_deref().and_then(address)
        {
            added.remove(&own);
        }
    }
    added.first()?;
    let resources = [Node::RESOURCE, Service::RESOURCE, ServiceCIDR::RESOURCE];
    let inside = review.view.derived(&resources, |view, _| Inside::of(view));
    match &*inside {
        Ok(inside) => added.into_iter().find(|address| inside.has(*address)),
        // No address is known to be outside.
        Err(_) => added.pop_first(),
    }
}

/// The addresses and the ports of Endpoints or of an EndpointSlice.
fn endpoints(object: &Value) -> (BTreeSet<IpAddr>, BTreeSet<u64>) {
    let subsets = || items(&object["subsets"]);
    let listed =
        subsets().flat_map(|it| items(&it["addresses"]).chain(items(&it["notReadyAddresses"])));
    let sliced = items(&object["endpoints"]).flat_map(|it| items(&it["addresses"]));
    let ports = subsets().chain([object]).flat_map(|it| items(&it["ports"]));
    (
        listed
            .map(|it| &it["ip"])
            .chain(sliced)
            .filter_map(|it| address(it.as_str()?))
            .collect(),
        ports.filter_map(|it| it["port"].as_u64()).collect(),
    )
}

fn address(text: &str) -> Option<IpAddr> {
    Some(text.parse::<IpAddr>().ok()?.to_canonical())
}

impl Inside {
    fn of(view: &View) -> Result<Self, DecodeError> {
        let range = |text: &String| text.parse::<IpNet>().ok();
        let mut ranges = Vec::new();
        for node in view.of::<Node>().list(None) {
            let node = node.summary::<NodeSummary>()?;
            ranges.extend(node.pod_cidr.as_ref().and_then(range));
            let addresses = node.addresses.iter().filter_map(|it| address(it));
            ranges.extend(addresses.map(IpNet::from));
        }
        for cidr in view.of::<ServiceCIDR>().list(None) {
            let cidrs = cidr.content()?.spec.and_then(|spec| spec.cidrs);
            ranges.extend(cidrs.iter().flatten().filter_map(range));
        }
        for service in view.of::<Service>().list(None) {
            let service = service.summary::<ServiceAddresses>()?;
            ranges.extend(service.assigned.iter().copied().map(IpNet::from));
        }
        Ok(Self(IpNet::aggregate(&ranges)))
    }

    /// Aggregated ranges are sorted and do not overlap.
    fn has(&self, address: IpAddr) -> bool {
        let after = self.0.partition_point(|range| range.network() <= address);
        self.0[..after]
            .last()
            .is_some_and(|it| it.contains(&address))
    }
}
