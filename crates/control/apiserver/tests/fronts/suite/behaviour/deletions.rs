//! Deletions: finalizers, preconditions, grace, collections.

use crate::suite::front::{Change, Query, code};
use crate::suite::stage::{Stage, labelled, map, pod};
use serde_json::json;

pub async fn finalizers_hold_a_deleted_object(stage: Stage) {
    let maps = stage.maps();
    let mut held = map("x");
    held["metadata"]["finalizers"] = json!(["example.com/hold"]);
    maps.made(held).await;
    for (policy, finalizer) in [("Foreground", "foregroundDeletion"), ("Orphan", "orphan")] {
        let options = json!({"propagationPolicy": policy});
        maps.delete_with("x", &options).await.unwrap();
        let going = maps.stored("x").await["metadata"].take();
        assert!(going["deletionTimestamp"].is_string(), "{policy}");
        assert_eq!(going["finalizers"], json!(["example.com/hold", finalizer]));
    }
    let free = Change::Json(json!([{"op": "remove", "path": "/metadata/finalizers"}]));
    maps.patch("x", &free).await.unwrap();
    assert_eq!(code(maps.get("x").await), 404);
}

pub async fn a_deletion_obeys_its_preconditions(stage: Stage) {
    let maps = stage.maps();
    let created = maps.made(map("x")).await;
    let other = json!({"preconditions": {"uid": "nope"}});
    let wrong = maps.delete_with("x", &other).await.unwrap_err();
    assert_eq!((wrong.code(), wrong.reason()), (409, "Conflict"));
    let words = "Operation cannot be fulfilled on ConfigMap \"x\": the UID in the precondition (nope) does not match";
    assert!(wrong.message().starts_with(words), "{}", wrong.message());
    let old = json!({"preconditions": {"resourceVersion": "1"}});
    assert_eq!(code(maps.delete_with("x", &old).await), 409);
    let right = json!({"preconditions": {"uid": created["metadata"]["uid"], "resourceVersion": created["metadata"]["resourceVersion"]}});
    maps.delete_with("x", &right).await.unwrap();
}

pub async fn a_bound_pod_gets_its_grace_and_an_unbound_one_goes_at_once(stage: Stage) {
    let pods = stage.pods();
    let delete_within = async |seconds: u32| {
        let options = json!({"gracePeriodSeconds": seconds});
        pods.delete_with("bound", &options).await.unwrap();
    };
    let grace =
        async || pods.stored("bound").await["metadata"]["deletionGracePeriodSeconds"].take();
    pods.made(pod("free")).await;
    pods.delete("free").await.unwrap();
    assert_eq!(code(pods.get("free").await), 404);
    let created = pods.made(pod("bound")).await;
    let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "bound"}, "target": {"kind": "Node", "name": "n1"}});
    pods.create_at("bound/binding", &binding).await.unwrap();
    let twice = pods.create_at("bound/binding", &binding).await;
    let twice = twice.unwrap_err();
    assert_eq!(twice.code(), 409);
    let words = "is already assigned to node \"n1\"";
    assert!(twice.message().contains(words), "{twice:?}");
    pods.delete("bound").await.unwrap();
    let going = pods.stored("bound").await;
    assert_eq!(going["metadata"]["deletionGracePeriodSeconds"], 30);
    assert_eq!(going["metadata"]["uid"], created["metadata"]["uid"]);
    assert_eq!(going["spec"]["nodeName"], "n1");
    let scheduled = going["status"]["conditions"]
        .as_array()
        .unwrap()
        .iter()
        .any(|found| found["type"] == "PodScheduled");
    assert!(scheduled, "{going}");
    let before = stage.revision();
    delete_within(60).await;
    assert_eq!(
        stage.revision(),
        before,
        "a deletion is hurried, not slowed"
    );
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "bound"},
        "deleteOptions": {"gracePeriodSeconds": 20}});
    pods.create_at("bound/eviction", &eviction).await.unwrap();
    assert_eq!(grace().await, 20, "an eviction says how long, too");
    delete_within(5).await;
    assert_eq!(grace().await, 5);
    delete_within(0).await;
    assert_eq!(code(pods.get("bound").await), 404);
    pods.made(pod("evicted")).await;
    let eviction =
        json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "evicted"}});
    pods.create_at("evicted/eviction", &eviction).await.unwrap();
    assert_eq!(code(pods.get("evicted").await), 404);
}

pub async fn a_collection_is_deleted_by_selector(stage: Stage) {
    let maps = stage.maps();
    for (name, tier) in [("a", "web"), ("b", "db"), ("c", "web")] {
        maps.made(labelled(name, tier)).await;
    }
    assert_eq!(maps.delete_all("tier=web").await.unwrap(), 2);
    assert_eq!(maps.listed(&Query::default()).await.names(), ["b"]);
}
