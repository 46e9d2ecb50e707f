//! Changes of parts of an object: status, scale, patches.

use crate::suite::front::{Change, code};
use crate::suite::stage::{Stage, deployment, map};
use serde_json::{Value, json};

pub async fn status_and_spec_are_written_apart(stage: Stage) {
    let deployments = stage.objects("deployments.apps", "default");
    let created = deployments.made(deployment("web")).await;
    assert_eq!(created["metadata"]["generation"], 1);
    let mut both = created.clone();
    both["status"] = json!({"replicas": 2, "observedGeneration": 1});
    both["spec"]["replicas"] = json!(7);
    let status = deployments.update("web/status", &both).await.unwrap();
    assert_eq!(
        (&status["spec"]["replicas"], &status["status"]["replicas"]),
        (&json!(2), &json!(2)),
        "{status}"
    );
    assert_eq!(status["metadata"]["generation"], 1);
    let mut spec = status.clone();
    spec["spec"]["replicas"] = json!(3);
    spec["status"] = json!({"replicas": 9});
    let main = deployments.update("web", &spec).await.unwrap();
    assert_eq!(
        (&main["spec"]["replicas"], &main["status"]["replicas"]),
        (&json!(3), &json!(2))
    );
    assert_eq!(main["metadata"]["generation"], 2);
}

pub async fn a_workload_is_scaled_through_its_subresource(stage: Stage) {
    let deployments = stage.objects("deployments.apps", "default");
    deployments.made(deployment("web")).await;
    let scale = deployments.stored("web/scale").await;
    assert_eq!(
        (&scale["kind"], &scale["apiVersion"]),
        (&json!("Scale"), &json!("autoscaling/v1"))
    );
    assert_eq!(
        (&scale["spec"]["replicas"], &scale["status"]["selector"]),
        (&json!(2), &json!("app=web"))
    );
    let mut more = scale.clone();
    more["spec"]["replicas"] = json!(5);
    let updated = deployments.update("web/scale", &more).await.unwrap();
    assert_eq!(updated["spec"]["replicas"], 5);
    assert_eq!(code(deployments.update("web/scale", &more).await), 409);
    let patch = Change::Merge(json!({"spec": {"replicas": 1}}));
    let patched = deployments.patch("web/scale", &patch).await.unwrap();
    assert_eq!(patched["spec"]["replicas"], 1);
    assert_eq!(deployments.stored("web").await["spec"]["replicas"], 1);
    let negative = Change::Merge(json!({"spec": {"replicas": -1}}));
    assert_eq!(code(deployments.patch("web/scale", &negative).await), 422);
}

pub async fn patches_of_each_type_apply_or_say_why_not(stage: Stage) {
    let maps = stage.maps();
    let deployments = stage.objects("deployments.apps", "default");
    deployments.made(deployment("web")).await;
    let strategic = Change::Strategic(
        json!({"spec": {"template": {"spec": {"containers": [{"name": "c", "image": "host2"}, {"name": "d", "image": "host"}]}}}}),
    );
    let patched = deployments.patch("web", &strategic).await.unwrap();
    let containers = patched["spec"]["template"]["spec"]["containers"]
        .as_array()
        .unwrap();
    assert_eq!(containers.len(), 2);
    let c = containers
        .iter()
        .find(|container| container["name"] == "c")
        .unwrap();
    assert_eq!(
        (&c["image"], &c["command"][0]),
        (&json!("host2"), &json!("sleep"))
    );
    let tested = Change::Json(json!([{"op": "test", "path": "/spec/replicas", "value": 99}]));
    let failed = deployments.patch("web", &tested).await.unwrap_err();
    assert_eq!((failed.code(), failed.reason()), (422, "Invalid"));
    let operations: Vec<Value> = (0..10_001)
        .map(|_| json!({"op": "test", "path": "/kind", "value": "Deployment"}))
        .collect();
    let long = Change::Json(operations.into());
    let long = deployments.patch("web", &long).await.unwrap_err();
    assert_eq!((long.code(), long.reason()), (413, "RequestEntityTooLarge"));
    let stale =
        Change::Merge(json!({"metadata": {"resourceVersion": "1"}, "spec": {"replicas": 4}}));
    assert_eq!(code(deployments.patch("web", &stale).await), 409);
    let mismatch =
        Change::Merge(json!({"spec": {"template": {"metadata": {"labels": {"app": "other"}}}}}));
    let refused = deployments.patch("web", &mismatch).await.unwrap_err();
    assert_eq!((refused.code(), refused.reason()), (422, "Invalid"));
    let empty = Change::Merge(json!({}));
    assert_eq!(code(maps.patch("none", &empty).await), 404);
}

pub async fn a_patch_that_leaves_no_object_of_the_kind_is_invalid(stage: Stage) {
    let deployments = stage.objects("deployments.apps", "default");
    deployments.made(deployment("web")).await;
    let words = Change::Merge(json!({"spec": {"replicas": "two"}}));
    let refused = deployments.patch("web", &words).await.unwrap_err();
    assert_eq!((refused.code(), refused.reason()), (422, "Invalid"));
    let start = "Deployment.apps \"web\" is invalid: patch: Invalid value: ";
    assert!(refused.message().starts_with(start), "{refused:?}");
}

pub async fn racing_patches_all_land(stage: Stage) {
    let maps = stage.maps();
    maps.made(map("x")).await;
    let patches = (0..4).map(async |index| {
        let change = Change::Merge(json!({"data": {format!("k{index}"): "v"}}));
        maps.patch("x", &change).await.unwrap()
    });
    futures::future::join_all(patches).await;
    let data = maps.stored("x").await["data"].clone();
    assert_eq!(data.as_object().unwrap().len(), 5, "{data}");
}
