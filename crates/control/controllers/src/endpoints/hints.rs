//! The hints that a service's `trafficDistribution` gives its endpoints (KEP-4444, KEP-3015).

use super::members::Member;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::{EndpointHints, ForNode, ForZone};

/// The first of these that a service has counts. With `Auto`, it goes before the field.
const TOPOLOGY_MODES: [&str; 2] = [
    "service.kubernetes.io/topology-aware-hints",
    "service.kubernetes.io/topology-mode",
];

pub(super) fn of(service: &Service, member: &Member) -> Option<EndpointHints> {
    let node = match service.spec.as_ref()?.traffic_distribution.as_deref()? {
        "PreferSameNode" => member.node.clone(),
        "PreferSameZone" | "PreferClose" => None,
        _ => return None,
    };
    let zone = member.zone.as_deref().map(str::to_owned);
    let is_placed = node.is_some() || zone.is_some();
    (member.ready && is_placed && !is_automatic(service)).then(|| EndpointHints {
        for_nodes: node.map(|name| vec![ForNode { name }]),
        for_zones: zone.map(|name| vec![ForZone { name }]),
    })
}

fn is_automatic(service: &Service) -> bool {
    let annotations = service.metadata.annotations.as_ref();
    let mode = TOPOLOGY_MODES.iter().find_map(|key| annotations?.get(*key));
    mode.is_some_and(|mode| mode == "Auto" || mode == "auto")
}
