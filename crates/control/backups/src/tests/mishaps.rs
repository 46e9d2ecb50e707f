//! Removed and damaged backups, a full target, and restores that would do harm.

use super::restores::{VOLUMES, ask, request};
use super::stage::{Stage, as_admin};
use crate::catalog;
use crate::records::{self, ONLY, Setting};
use pontoon_fixtures::{Edit as _, pod, pvc_volume};
use pontoon_repository::{FileKind, NewSnapshot, Progress};
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::backups_server::Backups as _;
use serde_json::json;

/// A cluster with one backup of the claim `a`.
pub(crate) async fn backed_up() -> Stage {
    let stage = Stage::with_claims(&[("a", "n1")]);
    stage.keep_only_last().await;
    stage.finish_backup().await;
    stage
}

async fn remove_newest(stage: &Stage) {
    let (backup, _) = records::backups(&stage.view()).pop().unwrap();
    let asked = as_admin(wire::RemoveBackupRequest { backup });
    stage.api().remove(asked).await.unwrap();
    stage.until(|view| !records::state(view).must_thin).await;
}

/// Waits for the checks that were asked for, and gives the error of the last.
pub(super) async fn checked(stage: &Stage) -> String {
    let done = stage.until(|view| {
        let check = records::state(view).check;
        check.last.filter(|_| check.served == check.requested)
    });
    done.await.error
}

#[tokio::test]
async fn a_removed_backup_is_not_named_as_a_copy_and_a_prune_frees_its_room_at_once() {
    let stage = backed_up().await;
    remove_newest(&stage).await;
    let status = stage.status().await;
    assert_eq!(status.claims[0].notes, ["No backup has a copy of it."]);
    assert!(status.problems[0].summary.contains("were removed"));

    let store = stage.target().store("cluster").unwrap();
    let packs = || store.list(FileKind::Pack).unwrap().len();
    let before = packs();
    stage.prune().await;
    assert_eq!(checked(&stage).await, "");
    assert!(packs() < before, "{before} packs stay");
}

#[tokio::test]
async fn damage_that_a_restore_meets_is_a_problem_until_a_check_finds_none() {
    let stage = backed_up().await;
    let store = stage.target().store("volumes/shop/a").unwrap();
    for is_true in [false, true] {
        stage.restore("a", "", false).await.unwrap();
        if is_true {
            let (pack, _) = store.list(FileKind::Pack).unwrap().remove(0);
            store.remove(FileKind::Pack, &pack).unwrap();
        }
        let error = "the repository is damaged: a pack is missing";
        stage.end_job("a", error).await;
        let failed = |view: &_| records::restore(view, "shop/a").filter(|it| it.failures > 0);
        stage.until(failed).await;
        assert_eq!(checked(&stage).await.contains("is damaged"), is_true);
        assert_eq!(stage.status().await.claims[0].problem.is_some(), is_true);
    }
}

#[tokio::test]
async fn the_code_of_a_failed_restore_starts_a_check_and_its_words_do_not() {
    let stage = backed_up().await;
    let requested = || stage.until(|view| Some(records::state(view).check.requested));
    for (error, is_damaged) in [
        ("\"x is damaged: y\" cannot be written", false),
        ("corrupt", true),
    ] {
        let before = requested().await;
        stage.restore("a", "", false).await.unwrap();
        let (id, job) = stage.job().await;
        let result = node::BackupJobResult {
            error: error.into(),
            is_damaged: Some(is_damaged),
            ..Default::default()
        };
        stage.report(&id, &job, result).await;
        stage
            .until(|view| records::restore(view, "shop/a").filter(|it| it.error == error))
            .await;
        assert_eq!(requested().await > before, is_damaged, "{error}");
    }
}

#[tokio::test]
async fn a_volume_is_not_restored_where_its_pod_cannot_follow() {
    let stage = backed_up().await;
    stage.add_node("n2");
    let taints = json!([{"key": "gpu", "effect": "NoSchedule"}]);
    stage.set(["nodes", "", "n2"], "/spec/taints", taints);
    stage.put(pod("shop/p").set("/spec/volumes", [pvc_volume("a")]));
    let onto = async |node: &str| {
        let mut asked = request("a");
        (asked.node, asked.dry_run) = (node.into(), true);
        ask(&stage, &asked).await.unwrap().items.remove(0).obstacle
    };
    assert_eq!(onto("n1").await, "");
    let obstacle = onto("n2").await;
    assert!(obstacle.contains("could not run"), "{obstacle}");
}

#[tokio::test]
async fn the_restore_of_a_namespace_tells_of_a_kept_volume_with_newer_data() {
    let stage = backed_up().await;
    stage.remove("persistentvolumeclaims", "shop", "a");
    let reference = json!({"namespace": "shop", "name": "a", "uid": "a"});
    stage.set([VOLUMES, "", "pv-a"], "/spec/claimRef", reference);
    let plan = stage.restore("", "", true).await.unwrap();
    let claim = plan.items.iter().find(|it| it.name == "a").unwrap();
    assert!(claim.notes[0].contains("`pontoon undo`"), "{claim:?}");
}

#[tokio::test]
async fn the_archive_of_a_failed_backup_is_removed_and_that_of_an_earlier_epoch_stays() {
    let stage = backed_up().await;
    let mut setting: Setting = records::get(&stage.view(), ONLY).unwrap();
    let repository = catalog::open(&setting.target, catalog::OBJECTS, &setting.master_key).unwrap();
    let upload = |setting: &Setting| {
        let tags = catalog::tags(setting, "19700101-000000");
        let new = NewSnapshot::new(jiff::Timestamp::UNIX_EPOCH, "pontoon", tags);
        let (file, progress) = (Box::new(&b"objects"[..]), Progress::default());
        repository
            .back_up_stream(catalog::ARCHIVE, file, &new, &progress)
            .unwrap()
            .id
    };
    upload(&setting);
    setting.epoch -= 1;
    let kept = [upload(&setting), stage.back_up().await.snapshot];
    let left = repository.snapshots().unwrap().into_iter().map(|it| it.id);
    assert_eq!(left.collect::<Vec<_>>(), kept);
}

#[tokio::test]
async fn the_list_counts_no_copy_whose_repository_was_removed() {
    let stage = backed_up().await;
    std::fs::remove_dir_all(stage.path("target/volumes/shop/a")).unwrap();
    stage.request().await;
    stage.job().await;
    let listed = stage.api().list(as_admin(Default::default())).await;
    let old = listed.unwrap().into_inner().backups.remove(0);
    assert_eq!((old.copied, old.failed), (0, 1));
}

#[tokio::test]
#[allow(deprecated)]
async fn an_unchanged_volume_gets_no_snapshot_that_needs_a_lost_pack() {
    let stage = backed_up().await;
    stage.lose("volumes/shop/a", FileKind::Pack);
    stage.request().await;
    let (_, job) = stage.job().await;
    let repository = catalog::open(&stage.target(), "volumes/shop/a", &job.master_key).unwrap();
    let new = NewSnapshot::new(jiff::Timestamp::UNIX_EPOCH, "n1", Vec::new());
    let data = stage.path("data");
    assert!(
        repository
            .back_up_directory(&data, &new, &Progress::default())
            .is_err()
    );
    assert_eq!(stage.snapshots("a"), 1);
}
