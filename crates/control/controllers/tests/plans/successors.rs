use crate::world::{World, ago, ask, looks_again, object, owner, workload, written};
use pontoon_controllers::disruption_budgets::DisruptionController;
use pontoon_controllers::replica_set::ReplicaSetController;
use pontoon_controllers::successors::SuccessorController;
use serde_json::{Value, json};

const NEW: &str = "pods/default/new";
const SUCCESSION: [&str; 3] = [
    "update pods/new",
    "evict pods/old",
    "if unchanged replicasets.apps/w",
];

/// A set of one pod, its ready successor, and a budget with this spec if there is one.
fn moving(budget: Option<Value>) -> World {
    let pod = |name, labels, owner| {
        let metadata =
            json!({"labels": labels, "ownerReferences": [owner], "creationTimestamp": ago(10)});
        let mut pod = object("v1", "Pod", name, metadata);
        let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": ago(5)});
        pod["status"] = json!({"phase": "Running", "conditions": [ready]});
        pod
    };
    let mut old = owner("Pod", "old", false);
    old["controller"] = true.into();
    let budget = budget.map(|spec| {
        let mut budget = object("policy/v1", "PodDisruptionBudget", "b", json!({}));
        budget["spec"] = spec;
        budget["spec"]["selector"] = json!({"matchLabels": {"app": "w"}});
        budget
    });
    let objects = [
        workload("ReplicaSet", json!({"replicas": 1})),
        pod("old", json!({"app": "w"}), owner("ReplicaSet", "w", true)),
        pod("new", json!({"app": "w", "pontoon/successor": "true"}), old),
    ];
    World::of(objects.into_iter().chain(budget))
}

fn changed(name: &str, part: &str, field: &str, value: &Value) -> World {
    moving(None).changed("pods", |pod| {
        if pod["metadata"]["name"] == name {
            pod[part][field] = value.clone();
        }
    })
}

#[test]
fn an_available_successor_joins_the_set_as_the_old_pod_goes() {
    let world = moving(None);
    assert_eq!(world.writes(&SuccessorController, NEW), SUCCESSION);
    let plan = world.plan(&SuccessorController, NEW);
    let metadata = &written(&plan, 0)["metadata"];
    assert_eq!(metadata["labels"], json!({"app": "w"}));
    assert_eq!(
        metadata["ownerReferences"],
        json!([owner("ReplicaSet", "w", true)])
    );
}

#[test]
fn neither_the_set_nor_a_budget_counts_a_successor() {
    let (set, budget) = (
        "replicasets.apps/default/w",
        "poddisruptionbudgets.policy/default/b",
    );
    let world = moving(Some(json!({"maxUnavailable": 1})))
        .settled(&ReplicaSetController, set)
        .settled(&DisruptionController, budget);
    assert_eq!(world.names("pods"), ["new", "old"]);
    assert_eq!(world.get(set)["status"]["replicas"], 1);
    assert_eq!(world.get(budget)["status"]["currentHealthy"], 1);
}

#[test]
fn the_old_pod_stays_until_the_new_one_is_available() {
    let unready = changed("new", "status", "conditions", &json!([]));
    let young = moving(None).changed("replicasets.apps", ask(json!({"minReadySeconds": 30})));
    for (world, seconds) in [(unready, 590), (young, 25)] {
        let plan = world.plan(&SuccessorController, NEW);
        assert_eq!((plan.writes.len(), looks_again(&plan)), (0, Some(seconds)));
    }
}

#[test]
fn a_budget_that_forbids_every_disruption_or_is_not_met_holds_the_move() {
    for (spec, moves) in [
        (json!({"maxUnavailable": 1}), true),
        (json!({"minAvailable": 1}), true),
        (json!({"minAvailable": 2}), false),
        (json!({"minAvailable": "100%"}), false),
        (json!({"maxUnavailable": 0}), false),
    ] {
        let writes = moving(Some(spec.clone())).writes(&SuccessorController, NEW);
        assert_eq!(writes, SUCCESSION[..if moves { 3 } else { 0 }], "{spec}");
    }
}

#[test]
fn a_successor_that_cannot_take_the_place_is_deleted() {
    let late = changed("new", "status", "conditions", &json!([])).changed("pods", |pod| {
        pod["metadata"]["creationTimestamp"] = ago(600).into()
    });
    for world in [
        late,
        changed("new", "status", "phase", &json!("Failed")),
        changed(
            "new",
            "metadata",
            "labels",
            &json!({"pontoon/successor": "true"}),
        ),
        changed("old", "status", "phase", &json!("Failed")),
        changed("old", "metadata", "deletionTimestamp", &json!(ago(0))),
        changed("old", "metadata", "ownerReferences", &json!([])),
        changed("old", "metadata", "uid", &json!("another")),
    ] {
        assert_eq!(world.writes(&SuccessorController, NEW), ["delete pods/new"]);
    }
}
