//! The rules for a pod's spec as a whole, in the order in which Kubernetes reports them.

use super::{containers, env, ephemeral, placement, resources, security, system, volumes};
use crate::kinds::checks::{Checks as _, listed};
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::{HostAlias, PodDNSConfig, PodSpec};
use std::collections::BTreeSet;

/// Finds what is wrong with a pod's spec, in a pod or in a template.
pub(in crate::kinds) fn validate(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let volumes = volumes::validate(spec, path, errors);
    super::claims::validate(spec, path, errors);
    containers::validate(spec, &volumes, path, errors);
    ephemeral::validate(spec, &volumes, path, errors);
    containers::host_network(spec, path, errors);
    let policies = ["Always", "Never", "OnFailure"];
    let field = path.child("restartPolicy");
    errors.require_choice(
        &field,
        spec.restart_policy.as_deref().unwrap_or(""),
        &policies,
    );
    let policies = ["ClusterFirst", "ClusterFirstWithHostNet", "Default", "None"];
    let field = path.child("dnsPolicy");
    errors.require_choice(&field, spec.dns_policy.as_deref().unwrap_or(""), &policies);
    placement::node_selector(spec, path, errors);
    security::pod(spec, path, errors);
    if let Some(affinity) = &spec.affinity {
        placement::affinity(affinity, &path.child("affinity"), errors);
    }
    dns(
        spec.dns_config.as_ref(),
        spec.dns_policy.as_deref(),
        path,
        errors,
    );
    gates(spec, path, errors);
    let constraints = spec.topology_spread_constraints.as_deref();
    placement::spread(
        constraints.unwrap_or_default(),
        &path.child("topologySpreadConstraints"),
        errors,
    );
    super::windows::validate(spec, path, errors);
    security::host_users(spec, path, errors);
    hostname(spec, path, errors);
    names(spec, path, errors);
    numbers(spec, path, errors);
    let tolerations = spec.tolerations.as_deref().unwrap_or_default();
    placement::tolerations(tolerations, &path.child("tolerations"), errors);
    let aliases = spec.host_aliases.as_deref().unwrap_or_default();
    host_aliases(aliases, path, errors);
    if let Some(policy) = spec.preemption_policy.as_deref() {
        let known = ["Never", "PreemptLowerPriority"];
        let field = path.child("preemptionPolicy");
        errors.require_choice(&field, policy, &known);
    }
    resources::whole::validate(spec, path, errors);
    if let Some(overhead) = &spec.overhead {
        resources::overhead(overhead, &path.child("overhead"), errors);
    }
    system::validate(spec, path, errors);
    env::files(spec, path, errors);
}

/// Finds what is wrong with a pod's spec that a template may have.
pub(super) fn validate_pod(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    if spec.service_account_name.is_none() {
        super::projected::tokens(spec, path, errors);
    }
    containers::images(spec, path, errors);
}

/// Longest name of a machine on Linux, in bytes.
const HOSTNAME_BYTES: usize = 64;

fn hostname(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let Some(name) = &spec.hostname_override else {
        return;
    };
    let field = path.child("hostnameOverride");
    for (other, set) in [
        ("setHostnameAsFQDN", spec.set_hostname_as_fqdn),
        ("hostNetwork", spec.host_network),
    ] {
        if set == Some(true) {
            let detail = format!("may not be specified when {other} is true");
            errors.forbidden(&field, detail);
        }
    }
    errors.check_length(&field, name, HOSTNAME_BYTES);
    errors.check_format(&field, name, format::dns_subdomain);
}

fn names(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    type Rule = fn(&str) -> Vec<String>;
    let rules: [(&str, Option<&String>, Rule); 6] = [
        (
            "serviceAccountName",
            spec.service_account_name.as_ref(),
            format::dns_subdomain,
        ),
        ("nodeName", spec.node_name.as_ref(), format::dns_subdomain),
        ("hostname", spec.hostname.as_ref(), format::dns_label),
        ("subdomain", spec.subdomain.as_ref(), format::dns_label),
        (
            "priorityClassName",
            spec.priority_class_name.as_ref(),
            format::dns_subdomain,
        ),
        (
            "runtimeClassName",
            spec.runtime_class_name.as_ref(),
            format::dns_subdomain,
        ),
    ];
    for (name, text, rule) in rules {
        if let Some(text) = text {
            errors.check_format(&path.child(name), text, rule);
        }
    }
}

fn numbers(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    if let Some(seconds) = spec.active_deadline_seconds
        && !(1..=i64::from(i32::MAX)).contains(&seconds)
    {
        let detail = "must be between 1 and 2147483647, inclusive";
        errors.invalid(&path.child("activeDeadlineSeconds"), seconds, detail);
    }
}

/// Resolvers a pod may name: what the C library reads.
const NAMESERVERS: usize = 3;
/// Search domains a pod may name.
const SEARCHES: usize = 32;
/// Bytes of all of them together, as resolv.conf lists them.
const SEARCHES_BYTES: usize = 2048;

fn dns(config: Option<&PodDNSConfig>, policy: Option<&str>, path: &Path<'_>, errors: &mut Errors) {
    let none = policy == Some("None");
    let path = path.child("dnsConfig");
    let Some(config) = config else {
        if none {
            let detail = "must provide `dnsConfig` when `dnsPolicy` is None";
            errors.required(&path, detail);
        }
        return;
    };
    let field = path.child("nameservers");
    let servers = config.nameservers.as_deref().unwrap_or_default();
    if none && servers.is_empty() {
        let detail = "must provide at least one DNS nameserver when `dnsPolicy` is None";
        errors.required(&field, detail);
        return;
    }
    if servers.len() > NAMESERVERS {
        let detail = format!("must not have more than {NAMESERVERS} nameservers");
        errors.invalid(&field, servers, detail);
    }
    errors.check_formats(&field, servers, format::ip_address);
    let field = path.child("searches");
    let searches = config.searches.as_deref().unwrap_or_default();
    if searches.len() > SEARCHES {
        let detail = format!("must not have more than {SEARCHES} search paths");
        errors.invalid(&field, searches, detail);
    }
    if searches.join(" ").len() > SEARCHES_BYTES {
        let detail = format!(
            "must not have more than {SEARCHES_BYTES} characters (including spaces) in the search list"
        );
        errors.invalid(&field, searches, detail);
    }
    for (index, search) in searches.iter().enumerate() {
        if search != "." {
            let name = search.strip_suffix('.').unwrap_or(search);
            errors.check_format(&field.index(index), name, format::search_domain);
        }
    }
    let field = path.child("options");
    for (index, option) in config.options.iter().flatten().enumerate() {
        if option.name.as_deref().unwrap_or("").is_empty() {
            errors.required(&field.index(index), "must not be empty");
        }
    }
}

fn gates(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("readinessGates");
    for (index, gate) in spec.readiness_gates.iter().flatten().enumerate() {
        let name = gate.condition_type.as_str();
        errors.check_format(
            &field.index(index).child("conditionType"),
            name,
            format::qualified_name,
        );
    }
    let field = path.child("schedulingGates");
    let gates = spec.scheduling_gates.as_deref().unwrap_or_default();
    let mut seen = BTreeSet::new();
    for (index, gate) in gates.iter().enumerate() {
        let path = field.index(index);
        errors.check_format(&path, &gate.name, format::qualified_name);
        errors.check_unique(&path, &gate.name, &mut seen);
    }
}

fn host_aliases(aliases: &[HostAlias], path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("hostAliases");
    for (index, alias) in aliases.iter().enumerate() {
        let path = field.index(index);
        errors.check_format(&path.child("ip"), &alias.ip, format::ip_address);
        let names = path.child("hostnames");
        errors.check_formats(&names, listed(&alias.hostnames), format::dns_subdomain);
    }
}
