//! Nodes that neither servers nor other nodes reach: the verdict, services, and spare pods.

use crate::world::{World, ago, ask, looks_again, object, owner, workload, written};
use pontoon_controllers::endpoints::{EndpointSliceController, EndpointsController};
use pontoon_controllers::node_health::{
    NodeHealthController, Reach, SilenceController, SuspicionController,
};
use pontoon_controllers::replica_set::ReplicaSetController;
use pontoon_controllers::{Controller, deployment::DeploymentController};
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};
use std::time::Duration;

const SET: &str = "replicasets.apps/default/w";

fn node(name: &str) -> Value {
    let probes = json!({"type": "PodsUnreachable", "status": "False"});
    json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"name": name},
        "status": {"conditions": [probes, {"type": "Ready", "status": "True"}]},
    })
}

/// Node `a` with the condition Suspected, which changed so many seconds ago.
fn a(status: &str, reason: &str, seconds: i64) -> Value {
    let mut node = node("a");
    let condition = json!({"type": "Suspected", "status": status, "reason": reason, "lastTransitionTime": ago(seconds)});
    let conditions = node["status"]["conditions"].as_array_mut();
    conditions.unwrap().insert(0, condition);
    node
}

fn cluster(a: Value, more: impl IntoIterator<Item = Value>) -> World {
    World::of([a, node("b"), node("c"), node("d")].into_iter().chain(more))
}

fn lost(seconds: u64) -> Reach {
    Reach::Lost(Duration::from_secs(seconds))
}

/// The condition that is written for node `a`.
fn verdict(world: &World) -> Option<Value> {
    let plan = world.plan(&SuspicionController, "nodes//a");
    let writes = !plan.writes.is_empty();
    assert!(writes || looks_again(&plan).is_some_and(|seconds| seconds <= 2));
    writes.then(|| written(&plan, 0)["status"]["conditions"][0].clone())
}

#[test]
fn a_node_is_suspected_only_when_it_is_silent_and_no_witness_reaches_it() {
    let cases = [
        ("it is dead", 2, vec![lost(2), lost(2)], true),
        ("it has one witness", 2, vec![lost(2)], true),
        ("it is cut from nodes only", 1, vec![lost(9)], false),
        ("it lost the servers", 30, vec![Reach::Pods], false),
        ("one reaches it", 5, vec![lost(5), Reach::Pods], false),
        ("its machine runs", 5, vec![lost(5), Reach::Machine], false),
        ("one has just lost it", 5, vec![lost(5), lost(1)], false),
        ("nobody ever reached it", 30, vec![], false),
        ("it filters ICMP by now", 5, vec![lost(600)], false),
        ("one was cut long ago", 2, vec![lost(600), lost(2)], true),
    ];
    for (case, silent, reaches, suspected) in cases {
        let mut world = cluster(node("a"), []).silent("a", silent);
        for (witness, reach) in ["b", "c"].into_iter().zip(reaches) {
            world = world.witnessed("a", witness, reach);
        }
        let status = verdict(&world).map(|condition| condition["status"].clone());
        assert_eq!(status, suspected.then(|| json!("True")), "{case}");
    }
}

#[test]
fn labels_that_read_like_conditions_decide_no_suspicion() {
    let suspects = |mut node: Value, word: &str| {
        node["metadata"]["labels"] = json!({"note": word});
        let world = cluster(node, [])
            .silent("a", 2)
            .witnessed("a", "b", lost(2));
        !world.writes(&SuspicionController, "nodes//a").is_empty()
    };
    assert!(suspects(node("a"), "NoOtherNodes"));
    let mut kubelet = node("a");
    kubelet["status"]["conditions"][0]["type"] = json!("Other");
    assert!(!suspects(kubelet, "PodsUnreachable"));
}

#[test]
fn a_silent_witness_neither_accuses_nor_defends() {
    let world = || cluster(node("a"), []).silent("a", 3).silent("b", 3);
    assert_eq!(verdict(&world().witnessed("a", "b", lost(3))), None);
    let both = world().witnessed("a", "b", Reach::Pods);
    let condition = verdict(&both.witnessed("a", "c", lost(3))).unwrap();
    assert!(condition["message"].as_str().unwrap().contains("answer c:"));
}

#[test]
fn the_node_of_an_agent_that_does_not_probe_is_never_suspected() {
    let mut old = node("a");
    old["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
    let world = cluster(old, []).silent("a", 3).witnessed("a", "b", lost(3));
    let plan = world.plan(&SuspicionController, "nodes//a");
    assert!(plan.writes.is_empty() && looks_again(&plan).is_none());
}

#[test]
fn a_mass_loss_makes_no_suspect_and_no_spare() {
    let most = |world: World| world.silent("a", 9).silent("b", 9).silent("c", 9);
    let world = most(cluster(node("a"), [])).witnessed("a", "d", lost(9));
    assert_eq!(verdict(&world), None);
    let world = most(cluster(a("True", "NotReached", 6), set(json!({}))));
    assert_eq!(changes(&world), (0, 0));
}

#[test]
fn a_suspicion_ends_when_the_node_has_answered_for_a_while() {
    let gone = || cluster(a("True", "NotReached", 20), []).silent("a", 22);
    assert_eq!(verdict(&gone()), None, "the witnesses have restarted");
    let boots = gone().witnessed("a", "b", Reach::Machine);
    assert_eq!(verdict(&boots), None);
    assert_eq!(verdict(&gone().never_heard("a")), None, "a new leader");
    for back in [
        gone().silent("a", 0),
        gone().witnessed("a", "b", Reach::Pods),
    ] {
        let condition = verdict(&back).unwrap();
        assert_eq!(condition["status"], "True");
        assert_eq!(condition["lastHeartbeatTime"], ago(0));
        assert_eq!(condition["lastTransitionTime"], ago(20));
    }
    let answering = |reason, seconds| {
        let mut node = a("True", reason, 20);
        node["status"]["conditions"][0]["lastHeartbeatTime"] = ago(seconds).into();
        cluster(node, [])
    };
    assert_eq!(verdict(&answering("NotReached", 1)), None);
    assert_eq!(verdict(&answering("Flapping", 9)), None);
    for (reason, seconds) in [("NotReached", 2), ("Flapping", 10), ("NotReached", -3_600)] {
        let condition = verdict(&answering(reason, seconds)).unwrap();
        assert_eq!(condition["status"], "False", "{reason} {seconds}");
    }
    let again = verdict(&answering("NotReached", 1).silent("a", 2)).unwrap();
    assert!(again["status"] == "True" && again["lastHeartbeatTime"].is_null());
}

#[test]
fn a_node_that_fails_again_within_a_minute_flaps() {
    for (returned, reason) in [(59, "Flapping"), (60, "NotReached")] {
        let world = cluster(a("False", "Returned", returned), []).silent("a", 2);
        let condition = verdict(&world.witnessed("a", "b", lost(2))).unwrap();
        assert_eq!(condition["reason"], reason);
    }
}

#[test]
fn a_suspected_node_gets_no_new_pods_and_loses_none() {
    let world = cluster(a("True", "NotReached", 30), set(json!({}))).silent("a", 32);
    let plan = world.plan(&NodeHealthController, "nodes//a");
    assert_eq!(plan.writes.len(), 1);
    let taints = written(&plan, 0)["spec"]["taints"].as_array().unwrap();
    assert_eq!(taints.len(), 1);
    assert_eq!(taints[0]["key"], "node.kubernetes.io/unreachable");
    assert_eq!(taints[0]["effect"], "NoSchedule");
}

/// The types of the conditions that a node is left with, if they are written.
fn after_silence(world: &World, name: &str) -> Option<String> {
    let plan = world.plan(&SilenceController, &format!("nodes//{name}"));
    let conditions = || {
        written(&plan, 0)["status"]["conditions"]
            .as_array()
            .unwrap()
    };
    let types = || conditions().iter().map(|it| it["type"].as_str().unwrap());
    (!plan.writes.is_empty()).then(|| Vec::from_iter(types()).join(" "))
}

fn with_silent_agent(name: &str) -> Value {
    let mut node = node(name);
    let conditions = node["status"]["conditions"].as_array_mut().unwrap();
    conditions.insert(0, json!({"type": "AgentSilent", "status": "True"}));
    node
}

#[test]
fn an_agent_is_called_silent_until_it_is_heard_or_its_node_is_unknown() {
    let (marked, clear) = ("AgentSilent PodsUnreachable Ready", "PodsUnreachable Ready");
    let alone = || node("a").set("/status/conditions/0/reason", "NoOtherNodes");
    let kubelet = node("a").set("/status/conditions/0/type", "Other");
    let unready = node("a").set("/status/conditions/1/status", "Unknown");
    let unknown = with_silent_agent("a").set("/status/conditions/2/status", "Unknown");
    for (case, node, silent, expected) in [
        ("it restarts", node("a"), 4, None),
        ("it is gone", node("a"), 5, Some(marked)),
        ("it sends seldom", alone(), 9, None),
        ("it is alone and gone", alone(), 10, Some(marked)),
        ("it is a kubelet", kubelet, 40, None),
        ("it is suspected", a("True", "NotReached", 3), 5, None),
        ("it is unknown", unready, 60, None),
        ("it stays away", with_silent_agent("a"), 30, None),
        ("it is back", with_silent_agent("a"), 0, Some(clear)),
        ("it has become unknown", unknown, 50, Some(clear)),
    ] {
        let world = cluster(node, []).silent("a", silent);
        assert_eq!(after_silence(&world, "a").as_deref(), expected, "{case}");
    }
}

#[test]
fn a_new_leader_waits_for_agents_to_find_it() {
    let led = |node, seconds| cluster(node, []).never_heard("a").led_for(seconds);
    assert_eq!(after_silence(&led(node("a"), 19), "a"), None);
    assert!(after_silence(&led(node("a"), 20), "a").is_some());
    assert_eq!(after_silence(&led(with_silent_agent("a"), 1), "a"), None);
}

#[test]
fn a_mass_loss_calls_only_ten_agents_silent() {
    let names: Vec<String> = (0..100).map(|number| format!("n{number}")).collect();
    let nodes = names.iter().enumerate().map(|(at, name)| match at {
        97.. => with_silent_agent(name),
        _ => node(name),
    });
    let world = (names.iter()).fold(World::of(nodes), |world, name| world.silent(name, 9));
    let writes = names.iter().filter_map(|name| after_silence(&world, name));
    assert_eq!(writes.count(), 7);
}

fn pod(name: &str, node: &str, spec: &Value) -> Value {
    let owners = [owner("ReplicaSet", "w", true)];
    let metadata = json!({"labels": {"app": "w"}, "ownerReferences": owners});
    let mut pod = object("v1", "Pod", name, metadata);
    pod["spec"] = json!({"containers": []});
    ask(spec.clone())(&mut pod);
    let address = format!("10.1.0.{}", name.as_bytes()[0]);
    pod.running_on(node).set("/status/podIP", address)
}

/// A set of two with these members in its pods' spec. Its pod `p` is on node `a`.
fn set(spec: Value) -> Vec<Value> {
    let mut set = workload("ReplicaSet", json!({"replicas": 2}));
    ask(spec.clone())(&mut set["spec"]["template"]);
    let account = object("v1", "ServiceAccount", "default", json!({}));
    vec![set, pod("p", "a", &spec), pod("q", "b", &spec), account]
}

/// The set, and last its Deployment, whose spec has these members.
fn deployed(spec: Value) -> Vec<Value> {
    let mut objects = set(json!({}));
    objects[0]["metadata"]["ownerReferences"] =
        json!([owner("Deployment", "w", true).set("/uid", "d")]);
    objects.push(workload("Deployment", spec).set("/metadata/uid", "d"));
    objects
}

fn with_spare() -> Vec<Value> {
    let mut objects = set(json!({}));
    objects.push(pod("s", "c", &json!({})));
    objects
}

/// How many pods the set creates and deletes.
fn changes(world: &World) -> (usize, usize) {
    let writes = world.writes(&ReplicaSetController, SET);
    let count = |verb| writes.iter().filter(|it| it.starts_with(verb)).count();
    (count("create"), count("delete"))
}

#[test]
fn pods_have_spares_while_their_node_cannot_write() {
    let disk =
        |status| a(status, "WriteFailed", 6).set("/status/conditions/0/type", "DiskUnwritable");
    assert_eq!(changes(&cluster(disk("True"), set(json!({})))), (1, 0));
    assert_eq!(changes(&cluster(disk("True"), with_spare())), (0, 0));
    assert_eq!(changes(&cluster(disk("False"), with_spare())), (0, 1));
}

#[test]
fn a_set_waits_twice_as_long_after_each_rejected_pod() {
    let after = |message: &str, ages: &[i64]| {
        let mut objects = set(json!({}));
        objects.retain(|it| it["metadata"]["name"] != "p");
        objects[1]["metadata"]["creationTimestamp"] = ago(100).into();
        for age in ages {
            let mut failed = pod(&format!("p{age}"), "a", &json!({}));
            failed["metadata"]["creationTimestamp"] = ago(*age).into();
            failed["status"] = json!({"phase": "Failed", "message": message});
            objects.push(failed);
        }
        let world = cluster(node("a"), objects);
        let wait = looks_again(&world.plan(&ReplicaSetController, SET));
        (changes(&world).0, wait)
    };
    let rejected = "Pod was rejected: Node didn't have enough resource";
    assert_eq!(after(rejected, &[1, 5, 7, 8]), (0, Some(7)));
    // The Ready pod is younger than three of these.
    assert_eq!(after(rejected, &[1, 105, 107, 108]).0, 1);
    assert_eq!(after(rejected, &[8, 12, 14, 15]).0, 1);
    assert_eq!(after(rejected, &[1, 4_000, -4_000]).0, 1);
    assert_eq!(after("The node was low on memory", &[1, 5, 7, 8]).0, 1);
}

#[test]
fn the_pods_of_a_suspected_node_leave_their_services() {
    let mut service = object("v1", "Service", "web", json!({}));
    service["spec"] =
        json!({"clusterIP": "10.96.0.9", "selector": {"app": "w"}, "ports": [{"port": 80}]});
    for (status, serves) in [("True", false), ("False", true)] {
        let objects = set(json!({})).into_iter().chain([service.clone()]);
        let world = cluster(a(status, "NotReached", 0), objects);
        let plan = |controller: &dyn Controller| world.plan(controller, "services/default/web");
        let slice = plan(&EndpointSliceController);
        let endpoints = &written(&slice, 0)["endpoints"];
        assert_eq!(endpoints[0]["conditions"]["ready"], serves);
        assert_eq!(endpoints[0]["conditions"]["serving"], serves);
        assert_eq!(endpoints[1]["conditions"]["ready"], true);
        let legacy = plan(&EndpointsController);
        let unready = &written(&legacy, 0)["subsets"][0]["notReadyAddresses"];
        assert_eq!(unready[0].is_null(), serves);
    }
}

#[test]
fn a_set_makes_one_spare_after_five_seconds_and_counts_each_replica_once() {
    let counts = |world: &World| {
        let plan = world.plan(&ReplicaSetController, SET);
        let status = &written(&plan, 0)["status"];
        json!([
            status["replicas"],
            status["readyReplicas"],
            looks_again(&plan)
        ])
    };
    let early = cluster(a("True", "NotReached", 2), set(json!({})));
    assert_eq!(counts(&early), json!([2, 1, 3]));
    let due = cluster(a("True", "NotReached", 5), set(json!({})));
    assert_eq!(changes(&due), (1, 0));
    let done = cluster(a("True", "NotReached", 5), with_spare());
    assert_eq!(counts(&done), json!([2, 2, null]));
}

#[test]
fn the_surplus_goes_after_the_return_and_a_node_that_flaps_keeps_its_spares() {
    for (status, reason, seconds, deleted) in [
        ("False", "Returned", 9, 0),
        ("False", "Returned", 10, 1),
        ("True", "Flapping", 0, 0),
        ("True", "Flapping", 30, 0),
        ("False", "Flapping", 59, 0),
        ("False", "Flapping", 60, 1),
    ] {
        let world = cluster(a(status, reason, seconds), with_spare());
        assert_eq!(changes(&world), (0, deleted), "{reason} {seconds}");
    }
    let in_time = cluster(a("False", "Returned", 1), set(json!({})));
    assert_eq!(changes(&in_time), (0, 0));
}

#[test]
fn what_must_be_one_gets_no_spare() {
    let suspected = |objects: Vec<Value>| changes(&cluster(a("True", "NotReached", 30), objects)).0;
    let claim = json!({"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]});
    for spec in [
        claim.clone(),
        json!({"volumes": [{"name": "v", "ephemeral": {}}]}),
        json!({"volumes": [{"name": "v", "hostPath": {"path": "/srv/data"}}]}),
        json!({"resourceClaims": [{"name": "c", "resourceClaimName": "c"}]}),
        json!({"tolerations": [{"operator": "Exists"}]}),
        json!({"nodeName": "a"}),
    ] {
        assert_eq!(suspected(set(spec.clone())), 0, "{spec}");
    }
    let mut older_than_the_template = set(json!({}));
    older_than_the_template[1] = pod("p", "a", &claim);
    assert_eq!(suspected(older_than_the_template), 0);
    for (kind, strategy, spares) in [
        ("Deployment", json!({}), 1),
        ("Deployment", json!({"type": "Recreate"}), 0),
        ("Deployment", json!({"rollingUpdate": {"maxSurge": 0}}), 0),
        ("Rollout", json!({}), 0),
    ] {
        let mut objects = deployed(json!({"strategy": strategy}));
        objects[0]["metadata"]["ownerReferences"][0]["kind"] = kind.into();
        assert_eq!(suspected(objects), spares, "{kind} {strategy}");
    }
}

#[test]
fn recreate_may_ask_for_spares_but_gets_none_for_an_exited_container() {
    for (reason, spares) in [("ContainersNotReady", 1), ("ContainersCompleted", 0)] {
        let mut objects = deployed(json!({"strategy": {"type": "Recreate"}}));
        objects[1]["status"]["conditions"] =
            json!([{"type": "Ready", "status": "False", "reason": reason}]);
        objects.last_mut().unwrap()["metadata"]["annotations"]["pontoon/spares"] = "true".into();
        let world = cluster(a("True", "NotReached", 30), objects);
        assert_eq!(changes(&world).0, spares, "{reason}");
    }
}

#[test]
fn recreate_replaces_a_deleted_pod_only_when_it_has_stopped_or_its_node_is_lost() {
    for (strategy, phase, ready, created) in [
        ("Recreate", "Running", "True", 0),
        ("Recreate", "Running", "False", 0),
        ("Recreate", "Failed", "True", 1),
        ("Recreate", "Running", "Unknown", 1),
        ("RollingUpdate", "Running", "True", 1),
    ] {
        let mut objects = deployed(json!({"strategy": {"type": strategy}}));
        let node = node("a").set("/status/conditions/1/status", ready);
        objects[1]["metadata"]["deletionTimestamp"] = json!(ago(0));
        objects[1]["status"]["phase"] = phase.into();
        assert_eq!(
            changes(&cluster(node, objects)),
            (created, 0),
            "{strategy} {phase} {ready}"
        );
    }
}

#[test]
fn spares_that_land_on_the_suspected_node_do_not_multiply() {
    let mut objects = set(json!({}));
    objects.extend(["r", "s", "t", "u"].map(|name| pod(name, "a", &json!({}))));
    let world = cluster(a("True", "NotReached", 30), objects);
    assert_eq!(changes(&world), (0, 0));
}

#[test]
fn a_node_that_shuts_down_gets_spares_at_once_where_two_may_run() {
    let mut leaving = node("a");
    leaving["status"]["conditions"][1] =
        json!({"type": "Ready", "status": "False", "message": "node is shutting down"});
    let with = |objects: Vec<Value>| changes(&cluster(leaving.clone(), objects));
    assert_eq!(with(set(json!({}))), (1, 0));
    assert_eq!(with(with_spare()), (0, 0));
    let data = json!({"volumes": [{"name": "v", "hostPath": {"path": "/srv"}}]});
    assert_eq!(with(set(data)), (0, 0));
    assert_eq!(changes(&cluster(node("a"), with_spare())), (0, 1));
}

#[test]
fn a_rollout_does_not_count_on_the_pod_of_a_suspected_node() {
    let strategy = json!({"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}});
    let mut objects = deployed(json!({"replicas": 2, "strategy": strategy}));
    let deployment = objects.last_mut().unwrap();
    deployment["spec"]["template"]["spec"]["containers"][0]["image"] = "second".into();
    objects[0]["metadata"]["labels"] = json!({"app": "w"});
    // Of equal pods the first by name would go.
    (objects[1], objects[2]) = (pod("p", "b", &json!({})), pod("q", "a", &json!({})));
    let world = cluster(a("True", "NotReached", 1), objects);
    let world = world.settled(&DeploymentController, "deployments.apps/default/w");
    assert_eq!(world.names("pods"), ["p"]);
}
