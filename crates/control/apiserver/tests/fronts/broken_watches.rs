//! Watches, reads and conditions that name a revision of a transaction with several objects (ADR 60).

use crate::suite::grpc::{channel, core_target};
use crate::suite::rest::{JSON, MAPS, MERGE, Rest};
use crate::suite::{admin, server_on};
use futures::{StreamExt as _, TryStreamExt as _};
use http::Method;
use pontoon_api::Revision;
use pontoon_fixtures::{Store as _, raise_level};
use pontoon_state::level::LEVEL;
use pontoon_state::{Command, Key, Replica as _, Solo, Transaction, encode};
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::sync::Arc;

/// A server whose last transaction has created the ConfigMaps `a`, `b` and `c`.
struct Written {
    store: Arc<Solo>,
    rest: Rest,
    /// The revision before the transaction.
    before: u64,
    revision: u64,
}

const NAMES: [&str; 3] = ["a", "b", "c"];

fn key(name: &str) -> Key {
    Key::new("configmaps", "default", name)
}

impl Written {
    async fn at_level(level: u32) -> Self {
        let store = Solo::new();
        let rest = Rest::new(server_on(store.clone()).await, admin());
        store.commit(raise_level(level));
        let before = store.view().revision().0;
        store.commit(NAMES.iter().fold(Transaction::default(), |all, name| {
            let metadata = json!({"name": name, "namespace": "default"});
            let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
            all.put(key(name), encode(&map).unwrap())
        }));
        let revision = store.view().get(&key("c")).unwrap().revision.0;
        Self {
            store,
            rest,
            before,
            revision,
        }
    }

    /// The events of a watch without bookmarks: a name or an error's code, and a `resourceVersion`.
    async fn events(&self, after: u64, query: &str) -> Vec<(String, u64)> {
        let path = format!("{MAPS}?watch=1&timeoutSeconds=1&resourceVersion={after}&{query}");
        let response = self.rest.open(Method::GET, &path, &[], "").await;
        assert_eq!(response.status(), 200);
        let lines = response.into_body().into_data_stream();
        let events = lines.map(|line| {
            let object = serde_json::from_slice::<Value>(&line.unwrap()).unwrap()["object"].take();
            match object["metadata"]["name"].as_str() {
                Some(name) => (name.to_owned(), version(&object)),
                None => (object["code"].to_string(), 0),
            }
        });
        events.collect().await
    }

    async fn watch(&self, after: u64, query: &str) -> Vec<String> {
        let events = self.events(after, query).await;
        events.into_iter().map(|(name, _)| name).collect()
    }
}

fn version(object: &Value) -> u64 {
    let text = object["metadata"]["resourceVersion"].as_str();
    text.unwrap().parse().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_watch_resumes_after_any_creation_or_deletion_without_a_gap_or_a_repeat() {
    let written = Written::at_level(LEVEL).await;
    let deletions = (NAMES.iter()).fold(Transaction::default(), |all, it| all.delete(key(it)));
    written.store.commit(deletions);
    let all = written.events(written.before, "").await;
    assert_eq!(all.len(), 6);
    for (index, (_, revision)) in all.iter().enumerate() {
        assert_eq!(written.events(*revision, "").await, all[index + 1..]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_list_at_the_revision_of_an_object_shows_its_whole_transaction() {
    let written = Written::at_level(LEVEL).await;
    let (before, end) = (written.before, written.revision);
    for (at, shown, count) in [(before + 1, end, 3), (end - 1, before, 0), (end, end, 3)] {
        let path = format!("{MAPS}?resourceVersionMatch=Exact&resourceVersion={at}");
        let list = written.rest.get(&path).await.json();
        let items = list["items"].as_array().unwrap();
        assert_eq!((version(&list), items.len()), (shown, count), "at {at}");
    }
}

#[tokio::test]
async fn a_condition_holds_for_the_revision_of_the_object_or_its_transaction_and_no_other() {
    let written = Written::at_level(LEVEL).await;
    let send = async |method, name, media, body: Value| {
        let (path, headers) = (format!("{MAPS}/{name}"), [("content-type", media)]);
        let answer = written.rest.send(method, &path, &headers, body.to_string());
        answer.await.code
    };
    let end = written.revision;
    for (revision, code) in [(end - 2, 409), (end - 1, 409), (end, 200), (end, 409)] {
        let metadata = json!({"resourceVersion": revision.to_string()});
        let patch = json!({"metadata": metadata, "data": {"k": "v"}});
        assert_eq!(send(Method::PATCH, "a", MERGE, patch).await, code);
    }
    for (revision, code) in [(end - 1, 409), (end, 200)] {
        let options = json!({"preconditions": {"resourceVersion": revision.to_string()}});
        assert_eq!(send(Method::DELETE, "b", JSON, options).await, code);
    }
}

#[tokio::test]
async fn grpc_events_name_their_transaction_and_the_revision_before_it_gives_all_of_it() {
    let written = Written::at_level(LEVEL).await;
    let server = server_on(written.store.clone()).await;
    let mut objects = wire::objects_client::ObjectsClient::new(channel(server, Some(admin())));
    let request = wire::WatchRequest {
        target: Some(core_target("configmaps", "default", "")),
        from_revision: written.revision - 1,
        ..Default::default()
    };
    let events = objects.watch(request).await.unwrap().into_inner().take(3);
    let events = events.map_ok(|it| (it.object.unwrap().revision, it.revision));
    let (first, end) = (written.before + 1, written.revision);
    let events: Vec<_> = events.try_collect().await.unwrap();
    assert_eq!(events, [(first, end), (first + 1, end), (end, end)]);
}

#[tokio::test(start_paused = true)]
async fn before_the_upgrade_is_finished_a_watch_from_a_shared_revision_gets_the_transaction_again()
{
    let written = Written::at_level(11).await;
    let shared = written.revision;
    assert_eq!(written.watch(shared, "").await, NAMES);
    let one = "fieldSelector=metadata.name%3Db";
    assert_eq!(written.watch(shared, one).await, [""; 0]);
    let listed = version(&written.rest.get(MAPS).await.json());
    assert_eq!(written.watch(listed, "").await, [""; 0]);
    let compact = written.store.submit(Command::Compact(Revision(shared)));
    compact.await.unwrap().committed().unwrap();
    assert_eq!(written.watch(shared, "").await, ["410"]);
}
