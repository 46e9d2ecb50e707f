//! A pod's claims of devices (dynamic resource allocation), and where it refers to them.

use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::{Container, Pod, PodExtendedResourceClaimStatus, PodSpec};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn validate(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let (field, mut names) = (path.child("resourceClaims"), BTreeSet::new());
    for (index, claim) in spec.resource_claims.iter().flatten().enumerate() {
        let path = field.index(index);
        let (name, field) = (claim.name.as_str(), path.child("name"));
        if name.is_empty() {
            errors.required(&field, "");
        } else if names.insert(name) {
            errors.check_format(&field, name, format::dns_label);
        } else {
            errors.duplicate(&field, name);
        }
        let sources = [
            ("resourceClaimName", &claim.resource_claim_name),
            (
                "resourceClaimTemplateName",
                &claim.resource_claim_template_name,
            ),
        ];
        if sources[0].1.is_some() == sources[1].1.is_some() {
            let detail = "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`";
            errors.invalid(&path, claim, detail);
        }
        for (field, name) in sources {
            if let Some(name) = name {
                errors.check_format(&path.child(field), name, format::dns_subdomain);
            }
        }
    }
    for (list, containers) in super::containers::lists(spec).into_iter().rev() {
        for (index, container) in containers.iter().enumerate() {
            let list = path.child(list);
            uses(
                container,
                &names,
                &list.index(index).child("resources.claims"),
                errors,
            );
        }
    }
}

fn uses(container: &Container, known: &BTreeSet<&str>, field: &Path<'_>, errors: &mut Errors) {
    let claims = container
        .resources
        .iter()
        .flat_map(|it| it.claims.iter().flatten());
    let (mut named, mut taken) = (BTreeSet::new(), BTreeSet::new());
    for (index, claim) in claims.enumerate() {
        let (path, name) = (field.index(index), claim.name.as_str());
        if name.is_empty() {
            errors.required(&path, "");
            continue;
        }
        let request = claim.request.as_deref();
        if let Some(request) = request {
            errors.check_format(&path.child("request"), request, format::dns_label);
        }
        // A claim without a request stands for all its requests.
        let overlaps = !named.insert(name) && (request.is_none() || taken.contains(&(name, None)));
        if !taken.insert((name, request)) || overlaps {
            errors.duplicate(&path, name);
        }
        if !known.contains(name) {
            errors.not_found(&path, name);
        }
    }
}

pub(super) fn validate_status(pod: &Pod, errors: &mut Errors) {
    let claims = pod
        .spec
        .iter()
        .flat_map(|it| it.resource_claims.iter().flatten());
    let mut left: BTreeSet<_> = claims.map(|claim| &claim.name).collect();
    let statuses = pod
        .status
        .iter()
        .flat_map(|it| it.resource_claim_statuses.iter().flatten());
    let field = Path::new("status.resourceClaimStatuses");
    for (index, status) in statuses.enumerate() {
        let path = field.index(index);
        if !left.remove(&status.name) {
            let detail = "must match the name of an entry in `spec.resourceClaims`, once";
            errors.invalid(&path.child("name"), &status.name, detail);
        }
        if let Some(name) = &status.resource_claim_name {
            let field = path.child("resourceClaimName");
            errors.check_format(&field, name, format::dns_subdomain);
        }
    }
    if let (Some(spec), Some(status)) = (&pod.spec, &pod.status)
        && let Some(claim) = &status.extended_resource_claim_status
    {
        extended(claim, spec, errors);
    }
}

/// The claim that a scheduler has made for the extended resources of containers.
fn extended(claim: &PodExtendedResourceClaimStatus, spec: &PodSpec, errors: &mut Errors) {
    let path = Path::new("status.extendedResourceClaimStatus");
    let list = path.child("requestMappings");
    if claim.request_mappings.is_empty() {
        errors.required(&list, "");
    }
    let containers = spec
        .init_containers
        .iter()
        .flatten()
        .chain(&spec.containers);
    let requests: BTreeMap<_, _> = containers
        .map(|it| {
            (
                &it.name,
                it.resources.as_ref().and_then(|it| it.requests.as_ref()),
            )
        })
        .collect();
    let mut seen = BTreeSet::new();
    for (index, it) in claim.request_mappings.iter().enumerate() {
        let item = list.index(index);
        let names = [&it.container_name, &it.resource_name, &it.request_name];
        let [container, resource, request] = names;
        match requests.get(container) {
            None => {
                let detail = "the pod has no container of this name";
                errors.invalid(&item.child("containerName"), container, detail);
            }
            Some(Some(all)) if all.contains_key(resource) => {}
            Some(_) => {
                let detail = "the container does not request it";
                errors.invalid(&item.child("resourceName"), resource, detail);
            }
        }
        // Kubernetes leaves the list out of this path.
        let field = path.child("requestName");
        errors.check_format(&field, request, format::dns_label);
        if !seen.insert(names) {
            let fields = ["containerName", "resourceName", "requestName"];
            for (field, name) in fields.into_iter().zip(names) {
                errors.duplicate(&item.child(field), name);
            }
        }
    }
    let (name, field) = (&claim.resource_claim_name, path.child("resourceClaimName"));
    errors.check_format(&field, name, format::dns_subdomain);
}
