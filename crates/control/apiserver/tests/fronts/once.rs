//! Writes with an id: done once, answered as they were, and nobody else's.

use crate::suite::grpc::{channel, manifest, with_header};
use crate::suite::rest::{Answer, JSON, MAPS, MERGE, Rest};
use crate::suite::stage::{Stage, deployment};
use crate::suite::{admin, server, server_on};
use http::Method;
use pontoon_apiserver::authenticate::administrator;
use pontoon_fixtures::{Store as _, raise_level};
use pontoon_state::Solo;
use pontoon_state::level::LEVEL;
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use wire::objects_client::ObjectsClient;

const ID: &str = "0123456789abcdef0123456789abcdef";

async fn send(
    rest: &Rest,
    method: Method,
    path: &str,
    media: &str,
    id: &str,
    body: Value,
) -> Answer {
    let headers = [("content-type", media), ("pontoon-request-id", id)];
    rest.send(method, path, &headers, body.to_string()).await
}

async fn json(rest: &Rest, method: Method, path: &str, id: &str, body: Value) -> Answer {
    send(rest, method, path, JSON, id, body).await
}

fn map(name: &str) -> Value {
    json!({"metadata": {"name": name}, "data": {"n": "0"}})
}

fn id(n: u8) -> String {
    format!("{n:032x}")
}

#[tokio::test]
async fn a_repeated_creation_answers_with_what_was_made_also_when_it_is_gone() {
    let rest = Rest::new(server().await, admin());
    let first = json(&rest, Method::POST, MAPS, ID, map("x")).await;
    assert_eq!(first.code, 201, "{}", first.text);
    let again = json(&rest, Method::POST, MAPS, ID, map("x")).await;
    assert_eq!((again.code, again.json()), (201, first.json()));
    rest.delete(&format!("{MAPS}/x")).await;
    let later = json(&rest, Method::POST, MAPS, ID, map("x")).await;
    assert_eq!((later.code, later.json()), (201, first.json()));
    assert_eq!(rest.get(&format!("{MAPS}/x")).await.code, 404);
    let other = json(&rest, Method::POST, MAPS, &id(2), map("x")).await;
    assert_eq!(other.code, 201);
    let third = json(&rest, Method::POST, MAPS, &id(3), map("x")).await;
    assert_eq!(third.code, 409, "another request is another creation");
}

#[tokio::test]
async fn an_id_with_other_content_is_refused_and_one_from_before_an_upgrade_is_still_known() {
    let store = Solo::new();
    let server = server_on(store.clone()).await;
    let rest = Rest::new(server.clone(), admin());
    store.commit(raise_level(11));
    let early = json(&rest, Method::POST, MAPS, ID, map("early")).await;
    store.commit(raise_level(LEVEL));
    let again = json(&rest, Method::POST, MAPS, ID, map("early")).await;
    assert_eq!((again.code, again.json()), (201, early.json()));

    let (x, applied) = (
        format!("{MAPS}/x"),
        format!("{MAPS}/x?fieldManager=m&force=true"),
    );
    let object = |n: u8| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}, "data": {"n": n.to_string()}});
    let deletion = |n: u8| json!({"gracePeriodSeconds": n});
    let writes: [(_, &str, _, &dyn Fn(u8) -> Value); 5] = [
        (Method::POST, MAPS, JSON, &object),
        (Method::PUT, &x, JSON, &object),
        (Method::PATCH, &x, MERGE, &object),
        (
            Method::PATCH,
            &applied,
            "application/apply-patch+yaml",
            &object,
        ),
        (Method::DELETE, &x, JSON, &deletion),
    ];
    for (n, (method, path, media, body)) in (1..).zip(writes) {
        for (sent, is_done) in [(n, true), (n + 10, false), (n, true)] {
            let answer = send(&rest, method.clone(), path, media, &id(n), body(sent)).await;
            let is_refused = answer.text.contains("was used for another request");
            assert_eq!(
                (answer.code < 300, is_refused),
                (is_done, !is_done),
                "{}",
                answer.text
            );
        }
    }
    let mut objects = ObjectsClient::new(channel(server, Some(admin())));
    for (sent, is_done) in [(1, true), (2, false), (1, true)] {
        let request = with_header(
            "pontoon-request-id",
            &id(9),
            manifest("default", &[object(sent)]),
        );
        assert_eq!(objects.apply(request).await.is_ok(), is_done);
    }
}

#[tokio::test]
async fn a_name_is_generated_once() {
    let rest = Rest::new(server().await, admin());
    let body = json!({"metadata": {"generateName": "x-"}});
    let first = json(&rest, Method::POST, MAPS, ID, body.clone()).await;
    let again = json(&rest, Method::POST, MAPS, ID, body).await;
    assert_eq!((again.code, again.json()), (201, first.json()));
    let services = "/api/v1/namespaces/default/services";
    let body = json!({"metadata": {"generateName": "s-"}, "spec": {"ports": [{"port": 80}]}});
    let first = json(&rest, Method::POST, services, &id(9), body.clone()).await;
    let again = json(&rest, Method::POST, services, &id(9), body).await;
    assert_eq!((again.code, again.json()), (201, first.json()));
}

#[tokio::test]
async fn a_repeated_patch_update_scale_or_deletion_does_nothing_more_and_never_conflicts() {
    let rest = Rest::new(server().await, admin());
    let made = rest.post(MAPS, &map("x")).await.json();
    let path = format!("{MAPS}/x");
    let count = json!([
        {"op": "test", "path": "/data/n", "value": "0"},
        {"op": "replace", "path": "/data/n", "value": "1"},
    ]);
    let patch = "application/json-patch+json";
    let first = send(&rest, Method::PATCH, &path, patch, &id(1), count.clone()).await;
    assert_eq!(first.code, 200, "{}", first.text);
    let again = send(&rest, Method::PATCH, &path, patch, &id(1), count.clone()).await;
    assert_eq!((again.code, again.json()), (200, first.json()));
    let other = send(&rest, Method::PATCH, &path, patch, &id(2), count).await;
    assert_eq!(other.code, 422, "the test of another request fails");

    let mut whole = first.json();
    whole["data"]["n"] = json!("2");
    let first = json(&rest, Method::PUT, &path, &id(3), whole.clone()).await;
    let again = json(&rest, Method::PUT, &path, &id(3), whole.clone()).await;
    assert_eq!((again.code, again.json()), (200, first.json()));
    assert_eq!(
        json(&rest, Method::PUT, &path, &id(4), whole).await.code,
        409
    );

    let only = json!({"preconditions": {"uid": made["metadata"]["uid"]}});
    let first = json(&rest, Method::DELETE, &path, &id(5), only.clone()).await;
    assert_eq!(first.code, 200, "{}", first.text);
    let again = json(&rest, Method::DELETE, &path, &id(5), only.clone()).await;
    assert_eq!((again.code, again.json()), (200, first.json()));
    assert_eq!(
        json(&rest, Method::DELETE, &path, &id(6), only).await.code,
        404
    );
}

#[tokio::test]
async fn a_scale_is_answered_as_a_scale() {
    let rest = Rest::new(server().await, admin());
    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    let made = rest.post(deployments, &deployment("web")).await;
    assert_eq!(made.code, 201, "{}", made.text);
    let path = "/apis/apps/v1/namespaces/default/deployments/web/scale";
    let more = json!({"spec": {"replicas": 5}});
    let first = send(&rest, Method::PATCH, path, MERGE, ID, more.clone()).await;
    rest.merge(path, &json!({"spec": {"replicas": 1}})).await;
    let again = send(&rest, Method::PATCH, path, MERGE, ID, more).await;
    assert_eq!((again.code, again.json()), (200, first.json()));
    assert_eq!(first.json()["kind"], "Scale");
    assert_eq!(rest.get(path).await.json()["spec"]["replicas"], 1);
}

#[tokio::test]
async fn an_id_counts_for_one_caller_one_verb_and_one_object() {
    let server = server().await;
    let rest = Rest::new(server.clone(), admin());
    let somebody = Rest::new(server, administrator("somebody-else"));
    let path = format!("{MAPS}/x");
    json(&rest, Method::POST, MAPS, ID, map("x")).await;
    // Another's id tells nothing and hinders nothing.
    let theirs = json(&somebody, Method::POST, MAPS, ID, map("x")).await;
    assert_eq!(theirs.code, 409);
    let theirs = json(&somebody, Method::POST, MAPS, ID, map("y")).await;
    assert_eq!(theirs.code, 201);
    for (method, path, body) in [
        (Method::POST, MAPS, map("z")),
        (Method::PUT, path.as_str(), map("x")),
        (Method::DELETE, path.as_str(), json!({})),
    ] {
        let wrong = json(&rest, method, path, ID, body).await;
        assert_eq!(wrong.code, 400, "{}", wrong.text);
    }
    for wrong in [
        "",
        "7",
        "0123456789abcdef0123456789abcdeg",
        "+123456789abcdef0123456789abcdef",
    ] {
        let answer = json(&rest, Method::POST, MAPS, wrong, map("w")).await;
        assert_eq!(answer.code, 400, "{wrong:?}");
    }
    let all = json(&rest, Method::DELETE, MAPS, &id(7), json!({})).await;
    assert_eq!(all.code, 400, "a collection's deletion is many writes");
}

#[tokio::test]
async fn what_is_compacted_is_still_known_to_be_done() {
    let stage = Stage::new().await;
    json(&stage.rest, Method::POST, MAPS, ID, map("x")).await;
    stage.rest.post(MAPS, &map("y")).await;
    stage.compact().await;
    let again = json(&stage.rest, Method::POST, MAPS, ID, map("x")).await;
    assert_eq!(
        (again.code, &again.json()["reason"]),
        (410, &json!("Expired"))
    );
    assert!(
        again.text.contains("was done at revision"),
        "{}",
        again.text
    );
}

#[tokio::test]
async fn an_apply_of_a_file_is_one_request() {
    let server = server().await;
    let mut objects = ObjectsClient::new(channel(server, Some(admin())));
    let object = |name: &str, value: &str| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"k": value}});
    let mut apply = async |id: &str, sent: Vec<Value>| {
        let request = with_header("pontoon-request-id", id, manifest("default", &sent));
        objects
            .apply(request)
            .await
            .map(tonic::Response::into_inner)
    };
    apply(&id(1), vec![object("a", "1"), object("b", "1")])
        .await
        .unwrap();
    let next = vec![object("a", "2"), object("b", "1"), object("c", "1")];
    let first = apply(&id(2), next.clone()).await.unwrap();
    apply(&id(3), vec![object("a", "3")]).await.unwrap();
    let again = apply(&id(2), next).await.unwrap();
    assert_eq!(again, first);
    use wire::applied::Action::{Configured, Created, Unchanged};
    let actions: Vec<i32> = first.results.iter().map(|result| result.action).collect();
    assert_eq!(actions, [Configured, Unchanged, Created].map(i32::from));
    let other = apply(&id(2), vec![object("a", "2")]).await;
    assert_eq!(other.unwrap_err().code(), tonic::Code::InvalidArgument);
}
