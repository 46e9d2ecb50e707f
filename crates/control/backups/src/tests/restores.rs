//! Groups, full disks, lost nodes, and what a preview finds.

use super::mishaps::backed_up;
use super::stage::{Stage, as_admin, pod_with};
use crate::limits::COLLECT_SECONDS;
use crate::records::{self, Job, Restore};
use pontoon_fixtures::{Edit as _, object, owner};
use pontoon_repository::FileKind;
use pontoon_state::records::Record as _;
use pontoon_state::{Key, View};
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::backups_server::Backups as _;
use serde_json::{Value, json};
use tonic::Status;

pub(super) const CLAIMS: &str = "persistentvolumeclaims";
pub(super) const VOLUMES: &str = "persistentvolumes";

pub(super) fn request(claim: &str) -> wire::RestoreRequest {
    wire::RestoreRequest {
        namespace: "shop".into(),
        claim: claim.into(),
        ..Default::default()
    }
}

/// The request for all volumes of `n1`.
pub(super) fn lost_node() -> wire::RestoreRequest {
    wire::RestoreRequest {
        lost_node: "n1".into(),
        ..Default::default()
    }
}

pub(super) async fn ask(
    stage: &Stage,
    asked: &wire::RestoreRequest,
) -> Result<wire::RestorePlan, Status> {
    Ok(stage
        .api()
        .restore(as_admin(asked.clone()))
        .await?
        .into_inner())
}

pub(super) async fn is_blocked(stage: &Stage, claim: &str, words: &str) {
    let plan = stage.restore(claim, "", true).await.unwrap();
    assert!(
        plan.items.iter().any(|it| it.obstacle.contains(words)),
        "{plan:?}"
    );
}

/// The preview has these words for the first item, and does not block it.
pub(super) async fn is_noted(stage: &Stage, asked: &wire::RestoreRequest, words: &str) {
    let mut asked = asked.clone();
    asked.dry_run = true;
    let item = ask(stage, &asked).await.unwrap().items.remove(0);
    assert!(
        item.obstacle.is_empty() && item.notes.concat().contains(words),
        "{item:?}"
    );
}

async fn cancel(stage: &Stage, claim: &str) -> Result<(), Status> {
    let (namespace, claim) = ("shop".to_owned(), claim.to_owned());
    let asked = as_admin(wire::CancelRestoreRequest { namespace, claim });
    stage.api().cancel_restore(asked).await.map(drop)
}

pub(super) fn add_pod(stage: &Stage, claims: &[&str]) {
    let owners = owner("StatefulSet", "s");
    stage.put(pod_with("p", claims).set("/metadata/ownerReferences", owners));
}

fn set_space(stage: &Stage, space: &str) {
    stage.edit(["nodes", "", "n1"], |it| {
        it["status"]["capacity"]["pontoon/volume-space"] = space.into()
    });
}

fn set_ready(stage: &Stage, status: &str) {
    stage.edit(["nodes", "", "n1"], |it| {
        it["status"]["conditions"] = json!([{"type": "Ready", "status": status}])
    });
}

fn volume_of(stage: &Stage, claim: &str) -> Value {
    stage.get(CLAIMS, "shop", claim)["spec"]["volumeName"].clone()
}

/// Waits until the restore of `a` waits or has failed with these words.
pub(super) async fn tells(stage: &Stage, words: &str) {
    let has_words = |it: &Restore| it.waiting.contains(words) || it.error.contains(words);
    stage
        .until(|view| records::restore(view, "shop/a").filter(has_words))
        .await;
}

/// One backup of a pod with the PVCs `a` and `b`.
async fn pair() -> Stage {
    let stage = Stage::with_claims(&[("a", "n1"), ("b", "n1")]);
    add_pod(&stage, &["a", "b"]);
    stage.keep_only_last().await;
    stage.finish_backup().await;
    stage
}

#[tokio::test]
async fn the_pvcs_of_a_pod_fail_together_and_switch_together_on_one_node() {
    let stage = pair().await;
    set_space(&stage, "3Mi");
    stage.add_node("n2");
    let plan = ask(&stage, &request("a")).await.unwrap();
    assert!(plan.items[1].notes[0].contains("restored too"), "{plan:?}");
    stage.end_job("a", "").await;
    stage.end_job("b", "broken").await;
    tells(&stage, "broken").await;
    assert_eq!(volume_of(&stage, "a"), "pv-a");

    ask(&stage, &request("b")).await.unwrap();
    let jobs = [stage.end_job("a", "").await, stage.end_job("b", "").await];
    tells(&stage, "must end").await;
    for (claim, job) in ["a", "b"].into_iter().zip(jobs) {
        assert_eq!(job.node, "n2");
        assert_eq!(volume_of(&stage, claim), job.volume);
    }
    stage.remove("pods", "shop", "p");
    stage.restores_ended().await;

    stage.remove(CLAIMS, "shop", "b");
    is_blocked(&stage, "", "restore pvc/a").await;
}

#[tokio::test]
async fn a_torn_copy_is_taken_only_on_request() {
    let stage = backed_up().await;
    stage.add_claim("b", "n1");
    stage.request().await;
    let mut torn = Vec::new();
    for claim in ["a", "b"] {
        let (id, job) = stage.job_of(claim).await;
        let mut result = stage.copy(&id, &job);
        result.not_at_one_moment = "files changed".into();
        torn.push(result.snapshot.clone());
        stage.report(&id, &job, result).await;
    }
    stage.finish_backup().await;
    is_blocked(&stage, "b", "--allow-inconsistent").await;
    let mut asked = request("a");
    for is_allowed in [false, true] {
        asked.allow_inconsistent = is_allowed;
        ask(&stage, &asked).await.unwrap();
        let restore: Restore = records::get(&stage.view(), "shop/a").unwrap();
        assert_eq!(restore.source.copy.snapshot == torn[0], is_allowed);
    }

    // As the retention of 0.2.0 did.
    let store = stage.target().store("volumes/shop/a").unwrap();
    for (name, _) in store.list(FileKind::Snapshot).unwrap() {
        if name != torn[0] {
            store.remove(FileKind::Snapshot, &name).unwrap();
        }
    }
    is_blocked(&stage, "a", "--allow-inconsistent").await;
}

#[tokio::test]
async fn a_cancel_gives_all_pvcs_of_a_pod_their_volumes_back_until_the_switch() {
    let stage = pair().await;
    let is_undone = async || {
        cancel(&stage, "b").await.unwrap();
        cancel(&stage, "a").await.unwrap_err();
        stage.jobs_ended().await;
        for claim in ["a", "b"] {
            let restore: Restore = records::get(&stage.view(), &format!("shop/{claim}")).unwrap();
            let is_deleted = |name: &str| {
                stage.get(VOLUMES, "", name)["metadata"]["deletionTimestamp"].is_string()
            };
            let former = format!("pv-{claim}");
            assert_eq!(volume_of(&stage, claim), former);
            assert!(is_deleted(&restore.volume) && !is_deleted(&former));
            stage.remove(VOLUMES, "", &restore.volume);
        }
    };
    // Beside the former volumes, with one of two filled.
    ask(&stage, &request("a")).await.unwrap();
    stage.end_job("a", "").await;
    is_undone().await;
    assert!(stage.get("pods", "shop", "p")["metadata"]["deletionTimestamp"].is_null());

    // In place: while the pod stops, and while the volumes are filled.
    set_space(&stage, "3Mi");
    ask(&stage, &request("a")).await.unwrap();
    tells(&stage, "must end").await;
    is_undone().await;
    stage.remove("pods", "shop", "p");
    ask(&stage, &request("a")).await.unwrap();
    let job = stage.end_job("a", "").await;
    assert_eq!(volume_of(&stage, "a"), job.volume);
    is_undone().await;

    set_space(&stage, "9Mi");
    add_pod(&stage, &["a", "b"]);
    ask(&stage, &request("a")).await.unwrap();
    stage.end_job("a", "").await;
    stage.end_job("b", "").await;
    tells(&stage, "must end").await;
    cancel(&stage, "a").await.unwrap_err();

    // The undo of this deletion names the restored volume.
    let restored = volume_of(&stage, "a");
    stage.remove(CLAIMS, "shop", "a");
    stage.remove("pods", "shop", "p");
    stage.restores_ended().await;
    assert!(
        stage.get(VOLUMES, "", restored.as_str().unwrap())["spec"]["claimRef"]["uid"].is_string()
    );
}

#[tokio::test]
async fn a_preview_names_a_pvc_of_the_same_pod_that_is_not_restored() {
    let stage = backed_up().await;
    stage.add_claim("wal", "n1");
    add_pod(&stage, &["a", "wal"]);
    is_noted(&stage, &request("a"), "also use PVC wal").await;
}

#[tokio::test]
async fn a_preview_names_the_follow_up_that_has_a_pending_copy() {
    let stage = backed_up().await;
    stage.request().await;
    stage.job_of("a").await;
    stage.skip(COLLECT_SECONDS.unsigned_abs());
    let pending = |view: &_| records::backups(view).pop().filter(|it| it.1.pending == 1);
    let mut asked = request("a");
    asked.backup = stage.until(pending).await.0;
    stage.finish_backup().await;
    let (follow_up, _) = records::backups(&stage.view()).pop().unwrap();
    is_noted(&stage, &asked, &format!("--backup {follow_up}")).await;
}

#[tokio::test]
async fn on_a_tight_disk_the_pods_stop_first_and_a_failure_gives_the_volume_back() {
    let stage = backed_up().await;
    set_space(&stage, "1500Ki");
    add_pod(&stage, &["a"]);
    ask(&stage, &request("a")).await.unwrap();
    tells(&stage, "must end").await;
    assert_eq!(Job::all(&stage.view()).count(), 0);
    assert_ne!(volume_of(&stage, "a"), "pv-a");
    is_blocked(&stage, "a", "is being restored").await;
    stage.remove("pods", "shop", "p");
    let job = stage.end_job("a", "broken").await;
    assert_eq!(job.fill.unwrap().replaces, "pv-a");
    tells(&stage, "broken").await;
    assert_eq!(volume_of(&stage, "a"), "pv-a");
    stage.remove(VOLUMES, "", &job.volume);

    for _ in 0..2 {
        ask(&stage, &request("a")).await.unwrap();
        let job = stage.end_job("a", "").await;
        stage.restores_ended().await;
        assert_eq!(volume_of(&stage, "a"), job.volume);
    }
    assert!(stage.get(VOLUMES, "", "pv-a")["metadata"]["deletionTimestamp"].is_null());
}

#[tokio::test]
async fn current_data_is_discarded_only_on_request_and_for_a_copy_that_was_read() {
    let stage = backed_up().await;
    set_space(&stage, "900Ki");
    is_blocked(&stage, "a", "delete Released volumes").await;
    set_space(&stage, "1Mi");
    is_blocked(&stage, "a", "--discard-current-data").await;
    let mut asked = request("a");
    asked.discard_current_data = true;

    let store = stage.target().store("volumes/shop/a").unwrap();
    for (pack, _) in store.list(FileKind::Pack).unwrap() {
        let path = format!(
            "{}/volumes/shop/a/data/{}/{pack}",
            stage.location(),
            &pack[..2]
        );
        let flip = || {
            let mut bytes = std::fs::read(&path).unwrap();
            bytes[20] ^= 1;
            std::fs::remove_file(&path).unwrap();
            std::fs::write(&path, bytes).unwrap();
        };
        flip();
        is_blocked(&stage, "a", "cannot be read").await;
        let refusal = ask(&stage, &asked).await.unwrap_err();
        assert!(refusal.message().contains("cannot be read"), "{refusal}");
        flip();
    }
    assert_eq!(records::restores(&stage.view()).count(), 0);

    stage.edit([VOLUMES, "", "pv-a"], |it| {
        it["metadata"]["finalizers"] = json!(["pontoon/local-data"]);
        it["spec"]["persistentVolumeReclaimPolicy"] = "Retain".into();
    });
    ask(&stage, &asked).await.unwrap();
    tells(&stage, "must delete volume pv-a").await;
    let refusal = cancel(&stage, "a").await.unwrap_err();
    assert!(refusal.message().contains("deleted already"), "{refusal}");
    assert_eq!(
        stage.get(VOLUMES, "", "pv-a")["spec"]["persistentVolumeReclaimPolicy"],
        "Delete"
    );
    stage.remove(VOLUMES, "", "pv-a");
    stage.end_job("a", "").await;
    stage.restores_ended().await;
}

#[tokio::test]
async fn one_request_restores_a_lost_node_unless_it_returns() {
    let stage = backed_up().await;
    stage.add_claim("new", "n1");
    stage.add_node("n2");
    add_pod(&stage, &["a"]);
    let asked = lost_node();
    let refusal = ask(&stage, &asked).await.unwrap_err();
    assert!(refusal.message().contains("is connected"), "{refusal}");

    set_ready(&stage, "Unknown");
    let claim = stage.status().await.claims.remove(0);
    assert_eq!(claim.restorable_node, "n1");
    assert_eq!(claim.problem.unwrap().next, "pontoon restore node/n1");
    let plan = stage.restore("", "", true).await.unwrap();
    assert!(
        plan.items[1].notes[0].contains("restore node/n1"),
        "{plan:?}"
    );
    let plan = ask(&stage, &asked).await.unwrap();
    assert!(
        plan.items[0].notes[0].ends_with("old.") && plan.items[1].lacks_data,
        "{plan:?}"
    );
    stage.end_job("a", "").await;
    tells(&stage, "must be silent").await;
    set_ready(&stage, "True");
    tells(&stage, "is back").await;
    assert_eq!(volume_of(&stage, "a"), "pv-a");

    stage.remove("nodes", "", "n1");
    stage.silence("n1");
    ask(&stage, &asked).await.unwrap();
    let job = stage.end_job("a", "").await;
    stage.restores_ended().await;
    assert_eq!(job.node, "n2");
    assert_eq!(volume_of(&stage, "a"), job.volume);
    assert!(stage.get("pods", "shop", "p").is_null());
}

#[tokio::test]
async fn a_node_that_was_installed_again_gets_its_volumes_from_the_backup() {
    let stage = backed_up().await;
    add_pod(&stage, &["a"]);
    let missing = json!([{"type": "DataMissing", "status": "True"}]);
    stage.set([CLAIMS, "shop", "a"], "/status/conditions", missing);
    let claim = stage.status().await.claims.remove(0);
    assert_eq!(claim.problem.unwrap().next, "pontoon restore node/n1");
    ask(&stage, &lost_node()).await.unwrap();
    assert_eq!(stage.end_job("a", "").await.node, "n1");
    let is_forgotten = |view: &View| view.get(&Key::new(VOLUMES, "", "pv-a")).is_none();
    stage.until(is_forgotten).await;
}

#[tokio::test]
async fn a_restore_is_given_up_if_the_present_volume_is_deleted_meanwhile() {
    let stage = backed_up().await;
    stage.restore("a", "", false).await.unwrap();
    let volume = [VOLUMES, "", "pv-a"];
    stage.set(volume, "/metadata/finalizers", ["pontoon/local-data"]);
    stage.set(volume, "/spec/persistentVolumeReclaimPolicy", "Delete");
    stage.set(
        volume,
        "/metadata/deletionTimestamp",
        "2026-01-01T00:00:00Z",
    );
    stage.end_job("a", "").await;
    tells(&stage, "would take the present data along").await;
    assert_eq!(volume_of(&stage, "a"), "pv-a");
}

#[tokio::test]
async fn a_preview_finds_a_missing_class_and_a_quota() {
    let stage = backed_up().await;
    let classes = "storageclasses.storage.k8s.io";
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "fast"}, "provisioner": "local.pontoon"});
    stage.put(class.clone());
    stage.set([CLAIMS, "shop", "a"], "/spec/storageClassName", "fast");
    stage.back_up().await;
    stage.remove(CLAIMS, "shop", "a");
    stage.remove(classes, "", "fast");
    is_noted(&stage, &request("a"), "no StorageClass fast").await;

    stage.put(class);
    let none = json!({"persistentvolumeclaims": "0"});
    let quota = json!({"spec": {"hard": none}, "status": {"hard": none, "used": none}});
    stage.put(object("v1", "ResourceQuota", "shop/q").with(quota));
    is_blocked(&stage, "", "exceeded quota").await;
}

#[tokio::test]
async fn a_node_whose_machine_answers_is_restored_only_after_its_deletion() {
    let stage = backed_up().await;
    stage.add_node("n2");
    set_ready(&stage, "Unknown");
    stage.silence("n1");
    let asked = lost_node();
    ask(&stage, &asked).await.unwrap();
    stage.add_witness("n2");
    tells(&stage, "still answers node n2").await;
    assert_eq!(volume_of(&stage, "a"), "pv-a");
    let refusal = ask(&stage, &asked).await.unwrap_err();
    assert!(refusal.message().contains("still answers"), "{refusal}");
    stage.remove("nodes", "", "n1");
    ask(&stage, &asked).await.unwrap();
}
