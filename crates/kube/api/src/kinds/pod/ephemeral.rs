//! Ephemeral containers: added to a running pod to look into it, and never taken away.

use super::containers;
use super::volumes::Volumes;
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path};
use k8s_openapi::api::core::v1::{Container, EphemeralContainer, PodSpec};
use std::collections::{BTreeMap, BTreeSet};

/// Runs `work` on the part that an ephemeral container has in common with the others.
pub(super) fn as_container<T>(
    ephemeral: &mut EphemeralContainer,
    work: impl FnOnce(&mut Container) -> T,
) -> T {
    macro_rules! moved {
        ($from:expr => $to:expr; $($field:ident),* $(,)?) => {
            $($to.$field = std::mem::take(&mut $from.$field);)*
        };
        ($from:expr => $to:expr) => {
            moved!($from => $to; args, command, env, env_from, image, image_pull_policy, lifecycle, liveness_probe, name,
                ports, readiness_probe, resize_policy, resources, restart_policy, restart_policy_rules, security_context,
                startup_probe, stdin, stdin_once, termination_message_path, termination_message_policy, tty,
                volume_devices, volume_mounts, working_dir)
        };
    }
    let mut container = Container::default();
    moved!(ephemeral => container);
    let done = work(&mut container);
    moved!(container => ephemeral);
    done
}

const NOT_HERE: &str = "cannot be set for an Ephemeral Container";

/// Finds what is wrong with a pod's ephemeral containers.
pub(super) fn validate(
    spec: &PodSpec,
    volumes: &Volumes<'_>,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let field = path.child("ephemeralContainers");
    let all = spec.ephemeral_containers.as_deref().unwrap_or_default();
    let others = containers::all(spec);
    let others: BTreeSet<&str> = others.map(|other| &*other.name).collect();
    let mut names = others.clone();
    for (index, ephemeral) in all.iter().enumerate() {
        let path = field.index(index);
        let name = ephemeral.name.as_str();
        as_container(&mut ephemeral.clone(), |container| {
            containers::common(container, spec, volumes, &path, errors);
            containers::image(container, &path, errors);
        });
        errors.check_unique(&path.child("name"), name, &mut names);
        let target = ephemeral.target_container_name.as_deref().unwrap_or("");
        if !target.is_empty() && !others.contains(target) {
            let field = path.child("targetContainerName");
            errors.not_found(&field, target);
        }
        services(ephemeral, &path, errors);
    }
}

/// A pod must not come to depend on such a container, so it has nothing that a service needs.
fn services(container: &EphemeralContainer, path: &Path<'_>, errors: &mut Errors) {
    let resources = container.resources.as_ref();
    let asks = resources.is_some_and(|resources| *resources != Default::default());
    let ports = container.ports.as_ref();
    let fields = [
        ("ports", ports.is_some_and(|ports| !ports.is_empty())),
        ("resources", asks),
        ("resizePolicy", container.resize_policy.is_some()),
        ("restartPolicy", container.restart_policy.is_some()),
        (
            "restartPolicyRules",
            container.restart_policy_rules.is_some(),
        ),
        ("livenessProbe", container.liveness_probe.is_some()),
        ("readinessProbe", container.readiness_probe.is_some()),
        ("startupProbe", container.startup_probe.is_some()),
        ("lifecycle", container.lifecycle.is_some()),
    ];
    errors.forbid_set(path, &fields, NOT_HERE);
    let field = path.child("volumeMounts");
    for (index, mount) in container.volume_mounts.iter().flatten().enumerate() {
        let path = field.index(index);
        for (name, text) in [
            ("subPath", &mount.sub_path),
            ("subPathExpr", &mount.sub_path_expr),
        ] {
            if text.as_deref().is_some_and(|text| !text.is_empty()) {
                errors.forbidden(&path.child(name), NOT_HERE);
            }
        }
    }
}

/// Finds ephemeral containers that an update changes or takes away.
pub(super) fn validate_update(new: &PodSpec, old: &PodSpec, errors: &mut Errors) {
    let path = Path::new("spec");
    let field = path.child("ephemeralContainers");
    let all = new.ephemeral_containers.iter().flatten().rev();
    let all: BTreeMap<_, _> = all.map(|new| (&new.name, new)).collect();
    for old in old.ephemeral_containers.iter().flatten() {
        let what = match all.get(&old.name).copied() {
            Some(new) if new == old => continue,
            Some(_) => "changed",
            None => "removed",
        };
        let name = &old.name;
        let detail = format!("existing ephemeral containers {name:?} may not be {what}\n");
        errors.forbidden(&field, detail);
    }
}
