//! The manifests folder beside a team that changes its objects.

use super::*;
use crate::suite::stage::{deployment, service};
use pontoon_api::rollout::ROLLED_BACK;
use pontoon_apiserver::verbs::Folder;
use pontoon_objects::internal::memory::{self, migration, rollback::Rollback};
use pontoon_objects::rbac::ROLES;
use std::collections::BTreeMap;

const SITE: [&str; 3] = ["configmaps", "shop", "site"];
const WEB: [&str; 3] = ["deployments.apps", "shop", "web"];
const IMAGE: &str = "/spec/template/spec/containers/0/image";

impl Stage {
    /// One pass over a file with the namespace `shop` and these objects. Gives the problems.
    async fn pass(&self, objects: &[Value]) -> Vec<String> {
        let mut items = vec![namespace("shop")];
        items.extend_from_slice(objects);
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        let files = Ok(BTreeMap::from([("all.json".to_owned(), list.to_string())]));
        let folder = Folder::new(self.server.clone(), 1);
        Box::pin(folder.apply(&files)).await.unwrap()
    }

    fn has_map(&self, namespace: &str, name: &str) -> bool {
        self.stored("configmaps", namespace, name).is_some()
    }

    fn put_memory(&self, record: Value) {
        let name = record["metadata"]["name"].as_str().unwrap();
        let key = Key::new(memory::RESOURCE, "", name);
        self.store.put_at(key, record);
    }
}

fn of_shop(name: &str) -> Value {
    within("shop", map(name, "file"))
}

fn web(image: &str) -> Value {
    let mut web = within("shop", deployment("web"));
    web["metadata"]["annotations"] = json!({"rollout.pontoon/auto-rollback": "true"});
    *web.pointer_mut(IMAGE).unwrap() = image.into();
    web
}

fn seal(map: &mut Value) {
    (map["immutable"], map["data"]["k"]) = (true.into(), "team".into());
}

fn terminate(object: &mut Value) {
    object["metadata"]["finalizers"] = json!(["example.com/hold"]);
    object["metadata"]["deletionTimestamp"] = "2026-01-02T03:04:05Z".into();
}

#[tokio::test]
async fn an_object_that_a_team_blocks_holds_up_no_other_namespace_and_no_right() {
    let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": "r"}});
    for block in [seal, terminate] {
        let stage = Stage::new().await;
        let first = [
            of_shop("site"),
            of_shop("old"),
            map("old", "1"),
            within("shop", role.clone()),
        ];
        assert_eq!(stage.pass(&first).await, [""; 0]);
        stage.control(SITE, block);
        let second = [of_shop("site"), of_shop("new"), map("new", "1")];
        let problems = stage.pass(&second).await;
        assert!(
            problems[0].starts_with("configmaps/shop/site is held up"),
            "{problems:?}"
        );
        assert!(stage.has_map("default", "new") && !stage.has_map("default", "old"));
        assert!(stage.has_map("shop", "new") && stage.has_map("shop", "old"));
        assert_eq!(stage.stored(ROLES, "shop", "r"), None);

        stage.collect(|key| &*key.name == "site").await;
        assert_eq!(stage.pass(&second).await, [""; 0]);
        assert!(!stage.has_map("shop", "old"));
    }
}

#[tokio::test]
async fn a_transaction_that_fails_as_a_whole_is_split() {
    let stage = Stage::new().await;
    let spec = json!({"hard": {"configmaps": "1"}});
    let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": spec});
    stage
        .apply(&[namespace("shop"), within("shop", quota)])
        .await;
    let problems = stage
        .pass(&[of_shop("a"), of_shop("b"), map("c", "1")])
        .await;
    assert!(
        problems.len() == 1 && problems[0].contains("exceeded quota"),
        "{problems:?}"
    );
    assert!(stage.has_map("shop", "a") && stage.has_map("default", "c"));
}

#[tokio::test]
async fn a_broken_file_applies_nothing_and_a_team_cannot_break_one() {
    let stage = Stage::new().await;
    let mut partial = web("i");
    partial["spec"] = json!({"replicas": 3});
    let objects = [map("a", "1"), partial];
    assert!(stage.pass(&objects).await[0].starts_with("all.json:1: "));
    assert!(!stage.has_map("default", "a"));

    stage.apply(&[namespace("shop")]).await;
    let post = "POST /apis/apps/v1/namespaces/shop/deployments";
    stage.send(&admin(), &[], post, web("i")).await;
    assert_eq!(stage.pass(&objects).await, [""; 0]);
    stage
        .collect(|key| ["web", "a"].contains(&&*key.name))
        .await;
    assert!(stage.pass(&objects).await[0].contains("is held up"));
    assert!(stage.has_map("default", "a"));
}

#[tokio::test]
async fn forged_marks_stop_neither_correction_nor_pruning() {
    let stage = Stage::new().await;
    let forge = |it: &mut Value| {
        it["data"]["k"] = "team".into();
        it["metadata"]["annotations"] =
            json!({"pontoon/set-member": "shop/own configmaps/shop/site", ROLLED_BACK: "yes"});
    };
    stage.pass(&[of_shop("site")]).await;
    stage.control(SITE, forge);
    assert_eq!(stage.pass(&[of_shop("site")]).await, [""; 0]);
    assert_eq!(stage.object(SITE)["data"]["k"], "file");
    stage.control(SITE, forge);
    let owners = json!([{"apiVersion": "v1", "kind": "Secret", "name": "s", "uid": "s"}]);
    stage.control(SITE, |it| it["metadata"]["ownerReferences"] = owners);
    assert!(stage.pass(&[]).await[0].contains("another object owns it"));
    stage.control(SITE, |it| it["metadata"]["ownerReferences"] = json!([]));
    assert_eq!(stage.pass(&[]).await, [""; 0]);
    assert!(!stage.has_map("shop", "site"));
}

#[tokio::test]
async fn an_object_that_was_never_applied_is_not_pruned() {
    let stage = Stage::new().await;
    stage.apply(&[namespace("shop"), of_shop("site")]).await;
    stage.control(SITE, seal);
    assert_eq!(stage.pass(&[of_shop("site")]).await.len(), 1);
    assert_eq!(stage.pass(&[]).await, [""; 0]);
    assert!(stage.has_map("shop", "site"));
}

#[tokio::test]
async fn only_a_real_rollback_of_the_manifests_own_template_is_left_alone() {
    for (failed_image, in_file, expected) in [
        (None, "new", "new"),
        (Some("teams"), "new", "new"),
        (Some("new"), "new", "old"),
        (Some("new"), "fixed", "fixed"),
    ] {
        let stage = Stage::new().await;
        let begun = migration::next_records(&stage.store.view()).last().unwrap();
        stage.put_memory(begun);
        stage.pass(&[web("new")]).await;
        let go_back = |it: &mut Value| {
            *it.pointer_mut(IMAGE).unwrap() = "old".into();
            it["metadata"]["annotations"][ROLLED_BACK] = "it crashed".into();
        };
        stage.control(WEB, go_back);
        if let Some(image) = failed_image {
            let mut failed = stage.object(WEB)["spec"]["template"].take();
            let restored = serde_json::from_value(failed.clone()).unwrap();
            failed["spec"]["containers"][0]["image"] = image.into();
            let rollback = Rollback {
                failed,
                restored,
                max_restarts: 0,
                ready_seconds: None,
                max_error_percent: None,
            };
            let view = stage.store.view();
            let edit = rollback.remember(&view, view.find(WEB[0], WEB[1], WEB[2]).unwrap());
            stage.put_memory(edit.unwrap().after.unwrap());
        }
        assert_eq!(stage.pass(&[web(in_file)]).await, [""; 0]);
        assert_eq!(stage.object(WEB).pointer(IMAGE).unwrap(), expected);
    }
}

#[tokio::test]
async fn a_correction_lends_a_team_no_right_of_an_administrator() {
    let stage = Stage::new().await;
    let objects = [
        within(
            "shop",
            service("web", json!({"ports": [{"name": "http", "port": 80}]})),
        ),
        web("host"),
    ];
    stage.pass(&objects).await;
    stage.grant("shop", &["*"], &["services"]).await;
    let expose =
        json!({"spec": {"type": "LoadBalancer", "ports": [{"name": "own", "port": 8081}]}});
    let line = "PATCH /api/v1/namespaces/shop/services/web";
    stage.send(&robot(), &[], line, expose).await;
    let prepare = |it: &mut Value| {
        let container = &mut it["spec"]["template"]["spec"]["containers"][0];
        (container["image"], container["args"]) = ("own".into(), json!(["own"]));
    };
    stage.control(WEB, prepare);
    let problems = stage.pass(&objects).await;
    assert!(
        problems[0].contains("fields that others have set"),
        "{problems:?}"
    );
    assert!(stage.is_refused_its_port("web"));
}
