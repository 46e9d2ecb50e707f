//! `Apply` as a program uses it: a transaction with conditions.

use crate::suite::grpc::{Grpc, channel, manifest, value, with_header};
use crate::suite::rest::{MAPS, Rest};
use crate::suite::{admin, server};
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use tonic::Code;
use wire::applied::Action;
use wire::objects_client::ObjectsClient;
use wire::sets_client::SetsClient;

fn map(name: &str, data: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "default"}, "data": {"k": data}})
}

/// The lock, with these members of its stored metadata.
fn naming(stored: &Value, members: &[&str]) -> Value {
    let mut lock = map("lock", "held");
    for member in members {
        lock["metadata"][member] = stored["metadata"][member].clone();
    }
    lock
}

#[tokio::test]
async fn a_condition_fails_when_its_object_is_deleted_and_when_it_is_created_again() {
    let server = server().await;
    let (grpc, rest) = (
        Grpc::new(server.clone(), admin()),
        Rest::new(server, admin()),
    );
    let lock = rest.post(MAPS, &map("lock", "held")).await.json();
    rest.delete(&format!("{MAPS}/lock")).await;
    for _ in ["deleted", "created again"] {
        for guard in [
            naming(&lock, &["uid"]),
            naming(&lock, &["resourceVersion"]),
            lock.clone(),
        ] {
            let refused = grpc.apply(&[guard, map("guarded", "1")]).await.unwrap_err();
            assert_eq!(refused.code(), Code::Aborted, "{refused}");
            assert_eq!(rest.get(&format!("{MAPS}/guarded")).await.code, 404);
        }
        rest.post(MAPS, &map("lock", "held")).await;
    }
}

#[tokio::test]
async fn a_set_and_the_command_create_an_exported_object_again_and_hold_other_conditions() {
    let server = server().await;
    let rest = Rest::new(server.clone(), admin());
    let exported = rest.post(MAPS, &map("lock", "held")).await.json();
    rest.delete(&format!("{MAPS}/lock")).await;
    let mut sets = SetsClient::new(channel(server.clone(), Some(admin())));
    let set = |object: Value| wire::ApplySetRequest {
        objects: manifest("", &[object]).objects,
        namespace: "default".into(),
        name: "locks".into(),
        ..Default::default()
    };
    let refused = sets.apply(set(naming(&exported, &["uid"]))).await;
    assert_eq!(refused.unwrap_err().code(), Code::Aborted);
    sets.apply(set(exported.clone())).await.unwrap();
    assert_eq!(rest.delete(&format!("{MAPS}/lock")).await.code, 200);

    let mut objects = ObjectsClient::new(channel(server, Some(admin())));
    let file = |object: Value| with_header("user-agent", "pontoon/0.3.0", manifest("", &[object]));
    let refused = objects.apply(file(naming(&exported, &["uid"]))).await;
    assert_eq!(refused.unwrap_err().code(), Code::Aborted);
    objects.apply(file(exported)).await.unwrap();
    assert_eq!(rest.get(&format!("{MAPS}/lock")).await.code, 200);
}

#[tokio::test]
async fn an_object_that_only_states_a_condition_is_not_written() {
    let server = server().await;
    let (grpc, rest) = (
        Grpc::new(server.clone(), admin()),
        Rest::new(server, admin()),
    );
    let created = rest.post(MAPS, &map("created", "held")).await.json();
    let applied = grpc.apply(&[map("lock", "held")]).await.unwrap();
    let applied = value(applied.results[0].object.as_ref().unwrap());
    let short = naming(&applied, &["resourceVersion"]);
    for (turn, guard) in [created, applied, short.clone()].into_iter().enumerate() {
        let all = [guard.clone(), map("guarded", &turn.to_string())];
        let results = grpc.apply(&all).await.unwrap().results;
        assert_eq!(results[0].action(), Action::Unchanged, "{guard}");
        assert_ne!(results[1].action(), Action::Unchanged);
    }
    let mut released = short;
    released["data"]["k"] = "free".into();
    let changed = grpc.apply(&[released]).await.unwrap();
    assert_eq!(changed.results[0].action(), Action::Configured);
    let again = grpc.apply(&[map("lock", "free")]).await.unwrap();
    assert_eq!(again.results[0].action(), Action::Unchanged);
}

#[tokio::test]
async fn a_client_with_default_limits_hears_that_its_large_apply_is_done() {
    let mut client = ObjectsClient::new(channel(server().await, Some(admin())));
    // Objects of the first size have themselves in an annotation too.
    for (bytes, has_json) in [(200_000, true), (400_000, false)] {
        let text = "v".repeat(bytes);
        let maps = Vec::from_iter((0..12).map(|number| map(&format!("m{number}"), &text)));
        let done = client
            .apply(manifest("", &maps))
            .await
            .unwrap()
            .into_inner();
        let last = done.results[11].object.as_ref().unwrap();
        assert_eq!((&*last.name, last.revision), ("m11", done.revision));
        if has_json {
            assert_eq!(value(last)["data"]["k"], text);
        } else {
            assert!(
                done.results[0]
                    .warnings
                    .concat()
                    .contains("the apply is done")
            );
        }
    }
}
