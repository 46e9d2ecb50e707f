use crate::world::{World, ago, looks_again, object, written};
use pontoon_controllers::namespaces::NamespaceController;
use pontoon_controllers::root_ca::RootCaPublisher;
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};

const KEY: &str = "namespaces//going";

fn going(since: i64) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "going", "deletionTimestamp": ago(since)},
        "spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Terminating"},
    })
}

fn inside(kind: &str, name: &str, metadata: Value) -> Value {
    object("v1", kind, name, metadata).set("/metadata/namespace", "going")
}

#[test]
fn an_empty_namespace_waits_for_the_finalizers_of_others_in_its_spec() {
    let mut held = going(0);
    held["spec"]["finalizers"] = json!(["example.com/hold", "kubernetes"]);
    let writes = World::of([held.clone()]).writes(&NamespaceController, KEY);
    assert_eq!(writes, ["update namespaces/going"]);
    held["spec"]["finalizers"] = json!(["example.com/hold"]);
    let writes = World::of([held]).writes(&NamespaceController, KEY);
    assert_eq!(writes, [""; 0]);
}

#[test]
fn pods_go_before_what_they_use() {
    let (pod, map) = (
        inside("Pod", "p", json!({})),
        inside("ConfigMap", "c", json!({})),
    );
    let world = World::of([going(0), pod, map.clone()]);
    assert_eq!(world.writes(&NamespaceController, KEY), ["delete pods/p"]);
    let world = World::of([going(0), map]);
    assert_eq!(
        world.writes(&NamespaceController, KEY),
        ["delete configmaps/c"]
    );
    assert_eq!(
        World::of([going(0)]).writes(&NamespaceController, KEY),
        ["remove namespaces/going"]
    );
}

#[test]
fn a_deletion_that_takes_long_says_what_it_waits_for() {
    let held = json!({"deletionTimestamp": ago(9), "finalizers": ["example.com/held"]});
    let content = [
        inside("ConfigMap", "c", held.clone()),
        inside("Secret", "s", held),
    ];
    let world = World::of([going(2)].into_iter().chain(content.clone()));
    let plan = world.plan(&NamespaceController, KEY);
    assert!(plan.writes.is_empty());
    assert_eq!(looks_again(&plan), Some(3));
    let world = World::of([going(9)].into_iter().chain(content.clone()));
    let plan = world.plan(&NamespaceController, KEY);
    let mut told = written(&plan, 0).clone();
    let conditions = told["status"]["conditions"].as_array().unwrap();
    let messages: Vec<&str> = conditions
        .iter()
        .filter(|condition| condition["status"] == "True")
        .map(|condition| condition["message"].as_str().unwrap())
        .collect();
    assert_eq!(
        messages,
        [
            "Some resources are remaining: configmaps. has 1 resource instances, secrets. has 1 resource instances",
            "Some content in the namespace has finalizers remaining: example.com/held in 2 resource instances",
        ]
    );
    let types: Vec<&str> = conditions
        .iter()
        .map(|condition| condition["type"].as_str().unwrap())
        .collect();
    assert_eq!(
        types,
        [
            "NamespaceDeletionDiscoveryFailure",
            "NamespaceDeletionGroupVersionParsingFailure",
            "NamespaceDeletionContentFailure",
            "NamespaceContentRemaining",
            "NamespaceFinalizersRemaining",
        ]
    );
    for condition in told["status"]["conditions"].as_array_mut().unwrap() {
        condition["lastTransitionTime"] = json!(ago(9));
    }
    let world = World::of([told].into_iter().chain(content));
    assert!(world.plan(&NamespaceController, KEY).writes.is_empty());
}

#[test]
fn every_namespace_gets_the_root_certificate_and_gets_it_back() {
    let publisher = RootCaPublisher::new("PEM".into());
    let key = "namespaces//default";
    let made = World::of([]).plan(&publisher, key);
    let map = written(&made, 0).clone();
    assert_eq!(map["metadata"]["name"], "kube-root-ca.crt");
    assert_eq!(map["data"], json!({"ca.crt": "PEM"}));
    assert!(World::of([map.clone()]).writes(&publisher, key).is_empty());
    let mut changed = map.clone();
    changed["data"]["ca.crt"] = json!("other");
    changed["metadata"]["annotations"] = json!(null);
    let put_back = World::of([changed]).plan(&publisher, key);
    assert_eq!(written(&put_back, 0)["data"], map["data"]);
    assert_eq!(
        written(&put_back, 0)["metadata"]["annotations"],
        map["metadata"]["annotations"]
    );
}
