//! REST watches that resume from the revision of a transaction with several objects (ADR 60).

use crate::suite::rest::{MAPS, Rest};
use crate::suite::{admin, server_on};
use futures::StreamExt as _;
use http::Method;
use pontoon_api::Revision;
use pontoon_fixtures::{Store as _, raise_level};
use pontoon_state::level::LEVEL;
use pontoon_state::{Command, Key, Replica as _, Solo, Transaction, encode};
use serde_json::{Value, json};
use std::sync::Arc;

const BOOKMARKS: &str = "allowWatchBookmarks=true";

/// A server whose last transaction has created the ConfigMaps `a`, `b` and `c`.
struct Written {
    store: Arc<Solo>,
    rest: Rest,
    revision: u64,
}

impl Written {
    async fn new(bytes_each: usize) -> Self {
        let store = Solo::new();
        let rest = Rest::new(server_on(store.clone()).await, admin());
        store.commit(raise_level(LEVEL));
        let key = |name| Key::new("configmaps", "default", name);
        let mut all = Transaction::default();
        for name in ["a", "b", "c"] {
            let metadata = json!({"name": name, "namespace": "default"});
            let map = json!({"metadata": metadata, "data": {"text": "x".repeat(bytes_each)}});
            all = all.put(key(name), encode(&map).unwrap());
        }
        store.commit(all);
        let revision = store.view().get(&key("a")).unwrap().revision.0;
        Self {
            store,
            rest,
            revision,
        }
    }

    /// The HTTP chunks of a watch. An event is the name of its object, a bookmark's revision or an error's code.
    async fn watch(&self, after: u64, query: &str) -> Vec<String> {
        let path = format!("{MAPS}?watch=1&timeoutSeconds=1&resourceVersion={after}&{query}");
        let response = self.rest.open(Method::GET, &path, &[], "").await;
        assert_eq!(response.status(), 200);
        let word = |line: &str| {
            let event: Value = serde_json::from_str(line).unwrap();
            let field = match event["type"].as_str().unwrap() {
                "ERROR" => return event["object"]["code"].to_string(),
                "BOOKMARK" => "resourceVersion",
                _ => "name",
            };
            event["object"]["metadata"][field]
                .as_str()
                .unwrap()
                .to_owned()
        };
        let chunks = response.into_body().into_data_stream();
        let chunks = chunks.map(|chunk| {
            let text = String::from_utf8(chunk.unwrap().to_vec()).unwrap();
            text.lines().map(word).collect::<Vec<_>>().join(" ")
        });
        chunks.collect().await
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_with_bookmarks_gets_a_transaction_again_until_it_has_the_bookmark() {
    let written = Written::new(1).await;
    let (revision, marker) = (written.revision, written.revision + 1);
    for after in [revision - 1, revision] {
        let seen = written.watch(after, BOOKMARKS).await;
        assert_eq!(seen, ["a", "b", "c", &marker.to_string()]);
    }
    assert_eq!(written.watch(marker, BOOKMARKS).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_repeated_after_a_list_or_a_single_event() {
    let written = Written::new(1).await;
    let list = written.rest.get(MAPS).await.json();
    let listed = list["metadata"]["resourceVersion"].as_str().unwrap();
    assert_eq!(
        written.watch(listed.parse().unwrap(), BOOKMARKS).await,
        [""; 0]
    );
    let one = format!("{BOOKMARKS}&fieldSelector=metadata.name%3Db");
    assert_eq!(written.watch(written.revision, &one).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn without_bookmarks_a_transaction_is_one_chunk_or_else_repeated() {
    let small = Written::new(300_000).await;
    assert_eq!(small.watch(small.revision - 1, "").await, ["a b c"]);
    assert_eq!(small.watch(small.revision, "").await, [""; 0]);
    let large = Written::new(600_000).await;
    assert_eq!(large.watch(large.revision, "").await, ["a b", "c"]);
}

#[tokio::test(start_paused = true)]
async fn a_compacted_transaction_makes_the_client_list_again() {
    let written = Written::new(1).await;
    let compact = Command::Compact(Revision(written.revision));
    let outcome = written.store.submit(compact).await.unwrap();
    outcome.committed().unwrap();
    assert_eq!(written.watch(written.revision, BOOKMARKS).await, ["410"]);
}
