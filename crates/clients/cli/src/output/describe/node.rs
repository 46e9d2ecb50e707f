//! Nodes.

use super::{Related, Sheet, decoded, items, labels_and_annotations, lines, moment, or_none, text};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, NodeStatus, NodeSystemInfo, Pod, PodSpec, Taint};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::{kinds::duration::since, pod, quantity::Quantity};
use std::collections::BTreeMap;

/// The requests or the limits of a pod.
type Amounts = fn(&PodSpec) -> BTreeMap<String, Quantity>;

pub(super) fn describe(sheet: &mut Sheet, node: Node, related: &Related, now: Timestamp) {
    let (spec, status) = (
        node.spec.unwrap_or_default(),
        node.status.unwrap_or_default(),
    );
    sheet.field(0, "Name", text(&node.metadata.name));
    sheet.field(0, "Roles", &roles(&node.metadata));
    labels_and_annotations(sheet, &node.metadata);
    sheet.field(
        0,
        "CreationTimestamp",
        &moment(&node.metadata.creation_timestamp),
    );
    let taints: Vec<String> = items(&spec.taints).iter().map(taint).collect();
    lines(sheet, 0, "Taints", &taints);
    let unschedulable = spec.unschedulable.unwrap_or(false);
    sheet.field(0, "Unschedulable", &unschedulable.to_string());
    conditions(sheet, &status);
    sheet.line(0, "Addresses:");
    for address in items(&status.addresses) {
        sheet.field(1, &address.type_, &address.address);
    }
    for (label, amounts) in [
        ("Capacity", &status.capacity),
        ("Allocatable", &status.allocatable),
    ] {
        sheet.line(0, &format!("{label}:"));
        for (resource, amount) in amounts.iter().flatten() {
            sheet.field(1, resource, &amount.0);
        }
    }
    system(sheet, &status.node_info.clone().unwrap_or_default());
    if let Some(range) = &spec.pod_cidr {
        sheet.field(0, "PodCIDR", range);
    }
    if let ranges @ [_, ..] = items(&spec.pod_cidrs) {
        sheet.field(0, "PodCIDRs", &ranges.join(","));
    }
    let mut live: Vec<Pod> = decoded(&related.pods);
    live.retain(|pod| !matches!(super::pod::phase(pod), "Succeeded" | "Failed"));
    pods(sheet, &status, &live, now);
    allocated(sheet, &status, &live);
}

fn conditions(sheet: &mut Sheet, node: &NodeStatus) {
    sheet.line(0, "Conditions:");
    sheet.headings("Type\tStatus\tLastHeartbeatTime\tLastTransitionTime\tReason\tMessage");
    for condition in items(&node.conditions) {
        let cells = [
            &condition.type_,
            &condition.status,
            &moment(&condition.last_heartbeat_time),
            &moment(&condition.last_transition_time),
            text(&condition.reason),
            text(&condition.message),
        ];
        sheet.line(1, &cells.join(" \t"));
    }
}

fn roles(metadata: &ObjectMeta) -> String {
    let labels = metadata.labels.iter().flatten();
    let roles: Vec<&str> = labels
        .filter_map(|(key, _)| key.strip_prefix("node-role.kubernetes.io/"))
        .filter(|role| !role.is_empty())
        .collect();
    or_none(&roles.join(",")).to_owned()
}

fn taint(taint: &Taint) -> String {
    let Taint { key, effect, .. } = taint;
    match text(&taint.value) {
        "" => format!("{key}:{effect}"),
        value => format!("{key}={value}:{effect}"),
    }
}

fn system(sheet: &mut Sheet, info: &NodeSystemInfo) {
    sheet.line(0, "System Info:");
    for (label, value) in [
        ("Machine ID", &info.machine_id),
        ("System UUID", &info.system_uuid),
        ("Boot ID", &info.boot_id),
        ("Kernel Version", &info.kernel_version),
        ("OS Image", &info.os_image),
        ("Operating System", &info.operating_system),
        ("Architecture", &info.architecture),
        ("Container Runtime Version", &info.container_runtime_version),
        ("Kubelet Version", &info.kubelet_version),
    ] {
        sheet.field(1, label, value);
    }
}

fn pods(sheet: &mut Sheet, node: &NodeStatus, pods: &[Pod], now: Timestamp) {
    sheet.line(
        0,
        &format!("Non-terminated Pods:\t({} in total)", pods.len()),
    );
    sheet.headings(
        "Namespace\tName\t\tCPU Requests\tCPU Limits\tMemory Requests\tMemory Limits\tAge",
    );
    for pod in pods {
        let share = |part: Amounts, resource| {
            share(
                node,
                total(std::slice::from_ref(pod), part, resource),
                resource,
            )
        };
        let created = pod.metadata.creation_timestamp.as_ref();
        sheet.line(
            1,
            &format!(
                "{}\t{}\t\t{}\t{}\t{}\t{}\t{}",
                text(&pod.metadata.namespace),
                text(&pod.metadata.name),
                share(pod::requests, "cpu"),
                share(pod::limits, "cpu"),
                share(pod::requests, "memory"),
                share(pod::limits, "memory"),
                since(created.map(|time| time.0), now)
            ),
        );
    }
}

/// What pods ask for together, as the scheduler counts it.
fn total(pods: &[Pod], part: Amounts, resource: &str) -> Option<Quantity> {
    pods.iter()
        .filter_map(|pod| part(pod.spec.as_ref()?).remove(resource))
        .reduce(|sum, next| sum.plus(&next))
}

/// An amount, and how much of what the node has that is.
fn share(node: &NodeStatus, amount: Option<Quantity>, resource: &str) -> String {
    let Some(amount) = amount else {
        return "0 (0%)".to_owned();
    };
    let capacity = node
        .allocatable
        .as_ref()
        .and_then(|all| all.get(resource)?.0.parse::<Quantity>().ok());
    let capacity = capacity.map_or(0, |capacity| capacity.millis());
    let percent = i128::from(amount.millis()) * 100 / i128::from(capacity.max(1));
    format!("{amount} ({percent}%)")
}

fn allocated(sheet: &mut Sheet, node: &NodeStatus, pods: &[Pod]) {
    sheet.line(0, "Allocated resources:");
    sheet.line(
        1,
        "(Total limits may be over 100 percent, i.e., overcommitted.)",
    );
    sheet.headings("Resource\tRequests\tLimits");
    for resource in ["cpu", "memory", "ephemeral-storage"] {
        let column = |part: Amounts| share(node, total(pods, part, resource), resource);
        let (requests, limits) = (column(pod::requests), column(pod::limits));
        sheet.line(1, &format!("{resource}\t{requests}\t{limits}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_sidecar_counts_as_it_does_for_the_scheduler() {
        let asking = |cpu| json!({"requests": {"cpu": cpu}});
        let pod = json!({"spec": {
            "initContainers": [{"restartPolicy": "Always", "resources": asking("700m")}],
            "containers": [{"resources": asking("100m")}],
        }});
        let node =
            serde_json::from_value(json!({"allocatable": {"cpu": "2"}})).expect("a node's status");
        let total = total(&decoded(&[pod]), pod::requests, "cpu");
        assert_eq!(share(&node, total, "cpu"), "800m (40%)");
    }
}
