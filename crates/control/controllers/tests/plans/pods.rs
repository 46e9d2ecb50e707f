use crate::world::{World, ago, looks_again, object};
use pontoon_controllers::finished_pods::FinishedPods;
use pontoon_controllers::pods::PodCleanup;
use serde_json::{Value, json};

const KEY: &str = "pods/default/p";

fn pod(metadata: Value, conditions: Value) -> Value {
    let mut pod = object("v1", "Pod", "p", metadata);
    pod["spec"] = json!({"nodeName": "n", "containers": []});
    pod["status"] = json!({"phase": "Running", "conditions": conditions});
    pod
}

fn node(taints: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}, "spec": {"taints": taints}})
}

#[test]
fn a_pod_outlives_its_node_by_a_quarantine() {
    let made = |seconds| pod(json!({"creationTimestamp": ago(seconds)}), json!([]));
    let never_there = World::of([made(10)]).plan(&PodCleanup, KEY);
    assert!(never_there.writes.is_empty());
    assert_eq!(looks_again(&never_there), Some(30));
    let went = World::of([made(900)]).gone("n", 25);
    assert_eq!(looks_again(&went.plan(&PodCleanup, KEY)), Some(15));
    let over = World::of([made(900)]).gone("n", 40);
    assert_eq!(over.writes(&PodCleanup, KEY), ["evict pods/p"]);
    let back = World::of([made(900), node(json!([]))]).gone("n", 60);
    assert!(back.writes(&PodCleanup, KEY).is_empty());
}

#[test]
fn a_deleted_pod_does_not_wait_for_a_node_that_is_out_of_service() {
    let taint = json!([{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]);
    let deleted = pod(
        json!({"deletionTimestamp": ago(1), "deletionGracePeriodSeconds": 30}),
        json!([]),
    );
    let world = World::of([deleted.clone(), node(taint.clone())]);
    assert_eq!(world.writes(&PodCleanup, KEY), ["delete pods/p"]);
    let served = World::of([deleted, node(json!([]))]);
    assert!(served.writes(&PodCleanup, KEY).is_empty());
    let kept = World::of([pod(json!({}), json!([])), node(taint)]);
    assert!(kept.writes(&PodCleanup, KEY).is_empty());
}

#[test]
fn of_pods_that_have_ended_the_oldest_go_first() {
    let ended = |name: &str, age: i64, phase: &str| {
        let mut pod = object("v1", "Pod", name, json!({"creationTimestamp": ago(age)}));
        pod["status"] = json!({"phase": phase});
        pod
    };
    let world = World::of([
        ended("a", 10, "Succeeded"),
        ended("b", 30, "Failed"),
        ended("c", 20, "Succeeded"),
        ended("d", 40, "Running"),
    ]);
    let keeps = |kept| world.writes(&FinishedPods { kept }, "pods//");
    assert_eq!(keeps(1), ["delete pods/b", "delete pods/c"]);
    assert!(keeps(3).is_empty());
}
