#![allow(deprecated)]

use super::taken;
use serde_json::{Value, json};

fn usage(spec: Value, resource: &str, object: &Value) -> String {
    let taken = taken(&json!({"spec": spec}), resource, object);
    Vec::from_iter(taken.iter().map(|(name, it)| format!("{name}={it}"))).join(" ")
}

#[test]
fn a_pod_counts_with_sidecars_overhead_and_what_a_resize_has_not_freed() {
    let cpu = |amount: &str| json!({"requests": {"cpu": amount}});
    let mut pod = json!({
        "spec": {
            "containers": [{"name": "a", "resources": cpu("1")}], "overhead": {"cpu": "100m"},
            "initContainers": [{"name": "b", "restartPolicy": "Always", "resources": cpu("2")}],
        },
        "status": {"containerStatuses": [{"name": "a", "resources": cpu("4")}], "resources": cpu("9")},
    });
    let used = |pod: &Value| {
        usage(
            json!({"hard": {"cpu": "1", "count/pods": "1"}}),
            "pods",
            pod,
        )
    };
    assert_eq!(used(&pod), "count/pods=1 cpu=6100m");
    pod["spec"]["resources"] = cpu("8");
    assert_eq!(used(&pod), "count/pods=1 cpu=9100m");
    pod["status"]["phase"] = json!("Failed");
    assert_eq!(used(&pod), "count/pods=1");
}

#[test]
fn each_scope_takes_only_its_pods() {
    let terms = json!([{"weight": 1, "podAffinityTerm": {"namespaceSelector": {}}}]);
    let affinity =
        json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}});
    for (scope, pod) in [
        ("Terminating", json!({"spec": {"activeDeadlineSeconds": 1}})),
        ("BestEffort", json!({"status": {"qosClass": "BestEffort"}})),
        ("PriorityClass", json!({"spec": {"priorityClassName": "a"}})),
        (
            "CrossNamespacePodAffinity",
            json!({"spec": {"affinity": affinity}}),
        ),
    ] {
        let quota = || json!({"hard": {"pods": "1"}, "scopes": [scope]});
        assert_eq!(usage(quota(), "pods", &pod), "pods=1", "{scope}");
        assert_eq!(usage(quota(), "pods", &json!({})), "", "{scope}");
    }
}

#[test]
fn a_claim_counts_for_each_attributes_class_that_it_names() {
    let claim = json!({"spec": {"volumeAttributesClassName": "a"}, "status": {"currentVolumeAttributesClassName": "b",
        "modifyVolumeStatus": {"status": "InProgress", "targetVolumeAttributesClassName": "c"}}});
    let counts = ["a", "b", "c", "d"].map(|class| {
        let scope = json!({"scopeName": "VolumeAttributesClass", "operator": "In", "values": [class]});
        let quota = json!({"hard": {"persistentvolumeclaims": "1"}, "scopeSelector": {"matchExpressions": [scope]}});
        !usage(quota, "persistentvolumeclaims", &claim).is_empty()
    });
    assert_eq!(counts, [true, true, true, false]);
}
