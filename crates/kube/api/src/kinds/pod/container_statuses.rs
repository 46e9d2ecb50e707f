//! The users and the devices in the statuses of containers.

use super::{security, transitions};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path};
use k8s_openapi::api::core::v1::{Container, LinuxContainerUser, Pod, ResourceStatus};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn validate(pod: &Pod, errors: &mut Errors) {
    let (Some(spec), Some(status)) = (&pod.spec, &pod.status) else {
        return;
    };
    let asked = std::cell::LazyCell::new(|| {
        let all = super::containers::all(spec);
        all.map(|it| (&it.name, resource_names(it)))
            .collect::<BTreeMap<_, _>>()
    });
    for (name, statuses) in transitions::lists(status) {
        let list = Path::new(name);
        for (index, status) in statuses.iter().enumerate() {
            let path = list.index(index);
            if let Some(linux) = status.user.as_ref().and_then(|it| it.linux.as_ref()) {
                user(linux, &path.child("user.linux"), errors);
            }
            let Some(resources) = &status.allocated_resources_status else {
                continue;
            };
            let field = path.child("allocatedResourcesStatus");
            if name == "status.ephemeralContainerStatuses" {
                errors.forbidden(&field, "an ephemeral container has no resources");
                continue;
            }
            for (index, resource) in resources.iter().enumerate() {
                health(
                    resource,
                    asked.get(&status.name),
                    &field.index(index),
                    errors,
                );
            }
        }
    }
}

fn user(user: &LinuxContainerUser, path: &Path<'_>, errors: &mut Errors) {
    security::identity(Some(user.uid), &path.child("uid"), errors);
    security::identity(Some(user.gid), &path.child("gid"), errors);
    for (index, group) in user.supplemental_groups.iter().flatten().enumerate() {
        security::identity(
            Some(*group),
            &path.child("supplementalGroups").index(index),
            errors,
        );
    }
}

/// What a container asks for, by the names that its status uses.
fn resource_names(container: &Container) -> BTreeSet<String> {
    let resources = container.resources.clone().unwrap_or_default();
    let claims = resources
        .claims
        .into_iter()
        .flatten()
        .map(|it| match it.request {
            Some(request) => format!("claim:{}/{request}", it.name),
            None => format!("claim:{}", it.name),
        });
    claims
        .chain(resources.requests.unwrap_or_default().into_keys())
        .collect()
}

fn health(
    status: &ResourceStatus,
    asked: Option<&BTreeSet<String>>,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    if asked.is_some_and(|it| !it.contains(&status.name)) {
        let detail = "must name a request or a claim of the container";
        errors.invalid(&path.child("name"), &status.name, detail);
    }
    let (list, mut seen) = (path.child("resources"), BTreeSet::new());
    for (index, device) in status.resources.iter().flatten().enumerate() {
        let (path, known) = (list.index(index), ["Healthy", "Unhealthy", "Unknown"]);
        errors.check_optional_choice(
            &path.child("health"),
            device.health.as_deref().or(Some("")),
            &known,
        );
        errors.check_unique(&path.child("resourceID"), &device.resource_id, &mut seen);
    }
}
