//! The room that the scheduler keeps for pods whose volumes are on their way.

use crate::world::{World, object};
use pontoon_controllers::scheduling::Scheduling;
use pontoon_fixtures::{Edit as _, pvc_volume};
use pontoon_objects::internal::operation::Operation;
use pontoon_state::Transaction;
use pontoon_state::records::Record as _;
use serde_json::{Value, json};

fn pod(name: &str) -> Value {
    let containers = json!([{"name": "c", "resources": {"requests": {"cpu": "2"}}}]);
    object("v1", "Pod", name, json!({})).set("/spec/containers", containers)
}

/// The pods that one round binds to the only node, which has room for one.
fn bound(is_reserved: bool, pods: Vec<Value>) -> Vec<String> {
    let operation = Operation {
        node: Some("a".into()),
        pods: Vec::from_iter(is_reserved.then(|| serde_json::from_value(pod("data#0")).unwrap())),
        ..Operation::default()
    };
    let path = "default/data";
    let records = Transaction::default().put(Operation::key(path), operation.encoded(path));
    let node = json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"},
        "status": {"allocatable": {"cpu": "3", "pods": "9"}, "conditions": [{"type": "Ready", "status": "True"}]},
    });
    let claim = object("v1", "PersistentVolumeClaim", "data", json!({}));
    let claim = claim
        .set("/spec/volumeName", "v")
        .set("/status/phase", "Bound");
    let volume = json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"},
        "spec": {"claimRef": {"namespace": "default", "name": "data", "uid": "data"}},
    });
    let world = World::with_records(records, [node, claim, volume].into_iter().chain(pods));
    let mut scheduling = Scheduling::new(&world.view, 0);
    scheduling.read_claims(&world.view);
    let placed = scheduling.round().into_iter().filter(|it| it.node.is_ok());
    placed.map(|it| it.key.name.to_string()).collect()
}

#[test]
fn only_a_pod_of_the_pvc_gets_the_room_that_an_operation_keeps() {
    assert_eq!(bound(false, vec![pod("another")]), ["another"]);
    assert_eq!(bound(true, vec![pod("another")]), [""; 0]);
    let database = pod("db").set("/spec/volumes", [pvc_volume("data")]);
    assert_eq!(bound(true, vec![pod("another"), database]), ["db"]);
}
