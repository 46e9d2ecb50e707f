#![allow(clippy::unwrap_used)]

use super::{replaceable, spares};
use pontoon_fixtures::{Edit as _, Store as _, owner, pvc_volume};
use pontoon_scheduler::volumes::only_node;
use pontoon_state::{Replica as _, Solo};
use serde_json::{Value, json};

fn object(version: &str, kind: &str, name: &str, spec: Value) -> Value {
    let labelled = pontoon_fixtures::object(version, kind, name).set("/metadata/labels/app", "w");
    labelled.set("/spec", spec)
}

fn node(name: &str, ready: &str) -> Value {
    let mut node = object("v1", "Node", name, json!({}));
    node["status"] = json!({"allocatable": {"pods": "9", "cpu": "1"}, "conditions": [{"type": "Ready", "status": ready}]});
    node
}

fn set(spec: Value) -> Value {
    let spec = json!({"replicas": 1, "selector": {}, "template": {"spec": spec}});
    object("apps/v1", "ReplicaSet", "n/w", spec)
}

fn pod(name: &str, spec: Value, ready: &str) -> Value {
    let mut pod = object("v1", "Pod", &format!("n/{name}"), spec);
    pod["metadata"]["ownerReferences"] = owner("ReplicaSet", "w");
    pod["status"] = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]});
    pod
}

/// What node `a` is told about its one pod, after these objects were added or changed.
fn answers(changes: Vec<Value>) -> String {
    let store = Solo::new();
    let base = [
        node("a", "False"),
        node("b", "True"),
        set(json!({})),
        pod("p", json!({"nodeName": "a"}), "True"),
    ];
    for object in base.into_iter().chain(changes) {
        store.put(object);
    }
    let progress = spares(&store.view(), "a");
    let fails = replaceable(&store.view(), "a") == ["p"];
    let words = [
        (progress.missing, "missing"),
        (progress.starting, "starting"),
        (fails, "fails"),
        (!fails, "stays"),
    ];
    Vec::from_iter(words.iter().filter(|it| it.0).map(|it| it.1)).join(" ")
}

#[test]
fn a_node_waits_only_for_a_spare_that_can_start() {
    let spare = |ready| vec![pod("s", json!({"nodeName": "b"}), ready)];
    assert_eq!(answers(spare("False")), "starting stays");
    assert_eq!(answers(spare("True")), "stays");
    let mut refused = pod("s", json!({}), "False");
    refused["status"]["conditions"] =
        json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]);
    assert_eq!(answers(vec![refused, node("b", "False")]), "stays");
}

#[test]
fn a_pod_without_a_spare_fails_only_if_its_replacement_can_run() {
    assert_eq!(answers(vec![]), "missing fails");
    let with = |field: &str, value: Value| pod("p", json!({"nodeName": "a", field: value}), "True");
    let here = json!({"nodeAffinity": {"required": {"nodeSelectorTerms": [only_node("a")]}}});
    let mut webhook = object(
        "admissionregistration.k8s.io/v1",
        "ValidatingWebhookConfiguration",
        "h",
        json!({}),
    );
    webhook["webhooks"] =
        json!([{"name": "h", "clientConfig": {"service": {"namespace": "n", "name": "s"}}}]);
    for changes in [
        vec![node("b", "False")],
        vec![set(json!({"nodeName": "a"}))],
        vec![with("nodeSelector", json!({"disk": "ssd"}))],
        vec![
            with("volumes", json!([pvc_volume("c")])),
            object(
                "v1",
                "PersistentVolumeClaim",
                "n/c",
                json!({"volumeName": "v"}),
            ),
            object("v1", "PersistentVolume", "v", here),
        ],
        vec![
            webhook,
            object("v1", "Service", "n/s", json!({"selector": {"app": "w"}})),
        ],
    ] {
        assert_eq!(answers(changes.clone()), "missing stays", "{changes:?}");
    }
    let bare = object("v1", "Pod", "n/p", json!({"nodeName": "a"}));
    assert_eq!(answers(vec![bare]), "stays");
}
