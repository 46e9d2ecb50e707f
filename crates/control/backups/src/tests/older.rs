//! Targets as 0.2.0 leaves them.

use super::mishaps::backed_up;
use super::stage::Stage;
use crate::records::{self, Series};
use pontoon_repository::FileKind;
use pontoon_state::Replica as _;

/// The archive names a crash-consistent copy that is gone, and a later one that is not consistent.
async fn with_removed_copy() -> Stage {
    let stage = backed_up().await;
    let store = stage.target().store("volumes/shop/a").unwrap();
    let (first, _) = store.list(FileKind::Snapshot).unwrap().remove(0);
    stage.request().await;
    let (id, job) = stage.job().await;
    let mut result = stage.copy(&id, &job);
    result.not_at_one_moment = "busy".into();
    stage.report(&id, &job, result).await;
    stage.finish_backup().await;
    stage.stop();
    store.remove(FileKind::Snapshot, &first).unwrap();
    stage
}

#[tokio::test]
async fn a_cluster_inherits_no_copy_that_is_gone() {
    let new = with_removed_copy().await.beside("new");
    new.inherit_target().await;
    let series: Series = records::get(&new.view(), "shop/a").unwrap();
    assert_eq!(series.newest_copy("a").unwrap().1.not_at_one_moment, "busy");
}

#[tokio::test]
async fn the_restore_of_a_cluster_takes_the_copy_that_is_left_and_warns() {
    let stage = with_removed_copy().await;
    let recovery = crate::Recovery::read(&stage.location(), None, "words", "").unwrap();
    for transaction in recovery.corrections() {
        stage.store.propose(transaction).await.unwrap();
    }
    let warnings = recovery.warnings(&stage.view());
    assert!(warnings[0].contains("check its data"), "{warnings:?}");
    assert_eq!(recovery.preview_warnings().unwrap(), warnings);
}
