//! PVCs, volumes and namespaces that were Terminating when they were copied.

use super::restores::{CLAIMS, VOLUMES, ask, is_blocked, lost_node, request};
use super::stage::{Stage, pod_with};
use crate::{Recovery, records};
use pontoon_fixtures::{Edit as _, Store as _, object};
use pontoon_wire::internal::pontoon::v1 as wire;
use serde_json::json;

const CLAIM: [&str; 3] = [CLAIMS, "shop", "b"];
const VOLUME: [&str; 3] = [VOLUMES, "", "pv-a"];
const NAMESPACE: [&str; 3] = ["namespaces", "", "shop"];

fn delete(stage: &Stage, object: [&str; 3]) {
    stage.edit(object, |it| {
        it["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
        it["metadata"]["finalizers"] = json!(["example.test/protection"]);
    });
}

/// A bare pod has the PVCs `a` and `b`. Two backups are kept.
async fn backed_up(deleted: &[[&str; 3]]) -> Stage {
    let stage = Stage::with_claims(&[("a", "n1"), ("b", "n1")]);
    stage.edit(VOLUME, |it| {
        it["spec"]["claimRef"] = json!({"namespace": "shop", "name": "a", "uid": "a"});
    });
    stage.put(pod_with("p", &["a", "b"]).set("/metadata/ownerReferences", json!([])));
    stage.put(object("v1", "ServiceAccount", "shop/default"));
    let mut target = super::only_last(&stage.location());
    target.keep.as_mut().unwrap().last = Some(2);
    stage.set_target(target).await.unwrap();
    stage.finish_backup().await;
    for object in deleted {
        delete(&stage, *object);
    }
    assert_eq!(stage.back_up().await.copied, 2);
    stage
}

fn newest(stage: &Stage) -> String {
    records::backups(&stage.view()).pop().unwrap().0
}

fn filled(plan: &wire::RestorePlan) -> Vec<&str> {
    let items = plan.items.iter().filter(|it| it.bytes.is_some());
    items.map(|it| it.name.as_str()).collect()
}

#[tokio::test]
async fn a_terminating_pvc_gets_its_newest_copy() {
    let stage = backed_up(&[CLAIM, VOLUME]).await;
    let plan = stage.restore("b", "x", true).await.unwrap();
    assert_eq!(plan.backup.unwrap().id, newest(&stage));
    let plan = stage.restore("", "copy", false).await.unwrap();
    assert_eq!(filled(&plan), ["a", "b"]);
    assert!(stage.get(CLAIMS, "copy", "b")["metadata"]["deletionTimestamp"].is_null());
}

#[tokio::test]
async fn a_rehearsal_has_a_terminating_pvc() {
    let stage = backed_up(&[CLAIM]).await;
    stage.rehearse(0).await;
    assert_eq!(stage.rehearsal().await.scope.unwrap().volumes, 2);
}

#[tokio::test]
async fn a_pvc_that_is_still_terminating_blocks_its_namespace_and_its_node() {
    let stage = backed_up(&[CLAIM]).await;
    is_blocked(&stage, "", "being deleted").await;
    stage.add_node("n2");
    stage.remove("nodes", "", "n1");
    let refusal = ask(&stage, &lost_node()).await.unwrap_err();
    assert!(refusal.message().contains("being deleted"), "{refusal}");
}

#[tokio::test]
async fn the_backup_of_a_terminating_namespace_is_named_and_can_be_chosen() {
    let stage = backed_up(&[CLAIM, NAMESPACE]).await;
    let plan = stage.restore("", "copy", true).await.unwrap();
    assert!(plan.items[0].notes.concat().contains(&newest(&stage)));
    let mut asked = request("");
    (asked.new_name, asked.backup) = ("copy".into(), newest(&stage));
    assert_eq!(filled(&ask(&stage, &asked).await.unwrap()), ["a", "b"]);
    let recovery = Recovery::read(&stage.location(), None, "words", "").unwrap();
    assert!(recovery.preview_warnings().unwrap()[0].contains("restore namespace/shop"));
}

#[tokio::test]
async fn a_restored_cluster_keeps_terminating_pvcs_and_volumes() {
    let stage = backed_up(&[CLAIM, VOLUME]).await;
    stage.stop();
    let recovery = Recovery::read(&stage.location(), None, "words", "").unwrap();
    assert_eq!(recovery.preview_warnings().unwrap().len(), 2);
    for transaction in recovery.transactions(&stage.view(), true) {
        stage.store.commit(transaction);
    }
    for [resource, namespace, name] in [CLAIM, VOLUME] {
        let object = stage.get(resource, namespace, name);
        assert_eq!(object["metadata"]["name"], name);
        assert!(object["metadata"]["deletionTimestamp"].is_null());
    }
}
