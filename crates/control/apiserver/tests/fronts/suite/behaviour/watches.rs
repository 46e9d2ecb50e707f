//! Watches.

use crate::suite::front::{Change, Query};
use crate::suite::stage::{Stage, labelled, map, next, version};
use serde_json::json;

pub async fn a_watch_sees_every_change_in_order(stage: Stage) {
    let maps = stage.maps();
    maps.made(labelled("a", "web")).await;
    maps.made(map("other")).await;
    let web = Query::selecting("tier=web", "");
    let mut watching = maps.watch(&web, 0).await;
    let first = next(&mut watching).await;
    assert_eq!(
        (first.kind.as_str(), &first.object["metadata"]["name"]),
        ("ADDED", &json!("a"))
    );
    let mark = next(&mut watching).await;
    assert_eq!(mark.kind, "BOOKMARK");
    let start = mark.revision;
    maps.made(labelled("b", "web")).await;
    maps.made(labelled("c", "db")).await;
    for (name, patch) in [
        ("c", json!({"metadata": {"labels": {"tier": "web"}}})),
        ("a", json!({"data": {"k": "w"}})),
        ("b", json!({"metadata": {"labels": null}})),
    ] {
        maps.patch(name, &Change::Merge(patch)).await.unwrap();
    }
    maps.delete("a").await.unwrap();
    let expected = [
        ("ADDED", "b"),
        ("ADDED", "c"),
        ("MODIFIED", "a"),
        ("DELETED", "b"),
        ("DELETED", "a"),
    ];
    let mut resumed = maps.watch(&web, start).await;
    for watching in [&mut watching, &mut resumed] {
        let mut last = start;
        for (kind, name) in expected {
            let seen = next(watching).await;
            assert_eq!(
                (seen.kind.as_str(), &seen.object["metadata"]["name"]),
                (kind, &json!(name))
            );
            assert!(seen.revision > last, "{} after {last}", seen.revision);
            assert_eq!(version(&seen.object), seen.revision);
            last = seen.revision;
        }
        assert_eq!(last, stage.revision());
    }
}
