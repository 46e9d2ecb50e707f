use crate::world::{World, ago, named, object, owner};
use pontoon_controllers::garbage_collector::GarbageCollector;
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};

fn map(name: &str, owners: &[Value]) -> Value {
    object("v1", "ConfigMap", name, json!({"ownerReferences": owners}))
}

/// One that waits for its dependents to go first.
fn leaving(mut object: Value) -> Value {
    object["metadata"]["deletionTimestamp"] = json!(ago(1));
    object["metadata"]["finalizers"] = json!(["foregroundDeletion"]);
    object
}

fn of(name: &str) -> Value {
    owner("ConfigMap", name, true)
}

fn writes(world: &World, name: &str) -> Vec<String> {
    world.writes(&GarbageCollector, &format!("configmaps/default/{name}"))
}

#[test]
fn what_another_owner_still_has_stays_when_one_is_deleted_in_the_foreground() {
    let world = World::of([
        leaving(map("a", &[])),
        map("b", &[]),
        map("alone", &[of("a")]),
        map("shared", &[of("a"), of("b")]),
    ]);
    assert_eq!(
        writes(&world, "a"),
        ["delete configmaps/alone", "update configmaps/shared"]
    );
}

#[test]
fn an_owner_that_leaves_too_keeps_nothing() {
    let world = World::of([
        leaving(map("a", &[])),
        leaving(map("b", &[])),
        map("shared", &[of("a"), of("b")]),
    ]);
    assert_eq!(writes(&world, "a"), ["delete configmaps/shared"]);
}

#[test]
fn those_who_wait_for_each_other_in_a_circle_go() {
    let world = World::of([
        leaving(map("a", &[of("c")])),
        leaving(map("b", &[of("a")])),
        leaving(map("c", &[of("b")])),
    ]);
    for name in ["a", "b", "c"] {
        assert_eq!(writes(&world, name), [format!("update configmaps/{name}")]);
    }
    let line = World::of([leaving(map("a", &[])), leaving(map("b", &[of("a")]))]);
    assert!(writes(&line, "a").is_empty(), "b goes first");
}

#[test]
fn an_object_of_the_cluster_is_not_judged_by_an_owner_in_some_namespace() {
    let node = named("Node", "n").set(
        "/metadata/ownerReferences",
        [owner("ConfigMap", "a", false)],
    );
    assert!(
        World::of([node])
            .writes(&GarbageCollector, "nodes//n")
            .is_empty()
    );
}

#[test]
fn an_owner_made_again_under_its_name_has_nothing_of_the_first() {
    let mut again = map("a", &[]);
    again["metadata"]["uid"] = json!("another");
    let world = World::of([again, map("old", &[owner("ConfigMap", "a", false)])]);
    assert_eq!(writes(&world, "old"), ["delete configmaps/old"]);
}
