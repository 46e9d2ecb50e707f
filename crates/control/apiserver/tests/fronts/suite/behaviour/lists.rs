//! Lists: selectors, pages, and revisions that are forgotten.

use crate::suite::front::{Query, code};
use crate::suite::stage::{Stage, labelled, map, pod};
use futures::StreamExt as _;
use serde_json::json;

pub async fn selectors_choose_by_labels_and_fields(stage: Stage) {
    let maps = stage.maps();
    for (name, tier) in [("a", "web"), ("b", "db"), ("c", "web")] {
        maps.made(labelled(name, tier)).await;
    }
    maps.made(map("d")).await;
    for (labels, fields, expected) in [
        ("tier=web", "", vec!["a", "c"]),
        ("tier in (db,cache)", "", vec!["b"]),
        ("!tier", "", vec!["d"]),
        ("tier!=web", "", vec!["b", "d"]),
        ("tier=web", "metadata.name=c", vec!["c"]),
        ("", "metadata.name!=a", vec!["b", "c", "d"]),
        ("", "metadata.namespace=other", vec![]),
    ] {
        let shown = maps.listed(&Query::selecting(labels, fields)).await;
        assert_eq!(shown.names(), expected, "{labels} {fields}");
        let all = stage.objects("configmaps", "");
        let shown = all.listed(&Query::selecting(labels, fields)).await;
        assert_eq!(
            shown.names(),
            expected,
            "{labels} {fields} in all namespaces"
        );
    }
    for (labels, fields) in [
        ("a b", ""),
        ("a in", ""),
        ("", "spec.nope=1"),
        ("", "metadata.name"),
    ] {
        let query = Query::selecting(labels, fields);
        let error = maps.list(&query).await.unwrap_err();
        assert_eq!(
            (error.code(), error.reason()),
            (400, "BadRequest"),
            "{labels} {fields}"
        );
    }
    let mut bound = pod("p");
    bound["spec"]["nodeName"] = json!("n1");
    let pods = stage.pods();
    pods.made(bound).await;
    pods.made(pod("q")).await;
    for (fields, expected) in [
        ("spec.nodeName=n1", vec!["p"]),
        ("spec.nodeName=", vec!["q"]),
        ("status.phase=Pending", vec!["p", "q"]),
        ("spec.nodeName=n1,status.phase=Running", vec![]),
    ] {
        let shown = pods.listed(&Query::selecting("", fields)).await;
        assert_eq!(shown.names(), expected, "{fields}");
    }
}

pub async fn pages_show_one_revision_until_it_is_compacted(stage: Stage) {
    let maps = stage.maps();
    for name in ["a", "b", "c", "d", "e"] {
        maps.made(labelled(name, "x")).await;
    }
    let first = maps.listed(&Query::page(2, "")).await;
    assert_eq!(
        (first.names(), first.remaining),
        (vec!["a".into(), "b".into()], Some(3))
    );
    maps.delete("d").await.unwrap();
    maps.made(map("bb")).await;
    let query = Query::page(2, &first.token);
    let second = maps.listed(&query).await;
    assert_eq!(
        (second.names(), second.revision, second.remaining),
        (vec!["c".into(), "d".into()], first.revision, Some(1))
    );
    let query = Query::page(2, &second.token);
    let last = maps.listed(&query).await;
    assert_eq!(
        (last.names(), last.token.as_str(), last.remaining),
        (vec!["e".into()], "", None)
    );
    let selected = Query {
        limit: 2,
        labels: "tier=x",
        ..Query::default()
    };
    assert_eq!(maps.listed(&selected).await.remaining, None);

    let past = maps.listed(&Query::at(first.revision)).await;
    assert_eq!(past.names(), ["a", "b", "c", "d", "e"]);
    let garbage = Query::page(0, "garbage");
    assert_eq!(code(maps.list(&garbage).await), 400);
}

pub async fn a_forgotten_revision_is_410_with_a_way_on(stage: Stage) {
    let maps = stage.maps();
    for name in ["a", "b", "c"] {
        maps.made(map(name)).await;
    }
    let old = stage.revision();
    // Another server's token: this one keeps no view for it.
    let token = {
        use base64::Engine as _;
        let token = json!({"rv": old, "ns": "default", "name": "a", "left": 2}).to_string();
        base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(token)
    };
    maps.made(map("d")).await;
    let query = Query::page(1, &token);
    assert_eq!(maps.listed(&query).await.names(), ["b"]);
    stage.compact().await;
    let expired = maps.list(&query).await.unwrap_err();
    assert_eq!((expired.code(), expired.reason()), (410, "Expired"));
    let words = "The provided continue parameter is too old";
    assert!(expired.message().starts_with(words), "{expired:?}");
    let onward = expired.status["metadata"]["continue"].as_str().unwrap();
    let rest = maps.listed(&Query::page(0, onward)).await;
    assert_eq!(rest.names(), ["b", "c", "d"]);
    let exact = maps.list(&Query::at(old)).await.unwrap_err();
    assert_eq!((exact.code(), exact.reason()), (410, "Expired"));
    let mut watching = maps.watch(&Query::default(), old).await;
    let ended = watching.next().await.unwrap().unwrap_err();
    assert_eq!((ended.code(), ended.reason()), (410, "Expired"));
    let words = format!("too old resource version: {old}");
    assert!(ended.message().starts_with(&words), "{ended:?}");
}

pub async fn a_kept_view_ends_with_its_revision(stage: Stage) {
    let maps = stage.maps();
    for name in ["a", "b"] {
        maps.made(map(name)).await;
    }
    let mut query = Query::page(1, "");
    query.token = maps.listed(&query).await.token;
    maps.made(map("c")).await;
    stage.compact().await;
    assert_eq!(code(maps.list(&query).await), 410);
}
