//! Addresses that nodes take on trust.
//!
//! Nodes send the traffic for the address in a service's status to its pods (CVE-2020-8554). They
//! and the gateway send a service's traffic to whatever its endpoints name (CVE-2021-25740). The role
//! `edit` can write neither, but a Role with `*` can. So a right in one namespace is not enough: the
//! programs that write these for a living have theirs in the whole cluster.

use crate::rbac::{self, Access};
use crate::summaries::{NodeSummary, PodSummary};
use crate::traffic::ServiceAddresses;
use crate::traffic::external_ips::Grants;
use crate::typed::Lazy;
use crate::{Review, Target, VerbError};
use ipnet::IpNet;
use k8s_openapi::api::core::v1::{Endpoints, LoadBalancerIngress, Node, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::ServiceCIDR;
use pontoon_api::{Resource as _, pool};
use pontoon_routes::tenancy;
use pontoon_state::{DecodeError, View};
use pontoon_types::internal::conditions::Conditions as _;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The addresses of pods, services and nodes.
struct Inside(Vec<IpNet>);

/// The addresses and the ports of Endpoints or of an EndpointSlice.
struct Backends {
    addresses: BTreeSet<IpAddr>,
    ports: BTreeSet<i32>,
}

pub(super) fn objection(review: &Review<'_>) -> Result<Option<String>, VerbError> {
    let (target, plural) = (review.target, review.target.descriptor().plural);
    if target.subresource == "status" {
        let what = changed_address(review)?.filter(|_| !has_right_everywhere(review));
        return Ok(what.map(|what| {
            format!(
                "to change {what}, you need the right to write {plural}/status in all namespaces"
            )
        }));
    }
    let has_backends = review.writes_kind::<Endpoints>() || review.writes_kind::<EndpointSlice>();
    if !has_backends || has_right_everywhere(review) {
        return Ok(None);
    }
    let old = Backends::of(&review.typed_old, target)?;
    let new = Backends::of(&review.typed_new, target)?;
    Ok(foreign(review, &old, new).map(|address| {
        format!(
            "{address} is an address of the cluster, and of no pod in this namespace. Such an endpoint needs the right to write {plural} in all namespaces"
        )
    }))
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

/// Which addresses the write of a status changes.
fn changed_address(review: &Review<'_>) -> Result<Option<&'static str>, VerbError> {
    if let Some([old, new]) = review.update_of::<Service>()? {
        return Ok((balances(old) != balances(new)).then_some("the addresses of a load balancer"));
    }
    let Some(pods) = review.update_of::<Pod>()? else {
        return Ok(None);
    };
    let [old, new] = pods.map(|pod| {
        let status = pod.status.as_ref();
        status.map_or((None, None), |it| (it.pod_ip.as_ref(), it.pod_ips.as_ref()))
    });
    Ok((old != new && !review.user.in_group("system:nodes")).then_some("the address of a pod"))
}

/// The parts of a status by which nodes take traffic.
fn balances(service: &Service) -> (Vec<&LoadBalancerIngress>, Option<&str>) {
    let Some(status) = &service.status else {
        return (Vec::new(), None);
    };
    let ingress = status.load_balancer.iter().flat_map(|it| &it.ingress);
    let addresses = ingress.flatten().filter(|it| it.ip.is_some());
    let of_pool = status.conditions.condition(pool::CONDITION);
    (addresses.collect(), of_pool.map(|it| it.message.as_str()))
}

/// An address that a write adds, or gives other ports, and that is somebody else's.
fn foreign(review: &Review<'_>, old: &Backends, new: Backends) -> Option<IpAddr> {
    let mut added = new.addresses;
    if new.ports.is_subset(&old.ports) {
        added.retain(|address| !old.addresses.contains(address));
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
    let resources = [
        Node::RESOURCE,
        Service::RESOURCE,
        ServiceCIDR::RESOURCE,
        tenancy::RESOURCE,
    ];
    let grants = Grants::of(review.view);
    let inside = review
        .view
        .derived(&resources, |view, _| Inside::of(view, &grants));
    match &*inside {
        Ok(inside) => added.into_iter().find(|address| inside.has(*address)),
        // No address is known to be outside.
        Err(_) => added.pop_first(),
    }
}

fn address(text: &str) -> Option<IpAddr> {
    Some(text.parse::<IpAddr>().ok()?.to_canonical())
}

impl Backends {
    fn of(object: &Lazy<'_>, target: &Target) -> Result<Self, VerbError> {
        let (mut addresses, mut ports) = (BTreeSet::<IpAddr>::new(), BTreeSet::<i32>::new());
        if let Some(endpoints) = object.get::<Endpoints>(target)? {
            for subset in endpoints.subsets.iter().flatten() {
                let lists = subset.addresses.iter().chain(&subset.not_ready_addresses);
                addresses.extend(lists.flatten().filter_map(|it| address(&it.ip)));
                ports.extend(subset.ports.iter().flatten().map(|it| it.port));
            }
        }
        if let Some(slice) = object.get::<EndpointSlice>(target)? {
            for endpoint in slice.endpoints.iter().flatten() {
                addresses.extend(endpoint.addresses.iter().filter_map(|it| address(it)));
            }
            ports.extend(slice.ports.iter().flatten().filter_map(|it| it.port));
        }
        ports.retain(|port| *port >= 0);
        Ok(Self { addresses, ports })
    }
}

impl Inside {
    fn of(view: &View, grants: &Grants) -> Result<Self, DecodeError> {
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
        ranges.extend(grants.addresses().map(|it| IpNet::from(IpAddr::V4(it.1))));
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
