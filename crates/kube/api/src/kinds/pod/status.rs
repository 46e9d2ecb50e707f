//! The rules for a pod's status, which its node writes.

use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::core::v1::{Pod, PodStatus};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Conditions that Kubernetes itself names without a domain.
const CONDITIONS: [&str; 3] = ["Initialized", "PodScheduled", "Ready"];

/// Finds what is wrong with a status.
pub(super) fn validate(pod: &Pod, errors: &mut Errors) {
    let Some(status) = &pod.status else { return };
    let path = Path::new("status");
    let generation = |given: Option<i64>, path: &Path<'_>, errors: &mut Errors| {
        if let Some(given) = given.filter(|given| *given < 0) {
            let field = path.child("observedGeneration");
            let detail = "must be a non-negative integer";
            errors.invalid(&field, given, detail);
        }
    };
    let field = path.child("conditions");
    for (index, condition) in status.conditions.iter().flatten().enumerate() {
        let path = field.index(index);
        let name = condition.type_.as_str();
        generation(condition.observed_generation, &path, errors);
        if !CONDITIONS.contains(&name) {
            errors.check_format(&path.child("Type"), name, format::qualified_name);
        }
    }
    generation(status.observed_generation, &path, errors);
    let name = status.nominated_node_name.as_deref().unwrap_or("");
    if !name.is_empty() {
        let field = path.child("nominatedNodeName");
        errors.check_format(&field, name, format::dns_subdomain);
    }
    addresses(status, &path, errors);
    super::claims::validate_status(pod, errors);
}

fn addresses(status: &PodStatus, path: &Path<'_>, errors: &mut Errors) {
    let pods = status.pod_ips.iter().flatten();
    let pods: Vec<&str> = pods.map(|address| address.ip.as_str()).collect();
    pair(&pods, &path.child("podIPs"), errors);
    let hosts = status.host_ips.iter().flatten();
    let hosts: Vec<&str> = hosts.map(|address| address.ip.as_str()).collect();
    let field = path.child("hostIPs");
    if let Some(first) = hosts.first()
        && status.host_ip.as_deref() != Some(first)
    {
        let first_field = field.index(0);
        let detail = "must be equal to `hostIP`";
        errors.invalid(&first_field.child("ip"), first, detail);
    }
    pair(&hosts, &field, errors);
}

/// One address, or one of each family.
fn pair(addresses: &[&str], field: &Path<'_>, errors: &mut Errors) {
    errors.check_formats(field, addresses, format::ip_address);
    let is_v4 = |address: &&str| address.parse::<IpAddr>().is_ok_and(|ip| ip.is_ipv4());
    let fours = addresses.iter().filter(|address| is_v4(address)).count();
    if addresses.len() > 2 || (addresses.len() == 2 && fours != 1) {
        let detail = "may specify no more than one IP for each IP family";
        errors.invalid(field, addresses, detail);
    }
}

/// Finds what a new status may not change.
pub(super) fn validate_update(new: &Pod, old: &Pod, errors: &mut Errors) {
    let empty = PodStatus::default();
    let new_status = new.status.as_ref().unwrap_or(&empty);
    let old_status = old.status.as_ref().unwrap_or(&empty);
    let path = Path::new("status");
    if old_status.qos_class.is_some() {
        validation::immutable(
            errors,
            &path.child("qosClass"),
            &new_status.qos_class,
            &old_status.qos_class,
        );
    }
    if let Some(spec) = &old.spec {
        super::transitions::validate(spec, new_status, old_status, errors);
    }
    let nominated = new_status.nominated_node_name.as_deref().unwrap_or("");
    let placed = old.spec.as_ref().and_then(|spec| spec.node_name.as_ref());
    if placed.is_some()
        && !nominated.is_empty()
        && new_status.nominated_node_name != old_status.nominated_node_name
    {
        let field = path.child("nominatedNodeName");
        let detail = "may not be set on pods that are already bound to a node";
        errors.forbidden(&field, detail);
    }
}

/// What was observed of which generation stays known when a writer leaves it out.
pub(super) fn keep_generations(status: &mut PodStatus, old: &PodStatus) {
    let said = |generation: Option<i64>| generation.filter(|generation| *generation != 0);
    status.observed_generation = said(status.observed_generation).or(old.observed_generation);
    let known = old.conditions.iter().flatten().rev();
    let known: BTreeMap<_, _> = known
        .map(|it| (&it.type_, it.observed_generation))
        .collect();
    for condition in status.conditions.iter_mut().flatten() {
        let before = known.get(&condition.type_).copied().flatten();
        condition.observed_generation = said(condition.observed_generation).or(before);
    }
}
