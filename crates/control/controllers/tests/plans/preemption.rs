//! Which pods give way to a more important one.

use crate::world::{World, ago, now, object};
use pontoon_controllers::Intent;
use pontoon_controllers::scheduling::Scheduling;
use pontoon_fixtures::{Edit as _, pvc_volume};
use pontoon_state::{Change, Key};
use serde_json::{Value, json};

fn node(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"name": name},
        "status": {"allocatable": {"cpu": "3", "pods": "9"}, "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

fn pod(name: &str, priority: i32, cpu: &str, node: &str) -> Value {
    let mut pod = object("v1", "Pod", name, json!({"labels": {"app": name}}));
    pod["spec"] = json!({
        "priority": priority, "nodeName": node,
        "containers": [{"name": "c", "resources": {"requests": {"cpu": cpu}}}],
    });
    pod
}

/// Two full nodes, and a pod that needs two of their three processors.
fn full() -> Vec<Value> {
    vec![
        node("a"),
        node("b"),
        pod("one", 1, "1", "a"),
        pod("two", 2, "1", "a"),
        pod("three", 3, "1", "a"),
        pod("five", 5, "3", "b"),
        pod("urgent", 9, "2", ""),
    ]
}

/// What one round binds and evicts.
fn round(scheduling: &mut Scheduling, world: &World) -> Vec<String> {
    scheduling.read_claims(&world.view);
    let placed = scheduling.round().into_iter();
    let bound = placed.filter_map(|one| Some(format!("bind {} {}", one.key.name, one.node.ok()?)));
    let writes = scheduling
        .preempt(&world.view, now())
        .into_iter()
        .flat_map(|(_, plan)| plan.writes);
    let evicted = writes.filter_map(|intent| match intent {
        Intent::Evict { base, .. } => Some(format!("evict {}", base.key.name)),
        _ => None,
    });
    bound.chain(evicted).collect()
}

/// The round after a pod has ended.
fn end(scheduling: &mut Scheduling, world: &World, pod: &str) -> Vec<String> {
    let (before, after) = (world.stored(&format!("pods/default/{pod}")), None);
    scheduling.observe(&Change { before, after });
    round(scheduling, world)
}

fn first_round(objects: Vec<Value>) -> Vec<String> {
    let world = World::of(objects);
    round(&mut Scheduling::new(&world.view, 0), &world)
}

#[test]
fn the_least_important_pods_go_and_nobody_else_takes_their_room() {
    let world = World::of(full().into_iter().chain([pod("small", 0, "1", "")]));
    let mut scheduling = Scheduling::new(&world.view, 0);
    assert_eq!(round(&mut scheduling, &world), ["evict two", "evict one"]);
    assert_eq!(end(&mut scheduling, &world, "one"), [""; 0]);
    assert_eq!(end(&mut scheduling, &world, "two"), ["bind urgent a"]);
}

#[test]
fn a_new_leader_evicts_nobody_while_enough_pods_are_ending() {
    let mut objects = full();
    objects[5]["metadata"]["deletionTimestamp"] = ago(0).into();
    assert_eq!(first_round(objects), [""; 0]);
}

#[test]
fn a_pod_whose_budget_has_no_room_is_spared() {
    let mut budget = object("policy/v1", "PodDisruptionBudget", "guard", json!({}));
    budget["spec"] = json!({"minAvailable": 1, "selector": {"matchLabels": {"app": "one"}}});
    assert_eq!(
        first_round([full(), vec![budget]].concat()),
        ["evict three", "evict two"]
    );
}

#[test]
fn nobody_goes_for_a_pod_that_would_not_fit_or_does_not_preempt() {
    let mut calm = pod("urgent", 9, "2", "");
    calm["spec"]["preemptionPolicy"] = "Never".into();
    for urgent in [calm, pod("urgent", 9, "4", ""), pod("urgent", 2, "2", "")] {
        let mut objects = full();
        objects[6] = urgent;
        assert_eq!(first_round(objects), [""; 0]);
    }
}

/// A bound ReadWriteOncePod claim, pods that all name it, and a node with one other pod.
fn with_exclusive_claim(pods: impl IntoIterator<Item = Value>) -> Vec<Value> {
    let mut claim = object("v1", "PersistentVolumeClaim", "data", json!({}));
    claim["spec"] = json!({"accessModes": ["ReadWriteOncePod"], "volumeName": "v"});
    claim["status"]["phase"] = json!("Bound");
    let volume = json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"},
        "spec": {"claimRef": {"namespace": "default", "name": "data", "uid": "data"}},
    });
    let mut objects = vec![node("a"), claim, volume, pod("other", 0, "1", "a")];
    for user in pods {
        objects.push(user.set("/spec/volumes", [pvc_volume("data")]));
    }
    objects
}

#[test]
fn the_holder_of_an_exclusive_claim_is_preempted_and_ends_before_the_next_pod_is_bound() {
    let pods = [
        pod("holder", 1, "1", "a"),
        pod("twin", 1, "1", ""),
        pod("urgent", 9, "1", ""),
    ];
    let world = World::of(with_exclusive_claim(pods));
    let mut scheduling = Scheduling::new(&world.view, 0);
    assert_eq!(round(&mut scheduling, &world), ["evict holder"]);
    scheduling.retry_all();
    assert_eq!(round(&mut scheduling, &world), [""; 0]);
    assert_eq!(end(&mut scheduling, &world, "holder"), ["bind urgent a"]);
}

#[test]
fn the_holder_of_an_exclusive_claim_goes_only_for_a_more_important_pod_that_would_fit() {
    let evicted = |priority, cpu| {
        first_round(with_exclusive_claim([
            pod("holder", 5, "1", "a"),
            pod("urgent", priority, cpu, ""),
        ]))
    };
    assert_eq!(evicted(9, "3"), ["evict holder", "evict other"]);
    assert_eq!(evicted(5, "2"), [""; 0]);
    assert_eq!(evicted(9, "4"), [""; 0]);
}

#[test]
fn a_preemption_for_a_claim_that_was_not_written_is_planned_again_at_once() {
    let pods = [pod("holder", 1, "1", "a"), pod("urgent", 9, "1", "")];
    let world = World::of(with_exclusive_claim(pods));
    let mut scheduling = Scheduling::new(&world.view, 0);
    assert_eq!(round(&mut scheduling, &world), ["evict holder"]);
    scheduling.preemption_failed(&Key::new("pods", "default", "urgent"));
    assert_eq!(round(&mut scheduling, &world), ["evict holder"]);
    assert!(!scheduling.has_work());
}
