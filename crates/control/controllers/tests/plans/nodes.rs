use crate::world::{World, ago, looks_again, with_spec, written};
use pontoon_controllers::Plan;
use pontoon_controllers::node_health::NodeHealthController;
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};

fn node(name: &str, ready: &str, taints: &[&str]) -> Value {
    let taint = |effect: &&str| json!({"key": "node.kubernetes.io/unreachable", "effect": effect, "timeAdded": ago(400)});
    json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"name": name},
        "spec": {"taints": taints.iter().map(taint).collect::<Vec<_>>()},
        "status": {"conditions": [{"type": "Ready", "status": ready}]},
    })
}

fn pod(name: &str, node: &str) -> Value {
    let toleration = json!({"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300});
    let spec = json!({"containers": [], "tolerations": [toleration]});
    with_spec("v1", "Pod", name, spec).running_on(node)
}

fn plan(world: &World, node: &str) -> Plan {
    world.plan(&NodeHealthController, &format!("nodes//{node}"))
}

fn writes(world: &World, node: &str) -> Vec<String> {
    world.writes(&NodeHealthController, &format!("nodes//{node}"))
}

/// One member of each taint that a plan leaves.
fn of_taints(plan: &Plan, member: &str) -> Vec<String> {
    let taints = written(plan, 0)["spec"]["taints"].as_array();
    let text = |taint: &Value| taint[member].as_str().unwrap().to_owned();
    taints.into_iter().flatten().map(text).collect()
}

fn effects(plan: &Plan) -> Vec<String> {
    of_taints(plan, "effect")
}

#[test]
fn a_silent_node_is_unknown_then_given_up_and_its_pods_leave_their_services_at_once() {
    let pods = [pod("p", "a"), pod("q", "b")];
    let well = [node("b", "True", &[]), node("c", "True", &[])];
    let world = |a: Value| World::of([a].into_iter().chain(well.clone()).chain(pods.clone()));
    let silent = world(node("a", "True", &[])).silent("a", 50);
    assert_eq!(writes(&silent, "a"), ["update nodes/a"]);
    let unknown = world(node("a", "Unknown", &[])).silent("a", 51);
    assert_eq!(
        writes(&unknown, "a"),
        ["update nodes/a", "pods/p: Ready=False"]
    );
    assert_eq!(effects(&plan(&unknown, "a")), ["NoSchedule", "NoExecute"]);
    let given_up = world(node("a", "Unknown", &["NoSchedule", "NoExecute"])).silent("a", 400);
    assert_eq!(writes(&given_up, "a"), ["evict pods/p"]);
}

#[test]
fn a_node_that_is_back_loses_its_taints_and_keeps_its_pods() {
    let tainted = node("a", "True", &["NoSchedule", "NoExecute"]);
    let world = World::of([tainted, node("b", "True", &[]), pod("p", "a")]);
    assert_eq!(writes(&world, "a"), ["update nodes/a"]);
    assert!(effects(&plan(&world, "a")).is_empty());
}

#[test]
fn nobody_is_driven_away_when_most_nodes_fall_silent_together() {
    // Cut off at once; `a` was the first to give its last sign of life, and nobody else is Unknown
    // yet.
    let names = ["a", "b", "c", "d", "e"];
    let ready = |name: &&str| node(name, if *name == "a" { "Unknown" } else { "True" }, &[]);
    let mut world = World::of(names.iter().map(ready).chain([pod("p", "a")])).silent("a", 50);
    for name in ["b", "c", "d"] {
        world = world.silent(name, 46);
    }
    assert_eq!(writes(&world, "a"), ["update nodes/a"]);
    assert_eq!(effects(&plan(&world, "a")), ["NoSchedule"]);
}

#[test]
fn a_disruption_takes_back_who_was_to_be_driven_away_and_is_looked_at_again() {
    let tainted = |name: &str, effects: &[&str]| node(name, "Unknown", effects);
    let only = World::of([tainted("a", &["NoSchedule", "NoExecute"]), pod("p", "a")]);
    let only = only.silent("a", 900);
    assert_eq!(
        effects(&plan(&only, "a")),
        ["NoSchedule"],
        "the only node there is"
    );
    let held = World::of([tainted("a", &["NoSchedule"]), pod("p", "a")]).silent("a", 900);
    let waits = plan(&held, "a");
    assert!(waits.writes.is_empty());
    assert_eq!(looks_again(&waits), Some(10));
    let over = World::of([tainted("a", &["NoSchedule"]), node("b", "True", &[])]).silent("a", 900);
    assert_eq!(effects(&plan(&over, "a")), ["NoSchedule", "NoExecute"]);
}

#[test]
fn two_lost_nodes_of_three_are_given_up() {
    let lost = |name: &str| node(name, "Unknown", &[]);
    let world = World::of([lost("a"), lost("b"), node("c", "True", &[])]);
    let world = world.silent("a", 60).silent("b", 60);
    assert_eq!(effects(&plan(&world, "a")), ["NoSchedule", "NoExecute"]);
}

#[test]
fn taints_follow_the_conditions_of_a_node() {
    let mut troubled = node("a", "True", &[]);
    let pressure = json!({"type": "DiskPressure", "status": "True"});
    let conditions = troubled["status"]["conditions"].as_array_mut();
    conditions.unwrap().push(pressure);
    troubled["spec"]["unschedulable"] = json!(true);
    let tainted = plan(&World::of([troubled]), "a");
    let keys = |plan: &Plan| of_taints(plan, "key");
    assert_eq!(
        keys(&tainted),
        [
            "node.kubernetes.io/disk-pressure",
            "node.kubernetes.io/unschedulable"
        ]
    );
    let mut over = written(&tainted, 0).clone();
    over["spec"]["unschedulable"] = json!(false);
    over["status"]["conditions"][1]["status"] = json!("False");
    assert!(keys(&plan(&World::of([over]), "a")).is_empty());
}

#[test]
fn a_new_node_is_tainted_until_it_is_ready_and_unknown_when_it_never_says_so() {
    let mut new = node("a", "True", &[]);
    new["status"] = json!({});
    let keep_off = json!([{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]);
    new["spec"]["taints"] = keep_off;
    let waits = plan(&World::of([new.clone()]).silent("a", 55), "a");
    assert!(waits.writes.is_empty());
    assert_eq!(looks_again(&waits), Some(5));
    let lost = plan(&World::of([new.clone()]).silent("a", 60), "a");
    let conditions = written(&lost, 0)["status"]["conditions"]
        .as_array()
        .unwrap();
    assert_eq!(conditions.len(), 4);
    for condition in conditions {
        assert_eq!(condition["status"], "Unknown");
        assert_eq!(condition["reason"], "NodeStatusNeverUpdated");
    }
    new["status"] = json!({"conditions": [{"type": "Ready", "status": "True"}]});
    assert!(effects(&plan(&World::of([new]), "a")).is_empty());
}

#[test]
fn the_time_of_a_pod_on_a_tainted_node_ends_though_nobody_said_when_it_began() {
    let mut tainted = node("a", "True", &[]);
    tainted["spec"]["taints"] = json!([{"key": "repair", "effect": "NoExecute"}]);
    let mut pod = pod("p", "a");
    pod["spec"]["tolerations"] =
        json!([{"key": "repair", "operator": "Exists", "tolerationSeconds": 60}]);
    let first = plan(&World::of([tainted, pod.clone()]), "a");
    let mut dated = written(&first, 0).clone();
    let added = &mut dated["spec"]["taints"][0]["timeAdded"];
    assert!(added.is_string());
    *added = json!(ago(20));
    let later = plan(&World::of([dated.clone(), pod.clone()]), "a");
    assert_eq!(looks_again(&later), Some(40));
    dated["spec"]["taints"][0]["timeAdded"] = json!(ago(60));
    assert_eq!(writes(&World::of([dated, pod]), "a"), ["evict pods/p"]);
}
