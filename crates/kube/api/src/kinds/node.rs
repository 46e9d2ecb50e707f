//! Node: a machine that runs pods.

use super::pod::resources;
use super::typed::{Definition, selectable};
use crate::kind::Part;
use crate::kind::{Behaviour, Column, Descriptor, Subresource};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::{Node, NodeSpec, NodeStatus, Taint};
use serde_json::Value;
use std::collections::BTreeSet;

/// Labels that name a node's roles.
const ROLE_PREFIX: &str = "node-role.kubernetes.io/";

pub(super) struct Nodes;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["no"],
    subresources: &[Subresource::status("Node")],
    columns: &[
        Column::NAME,
        Column::text("Status", "The state it is in."),
        Column::text("Roles", "The roles it is labelled with."),
        Column::AGE,
        Column::text("Version", "Version of the node agent."),
        Column::text("Internal-IP", "Address inside the cluster.").wide(),
        Column::text("External-IP", "Addresses reachable from outside.").wide(),
        Column::text("OS-Image", "Its operating system.").wide(),
        Column::text("Kernel-Version", "Its kernel.").wide(),
        Column::text("Container-Runtime", "Its runtime and version.").wide(),
    ],
    ..Descriptor::of::<Node>("node")
};

impl Definition for Nodes {
    type Object = Node;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour::ORIGINAL;

    selectable! {
        "spec.unschedulable" => "/spec/unschedulable" or "false",
    }

    fn default(object: &mut Node) {
        object.spec.get_or_insert_default();
        // A node registers itself with its status, so that it is not cleared at creation.
        let status = object.status.get_or_insert_default();
        status
            .daemon_endpoints
            .get_or_insert_default()
            .kubelet_endpoint
            .get_or_insert_default();
        status.node_info.get_or_insert_default();
        // Who says only what the machine has gives all of it to pods.
        if status.allocatable.is_none() {
            status.allocatable.clone_from(&status.capacity);
        }
        pod_cidrs(object.spec.get_or_insert_default());
    }

    fn prepare_update(object: &mut Node, old: &Node, part: Part) {
        match part {
            Part::Status => {
                object.spec.clone_from(&old.spec);
                if let (Some(new), Some(old)) = (&mut object.status, &old.status) {
                    follow_capacity(new, old);
                }
            }
            _ => object.status.clone_from(&old.status),
        }
    }

    fn validate(object: &Node, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        // Kubernetes says metadata here.
        let path = Path::new("metadata");
        let taints = spec.taints.as_deref().unwrap_or_default();
        self::taints(taints, &path.child("taints"), errors);
        amounts(object, errors);
        features(object, errors);
        let path = Path::new("spec");
        let field = path.child("podCIDRs");
        let ranges = spec.pod_cidrs.as_deref().unwrap_or_default();
        errors.check_formats(&field, ranges, format::cidr);
        let sixes = ranges.iter().filter(|range| range.contains(':')).count();
        if ranges.len() > 2 || (ranges.len() == 2 && sixes != 1) {
            let detail = "may specify no more than one CIDR for each IP family";
            errors.invalid(&field, ranges, detail);
        }
    }

    fn validate_status(object: &Node, errors: &mut Errors) {
        amounts(object, errors);
        features(object, errors);
        let addresses = object
            .status
            .as_ref()
            .and_then(|status| status.addresses.as_deref())
            .unwrap_or_default();
        let path = Path::new("status");
        let field = path.child("addresses");
        let mut seen = BTreeSet::new();
        for (index, address) in addresses.iter().enumerate() {
            if !seen.insert((&address.type_, &address.address)) {
                errors.duplicate(&field.index(index), address);
            }
        }
    }

    fn validate_update(new: &Node, old: &Node, part: Part, errors: &mut Errors) {
        let (Some(new), Some(old), Part::Main) = (&new.spec, &old.spec, part) else {
            return;
        };
        let path = Path::new("spec");
        if old.pod_cidrs.is_some() && new.pod_cidrs != old.pod_cidrs {
            let detail = "node updates may not change podCIDR except from \"\" to valid";
            errors.forbidden(&path.child("podCIDRs"), detail);
        }
        if new.external_id != old.external_id {
            errors.forbidden(&path.child("externalID"), "may not be updated");
        }
        if old.provider_id.is_some() && new.provider_id != old.provider_id {
            let detail = "node updates may not change providerID except from \"\" to valid";
            errors.forbidden(&path.child("providerID"), detail);
        }
    }

    fn cells(object: &Node) -> Vec<Value> {
        let empty_spec = NodeSpec::default();
        let empty_status = NodeStatus::default();
        let status = object.status.as_ref().unwrap_or(&empty_status);
        let info = status.node_info.clone().unwrap_or_default();
        let shown = |text: String| {
            if text.is_empty() {
                "<unknown>".to_owned()
            } else {
                text
            }
        };
        vec![
            condition(object.spec.as_ref().unwrap_or(&empty_spec), status).into(),
            roles(object).into(),
            info.kubelet_version.clone().into(),
            address(status, "InternalIP").into(),
            address(status, "ExternalIP").into(),
            shown(info.os_image).into(),
            shown(info.kernel_version).into(),
            shown(info.container_runtime_version).into(),
        ]
    }
}

/// `podCIDR` and `podCIDRs` say the same twice: whoever writes only the older field means both.
fn pod_cidrs(spec: &mut NodeSpec) {
    let one = spec.pod_cidr.as_deref().unwrap_or("");
    let first = spec.pod_cidrs.iter().flatten().next();
    let first = first.map_or("", String::as_str);
    if !one.is_empty() && one != first {
        spec.pod_cidrs = Some(vec![one.to_owned()]);
    } else if !first.is_empty() {
        spec.pod_cidr = Some(first.to_owned());
    }
}

/// What the machine has, and what of it pods may have.
fn amounts(object: &Node, errors: &mut Errors) {
    let Some(status) = &object.status else { return };
    let path = Path::new("status");
    for (name, amounts) in [
        ("capacity", &status.capacity),
        ("allocatable", &status.allocatable),
    ] {
        let path = path.child(name);
        for (name, amount) in amounts.iter().flatten() {
            resources::quantity(name, amount, &path.child(name), errors);
        }
    }
    let info = status.node_info.as_ref();
    if let Some(bytes @ ..=0) = info.and_then(|it| it.swap.as_ref()?.capacity) {
        // Kubernetes' path.
        let field = Path::new("metadata.nodeSwapStatus.capacity");
        errors.invalid(&field, bytes, "must be greater than zero");
    }
}

fn features(object: &Node, errors: &mut Errors) {
    let Some(status) = &object.status else { return };
    let is_word = |word: &str| {
        word.starts_with(|it: char| it.is_ascii_alphabetic())
            && word.chars().all(|it| it.is_ascii_alphanumeric())
    };
    let (path, mut last) = (Path::new("status.declaredFeatures"), None);
    for (index, name) in status.declared_features.iter().flatten().enumerate() {
        let field = path.index(index);
        if name.len() > format::SUBDOMAIN_BYTES
            || !name.starts_with(|it: char| it.is_ascii_uppercase())
            || !name.split('/').all(is_word)
        {
            let detail = "must have the form Feature or Feature/part, in letters and digits";
            errors.invalid(&field, name, detail);
        }
        if last.replace(name) >= Some(name) {
            let detail = "must sort after the name before it";
            errors.invalid(&field, name, detail);
        }
    }
}

fn taints(taints: &[Taint], path: &Path<'_>, errors: &mut Errors) {
    let mut seen = BTreeSet::new();
    for (index, taint) in taints.iter().enumerate() {
        let path = path.index(index);
        errors.check_format(&path.child("key"), &taint.key, format::qualified_name);
        let value = taint.value.as_deref().unwrap_or("");
        let problems = format::label_value(value);
        if !problems.is_empty() {
            let field = path.child("value");
            errors.invalid(&field, value, problems.join(";"));
        }
        let known = ["NoExecute", "NoSchedule", "PreferNoSchedule"];
        errors.require_choice(&path.child("effect"), &taint.effect, &known);
        if !seen.insert((&taint.key, &taint.effect)) {
            errors.duplicate(&path, taint);
        }
    }
}

fn condition(spec: &NodeSpec, status: &NodeStatus) -> String {
    let ready = status
        .conditions
        .iter()
        .flatten()
        .find(|condition| condition.type_ == "Ready");
    let mut text = match ready {
        None => "Unknown",
        Some(condition) if condition.status == "True" => "Ready",
        Some(_) => "NotReady",
    }
    .to_owned();
    if spec.unschedulable == Some(true) {
        text.push_str(",SchedulingDisabled");
    }
    text
}

fn roles(node: &Node) -> String {
    let labels = node.metadata.labels.iter().flatten();
    let mut roles: Vec<&str> = labels
        .filter_map(|(key, value)| match key.strip_prefix(ROLE_PREFIX) {
            Some(role) => Some(role),
            None => (key == "kubernetes.io/role").then_some(value),
        })
        .filter(|role| !role.is_empty())
        .collect();
    roles.sort_unstable();
    roles.dedup();
    if roles.is_empty() {
        "<none>".to_owned()
    } else {
        roles.join(",")
    }
}

fn address(status: &NodeStatus, kind: &str) -> String {
    let found = status
        .addresses
        .iter()
        .flatten()
        .find(|address| address.type_ == kind);
    found.map_or_else(|| "<none>".to_owned(), |found| found.address.clone())
}

/// Makes `allocatable` follow the capacity of extended resources, unless the write sets both. In
/// Kubernetes, kubelet does that with its next report.
fn follow_capacity(new: &mut NodeStatus, old: &NodeStatus) {
    let Some(allocatable) = &mut new.allocatable else {
        return;
    };
    let names = new
        .capacity
        .iter()
        .chain(&old.capacity)
        .flat_map(|it| it.keys());
    // Pods cannot request Pontoon's own figures, such as the space for volumes.
    let is_own = |name: &str| matches!(name.split_once('/'), Some(("pontoon", _)));
    for name in names.filter(|it| resources::is_extended(it) && !is_own(it)) {
        let [capacity, old_capacity, old_allocatable] =
            [&new.capacity, &old.capacity, &old.allocatable]
                .map(|list| list.as_ref().and_then(|it| it.get(name)));
        let is_behind = capacity != old_capacity && allocatable.get(name) == old_allocatable;
        if is_behind || !allocatable.contains_key(name) {
            match capacity {
                Some(amount) => allocatable.insert(name.clone(), amount.clone()),
                None => allocatable.remove(name),
            };
        }
    }
}
