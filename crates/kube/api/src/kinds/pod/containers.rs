//! Containers and init containers.

use super::volumes::Volumes;
use super::{env, probes, resources, security, volumes};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::core::v1::{
    Container, ContainerPort, ContainerResizePolicy, ContainerRestartRule, PodSpec,
};
use std::collections::BTreeSet;

/// Most rules for the restart of one container, and most exit codes in one rule.
const RESTART_RULES: usize = 20;
const EXIT_CODES: usize = 255;

/// Finds what is wrong with the containers of a pod.
pub(super) fn validate(
    spec: &PodSpec,
    volumes: &Volumes<'_>,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let field = path.child("containers");
    if spec.containers.is_empty() {
        errors.required(&field, "");
    }
    let mut names = BTreeSet::new();
    for (index, container) in spec.containers.iter().enumerate() {
        let path = field.index(index);
        common(container, spec, volumes, &path, errors);
        errors.check_unique(&path.child("name"), &container.name, &mut names);
        probes::validate(container, spec, &path, errors);
        restart(container, &path, errors);
    }
    host_ports(&spec.containers, &field, errors);
    let field = path.child("initContainers");
    for (index, container) in spec.init_containers.iter().flatten().enumerate() {
        let path = field.index(index);
        common(container, spec, volumes, &path, errors);
        restart(container, &path, errors);
        let fresh = container.name.is_empty() || names.insert(&container.name);
        if !fresh || (container.name.is_empty() && names.contains("")) {
            errors.duplicate(&path.child("name"), &container.name);
        }
        // They run one by one, so only the ports of each are held against each other.
        host_ports(std::slice::from_ref(container), &field, errors);
        init(container, spec, &path, errors);
    }
}

/// Finds what a pod may not have in an image's name, and a template may.
pub(super) fn images(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    for (name, list) in lists(spec).into_iter().rev() {
        let field = path.child(name);
        errors.check_items(&field, list, image);
    }
}

pub(super) fn image(container: &Container, path: &Path<'_>, errors: &mut Errors) {
    let image = container.image.as_deref().unwrap_or("");
    if image.trim() != image {
        let detail = "must not have leading or trailing whitespace";
        errors.invalid(&path.child("image"), image, detail);
    }
}

fn restart(container: &Container, path: &Path<'_>, errors: &mut Errors) {
    let rules = container.restart_policy_rules.as_deref();
    let rules = rules.unwrap_or_default();
    let known = ["Always", "Never", "OnFailure"];
    let field = path.child("restartPolicy");
    match container.restart_policy.as_deref() {
        Some(policy) if !known.contains(&policy) => {
            errors.not_supported(&field, policy, &known);
        }
        None if !rules.is_empty() => {
            let detail = "must specify restartPolicy when restart rules are used";
            errors.required(&field, detail);
        }
        _ => {}
    }
    let field = path.child("restartPolicyRules");
    errors.check_count(&field, rules.len(), RESTART_RULES);
    errors.check_items(&field, rules, restart_rule);
}

fn restart_rule(rule: &ContainerRestartRule, path: &Path<'_>, errors: &mut Errors) {
    let known = ["Restart", "RestartAllContainers"];
    errors.check_choice(&path.child("action"), &rule.action, &known);
    let field = path.child("exitCodes");
    let Some(codes) = &rule.exit_codes else {
        errors.required(&field, "must be specified");
        return;
    };
    let known = ["In", "NotIn"];
    errors.check_choice(&field.child("operator"), &codes.operator, &known);
    let given = codes.values.as_ref().map_or(0, Vec::len);
    errors.check_count(&field.child("values"), given, EXIT_CODES);
}

/// An init container runs to its end; only one that keeps running beside the pod (a sidecar) can be
/// probed.
fn init(container: &Container, spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    if container.restart_policy.as_deref() == Some("Always") {
        probes::validate(container, spec, path, errors);
        return;
    }
    let fields = [
        ("lifecycle", container.lifecycle.is_some()),
        ("livenessProbe", container.liveness_probe.is_some()),
        ("readinessProbe", container.readiness_probe.is_some()),
        ("startupProbe", container.startup_probe.is_some()),
    ];
    let detail = "may not be set for init containers without restartPolicy=Always";
    errors.forbid_set(path, &fields, detail);
    let field = path.child("resizePolicy");
    for (index, policy) in container.resize_policy.iter().flatten().enumerate() {
        if policy.restart_policy == "RestartContainer" {
            let field = field.index(index);
            errors.invalid(
                &field.child("restartPolicy"),
                &policy.restart_policy,
                "must not be set to 'RestartContainer' for non-sidecar initContainers",
            );
        }
    }
}

/// What every kind of container must keep to.
pub(super) fn common(
    container: &Container,
    spec: &PodSpec,
    volumes: &Volumes<'_>,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let field = path.child("name");
    let name = container.name.as_str();
    errors.require_format(&field, name, format::dns_label);
    if container.image.as_deref().unwrap_or("").is_empty() {
        errors.required(&path.child("image"), "");
    }
    errors.check_choice(
        &path.child("terminationMessagePolicy"),
        container
            .termination_message_policy
            .as_deref()
            .unwrap_or(""),
        &["FallbackToLogsOnError", "File"],
    );
    ports(
        container.ports.as_deref().unwrap_or_default(),
        &path.child("ports"),
        errors,
    );
    env::validate(container, path, errors);
    volumes::mounts(container, volumes, path, errors);
    errors.check_choice(
        &path.child("imagePullPolicy"),
        container.image_pull_policy.as_deref().unwrap_or(""),
        &["Always", "IfNotPresent", "Never"],
    );
    if let Some(resources) = &container.resources {
        resources::validate(resources, &path.child("resources"), errors);
    }
    let policies = container.resize_policy.as_deref().unwrap_or_default();
    let never = spec.restart_policy.as_deref() == Some("Never");
    resize(policies, never, &path.child("resizePolicy"), errors);
    security::container(container, spec, path, errors);
}

/// Kubernetes leaves the index out of all these paths but one.
fn resize(policies: &[ContainerResizePolicy], never: bool, path: &Path<'_>, errors: &mut Errors) {
    let mut seen = BTreeSet::new();
    for (index, policy) in policies.iter().enumerate() {
        let resource = policy.resource_name.as_str();
        errors.check_unique(&path.index(index), resource, &mut seen);
        for (text, known) in [
            (resource, ["cpu", "memory"]),
            (
                policy.restart_policy.as_str(),
                ["NotRequired", "RestartContainer"],
            ),
        ] {
            errors.require_choice(path, text, &known);
        }
        if never && policy.restart_policy != "NotRequired" {
            let detail = "must be 'NotRequired' when pod `restartPolicy` is 'Never'";
            errors.invalid(path, &policy.restart_policy, detail);
        }
    }
}

const PROTOCOLS: &[&str] = &["SCTP", "TCP", "UDP"];

fn ports(ports: &[ContainerPort], path: &Path<'_>, errors: &mut Errors) {
    let mut names = BTreeSet::new();
    for (index, port) in ports.iter().enumerate() {
        let path = path.index(index);
        if let Some(name) = port.name.as_deref().filter(|name| !name.is_empty()) {
            let problems = format::port_name(name);
            if problems.is_empty() && !names.insert(name) {
                errors.duplicate(&path.child("name"), name);
            }
            validation::each(errors, &path.child("name"), name, problems);
        }
        let field = path.child("containerPort");
        if port.container_port == 0 {
            errors.required(&field, "");
        } else {
            errors.check_port(&field, port.container_port);
        }
        if let Some(host) = port.host_port.filter(|host| *host != 0) {
            errors.check_port(&path.child("hostPort"), host);
        }
        let protocol = port.protocol.as_deref().unwrap_or("");
        errors.check_choice(&path.child("protocol"), protocol, PROTOCOLS);
    }
}

/// In the host's network a port of a container is the host's. Where a template says nothing, its
/// pods get the same port.
pub(super) fn host_network(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    if spec.host_network != Some(true) {
        return;
    }
    let field = path.child("containers");
    for (index, container) in spec.containers.iter().enumerate() {
        let path = field.index(index);
        let field = path.child("ports");
        for (index, port) in container.ports.iter().flatten().enumerate() {
            let host = port.host_port.unwrap_or(0);
            if host != 0 && host != port.container_port {
                let path = field.index(index);
                let detail = "must match `containerPort` when `hostNetwork` is true";
                errors.invalid(&path.child("hostPort"), host, detail);
            }
        }
    }
}

/// Containers that run at the same time cannot take the same port of the host.
fn host_ports(containers: &[Container], field: &Path<'_>, errors: &mut Errors) {
    let mut taken = BTreeSet::new();
    for (index, container) in containers.iter().enumerate() {
        let path = field.index(index);
        let ports = path.child("ports");
        for (index, port) in container.ports.iter().flatten().enumerate() {
            let Some(host) = port.host_port.filter(|host| *host != 0) else {
                continue;
            };
            let protocol = port.protocol.as_deref().unwrap_or("");
            let address = port.host_ip.as_deref().unwrap_or("");
            let key = format!("{protocol}/{address}/{host}");
            if taken.contains(&key) {
                let path = ports.index(index);
                errors.duplicate(&path.child("hostPort"), &key);
            }
            taken.insert(key);
        }
    }
}

/// The init containers and then the others, each list with the name of its field.
pub(super) fn lists(spec: &PodSpec) -> [(&'static str, &[Container]); 2] {
    let init = spec.init_containers.as_deref().unwrap_or_default();
    [("initContainers", init), ("containers", &spec.containers)]
}

/// The containers and then the init containers.
pub(super) fn all(spec: &PodSpec) -> impl Iterator<Item = &Container> {
    let init = spec.init_containers.iter().flatten();
    spec.containers.iter().chain(init)
}
