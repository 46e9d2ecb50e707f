//! Address families: which ones a service may have where the cluster gives its services IPv4
//! addresses.
//!
//! Follows Kubernetes' `initIPFamilyFields` on a single-stack cluster. A headless service without a
//! selector may have any families, because whoever writes its endpoints chooses their addresses.

use super::{has_cluster_ip, is_headless};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::ServiceSpec;
use std::collections::BTreeSet;
use std::net::IpAddr;

const FAMILIES: &[&str] = &["IPv4", "IPv6"];
/// The family of the cluster's own service addresses.
const OWN: &str = "IPv4";
const SINGLE: &str = "SingleStack";
const PREFER: &str = "PreferDualStack";
const REQUIRE: &str = "RequireDualStack";

/// Fills in the policy and the families, and finds what this cluster cannot give.
pub(super) fn complete(spec: &mut ServiceSpec, old: Option<&ServiceSpec>) -> Errors {
    let mut errors = Errors::new();
    if !has_cluster_ip(spec) || old.is_some_and(|old| is_left_dual(spec, old)) {
        return errors;
    }
    default_policy(spec, old);
    addresses(spec, old, &mut errors);
    if errors.is_empty() {
        if let Some(old) = old {
            reduce(spec, old, &mut errors);
        }
        single(spec, &mut errors);
        infer(spec, &mut errors);
    }
    let free = is_free(spec);
    if errors.is_empty() && !free {
        available(spec, &mut errors);
    }
    let dual = free && policy(spec) != SINGLE;
    let families = spec.ip_families.get_or_insert_default();
    if families.is_empty() {
        families.push(OWN.to_owned());
    }
    if dual && let [one] = families.as_slice() {
        let other = FAMILIES.iter().find(|family| *family != one);
        families.extend(other.map(|family| (*family).to_owned()));
    }
    errors
}

fn policy(spec: &ServiceSpec) -> &str {
    spec.ip_family_policy.as_deref().unwrap_or("")
}

/// Whether the service has endpoints of somebody else's choice.
fn is_free(spec: &ServiceSpec) -> bool {
    let selects = spec
        .selector
        .as_ref()
        .is_some_and(|labels| !labels.is_empty());
    is_headless(spec) && !selects
}

/// A service that prefers two families keeps what it has until its author changes that.
fn is_left_dual(spec: &ServiceSpec, old: &ServiceSpec) -> bool {
    policy(spec) == PREFER
        && policy(old) == PREFER
        && (&spec.type_, &spec.cluster_ips, &spec.ip_families)
            == (&old.type_, &old.cluster_ips, &old.ip_families)
}

fn default_policy(spec: &mut ServiceSpec, old: Option<&ServiceSpec>) {
    if spec.ip_family_policy.is_some() {
        return;
    }
    let before = old.and_then(|old| old.ip_family_policy.clone());
    let fresh = if is_free(spec) { REQUIRE } else { SINGLE };
    spec.ip_family_policy = Some(before.unwrap_or_else(|| fresh.to_owned()));
}

/// Addresses, families and policy by themselves and against each other
/// (`ValidateServiceClusterIPsRelatedFields`).
fn addresses(spec: &ServiceSpec, old: Option<&ServiceSpec>, errors: &mut Errors) {
    let path = Path::new("spec");
    let field = path.child("clusterIPs");
    let all = spec.cluster_ips.as_deref().unwrap_or_default();
    match spec.cluster_ip.as_deref().unwrap_or("") {
        "" if !all.is_empty() => {
            let detail = "must be empty when `clusterIP` is not specified";
            errors.invalid(&field, all, detail);
        }
        "" => {}
        _ if all.is_empty() => errors.required(&field, ""),
        one if all[0] != one => {
            let detail = "first value must match `clusterIP`";
            errors.invalid(&field, all, detail);
        }
        _ => {}
    }
    families(spec, &path, errors);
    let known = old
        .and_then(|old| old.cluster_ips.as_deref())
        .unwrap_or_default();
    let before = errors.len();
    for (index, address) in all.iter().enumerate() {
        if index == 0 && address == "None" {
            if all.len() > 1 {
                let detail = "'None' must be the first and only value";
                errors.invalid(&field, all, detail);
            }
        } else if !known.contains(address) {
            format::ip_address(address).into_iter().for_each(|problem| {
                errors.invalid(&field.index(index), address, problem);
            });
        }
    }
    let malformed = errors.len() > before;
    if all.len() > 2 {
        let detail = "may only hold up to 2 values";
        errors.invalid(&field, all, detail);
    }
    if !malformed {
        pairs(spec, all, &field, errors);
    }
}

fn families(spec: &ServiceSpec, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("ipFamilies");
    let mut seen = BTreeSet::new();
    for (index, family) in spec.ip_families.iter().flatten().enumerate() {
        let field = field.index(index);
        errors.check_choice(&field, family, FAMILIES);
        errors.check_unique(&field, family, &mut seen);
    }
    let known = [SINGLE, PREFER, REQUIRE];
    errors.check_choice(&path.child("ipFamilyPolicy"), policy(spec), &known);
}

fn family_of(address: &str) -> Option<&'static str> {
    match address.parse().ok()? {
        IpAddr::V4(_) => Some("IPv4"),
        IpAddr::V6(_) => Some("IPv6"),
    }
}

/// Two addresses are of two families, and each is of the family at its place.
fn pairs(spec: &ServiceSpec, all: &[String], field: &Path<'_>, errors: &mut Errors) {
    let kinds: BTreeSet<_> = all.iter().map(|address| family_of(address)).collect();
    if all.len() > 1 && kinds.len() < 2 {
        let detail = "may specify no more than one IP for each IP family";
        errors.invalid(field, all, detail);
    }
    if is_headless(spec) {
        return;
    }
    for (index, (address, family)) in all
        .iter()
        .zip(spec.ip_families.iter().flatten())
        .enumerate()
    {
        if FAMILIES.contains(&family.as_str())
            && family_of(address).is_some_and(|own| own != family)
        {
            let detail =
                format!("expected an {family} value as indicated by `ipFamilies[{index}]`");
            errors.invalid(&field.index(index), address, detail);
        }
    }
}

/// Asking for one family gives the second one back; nothing else does.
fn reduce(spec: &mut ServiceSpec, old: &ServiceSpec, errors: &mut Errors) {
    let count = |list: &Option<Vec<String>>| list.as_ref().map_or(0, Vec::len);
    if policy(spec) == SINGLE {
        if spec.cluster_ips == old.cluster_ips {
            spec.cluster_ips
                .iter_mut()
                .for_each(|list| list.truncate(1));
        }
        if spec.ip_families == old.ip_families {
            spec.ip_families
                .iter_mut()
                .for_each(|list| list.truncate(1));
        }
        return;
    }
    let path = Path::new("spec");
    for (new, old, what) in [
        (&spec.cluster_ips, &old.cluster_ips, "cluster IP"),
        (&spec.ip_families, &old.ip_families, "IP family"),
    ] {
        if (1..count(old)).contains(&count(new)) {
            let detail = format!("must be 'SingleStack' to release the secondary {what}");
            let field = path.child("ipFamilyPolicy");
            errors.invalid(&field, policy(spec), detail);
        }
    }
}

fn single(spec: &ServiceSpec, errors: &mut Errors) {
    if policy(spec) != SINGLE {
        return;
    }
    let path = Path::new("spec");
    for (list, what) in [
        (&spec.cluster_ips, "cluster IPs"),
        (&spec.ip_families, "IP families"),
    ] {
        if list.as_ref().is_some_and(|list| list.len() == 2) {
            let detail = format!(
                "must be 'RequireDualStack' or 'PreferDualStack' when multiple {what} are specified"
            );
            let field = path.child("ipFamilyPolicy");
            errors.invalid(&field, policy(spec), detail);
        }
    }
}

/// An address that was asked for says its family.
fn infer(spec: &mut ServiceSpec, errors: &mut Errors) {
    if is_headless(spec) {
        return;
    }
    let path = Path::new("spec");
    let field = path.child("clusterIPs");
    let all = spec.cluster_ips.as_deref().unwrap_or_default();
    let families = spec.ip_families.get_or_insert_default();
    let given = families.len();
    for (index, address) in all.iter().enumerate().skip(given) {
        match family_of(address) {
            Some(OWN) => families.push(OWN.to_owned()),
            Some(family) => {
                let detail = format!("{family} is not configured on this cluster");
                errors.invalid(&field.index(index), all, detail);
            }
            None => {}
        }
    }
}

fn available(spec: &ServiceSpec, errors: &mut Errors) {
    let path = Path::new("spec");
    if policy(spec) == REQUIRE {
        let detail = "this cluster is not configured for dual-stack services";
        let field = path.child("ipFamilyPolicy");
        errors.invalid(&field, REQUIRE, detail);
    }
    let field = path.child("ipFamilies");
    for (index, family) in spec.ip_families.iter().flatten().enumerate() {
        if family != OWN {
            let detail = "not configured on this cluster";
            errors.invalid(&field.index(index), family, detail);
        }
    }
}
