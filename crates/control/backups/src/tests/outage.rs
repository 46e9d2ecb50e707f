//! A target that is away for a while.

use super::mishaps::backed_up;
use crate::records;

#[tokio::test]
async fn a_backup_waits_for_an_unmounted_share_and_says_so_while_a_preview_fails() {
    let stage = backed_up().await;
    let away = stage.path("away");
    std::fs::rename(stage.location(), &away).unwrap();
    stage.request().await;
    let waits = |view: &_| !records::state(view).backup.target_error.is_empty();
    stage.until(waits).await;
    let problems = stage.status().await.problems;
    assert!(problems[0].summary.contains("mounted"), "{problems:?}");
    stage.restore("a", "", true).await.unwrap_err();

    std::fs::rename(&away, stage.location()).unwrap();
    assert_eq!(stage.finish_backup().await.copied, 1);
    stage.until(|view| !waits(view)).await;
    assert!(stage.status().await.problems.is_empty());
}

#[tokio::test]
async fn a_backup_that_is_cancelled_while_the_leader_waits_stays_cancelled() {
    let stage = backed_up().await;
    let (away, before) = (stage.path("away"), records::backups(&stage.view()));
    std::fs::rename(stage.location(), &away).unwrap();
    let ticket = stage.request().await;
    let waits = |view: &_| !records::state(view).backup.target_error.is_empty();
    stage.until(waits).await;
    stage.cancel().await;
    let progress = stage.progress().await;
    assert!(progress.served == ticket && progress.error.contains("cancelled"));

    std::fs::rename(&away, stage.location()).unwrap();
    stage.finish_backup().await;
    assert_eq!(records::backups(&stage.view()), before);
    stage.back_up().await;
    assert_eq!(stage.progress().await.error, "");
}
