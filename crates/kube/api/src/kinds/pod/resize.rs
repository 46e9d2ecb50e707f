//! Resizing: the amounts of cpu and memory that a pod and its containers have may change while it runs.

use crate::admission::MIRROR;
use crate::kinds::checks::Checks as _;
use crate::pod::qos_class;
use crate::validation::{Errors, FieldError, Path};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use std::collections::BTreeMap;

/// Takes everything but resources from the old pod. Where containers came, went or changed places,
/// all stays as it was sent, to be refused.
pub(super) fn keep_the_rest(pod: &mut Pod, old: &Pod) {
    let (Some(new), Some(old_spec)) = (&pod.spec, &old.spec) else {
        return;
    };
    let merged = containers(&new.containers, &old_spec.containers);
    let init = new.init_containers.as_deref().unwrap_or_default();
    let old_init = old_spec.init_containers.as_deref().unwrap_or_default();
    let (Some(merged), Some(init)) = (merged, containers(init, old_init)) else {
        return;
    };
    pod.spec = Some(PodSpec {
        containers: merged,
        init_containers: old_spec.init_containers.as_ref().map(|_| init),
        resources: new.resources.clone(),
        ..old_spec.clone()
    });
}

fn containers(new: &[Container], old: &[Container]) -> Option<Vec<Container>> {
    let same = new.len() == old.len() && new.iter().zip(old).all(|(new, old)| new.name == old.name);
    let merge = |(new, old): (&Container, &Container)| Container {
        resources: new.resources.clone(),
        resize_policy: new.resize_policy.clone(),
        ..old.clone()
    };
    same.then(|| new.iter().zip(old).map(merge).collect())
}

/// Why a pod cannot be resized at all.
pub(super) fn refusal(pod: &Pod) -> Option<FieldError> {
    let annotations = pod.metadata.annotations.as_ref();
    let detail = if annotations.is_some_and(|it| it.contains_key(MIRROR)) {
        "a mirror pod keeps its size"
    } else if pod.spec.as_ref()?.os.as_ref()?.name == "windows" {
        "a windows pod keeps its size"
    } else {
        return None;
    };
    Some(FieldError::forbidden(&Path::new("spec"), detail))
}

/// Finds what resizing may not change.
pub(super) fn validate(new: &PodSpec, old: &PodSpec, errors: &mut Errors) {
    let path = Path::new("spec");
    if qos_class(new) != qos_class(old) {
        let detail = "Pod QOS Class may not change as a result of resizing";
        let value = qos_class(old);
        errors.invalid(&path, value, detail);
    }
    super::resources::whole::validate_resize(new, old, errors);
    let init = |spec: &PodSpec| spec.init_containers.clone().unwrap_or_default();
    let (new_init, old_init) = (init(new), init(old));
    let lists = [
        (
            "containers",
            new.containers.as_slice(),
            old.containers.as_slice(),
        ),
        ("initContainers", &new_init, &old_init),
    ];
    let before = errors.len();
    for (name, new, old) in lists {
        order(new, old, &path.child(name), errors);
    }
    if errors.len() > before {
        return;
    }
    for (name, new, old) in lists {
        let field = path.child(name);
        for (index, (new, old)) in new.iter().zip(old).enumerate() {
            let path = field.index(index);
            removed(new, old, &path.child("resources"), errors);
        }
    }
    for (new, old) in new.containers.iter().zip(&old.containers) {
        if !only_resized(new, old) {
            let detail = "only cpu and memory resources are mutable";
            errors.forbidden(&path, detail);
        }
    }
    let field = path.child("initContainers");
    for (index, (new, old)) in new_init.iter().zip(&old_init).enumerate() {
        if !only_resized(new, old) {
            let detail = "only cpu and memory resources for init or sidecar containers are mutable";
            errors.forbidden(&field.index(index), detail);
        }
    }
}

fn order(new: &[Container], old: &[Container], field: &Path<'_>, errors: &mut Errors) {
    if new.len() != old.len() {
        let detail = "containers may not be added or removed on resize";
        errors.forbidden(field, detail);
        return;
    }
    for (index, (new, old)) in new.iter().zip(old).enumerate() {
        if new.name != old.name {
            let path = field.index(index);
            let detail = "containers may not be renamed or reordered on resize";
            errors.forbidden(&path.child("name"), detail);
        }
    }
}

type Amounts = BTreeMap<String, Quantity>;

/// What a container asks for and what it may use.
fn amounts(container: &Container) -> [(&'static str, Amounts); 2] {
    let resources = container.resources.clone().unwrap_or_default();
    [
        ("requests", resources.requests.unwrap_or_default()),
        ("limits", resources.limits.unwrap_or_default()),
    ]
}

fn removed(new: &Container, old: &Container, path: &Path<'_>, errors: &mut Errors) {
    for ((name, new), (_, old)) in amounts(new).into_iter().zip(amounts(old)) {
        if old.keys().any(|resource| !new.contains_key(resource)) {
            let detail = format!("resource {name} cannot be removed");
            errors.forbidden(&path.child(name), detail);
        }
    }
}

/// Whether two containers differ in nothing but cpu and memory.
fn only_resized(new: &Container, old: &Container) -> bool {
    let rest = |container: &Container| {
        let [requests, limits] = amounts(container).map(|(_, mut amounts)| {
            amounts.retain(|name, _| !matches!(name.as_str(), "cpu" | "memory"));
            Some(amounts)
        });
        let claims = container.resources.clone().and_then(|all| all.claims);
        let resources = Some(ResourceRequirements {
            claims,
            limits,
            requests,
        });
        Container {
            resources,
            ..container.clone()
        }
    };
    rest(new) == rest(old)
}
