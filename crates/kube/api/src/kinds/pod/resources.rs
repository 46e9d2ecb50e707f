//! Requests and limits of containers.

pub(super) mod whole;

use crate::kinds::checks::Checks as _;
use crate::quantity::Quantity;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource;
use std::collections::BTreeMap;

type Resources = BTreeMap<String, resource::Quantity>;

/// What the names of huge pages begin with; the size of a page follows.
const HUGE_PAGES: &str = "hugepages-";

/// Names without a domain that exist for quotas and nodes but not for containers, beside [`COUNTED`].
const STANDARD: &[&str] = &[
    "storage",
    "requests.cpu",
    "requests.memory",
    "requests.ephemeral-storage",
    "limits.cpu",
    "limits.memory",
    "limits.ephemeral-storage",
    "requests.storage",
];

/// The amount that a decoded object holds. Decoding has already refused what does not parse.
pub(in crate::kinds) fn amount(quantity: &resource::Quantity) -> Quantity {
    quantity.0.parse().unwrap_or(Quantity::ZERO)
}

/// Whether Kubernetes itself defines a name without a domain.
pub(in crate::kinds) fn is_standard(name: &str) -> bool {
    STANDARD.contains(&name)
        || COUNTED.contains(&name)
        || is_container_resource(name.trim_start_matches("requests."))
}

/// Finds what is wrong with the name of a resource in a quota or a limit range.
pub(in crate::kinds) fn name(name: &str, field: &Path<'_>, errors: &mut Errors) {
    errors.check_format(field, name, format::qualified_name);
    if !name.contains('/') && !is_standard(name) {
        let detail = "must be a standard resource type or fully qualified";
        errors.invalid(field, name, detail);
    }
}

fn is_container_resource(name: &str) -> bool {
    matches!(name, "cpu" | "memory" | "ephemeral-storage") || name.starts_with(HUGE_PAGES)
}

/// Whether a request must equal its limit.
pub(in crate::kinds) fn is_exact(name: &str) -> bool {
    is_extended(name) || name.starts_with(HUGE_PAGES)
}

pub(in crate::kinds) fn is_extended(name: &str) -> bool {
    name.contains('/') && !name.contains("kubernetes.io/") && !name.starts_with("requests.")
}

/// Finds what is wrong with a container's resources.
pub(super) fn validate(resources: &ResourceRequirements, path: &Path<'_>, errors: &mut Errors) {
    requirements(resources, container_name, path, errors);
}

fn requirements(
    resources: &ResourceRequirements,
    check_name: fn(&str, &Path<'_>, &mut Errors),
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let none = Resources::new();
    let limits = resources.limits.as_ref().unwrap_or(&none);
    let requests = resources.requests.as_ref().unwrap_or(&none);
    let field = path.child("limits");
    for (name, quantity) in limits {
        check_name(name, &field.key(name), errors);
        resource(name, quantity, &field.key(name), errors);
    }
    let field = path.child("requests");
    for (name, quantity) in requests {
        check_name(name, &field.key(name), errors);
        resource(name, quantity, &field.key(name), errors);
        request_against_limit(name, quantity, limits.get(name), path, errors);
    }
    let mut names = limits.keys().chain(requests.keys());
    let pages = names.clone().any(|name| name.starts_with(HUGE_PAGES));
    if pages && !names.any(|name| matches!(name.as_str(), "cpu" | "memory")) {
        let detail = "HugePages require cpu or memory";
        errors.forbidden(path, detail);
    }
}

/// Finds what is wrong with what a runtime takes for itself.
pub(in crate::kinds) fn overhead(overhead: &Resources, path: &Path<'_>, errors: &mut Errors) {
    let limits = Some(overhead.clone());
    let resources = ResourceRequirements {
        limits,
        ..Default::default()
    };
    validate(&resources, path, errors);
}

/// Things that can only be counted, beside those with a domain.
const COUNTED: &[&str] = &[
    "pods",
    "services",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "configmaps",
    "persistentvolumeclaims",
    "services.nodeports",
    "services.loadbalancers",
];

/// Finds what is wrong with an amount of something.
pub(in crate::kinds) fn quantity(
    name: &str,
    quantity: &resource::Quantity,
    field: &Path<'_>,
    errors: &mut Errors,
) {
    let value = amount(quantity);
    if value.is_negative() {
        let detail = "must be greater than or equal to 0";
        errors.invalid(field, &quantity.0, detail);
    }
    if (is_extended(name) || COUNTED.contains(&name)) && !value.is_whole() {
        let detail = "must be an integer";
        errors.invalid(field, &quantity.0, detail);
    }
}

/// Finds what is wrong with the name of a container's resource.
pub(in crate::kinds) fn container_name(name: &str, field: &Path<'_>, errors: &mut Errors) {
    errors.check_format(field, name, format::qualified_name);
    if !name.contains('/') && !is_container_resource(name) {
        if !STANDARD.contains(&name) && !COUNTED.contains(&name) {
            errors.invalid(
                field,
                name,
                "must be a standard resource type or fully qualified",
            );
        }
        errors.invalid(field, name, "must be a standard resource for containers");
    }
    if name.contains('/') && !name.contains("kubernetes.io/") && !is_extended(name) {
        let detail = "only quotas have names that start with `requests.`";
        errors.invalid(field, name, detail);
    }
}

fn resource(name: &str, quantity: &resource::Quantity, field: &Path<'_>, errors: &mut Errors) {
    self::quantity(name, quantity, field, errors);
    let value = amount(quantity);
    if let Some(size) = name.strip_prefix(HUGE_PAGES) {
        let size = size.parse().unwrap_or(Quantity::ZERO).nanos();
        if size <= 0 || value.nanos() % size != 0 {
            let detail = format!("{} is not positive integer multiple of {name}", quantity.0);
            errors.invalid(field, &quantity.0, detail);
        }
    }
}

/// Kubernetes leaves the resource out of these paths.
fn request_against_limit(
    name: &str,
    request: &resource::Quantity,
    limit: Option<&resource::Quantity>,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let exact = is_exact(name);
    let Some(limit) = limit else {
        if exact {
            let detail = "Limit must be set for non overcommitable resources";
            errors.required(&path.child("limits"), detail);
        }
        return;
    };
    let rule = if exact && amount(request) != amount(limit) {
        "must be equal to"
    } else if amount(request) > amount(limit) {
        "must be less than or equal to"
    } else {
        return;
    };
    let detail = format!("{rule} {name} limit of {}", limit.0);
    let field = path.child("requests");
    errors.invalid(&field, &request.0, detail);
}
