use crate::world::{World, ago, ask, named, workload};
use pontoon_controllers::daemon_set::DaemonSetController;
use pontoon_controllers::stateful_set::StatefulSetController;
use serde_json::{Value, json};

const STATEFUL: &str = "statefulsets.apps/default/w";
const DAEMON: &str = "daemonsets.apps/default/w";
const CLAIMS: &str = "persistentvolumeclaims";

fn ready(pod: &mut Value) {
    pod["status"] =
        json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
}

fn claims(size: &str) -> Value {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "storageClassName": "c", "resources": {"requests": {"storage": size}}});
    json!({"volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": spec}]})
}

fn stateful(spec: Value) -> World {
    let class = pontoon_fixtures::object("storage.k8s.io/v1", "StorageClass", "c");
    World::of([class, workload("StatefulSet", spec)]).settled(&StatefulSetController, STATEFUL)
}

/// After the StatefulSet has got these members in its spec.
fn with_spec(world: &World, spec: Value) -> World {
    let world = world.changed("statefulsets.apps", ask(spec));
    world.settled(&StatefulSetController, STATEFUL)
}

fn daemon(nodes: usize, spec: Value) -> World {
    let nodes = (0..nodes).map(|at| named("Node", &format!("n{at}")));
    let world = World::of(nodes.chain([workload("DaemonSet", spec)]));
    world
        .settled(&DaemonSetController, DAEMON)
        .changed("pods", ready)
}

#[test]
fn a_pod_that_may_still_run_gets_no_successor() {
    let leaving = |pod: &mut Value| pod["metadata"]["deletionTimestamp"] = ago(3_600).into();
    for world in [
        stateful(json!({}))
            .changed("pods", leaving)
            .settled(&StatefulSetController, STATEFUL),
        daemon(1, json!({}))
            .changed("pods", leaving)
            .settled(&DaemonSetController, DAEMON),
    ] {
        let pods: Vec<bool> = world
            .view
            .list("pods", None)
            .map(|pod| pod.meta.deleting)
            .collect();
        assert_eq!(pods, [true]);
    }
}

#[test]
fn a_bound_claim_grows_with_its_template_if_its_class_allows() {
    let world = stateful(claims("1Gi"))
        .changed(CLAIMS, |claim| claim["status"]["phase"] = "Bound".into())
        .changed("statefulsets.apps", ask(claims("2Gi")));
    assert_eq!(
        world.plan(&StatefulSetController, STATEFUL).events[0].reason,
        "FailedResize"
    );
    let world = world.changed("storageclasses.storage.k8s.io", |class| {
        class["allowVolumeExpansion"] = true.into()
    });
    let claim = world
        .settled(&StatefulSetController, STATEFUL)
        .get("persistentvolumeclaims/default/data-w-0");
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "2Gi");
}

#[test]
fn a_change_to_retain_saves_the_claims_that_have_no_pod() {
    let policy = |when: &str| json!({"replicas": 0, "persistentVolumeClaimRetentionPolicy": {"whenDeleted": when}});
    let mut world = stateful(claims("1Gi"));
    for (when, owners) in [("Delete", 1), ("Retain", 0)] {
        world = with_spec(&world, policy(when));
        assert_eq!(world.view.count("pods", None), 0);
        let claim = world.view.list(CLAIMS, None).next().unwrap();
        assert_eq!(claim.meta.owners.len(), owners);
    }
}

#[test]
fn a_new_pod_does_not_get_a_claim_that_is_about_to_be_collected() {
    let mut world = stateful(claims("1Gi"));
    for replicas in [0, 1] {
        let spec = json!({"replicas": replicas, "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}});
        world = with_spec(&world, spec);
    }
    assert_eq!(world.view.count("pods", None), 0);
    assert_eq!(
        world.plan(&StatefulSetController, STATEFUL).events[0].reason,
        "FailedCreate"
    );
}

#[test]
fn a_stateful_set_updates_as_many_at_once_as_may_be_unavailable() {
    let world = stateful(
        json!({"replicas": 5, "podManagementPolicy": "Parallel", "updateStrategy": {"rollingUpdate": {"maxUnavailable": 2}}}),
    );
    let world = world
        .changed("pods", ready)
        .changed("statefulsets.apps", image("next"))
        .settled(&StatefulSetController, STATEFUL);
    assert_eq!(images(&world), ["first", "first", "first", "next", "next"]);
}

#[test]
fn with_a_surge_every_node_keeps_a_ready_pod() {
    let spec = json!({"updateStrategy": {"rollingUpdate": {"maxSurge": 2, "maxUnavailable": 0}}});
    let mut world = daemon(3, spec).changed("daemonsets.apps", image("next"));
    for pods in [5, 4, 3] {
        world = world.settled(&DaemonSetController, DAEMON);
        assert_eq!(world.view.count("pods", None), pods);
        assert_eq!(world.get(DAEMON)["status"]["numberAvailable"], 3);
        world = world.changed("pods", ready);
    }
    assert_eq!(world.get(DAEMON)["status"]["updatedNumberScheduled"], 3);
}

fn image(name: &'static str) -> impl Fn(&mut Value) {
    move |set| set["spec"]["template"]["spec"]["containers"][0]["image"] = name.into()
}

fn images(world: &World) -> Vec<Value> {
    let image =
        |name| world.get(&format!("pods/default/{name}"))["spec"]["containers"][0]["image"].take();
    world.names("pods").into_iter().map(image).collect()
}

/// Lets one pod run without being ready.
fn unready(name: &'static str) -> impl Fn(&mut Value) {
    move |pod| {
        if pod["metadata"]["name"] == name {
            pod["status"] = json!({"phase": "Running"});
        }
    }
}

fn with_image(world: &World, name: &'static str) -> World {
    let world = world.changed("statefulsets.apps", image(name));
    world.settled(&StatefulSetController, STATEFUL)
}

/// A set of three ready pods.
fn three(mut spec: Value) -> World {
    spec["replicas"] = 3.into();
    (0..3).fold(stateful(spec), |world, _| {
        let world = world.changed("pods", ready);
        world.settled(&StatefulSetController, STATEFUL)
    })
}

#[test]
fn a_pod_of_a_bad_template_is_replaced_when_the_template_is_mended() {
    let stuck = with_image(&three(json!({})), "bad").changed("pods", unready("w-2"));
    assert_eq!(images(&stuck), ["first", "first", "bad"]);
    for mended in ["first", "next"] {
        assert_eq!(
            images(&with_image(&stuck, mended)),
            ["first", "first", mended]
        );
    }
}

#[test]
fn a_first_template_that_never_worked_can_be_mended() {
    let stuck = stateful(json!({"replicas": 3})).changed("pods", unready("w-0"));
    assert_eq!(images(&with_image(&stuck, "next")), ["next"]);
}

#[test]
fn a_pod_that_is_only_unready_keeps_its_turn_and_one_that_crashes_does_not() {
    let limited = json!({"podManagementPolicy": "Parallel", "updateStrategy": {"rollingUpdate": {"maxUnavailable": 1}}});
    for spec in [json!({}), limited] {
        let world = with_image(&three(spec).changed("pods", unready("w-1")), "next");
        assert_eq!(images(&world), ["first"; 3]);
        let crashing = world.changed("pods", |pod| {
            if pod["metadata"]["name"] == "w-1" {
                let state = json!({"waiting": {"reason": "CrashLoopBackOff"}});
                pod["status"]["containerStatuses"] = json!([{"name": "c", "state": state}]);
            }
        });
        assert_eq!(
            images(&with_image(&crashing, "next")),
            ["first", "next", "first"]
        );
    }
}

#[test]
fn a_template_that_fails_too_reaches_no_second_pod() {
    let down = three(json!({})).changed("pods", |pod| pod["status"] = json!({"phase": "Pending"}));
    assert_eq!(images(&with_image(&down, "bad")), ["bad", "first", "first"]);
}

#[test]
fn a_stuck_pod_stays_below_the_partition_and_with_on_delete() {
    for strategy in [
        json!({"type": "OnDelete"}),
        json!({"rollingUpdate": {"partition": 1}}),
    ] {
        let stuck = stateful(json!({"updateStrategy": strategy}));
        assert_eq!(images(&with_image(&stuck, "next")), ["first"]);
    }
}

#[test]
fn a_set_becomes_the_controller_of_its_claim_again() {
    let policy = json!({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}});
    let claim = with_spec(&stateful(claims("1Gi")), policy)
        .changed(CLAIMS, |claim| {
            claim["metadata"]["ownerReferences"][0]["controller"] = false.into()
        })
        .settled(&StatefulSetController, STATEFUL)
        .get("persistentvolumeclaims/default/data-w-0");
    assert_eq!(claim["metadata"]["ownerReferences"][0]["controller"], true);
}
