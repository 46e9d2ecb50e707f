//! Pods.

use super::{
    Sheet, container, controlled_by, identity, items, labels_and_annotations, lines, moment,
    or_none, pairs, text, unless_empty,
};
use k8s_openapi::api::core::v1::{
    Container, Pod, PodCondition, PodSpec, PodStatus, Toleration, Volume,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::decode::typed;
use serde_json::json;

pub(super) fn describe(sheet: &mut Sheet, pod: Pod) {
    let spec = pod.spec.unwrap_or_default();
    let status = pod.status.unwrap_or_default();
    identity(sheet, &pod.metadata);
    if let Some(priority) = spec.priority {
        sheet.field(0, "Priority", &priority.to_string());
    }
    unless_empty(sheet, 0, "Priority Class Name", &spec.priority_class_name);
    unless_empty(sheet, 0, "Runtime Class Name", &spec.runtime_class_name);
    unless_empty(sheet, 0, "Service Account", &spec.service_account_name);
    let node = match text(&spec.node_name) {
        "" => "<none>".to_owned(),
        node => format!("{node}/{}", text(&status.host_ip)),
    };
    sheet.field(0, "Node", &node);
    if status.start_time.is_some() {
        sheet.field(0, "Start Time", &moment(&status.start_time));
    }
    labels_and_annotations(sheet, &pod.metadata);
    state(sheet, &pod.metadata, &status);
    controlled_by(sheet, &pod.metadata);
    // An ephemeral container has all the fields of a container.
    let ephemeral: Vec<Container> = typed(&json!(spec.ephemeral_containers)).unwrap_or_default();
    for (heading, containers, statuses) in [
        (
            "Init Containers",
            items(&spec.init_containers),
            &status.init_container_statuses,
        ),
        ("Containers", &spec.containers, &status.container_statuses),
        (
            "Ephemeral Containers",
            &ephemeral,
            &status.ephemeral_container_statuses,
        ),
    ] {
        container::list(sheet, 0, heading, containers, items(statuses));
    }
    conditions(sheet, items(&status.conditions));
    volumes(sheet, 0, items(&spec.volumes));
    sheet.field(0, "QoS Class", text(&status.qos_class));
    placement(sheet, 0, &spec);
}

pub(super) fn phase(pod: &Pod) -> &str {
    pod.status.as_ref().map_or("", |status| text(&status.phase))
}

/// The node selector and the tolerations of a pod or a template.
pub(super) fn placement(sheet: &mut Sheet, level: usize, spec: &PodSpec) {
    let selector = pairs(&spec.node_selector, "=");
    lines(sheet, level, "Node-Selectors", &selector);
    let shown: Vec<String> = items(&spec.tolerations).iter().map(toleration).collect();
    lines(sheet, level, "Tolerations", &shown);
}

/// What it does, why, and its addresses.
fn state(sheet: &mut Sheet, metadata: &ObjectMeta, status: &PodStatus) {
    if metadata.deletion_timestamp.is_none() {
        sheet.field(0, "Status", text(&status.phase));
    } else {
        let end = moment(&metadata.deletion_timestamp);
        sheet.field(0, "Status", &format!("Terminating (until {end})"));
        let grace = metadata.deletion_grace_period_seconds.unwrap_or(0);
        sheet.field(0, "Termination Grace Period", &format!("{grace}s"));
    }
    unless_empty(sheet, 0, "Reason", &status.reason);
    unless_empty(sheet, 0, "Message", &status.message);
    sheet.field(0, "IP", text(&status.pod_ip));
    let addresses = items(&status.pod_ips);
    if addresses.is_empty() {
        sheet.field(0, "IPs", "<none>");
    } else {
        sheet.line(0, "IPs:");
        for address in addresses {
            sheet.field(1, "IP", &address.ip);
        }
    }
}

fn conditions(sheet: &mut Sheet, conditions: &[PodCondition]) {
    if conditions.is_empty() {
        return;
    }
    sheet.line(0, "Conditions:");
    sheet.line(1, "Type\tStatus");
    for condition in conditions {
        sheet.line(1, &format!("{} \t{} ", condition.type_, condition.status));
    }
}

pub(super) fn volumes(sheet: &mut Sheet, level: usize, volumes: &[Volume]) {
    if volumes.is_empty() {
        sheet.field(level, "Volumes", "<none>");
        return;
    }
    sheet.line(level, "Volumes:");
    for volume in volumes {
        sheet.line(level + 1, &format!("{}:", volume.name));
        source(sheet, level + 2, volume);
    }
}

fn source(sheet: &mut Sheet, level: usize, volume: &Volume) {
    let mut field = |label: &str, value: &str| sheet.field(level, label, value);
    if let Some(map) = &volume.config_map {
        field("Type", "ConfigMap (a volume populated by a ConfigMap)");
        field("Name", &map.name);
        field("Optional", &map.optional.unwrap_or(false).to_string());
    } else if let Some(secret) = &volume.secret {
        field("Type", "Secret (a volume populated by a Secret)");
        field("SecretName", text(&secret.secret_name));
        field("Optional", &secret.optional.unwrap_or(false).to_string());
    } else if let Some(directory) = &volume.empty_dir {
        field(
            "Type",
            "EmptyDir (a temporary directory that shares a pod's lifetime)",
        );
        field("Medium", text(&directory.medium));
        let limit = directory.size_limit.as_ref();
        field("SizeLimit", limit.map_or("<unset>", |limit| &limit.0));
    } else if let Some(host) = &volume.host_path {
        field("Type", "HostPath (bare host directory volume)");
        field("Path", &host.path);
        field("HostPathType", text(&host.type_));
    } else if let Some(members) = json!(volume).as_object()
        && let Some(kind) = members.keys().find(|key| *key != "name")
    {
        field("Type", kind);
    }
}

fn toleration(toleration: &Toleration) -> String {
    let (value, effect) = (text(&toleration.value), text(&toleration.effect));
    let mut shown = text(&toleration.key).to_owned();
    if !value.is_empty() {
        shown.push_str(&format!("={value}"));
    }
    if !effect.is_empty() {
        shown.push_str(&format!(":{effect}"));
    }
    if text(&toleration.operator) == "Exists" && value.is_empty() {
        shown.push_str(" op=Exists");
    }
    if let Some(seconds) = toleration.toleration_seconds {
        shown.push_str(&format!(" for {seconds}s"));
    }
    or_none(shown.trim_start()).to_owned()
}
