use crate::world::{World, ago, looks_again, object};
use pontoon_controllers::event_expiry::EventExpiry;
use serde_json::{Value, json};

fn event(name: &str, made: i64, last: Option<i64>) -> Value {
    let mut event = object("v1", "Event", name, json!({"creationTimestamp": ago(made)}));
    event["lastTimestamp"] = last.map(ago).into();
    event
}

#[test]
fn an_event_goes_an_hour_after_it_last_happened() {
    let world = World::of([
        event("old", 4_000, Some(3_600)),
        event("series", 9_000, Some(1_000)),
        event("new", 10, None),
    ]);
    let key = "namespaces//default";
    assert_eq!(world.writes(&EventExpiry, key), ["delete events/old"]);
    assert_eq!(looks_again(&world.plan(&EventExpiry, key)), Some(2_600));
}

#[test]
fn events_that_are_due_soon_go_together() {
    let world = World::of((0..10).map(|at| event(&format!("e{at}"), 3_599 - at, None)));
    let plan = world.plan(&EventExpiry, "namespaces//default");
    assert!(plan.writes.is_empty());
    assert_eq!(looks_again(&plan), Some(60));
}
