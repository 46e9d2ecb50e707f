//! What admission makes of pods.

use crate::suite::front::Change;
use crate::suite::stage::{Stage, pod};
use serde_json::json;

pub async fn a_pod_is_given_what_kubernetes_admission_gives(stage: Stage) {
    let pods = stage.pods();
    let made = pods.made(pod("x")).await;
    let spec = &made["spec"];
    assert_eq!(spec["serviceAccountName"], "default");
    assert_eq!(spec["serviceAccount"], "default");
    assert_eq!(spec["priority"], 0);
    assert_eq!(spec["preemptionPolicy"], "PreemptLowerPriority");
    assert_eq!(spec["tolerations"].as_array().unwrap().len(), 2);
    assert_eq!(spec["tolerations"][1]["tolerationSeconds"], 300);
    let volume = &spec["volumes"][0];
    let name = volume["name"].as_str().unwrap();
    assert!(
        name.starts_with("kube-api-access-") && name.len() == 21,
        "{name}"
    );
    assert_eq!(spec["containers"][0]["volumeMounts"][0]["name"], name);

    let mut sent = made.clone();
    for member in ["priority", "preemptionPolicy", "tolerations"] {
        sent["spec"].as_object_mut().unwrap().remove(member);
    }
    let replaced = pods.update("x", &sent).await.unwrap();
    assert_eq!(replaced["spec"], made["spec"]);
    let label = Change::Merge(json!({"metadata": {"labels": {"a": "b"}}}));
    let patched = pods.patch("x", &label).await.unwrap();
    assert_eq!(patched["spec"], made["spec"]);
}

pub async fn a_pod_needs_the_service_account_that_it_names(stage: Stage) {
    let pods = stage.pods();
    let mut body = pod("x");
    body["spec"]["serviceAccountName"] = json!("robot");
    let refused = pods.create(&body).await.unwrap_err();
    assert_eq!(refused.code(), 403);
    assert_eq!(
        refused.message(),
        "pods \"x\" is forbidden: error looking up service account default/robot: serviceaccount \"robot\" not found"
    );
    let accounts = stage.objects("serviceaccounts", "default");
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "robot"}, "imagePullSecrets": [{"name": "s"}]});
    accounts.made(account).await;
    let made = pods.made(body).await;
    assert_eq!(made["spec"]["imagePullSecrets"], json!([{"name": "s"}]));
}

pub async fn a_pods_classes_say_its_priority_and_overhead_or_refuse_it(stage: Stage) {
    let pods = stage.pods();
    let classes = stage.objects("runtimeclasses.node.k8s.io", "");
    let class = json!({
        "apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "vm"}, "handler": "vm",
        "overhead": {"podFixed": {"memory": "64Mi"}},
        "scheduling": {"nodeSelector": {"vm": "yes"}, "tolerations": [{"key": "vm", "operator": "Exists"}]},
    });
    classes.made(class).await;
    let mut body = pod("x");
    body["spec"]["runtimeClassName"] = json!("vm");
    body["spec"]["priorityClassName"] = json!("system-cluster-critical");
    let made = pods.made(body).await;
    assert_eq!(made["spec"]["priority"], 2_000_000_000);
    assert_eq!(made["spec"]["overhead"], json!({"memory": "64Mi"}));
    assert_eq!(made["spec"]["nodeSelector"], json!({"vm": "yes"}));
    // It follows the two default ones, as in Kubernetes.
    assert_eq!(made["spec"]["tolerations"][2]["key"], "vm");

    for (member, value, expected) in [
        (
            "priorityClassName",
            json!("high"),
            "pods \"y\" is forbidden: no PriorityClass with name high was found",
        ),
        (
            "runtimeClassName",
            json!("nope"),
            "pods \"y\" is forbidden: pod rejected: RuntimeClass \"nope\" not found",
        ),
        (
            "overhead",
            json!({"cpu": "1"}),
            "pods \"y\" is forbidden: pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead",
        ),
    ] {
        let mut body = pod("y");
        body["spec"][member] = value;
        let refused = pods.create(&body).await.unwrap_err();
        assert_eq!((refused.code(), refused.message()), (403, expected));
    }
    let mut body = pod("y");
    body["spec"]["overhead"] = json!({"cpu": "-1"});
    let refused = pods.create(&body).await;
    assert_eq!(refused.unwrap_err().code(), 422);
}
