//! What may stand in a service.

use super::{has_cluster_ip, is_balanced, is_external, is_headless, needs_health_check};
use crate::kinds::checks::Checks as _;
use crate::kinds::metadata;
use crate::kinds::pod::probes;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use pontoon_types::internal::traffic::{self, ALL_PORTS, EVERY_NODE, PREFER_READY};
use std::collections::{BTreeMap, BTreeSet};

const TYPES: &[&str] = &["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"];
const PROTOCOLS: &[&str] = &["SCTP", "TCP", "UDP"];
const POLICIES: &[&str] = &["Cluster", "Local"];
/// How traffic may prefer near endpoints.
const DISTRIBUTIONS: &[&str] = &["PreferClose", "PreferSameNode", "PreferSameZone"];
/// Longest session affinity: a day.
const AFFINITY_SECONDS: i32 = 86_400;

const HINTS: &str = "service.kubernetes.io/topology-aware-hints";
const MODE: &str = "service.kubernetes.io/topology-mode";
const RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

const ONLY_BALANCED: &str = "may only be used when `type` is 'LoadBalancer'";

/// Finds what is wrong with the annotations that say more of a service.
pub(super) fn annotations(service: &Service, errors: &mut Errors) {
    let Some(annotations) = &service.metadata.annotations else {
        return;
    };
    let path = Path::new("metadata");
    let path = path.child("annotations");
    if let (Some(hints), Some(mode)) = (annotations.get(HINTS), annotations.get(MODE))
        && hints != mode
    {
        let detail = format!("must match annotations[{HINTS}] when both are specified");
        errors.invalid(&path.key(MODE), mode, detail);
    }
    let spec = service.spec.as_ref();
    for name in [ALL_PORTS, EVERY_NODE, PREFER_READY] {
        let value = annotations.get(name).map(String::as_str);
        errors.check_optional_choice(&path.key(name), value, &["false", "true"]);
    }
    let is_plain = |it: &ServiceSpec| it.type_.as_deref() == Some("ClusterIP") && !is_headless(it);
    if traffic::has(service, ALL_PORTS) && !spec.is_some_and(is_plain) {
        let detail = "may only be used when `type` is 'ClusterIP' and `clusterIP` is not 'None'";
        errors.forbidden(&path.key(ALL_PORTS), detail);
    }
    let said = spec.and_then(|spec| spec.load_balancer_source_ranges.as_ref());
    if let Some(ranges) = annotations.get(RANGES)
        && said.is_none_or(Vec::is_empty)
    {
        let field = path.key(RANGES);
        if !spec.is_some_and(is_balanced) {
            errors.forbidden(&field, ONLY_BALANCED);
        }
        let ranges = ranges.split(',').map(str::trim);
        for range in ranges.filter(|range| !range.is_empty()) {
            errors.check_format(&field, range, format::cidr);
        }
    }
}

/// Finds what is wrong with a service.
pub(super) fn validate(spec: &ServiceSpec, has_all_ports: bool, errors: &mut Errors) {
    let path = Path::new("spec");
    let kind = spec.type_.as_deref().unwrap_or("");
    let ports_given = spec.ports.as_ref().is_some_and(|ports| !ports.is_empty());
    if !ports_given && !has_all_ports && !is_headless(spec) && kind != "ExternalName" {
        errors.required(&path.child("ports"), "");
    }
    if kind == "ExternalName" {
        external_name(spec, &path, errors);
    } else if is_headless(spec) && matches!(kind, "NodePort" | "LoadBalancer") {
        let detail = format!("may not be set to 'None' for {kind} services");
        let field = path.child("clusterIPs");
        errors.invalid(&field.index(0), "None", detail);
    }
    ports(spec, &path, errors);
    if let Some(selector) = &spec.selector {
        metadata::labels(selector, &path.child("selector"), errors);
    }
    affinity(spec, &path, errors);
    let field = path.child("externalIPs");
    for (index, address) in spec.external_ips.iter().flatten().enumerate() {
        let mut problems = format::ip_address(address);
        if problems.is_empty() {
            problems = format::endpoint_address(address);
        }
        validation::each(errors, &field.index(index), address, problems);
    }
    errors.check_choice(&path.child("type"), kind, TYPES);
    repeated_ports(spec, &path, errors);
    balancer(spec, &path, errors);
    policies(spec, &path, errors);
}

fn external_name(spec: &ServiceSpec, path: &Path<'_>, errors: &mut Errors) {
    let given = |list: &Option<Vec<String>>| list.as_ref().is_some_and(|list| !list.is_empty());
    let fields = [
        ("clusterIPs", given(&spec.cluster_ips)),
        ("ipFamilies", given(&spec.ip_families)),
        ("ipFamilyPolicy", spec.ip_family_policy.is_some()),
    ];
    let detail = "may not be set for ExternalName services";
    errors.forbid_set(path, &fields, detail);
    let field = path.child("externalName");
    let name = spec.external_name.as_deref().unwrap_or("");
    let bare = name.strip_suffix('.').unwrap_or(name);
    errors.require_format(&field, bare, format::dns_subdomain);
}

fn ports(spec: &ServiceSpec, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("ports");
    let ports = spec.ports.as_deref().unwrap_or_default();
    let mut names = BTreeSet::new();
    for (index, port) in ports.iter().enumerate() {
        let path = field.index(index);
        let name = port.name.as_deref().unwrap_or("");
        if name.is_empty() {
            if ports.len() > 1 {
                errors.required(&path.child("name"), "");
            }
        } else {
            errors.check_format(&path.child("name"), name, format::dns_label);
            errors.check_unique(&path.child("name"), name, &mut names);
        }
        self::port(port, &path, errors);
    }
}

fn port(port: &ServicePort, path: &Path<'_>, errors: &mut Errors) {
    errors.check_port(&path.child("port"), port.port);
    let protocol = port.protocol.as_deref().unwrap_or("");
    errors.check_choice(&path.child("protocol"), protocol, PROTOCOLS);
    if let Some(target) = &port.target_port {
        probes::port(target, &path.child("targetPort"), errors);
    }
    if let Some(protocol) = &port.app_protocol {
        let field = path.child("appProtocol");
        errors.check_format(&field, protocol, format::qualified_name);
    }
}

/// A port of the nodes leads to one port of the service, whatever the protocol; so does a port of
/// the service for one protocol.
fn repeated_ports(spec: &ServiceSpec, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("ports");
    let ports = || spec.ports.iter().flatten().enumerate();
    let mut taken: BTreeMap<i32, i32> = BTreeMap::new();
    let mut node_ports = BTreeSet::new();
    for (index, port) in ports() {
        let Some(node_port) = port.node_port.filter(|port| *port != 0) else {
            continue;
        };
        let path = field.index(index);
        let field = path.child("nodePort");
        if spec.type_.as_deref() == Some("ClusterIP") {
            let detail = "may not be used when `type` is 'ClusterIP'";
            errors.forbidden(&field, detail);
        } else if *taken.entry(node_port).or_insert(port.port) != port.port {
            let detail = "provided port is already allocated";
            errors.invalid(&field, node_port, detail);
        } else if !node_ports.insert((node_port, port.protocol.as_deref())) {
            errors.duplicate(&field, node_port);
        }
    }
    let mut seen = BTreeSet::new();
    for (index, port) in ports() {
        if !seen.insert((port.port, port.protocol.as_deref())) {
            errors.duplicate(&field.index(index), port);
        }
    }
}

fn affinity(spec: &ServiceSpec, path: &Path<'_>, errors: &mut Errors) {
    let text = spec.session_affinity.as_deref().unwrap_or("");
    let known = ["ClientIP", "None"];
    if !known.contains(&text) {
        let field = path.child("sessionAffinity");
        errors.not_supported(&field, text, &known);
        return;
    }
    let client = spec
        .session_affinity_config
        .as_ref()
        .and_then(|config| config.client_ip.as_ref());
    if let Some(seconds) = client.and_then(|client| client.timeout_seconds)
        && !(1..=AFFINITY_SECONDS).contains(&seconds)
    {
        let config = path.child("sessionAffinityConfig");
        let client = config.child("clientIP");
        let detail = format!("must be greater than 0 and less than {AFFINITY_SECONDS}");
        let field = client.child("timeoutSeconds");
        errors.invalid(&field, seconds, detail);
    }
}

/// What only a load balancer has.
fn balancer(spec: &ServiceSpec, path: &Path<'_>, errors: &mut Errors) {
    let balanced = is_balanced(spec);
    // Kubernetes writes this field with a capital.
    let field = path.child("LoadBalancerSourceRanges");
    let ranges = spec.load_balancer_source_ranges.as_deref();
    let ranges = ranges.unwrap_or_default();
    if !ranges.is_empty() && !balanced {
        errors.forbidden(&field, ONLY_BALANCED);
    }
    for (index, range) in ranges.iter().map(|range| range.trim()).enumerate() {
        errors.check_format(&field.index(index), range, format::cidr);
    }
    if spec.allocate_load_balancer_node_ports.is_some() && !balanced {
        let field = path.child("allocateLoadBalancerNodePorts");
        errors.forbidden(&field, ONLY_BALANCED);
    }
    let field = path.child("loadBalancerClass");
    match &spec.load_balancer_class {
        Some(_) if !balanced => errors.forbidden(&field, ONLY_BALANCED),
        Some(class) => errors.check_format(&field, class, format::qualified_name),
        None => {}
    }
}

fn policies(spec: &ServiceSpec, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("externalTrafficPolicy");
    match spec.external_traffic_policy.as_deref() {
        Some(policy) if !is_external(spec) => {
            let detail = "may only be set for externally-accessible services";
            errors.invalid(&field, policy, detail);
        }
        Some(policy) if !POLICIES.contains(&policy) => {
            errors.not_supported(&field, policy, POLICIES);
        }
        _ => {}
    }
    let field = path.child("healthCheckNodePort");
    if let Some(port) = spec.health_check_node_port.filter(|port| *port != 0)
        && !needs_health_check(spec)
    {
        let detail =
            "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'";
        errors.invalid(&field, port, detail);
    }
    if let Some(port @ ..0) = spec
        .health_check_node_port
        .filter(|_| needs_health_check(spec))
    {
        errors.check_port(&field, port);
    }
    for (name, text, known) in [
        (
            "internalTrafficPolicy",
            &spec.internal_traffic_policy,
            POLICIES,
        ),
        (
            "trafficDistribution",
            &spec.traffic_distribution,
            DISTRIBUTIONS,
        ),
    ] {
        errors.check_optional_choice(&path.child(name), text.as_deref(), known);
    }
}

/// Finds what an update may not change: an address, once given, stays.
pub(super) fn validate_update(new: &ServiceSpec, old: &ServiceSpec, errors: &mut Errors) {
    let path = Path::new("spec");
    if is_balanced(new) && is_balanced(old) && new.load_balancer_class != old.load_balancer_class {
        let field = path.child("loadBalancerClass");
        let detail = "may not change once set";
        errors.invalid(&field, &new.load_balancer_class, detail);
    }
    if needs_health_check(new)
        && needs_health_check(old)
        && new.health_check_node_port != old.health_check_node_port
    {
        let field = path.child("healthCheckNodePort");
        errors.forbidden(&field, validation::IMMUTABLE);
    }
    if !has_cluster_ip(new) || !has_cluster_ip(old) {
        return;
    }
    let headless = (is_headless(new), is_headless(old));
    if headless != (true, true) {
        first_stays(&new.cluster_ips, &old.cluster_ips, "clusterIPs", errors);
    }
    if headless == (false, false) {
        first_stays(&new.ip_families, &old.ip_families, "ipFamilies", errors);
    }
}

fn first_stays(
    new: &Option<Vec<String>>,
    old: &Option<Vec<String>>,
    name: &str,
    errors: &mut Errors,
) {
    let first = |list: &Option<Vec<String>>| list.iter().flatten().next().cloned();
    if let Some(old) = first(old)
        && first(new) != Some(old)
    {
        let path = Path::new("spec");
        let field = path.child(name);
        let detail = "may not change once set";
        errors.invalid(&field.index(0), new, detail);
    }
}

/// Finds what is wrong with the addresses that a load balancer reports.
pub(super) fn status(service: &Service, errors: &mut Errors) {
    let balancer = service
        .status
        .as_ref()
        .and_then(|status| status.load_balancer.as_ref());
    let points = balancer
        .and_then(|balancer| balancer.ingress.as_deref())
        .unwrap_or_default();
    let path = Path::new("status");
    let path = path.child("loadBalancer");
    let field = path.child("ingress");
    if !points.is_empty() && !service.spec.as_ref().is_some_and(is_balanced) {
        let detail = "may only be used when `spec.type` is 'LoadBalancer'";
        errors.forbidden(&field, detail);
        return;
    }
    for (index, point) in points.iter().enumerate() {
        let path = field.index(index);
        let ip = point.ip.as_deref().unwrap_or("");
        if !ip.is_empty() {
            errors.check_format(&path.child("ip"), ip, format::ip_address);
        }
        let field = path.child("ipMode");
        match point.ip_mode.as_deref() {
            Some(_) if ip.is_empty() => {
                let detail = "may not be specified when `ip` is not set";
                errors.forbidden(&field, detail);
            }
            Some(mode) if !["Proxy", "VIP"].contains(&mode) => {
                errors.not_supported(&field, mode, &["Proxy", "VIP"]);
            }
            _ => {}
        }
        let name = point.hostname.as_deref().unwrap_or("");
        if !name.is_empty() {
            let mut problems = format::dns_subdomain(name);
            if name.parse::<std::net::IpAddr>().is_ok() {
                problems.push("must be a DNS name, not an IP address".to_owned());
            }
            validation::each(errors, &path.child("hostname"), name, problems);
        }
    }
}

/// What the author of a service should be told (`pkg/api/service/warnings.go`).
pub(super) fn warnings(spec: &ServiceSpec) -> Vec<String> {
    let given = |text: &Option<String>| text.as_deref().is_some_and(|text| !text.is_empty());
    let kind = spec.type_.as_deref().unwrap_or("");
    let mut found = Vec::new();
    if is_headless(spec) && spec.session_affinity.as_deref() != Some("None") {
        found.push("spec.SessionAffinity is ignored for headless services".to_owned());
    }
    if kind != "ExternalName" && given(&spec.external_name) {
        found
            .push("spec.externalName is ignored when spec.type is not \"ExternalName\"".to_owned());
    }
    if !is_balanced(spec) && given(&spec.load_balancer_ip) {
        found.push(
            "spec.loadBalancerIP is ignored when spec.type is not \"LoadBalancer\"".to_owned(),
        );
    }
    let external = spec.external_ips.as_deref().unwrap_or_default();
    if is_headless(spec) || !has_cluster_ip(spec) {
        if !external.is_empty() {
            found.push("spec.externalIPs is ignored for services without a cluster IP".to_owned());
        }
        return found;
    }
    if let Some(at) = external.iter().position(|it| it.contains(':')) {
        found.push(format!(
            "spec.externalIPs[{at}]: services have IPv4 only; it has no effect"
        ));
    }
    let mut ports = spec.ports.iter().flatten();
    if let Some(at) = ports.position(|it| it.protocol.as_deref() == Some("SCTP")) {
        found.push(format!("spec.ports[{at}].protocol: services carry no SCTP; such a port has no effect. Use a headless service"));
    }
    found
}
