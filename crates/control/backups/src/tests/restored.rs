//! The status of a cluster that was restored from a target.

use super::mishaps::backed_up;
use super::stage::Stage;
use crate::records::{self, Series};
use crate::{Recovery, status};
use pontoon_fixtures::Store as _;
use pontoon_repository::FileKind;

#[tokio::test]
async fn a_restored_cluster_names_a_pvc_without_a_copy_and_advises_no_backup() {
    let stage = Stage::new("old");
    stage.add_claim("a", "n1");
    stage.add_claim("b", "n2");
    stage.keep_only_last().await;
    stage.end_job("a", "the disk fails").await;
    stage.finish_backup().await;
    stage.stop();
    let claims =
        |cluster: &str| status::of(&stage.view(), &Default::default(), cluster, 0, "").claims;
    let next = |cluster: &str| claims(cluster).remove(0).problem.unwrap().next;
    let certainty = |cluster: &str| {
        let missing = claims(cluster).into_iter().map(|it| it.missing_data);
        Vec::from_iter(missing.map(|it| it.map(|it| it.is_certain)))
    };
    assert_eq!(next("old"), "pontoon backup now --wait");
    assert_eq!(next("new"), "");
    assert_eq!(certainty("old"), [None, None]);

    let recovery = Recovery::read(&stage.location(), None, "words", "").unwrap();
    assert_eq!(
        recovery.preview_warnings().unwrap(),
        ["PVC shop/a has no copy: the disk fails."]
    );
    for transaction in recovery.transactions(&stage.view(), true) {
        stage.store.commit(transaction);
    }
    assert_eq!(certainty("new"), [Some(true), None]);
    // A machine joins under the old name, and gets a new PVC.
    stage.add_claim("c", "n1");
    assert_eq!(certainty("new"), [Some(false), None, None]);
}

#[tokio::test]
async fn the_next_owner_expects_a_lost_copy_but_none_that_retention_has_removed() {
    let old = backed_up().await;
    old.back_up().await;
    old.stop();
    old.lose("volumes/shop/a", FileKind::Snapshot);
    let new = old.beside("new");
    new.inherit_target().await;
    let entries = |it: &Stage| {
        records::get::<Series>(&it.view(), "shop/a")
            .unwrap()
            .entries
    };
    assert_eq!(entries(&new).len(), 1);
    assert_eq!(entries(&new), entries(&old));
}
