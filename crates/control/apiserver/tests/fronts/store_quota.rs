//! A full store refuses growth with an error that no client repeats, and can be emptied.

use crate::suite::front::{Collection, Front as _};
use crate::suite::rest::{MAPS, Rest};
use crate::suite::{admin, grpc::Grpc, server_on};
use pontoon_objects::respond::grpc::grpc_code;
use pontoon_state::internal::quota::{Capacity, Source};
use pontoon_state::{Replica as _, Solo};
use serde_json::{Value, json};

fn map(name: &str) -> Value {
    json!({"metadata": {"name": name}, "data": {"v": "x".repeat(100_000)}})
}

#[tokio::test]
async fn a_full_store_says_why_it_refuses_and_takes_deletions() {
    let solo = Solo::new();
    let server = server_on(solo.clone()).await;
    let (rest, grpc) = (
        Rest::new(server.clone(), admin()),
        Grpc::new(server, admin()),
    );
    let capacity = Capacity {
        bytes: 2 << 20,
        source: Source::Memory,
    };
    solo.quota().unwrap().enforce(1, capacity);
    let mut count = 0;
    let refusal = loop {
        let answer = rest.post(MAPS, &map(&format!("m{count}"))).await;
        if answer.code != 201 {
            break answer;
        }
        count += 1;
        assert!(count < 21, "nothing is refused");
    };
    assert_eq!(refusal.code, 507);
    assert!(refusal.headers("retry-after").is_empty());
    let maps = Collection::new("configmaps", "default");
    let refused = grpc
        .create(&maps, "", &map("more"), false)
        .await
        .unwrap_err();
    for status in [refusal.json(), refused.status] {
        assert_eq!(status["reason"], "InsufficientStorage");
        let message = status["message"].as_str().unwrap();
        assert!(message.contains("resources are configmaps"), "{message}");
    }
    let error = pontoon_objects::VerbError::with_code(507, "", String::new());
    assert_eq!(grpc_code(&error), tonic::Code::ResourceExhausted);

    let first = format!("{MAPS}/m0");
    let held = json!({"metadata": {"finalizers": ["example.com/held"]}});
    assert_eq!(rest.merge(&first, &held).await.code, 200);
    let deleted = rest.delete(MAPS).await.json();
    assert_eq!(deleted["kind"], "ConfigMapList");
    assert!(deleted["items"].as_array().unwrap().len() >= count);
    let released = json!({"metadata": {"finalizers": null}});
    assert_eq!(rest.merge(&first, &released).await.code, 200);
    assert_eq!(rest.get(&first).await.code, 404);
    assert_eq!(rest.post(MAPS, &map("more")).await.code, 201);
}
