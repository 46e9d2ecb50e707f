use crate::world::{World, ago, looks_again, object, owner, with_spec, written};
use pontoon_controllers::deployment::DeploymentController;
use pontoon_controllers::replica_set::ReplicaSetController;
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};

const SET: &str = "replicasets.apps/default/web-1";

fn set(replicas: u32, template: Value) -> Value {
    let mut set = object("apps/v1", "ReplicaSet", "web-1", json!({"generation": 1}));
    set["spec"] = json!({
        "replicas": replicas, "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": template},
    });
    set
}

fn pod(name: &str, metadata: Value, phase: &str) -> Value {
    let mut pod = object("v1", "Pod", name, metadata);
    pod["metadata"]["labels"] = json!({"app": "web"});
    pod["spec"] = json!({"containers": []});
    pod["status"] = json!({"phase": phase});
    pod
}

fn plain() -> Value {
    json!({"containers": [{"name": "c", "image": "i"}]})
}

#[test]
fn a_pod_is_adopted_only_while_its_owner_is_as_it_was_and_not_once_it_has_ended() {
    let strays = [
        pod("stray", json!({}), "Running"),
        pod("done", json!({}), "Succeeded"),
    ];
    let world = World::of([set(2, plain())].into_iter().chain(strays));
    assert_eq!(
        world.writes(&ReplicaSetController, SET),
        ["update pods/stray", "if unchanged replicasets.apps/web-1"]
    );
}

#[test]
fn a_set_whose_pods_are_not_admitted_says_so_and_tries_again() {
    let template = json!({"containers": [], "runtimeClassName": "missing"});
    let plan = World::of([set(2, template.clone())]).plan(&ReplicaSetController, SET);
    let told = written(&plan, 0);
    let failure = &told["status"]["conditions"][0];
    assert_eq!(failure["type"], "ReplicaFailure");
    assert_eq!(
        failure["message"],
        "pods \"web-1-\" is forbidden: pod rejected: RuntimeClass \"missing\" not found"
    );
    assert_eq!(plan.events[0].reason, "FailedCreate");
    assert_eq!(looks_again(&plan), Some(10));
    let again = World::of([told.clone()]).plan(&ReplicaSetController, SET);
    assert!(again.writes.is_empty() && again.events.is_empty());
    let class = json!({"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "missing"}, "handler": "h"});
    let made = World::of([told.clone(), class]);
    assert_eq!(
        made.writes(&ReplicaSetController, SET),
        ["create Pod web-1-", "if unchanged replicasets.apps/web-1"]
    );
}

#[test]
fn a_set_whose_service_account_is_missing_says_so_until_it_exists() {
    let template = json!({"containers": [], "serviceAccountName": "ghost"});
    let plan = World::of([set(2, template)]).plan(&ReplicaSetController, SET);
    let told = written(&plan, 0);
    assert_eq!(
        told["status"]["conditions"][0]["message"],
        "pods \"web-1-\" is forbidden: error looking up service account default/ghost: \
         serviceaccount \"ghost\" not found"
    );
    let account = object("v1", "ServiceAccount", "ghost", json!({}));
    let made = World::of([told.clone(), account]);
    assert_eq!(
        made.writes(&ReplicaSetController, SET)[0],
        "create Pod web-1-"
    );
}

#[test]
fn pods_on_their_way_out_are_counted_apart() {
    let owners = json!([owner("ReplicaSet", "web-1", true)]);
    let leaving = json!({"ownerReferences": owners, "deletionTimestamp": ago(1)});
    let pods = [
        pod("a", json!({"ownerReferences": owners}), "Running"),
        pod("b", leaving, "Running"),
    ];
    let world = World::of([set(1, plain())].into_iter().chain(pods));
    let plan = world.plan(&ReplicaSetController, SET);
    let status = &written(&plan, 0)["status"];
    assert_eq!(
        (&status["replicas"], &status["terminatingReplicas"]),
        (&json!(1), &json!(1))
    );
}

#[test]
fn old_pods_go_first_from_where_new_ones_are() {
    let owners = |set: &str| json!({"ownerReferences": [owner("ReplicaSet", set, true)]});
    let on = |pod: Value, node: &str| pod.set("/spec/nodeName", node);
    let mut sets = [set(1, plain()), set(1, plain())];
    sets[1]["metadata"]["name"] = json!("web-2");
    for set in &mut sets {
        set["metadata"]["ownerReferences"] = json!([owner("Deployment", "web", true)]);
    }
    let pods = [
        on(pod("a", owners("web-1"), "Running"), "n1"),
        on(pod("b", owners("web-1"), "Running"), "n2"),
        on(pod("c", owners("web-2"), "Running"), "n2"),
    ];
    let world = World::of(sets.into_iter().chain(pods));
    assert_eq!(world.writes(&ReplicaSetController, SET)[0], "delete pods/b");
}

#[test]
fn every_step_of_a_rollout_is_void_once_something_else_is_asked_for() {
    let mut deployment = object("apps/v1", "Deployment", "web", json!({"generation": 1}));
    deployment["spec"] = set(2, plain())["spec"].clone();
    let writes =
        World::of([deployment]).writes(&DeploymentController, "deployments.apps/default/web");
    assert_eq!(writes.len(), 2);
    assert!(writes[0].starts_with("create ReplicaSet web-"));
    assert_eq!(writes[1], "if unchanged deployments.apps/web");
}

/// A Deployment of three replicas that none may be missing of, gone back to `web-1`, which is asked
/// for three again, while `web-2` has one pod still.
fn gone_back(ready_of_the_first: usize) -> World {
    let mut deployment = with_spec(
        "apps/v1",
        "Deployment",
        "web",
        set(3, plain())["spec"].take(),
    );
    deployment["spec"]["strategy"] =
        json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}});
    let mut objects = vec![deployment];
    let other = json!({"containers": [{"name": "c", "image": "other"}]});
    for (name, revision, asked, template, ready) in [
        ("web-1", "3", 3, plain(), ready_of_the_first),
        ("web-2", "2", 1, other, 1),
    ] {
        let mut set = set(asked, template);
        set["metadata"]["name"] = json!(name);
        set["metadata"]["ownerReferences"] = json!([owner("Deployment", "web", true)]);
        set["metadata"]["labels"] = json!({"app": "web"});
        set["metadata"]["annotations"] = json!({
            "deployment.kubernetes.io/revision": revision, "deployment.kubernetes.io/desired-replicas": "3", "deployment.kubernetes.io/max-replicas": "4",
        });
        set["status"] =
            json!({"replicas": asked, "readyReplicas": asked, "availableReplicas": asked});
        objects.push(set);
        for number in 0..ready {
            let owners = json!({"ownerReferences": [owner("ReplicaSet", name, true)]});
            let mut pod = pod(&format!("{name}-{number}"), owners, "Running");
            pod["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
            objects.push(pod);
        }
    }
    World::of(objects)
}

#[test]
fn a_set_that_is_gone_back_to_counts_with_the_pods_it_has_and_not_with_those_its_status_tells_of() {
    let shrinks = |world: World| {
        let writes = world.writes(&DeploymentController, "deployments.apps/default/web");
        writes.contains(&"update replicasets.apps/web-2".to_owned())
    };
    assert!(!shrinks(gone_back(2)), "two serve, and one of the other");
    assert!(shrinks(gone_back(3)));
}

#[test]
fn recreate_does_not_grow_an_old_set_that_has_a_host_name() {
    let mut named = plain();
    named["hostname"] = json!("web");
    let mut old = set(1, named.clone());
    old["metadata"]["ownerReferences"] = json!([owner("Deployment", "web", true)]);
    old["metadata"]["labels"] = json!({"app": "web"});
    old["metadata"]["annotations"] = json!({"deployment.kubernetes.io/desired-replicas": "1"});
    for (template, size) in [(plain(), 0), (named, 2)] {
        let mut deployment = with_spec(
            "apps/v1",
            "Deployment",
            "web",
            set(2, template)["spec"].take(),
        );
        deployment["spec"]["strategy"] = json!({"type": "Recreate"});
        let world = World::of([deployment, old.clone()]);
        let plan = world.plan(&DeploymentController, "deployments.apps/default/web");
        assert_eq!(written(&plan, 0)["spec"]["replicas"], size);
    }
}

#[test]
fn a_refusal_that_differs_only_in_the_name_of_the_pod_is_not_written_again() {
    let refused =
        |set: &Value, message| World::of([set.clone()]).refused(&ReplicaSetController, message);
    let first = refused(&set(2, plain()), "no label on default/web-1-bcdfg");
    let writes = |message| refused(written(&first, 0), message).writes.len();
    assert_eq!(writes("no label on default/web-1-hjklm"), 0);
    assert_ne!(writes("no limit on default/web-1-hjklm"), 0);
}

#[test]
fn a_numbered_replica_has_its_own_claim_and_the_highest_goes_first() {
    let world = |replicas: u32| {
        let mut spec = plain();
        spec["volumes"] = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]);
        let mut set = set(replicas, spec);
        set["spec"]["template"]["metadata"]["annotations"] =
            json!({"pontoon/replica-volumes": "v"});
        let pods = [("1", "Pending"), ("3", "Running")].map(|(number, phase)| {
            let owned = json!({"ownerReferences": [owner("ReplicaSet", "web-1", true)]});
            let mut pod = pod(&format!("p{number}"), owned, phase);
            pod["metadata"]["labels"]["pontoon/replica"] = json!(number);
            pod
        });
        let claim = object("v1", "PersistentVolumeClaim", "data", json!({}));
        World::of([set, claim].into_iter().chain(pods))
    };
    let plan = world(3).plan(&ReplicaSetController, SET);
    assert_eq!(written(&plan, 0)["metadata"]["name"], "data-2");
    let volume = &written(&plan, 1)["spec"]["volumes"][0];
    assert_eq!(volume["persistentVolumeClaim"]["claimName"], "data-2");
    assert!(world(1).writes(&ReplicaSetController, SET)[0].contains("pods/p3"));
}

#[test]
fn the_replacement_of_an_exited_or_held_pod_is_held() {
    const RECORD: &str = "pontoon/exited-replicas";
    let plan = |objects: Vec<Value>| World::of(objects).plan(&ReplicaSetController, SET);
    let annotation = |it: &Value, name: &str| it["metadata"]["annotations"][name].clone();
    for (reason, hold, expected) in [
        ("ContainersCompleted", None, "completed"),
        ("ContainersFailed", None, "failed"),
        ("NodeNotReady", Some("5"), "true"),
    ] {
        let restart = json!({"pontoon/restart": "no"});
        let mut set = set(1, plain());
        set["spec"]["template"]["metadata"]["annotations"] = restart.clone();
        let owners = [owner("ReplicaSet", "web-1", true)];
        let running = pod(
            "p",
            json!({"ownerReferences": owners, "annotations": restart}),
            "Running",
        );
        let mut exited = running.clone();
        exited["status"]["conditions"] =
            json!([{"type": "Ready", "status": "False", "reason": reason}]);
        if let Some(hold) = hold {
            exited["metadata"]["annotations"]["pontoon/hold"] = json!(hold);
        }
        let mut set = written(&plan(vec![set, exited]), 0).clone();
        assert_eq!(annotation(&set, RECORD), format!("p={expected}"));

        let replaced = plan(vec![set.clone()]);
        assert_eq!(annotation(written(&replaced, 0), "pontoon/hold"), expected);
        assert!(annotation(written(&replaced, 1), RECORD).is_null());
        let started = plan(vec![set.clone(), running]);
        assert!(annotation(written(&started, 0), RECORD).is_null());
        set["spec"]["replicas"] = json!(0);
        assert!(annotation(written(&plan(vec![set]), 0), RECORD).is_null());
    }
}
