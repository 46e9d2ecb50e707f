//! Objects from creation to change: names, namespaces, dry runs.

use crate::suite::front::{Change, code};
use crate::suite::stage::{Stage, map, namespace, version};
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};

pub async fn an_object_lives_from_create_to_delete(stage: Stage) {
    let maps = stage.maps();
    let created = maps.made(map("x")).await;
    assert!(!created["metadata"]["uid"].as_str().unwrap().is_empty());
    assert_eq!(created["metadata"]["namespace"], "default");
    assert_eq!(maps.stored("x").await, created);
    let again = maps.create(&map("x")).await.unwrap_err();
    assert_eq!(
        (again.code(), again.reason(), again.message()),
        (409, "AlreadyExists", "configmaps \"x\" already exists")
    );
    let mut changed = created.clone();
    changed["data"]["k"] = json!("w");
    let updated = maps.update("x", &changed).await.unwrap();
    assert!(version(&updated) > version(&created));
    let stale = maps.update("x", &changed).await.unwrap_err();
    assert_eq!((stale.code(), stale.reason()), (409, "Conflict"));
    assert!(
        stale
            .message()
            .ends_with("please apply your changes to the latest version and try again")
    );
    maps.delete("x").await.unwrap();
    let gone = maps.get("x").await.unwrap_err();
    assert_eq!(
        (gone.code(), gone.message()),
        (404, "configmaps \"x\" not found")
    );
    assert_eq!(code(maps.delete("x").await), 404);
}

pub async fn an_update_that_changes_nothing_keeps_the_revision(stage: Stage) {
    let maps = stage.maps();
    let created = maps.made(map("x")).await;
    let updated = maps.update("x", &created).await.unwrap();
    assert_eq!(updated, created);
    let no_version = json!({"metadata": {"resourceVersion": null}});
    let blind = created.clone().with(no_version);
    assert_eq!(maps.update("x", &blind).await.unwrap(), created);
    let same = Change::Merge(json!({"data": {"k": "v"}}));
    assert_eq!(maps.patch("x", &same).await.unwrap(), created);
    assert_eq!(stage.revision(), version(&created));
}

pub async fn an_update_never_renames(stage: Stage) {
    let maps = stage.maps();
    maps.made(map("x")).await;
    let renamed = maps.update("x", &map("y")).await.unwrap_err();
    assert_eq!(renamed.code(), 400);
    assert_eq!(
        renamed.message(),
        "the name of the object (y) does not match the name on the URL (x)"
    );
    let mut other = map("x");
    other["metadata"]["uid"] = json!("not-it");
    assert_eq!(code(maps.update("x", &other).await), 409);
    let leases = stage.objects("leases.coordination.k8s.io", "default");
    let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "l"}, "spec": {}});
    leases.made(lease.clone()).await;
    let blind = leases.update("l", &lease).await.unwrap_err();
    assert_eq!(blind.code(), 422);
    assert_eq!(
        blind.message(),
        "leases.coordination.k8s.io \"l\" is invalid: metadata.resourceVersion: Invalid value: 0: must be specified for an update"
    );
}

pub async fn an_update_creates_only_objects_of_a_few_kinds(stage: Stage) {
    let maps = stage.maps();
    let leases = stage.objects("leases.coordination.k8s.io", "default");
    let lease =
        json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "l"}});
    let made = leases.update("l", &lease).await.unwrap();
    assert_eq!(leases.stored("l").await, made);
    leases.delete("l").await.unwrap();
    let classes = stage.objects("runtimeclasses.node.k8s.io", "");
    let class = json!({"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "c"}, "handler": "process"});
    classes.update("c", &class).await.unwrap();
    // Who had seen it learns that it is gone.
    let late = leases.update("l", &made).await;
    assert_eq!(late.unwrap_err().code(), 404);
    let missing = maps.update("x", &map("x")).await;
    assert_eq!(missing.unwrap_err().code(), 404);
}

pub async fn an_update_of_a_service_account_needs_no_version(stage: Stage) {
    let accounts = stage.objects("serviceaccounts", "default");
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "a"}});
    accounts.made(account.clone()).await;
    let mut labelled = account;
    labelled["metadata"]["labels"] = json!({"a": "b"});
    let updated = accounts.update("a", &labelled).await;
    assert_eq!(updated.unwrap()["metadata"]["labels"], json!({"a": "b"}));
}

pub async fn a_patch_moves_no_identity_and_no_time(stage: Stage) {
    let maps = stage.maps();
    let made = maps.made(map("x")).await;
    let patch = |metadata: Value| Change::Merge(json!({"metadata": metadata}));
    for time in [Value::Null, json!("2001-01-01T00:00:00Z")] {
        let change = patch(json!({"creationTimestamp": time}));
        let patched = maps.patch("x", &change).await.unwrap();
        assert_eq!(patched, made);
    }
    for (field, value) in [
        ("uid", "another"),
        ("deletionTimestamp", "2001-01-01T00:00:00Z"),
    ] {
        let change = patch(json!({field: value}));
        let refused = maps.patch("x", &change).await.unwrap_err();
        let cause = &refused.status["details"]["causes"][0]["field"];
        assert_eq!(
            (refused.code(), cause),
            (422, &json!(format!("metadata.{field}")))
        );
    }
}

pub async fn names_are_generated(stage: Stage) {
    let maps = stage.maps();
    let mut body = map("x");
    body["metadata"] = json!({"generateName": "job-"});
    let (one, other) = (maps.made(body.clone()).await, maps.made(body).await);
    let name = |object: &Value| object["metadata"]["name"].as_str().unwrap().to_owned();
    assert!(
        name(&one).starts_with("job-") && name(&one).len() == 9,
        "{one}"
    );
    assert_ne!(name(&one), name(&other));
}

pub async fn nothing_is_created_in_a_namespace_that_is_missing_or_going(stage: Stage) {
    let nowhere = stage.objects("configmaps", "nowhere");
    let missing = nowhere.create(&map("x")).await.unwrap_err();
    assert_eq!(
        (missing.code(), missing.message()),
        (404, "namespaces \"nowhere\" not found")
    );
    let namespaces = stage.objects("namespaces", "");
    namespaces.made(namespace("going")).await;
    namespaces.delete("going").await.unwrap();
    let going = namespaces.stored("going").await;
    assert_eq!(going["status"]["phase"], "Terminating");
    let inside = stage.objects("configmaps", "going");
    let refused = inside.create(&map("x")).await.unwrap_err();
    assert_eq!((refused.code(), refused.reason()), (403, "Forbidden"));
    assert_eq!(
        refused.status["details"]["causes"][0]["reason"],
        "NamespaceTerminating"
    );
    let immortal = namespaces.delete("default").await.unwrap_err();
    assert_eq!((immortal.code(), immortal.reason()), (403, "Forbidden"));
    let mut empty = going;
    empty["spec"]["finalizers"] = json!([]);
    namespaces.update("going/finalize", &empty).await.unwrap();
    assert_eq!(code(namespaces.get("going").await), 404);
}

pub async fn a_dry_run_answers_and_stores_nothing(stage: Stage) {
    let maps = stage.maps();
    let before = stage.revision();
    let dry = maps.create_dry_run(&map("x")).await.unwrap();
    assert_eq!(dry["metadata"]["name"], "x");
    assert_eq!(stage.revision(), before);
    maps.made(map("x")).await;
    assert_eq!(code(maps.create_dry_run(&map("x")).await), 409);
    let dry_run = json!({"dryRun": ["All"]});
    maps.delete_with("x", &dry_run).await.unwrap();
    maps.stored("x").await;
}

pub async fn what_is_not_served_is_404(stage: Stage) {
    let maps = stage.maps();
    let nothing = stage.objects("widgets", "default");
    assert_eq!(code(nothing.get("x").await), 404);
    assert_eq!(code(maps.get("x/status").await), 404);
}
