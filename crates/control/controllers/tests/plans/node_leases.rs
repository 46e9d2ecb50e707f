//! Which Leases of nodes are written, and for how long.

use crate::world::{World, ago, looks_again, named, told, written};
use pontoon_controllers::{Plan, catalog};
use serde_json::{Value, json};

fn world(nodes: usize, leases: impl IntoIterator<Item = Value>) -> World {
    let nodes = (0..nodes).map(|at| named("Node", &format!("n{at}")));
    let namespace = named("Namespace", "kube-node-lease");
    World::of(nodes.chain([namespace]).chain(leases))
}

fn lease(node: usize, age: i64, seconds: i64) -> Value {
    json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"namespace": "kube-node-lease", "name": format!("n{node}")},
        "spec": {"renewTime": ago(age).replace('Z', ".000000Z"), "leaseDurationSeconds": seconds},
    })
}

fn plan(world: &World) -> Plan {
    let mut all = catalog::of_cluster(String::new()).into_iter();
    let controller = all.find(|it| it.name() == "node-lease-controller");
    world.plan(&*controller.unwrap(), "namespaces//kube-node-lease")
}

#[test]
fn a_lease_is_renewed_to_the_last_sign_of_life_in_a_session() {
    let leases = [lease(1, 11, 40), lease(2, 3, 40), lease(3, 60, 40)];
    let world = world(5, leases).silent("n1", 2).silent("n3", 60);
    let plan = plan(&world.never_heard("n4"));
    assert_eq!(
        Vec::from_iter(plan.writes.iter().map(told)),
        ["update leases.coordination.k8s.io/n1", "create Lease n0"]
    );
    let spec = json!({"holderIdentity": "n1", "leaseDurationSeconds": 40, "renewTime": "2026-01-01T11:59:58.000000Z"});
    assert_eq!(written(&plan, 0)["spec"], spec);
    assert_eq!(
        written(&plan, 1)["metadata"]["ownerReferences"][0]["uid"],
        "n0"
    );
    assert_eq!(looks_again(&plan), Some(10));
}

#[test]
fn a_large_cluster_renews_no_more_leases_than_a_small_one() {
    let spread = (0..1_000).map(|at| lease(at, i64::try_from(at / 5).unwrap() + 5, 800));
    let plan = plan(&world(1_000, spread));
    assert_eq!(plan.writes.len(), 50);
    assert_eq!(written(&plan, 0)["spec"]["leaseDurationSeconds"], 800);
}
