//! What is filled into services, and what an update keeps of what was allocated.

use super::{has_cluster_ip, is_balanced, is_external, needs_health_check};
use crate::kinds::pod::defaults::{set, set_absent};
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use std::collections::{BTreeMap, BTreeSet};

/// How long a client stays with its pod: three hours.
const AFFINITY_SECONDS: i32 = 10_800;

pub(super) fn service(spec: &mut ServiceSpec) {
    set(&mut spec.type_, "ClusterIP");
    set(&mut spec.session_affinity, "None");
    match spec.session_affinity.as_deref() {
        Some("None") => spec.session_affinity_config = None,
        Some("ClientIP") => {
            let config = spec.session_affinity_config.get_or_insert_default();
            config
                .client_ip
                .get_or_insert_default()
                .timeout_seconds
                .get_or_insert(AFFINITY_SECONDS);
        }
        _ => {}
    }
    for port in spec.ports.iter_mut().flatten() {
        set(&mut port.protocol, "TCP");
        let unset = match &port.target_port {
            None | Some(IntOrString::Int(0)) => true,
            Some(IntOrString::String(name)) => name.is_empty(),
            Some(IntOrString::Int(_)) => false,
        };
        if unset {
            port.target_port = Some(IntOrString::Int(port.port));
        }
    }
    if is_external(spec) {
        set(&mut spec.external_traffic_policy, "Cluster");
    }
    if has_cluster_ip(spec) {
        set_absent(&mut spec.internal_traffic_policy, "Cluster");
    } else {
        spec.internal_traffic_policy
            .take_if(|it| matches!(it.as_str(), "Cluster" | "Local"));
    }
    if is_balanced(spec) {
        spec.allocate_load_balancer_node_ports.get_or_insert(true);
    }
}

/// A load balancer's address receives traffic itself unless the balancer says otherwise.
pub(super) fn ingress(service: &mut Service) {
    if !service.spec.as_ref().is_some_and(is_balanced) {
        return;
    }
    let balancer = service
        .status
        .as_mut()
        .and_then(|status| status.load_balancer.as_mut());
    for point in balancer
        .into_iter()
        .flat_map(|balancer| balancer.ingress.iter_mut().flatten())
    {
        if point.ip.as_deref().is_some_and(|ip| !ip.is_empty()) {
            point.ip_mode.get_or_insert_with(|| "VIP".to_owned());
        }
    }
}

/// `clusterIP` and `clusterIPs` say the same twice: whoever writes only the older field means both
/// (`normalizeClusterIPs`).
pub(super) fn cluster_ips(spec: &mut ServiceSpec, old: Option<&ServiceSpec>) {
    let text = |spec: &ServiceSpec| spec.cluster_ip.clone().unwrap_or_default();
    let list = |spec: &ServiceSpec| spec.cluster_ips.clone().unwrap_or_default();
    let one = text(spec);
    let Some(old) = old else {
        if !one.is_empty() && list(spec).is_empty() {
            spec.cluster_ips = Some(vec![one]);
        }
        return;
    };
    let before = text(old);
    if one == before {
        if list(spec).is_empty() {
            spec.cluster_ips.clone_from(&old.cluster_ips);
        }
    } else if list(spec) == list(old) {
        spec.cluster_ips = (!one.is_empty()).then(|| vec![one]);
    }
}

/// Keeps what was allocated and is not named again (`patchAllocatedValues`).
pub(super) fn keep_allocated(spec: &mut ServiceSpec, old: &ServiceSpec) {
    if has_cluster_ip(spec) && has_cluster_ip(old) {
        if spec.cluster_ip.as_deref().unwrap_or("").is_empty() {
            spec.cluster_ip.clone_from(&old.cluster_ip);
        }
        if spec.cluster_ips.as_ref().is_none_or(Vec::is_empty) {
            spec.cluster_ips.clone_from(&old.cluster_ips);
        }
    }
    let takes = |spec: &ServiceSpec| {
        has_node_ports(spec) && spec.allocate_load_balancer_node_ports != Some(false)
    };
    if takes(spec) && takes(old) {
        let ports = spec.ports.as_deref_mut().unwrap_or_default();
        keep_node_ports(ports, old.ports.as_deref().unwrap_or_default());
    }
    if needs_health_check(spec) && needs_health_check(old) && port(spec.health_check_node_port) == 0
    {
        spec.health_check_node_port = old.health_check_node_port;
    }
}

const fn port(number: Option<i32>) -> i32 {
    match number {
        Some(number) => number,
        None => 0,
    }
}

fn has_node_ports(spec: &ServiceSpec) -> bool {
    matches!(spec.type_.as_deref(), Some("NodePort" | "LoadBalancer"))
}

/// Ports are told apart by their names: everything else of them may have changed.
fn keep_node_ports(ports: &mut [ServicePort], old: &[ServicePort]) {
    let used: BTreeSet<i32> = ports.iter().map(|new| port(new.node_port)).collect();
    let name = |port: &ServicePort| port.name.clone().unwrap_or_default();
    let old: BTreeMap<_, _> = old
        .iter()
        .map(|it| (name(it), port(it.node_port)))
        .collect();
    for new in ports.iter_mut().filter(|new| port(new.node_port) == 0) {
        let kept = old.get(&name(new)).copied();
        if let Some(kept) = kept.filter(|kept| *kept != 0 && !used.contains(kept)) {
            new.node_port = Some(kept);
        }
    }
}

/// Drops what the new type has no use for, unless the author changed it too
/// (`dropTypeDependentFields`).
pub(super) fn drop_unused(spec: &mut ServiceSpec, old: &ServiceSpec) {
    if has_cluster_ip(old) && spec.type_.as_deref() == Some("ExternalName") {
        if (&spec.cluster_ip, &spec.cluster_ips) == (&old.cluster_ip, &old.cluster_ips) {
            spec.cluster_ip = None;
            spec.cluster_ips = None;
        }
        if spec.ip_families == old.ip_families {
            spec.ip_families = None;
        }
        if spec.ip_family_policy == old.ip_family_policy {
            spec.ip_family_policy = None;
        }
    }
    if has_node_ports(old) && !has_node_ports(spec) {
        let used: BTreeSet<_> = old.ports.iter().flatten().map(|it| it.node_port).collect();
        let known = |number: Option<i32>| port(number) == 0 || used.contains(&number);
        let ports = spec.ports.as_deref_mut().unwrap_or_default();
        if ports.iter().all(|new| known(new.node_port)) {
            ports.iter_mut().for_each(|new| new.node_port = None);
        }
    }
    if needs_health_check(old)
        && !needs_health_check(spec)
        && spec.health_check_node_port == old.health_check_node_port
    {
        spec.health_check_node_port = None;
    }
    if is_balanced(old) && !is_balanced(spec) {
        if spec.allocate_load_balancer_node_ports == old.allocate_load_balancer_node_ports {
            spec.allocate_load_balancer_node_ports = None;
        }
        if spec.load_balancer_class == old.load_balancer_class {
            spec.load_balancer_class = None;
        }
    }
    if is_external(old)
        && !is_external(spec)
        && spec.external_traffic_policy == old.external_traffic_policy
    {
        spec.external_traffic_policy = None;
    }
}
