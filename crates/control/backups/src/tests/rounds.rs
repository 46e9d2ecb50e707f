//! Slow volumes, retries and cancellation.

use super::mishaps::backed_up;
use super::stage::{Stage, as_node};
use crate::limits::COLLECT_SECONDS;
use crate::records::{self, Backup, Job, Series};
use crate::service::ForNodes;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::node::v1::backups_server::Backups as _;

async fn begin(stage: &Stage, claim: &str) -> (String, Job) {
    let (id, job) = stage.job_of(claim).await;
    let asked = as_node(&job.node, node::BeginBackupJob { job: id.clone() });
    let front = ForNodes::new(stage.backups.0.clone());
    front.begin(asked).await.unwrap();
    (id, job)
}

/// Copies `a`, and lets the backup's time for the other volumes run out.
async fn only_a(stage: &Stage) -> Backup {
    let (id, job) = stage.job_of("a").await;
    stage.work(&id, &job).await;
    stage.until(|view| view.get(&Job::key(&id)).is_none()).await;
    stage.skip(COLLECT_SECONDS.unsigned_abs());
    let made = |view: &View| {
        records::get::<Backup>(view, &job.round).filter(|_| !records::state(view).must_thin)
    };
    stage.until(made).await
}

#[tokio::test]
async fn a_slow_volume_holds_up_only_those_who_wait_for_it() {
    let stage = backed_up().await;
    stage.add_claim("huge", "n1");
    let first = stage.request().await;
    let (id, job) = begin(&stage, "huge").await;
    let backup = only_a(&stage).await;
    assert_eq!((backup.copied, backup.failed, backup.pending), (1, 0, 1));
    stage.restore("a", "copy", true).await.unwrap();

    let second = stage.request().await;
    assert_eq!(only_a(&stage).await.pending, 1);
    assert_eq!(records::backups(&stage.view()).len(), 1);
    assert_eq!(stage.snapshots("a"), 1);
    assert!(stage.progress().await.served < first);
    assert!(stage.status().await.claims[1].is_pending);

    // This copy began before the second request, which needs another.
    stage.work(&id, &job).await;
    stage.job_of("huge").await;
    assert_eq!(stage.progress().await.served, first);
    stage.restore("huge", "copy", true).await.unwrap();
    let last = stage.finish_backup().await;
    assert_eq!((last.copied, last.pending), (2, 0));
    assert_eq!(stage.progress().await.served, second);
    assert_eq!(stage.snapshots("a"), 1);
}

#[tokio::test]
async fn only_a_failed_volume_is_tried_again_and_only_its_success_is_listed() {
    let stage = Stage::with_claims(&[("a", "n1"), ("b", "n1")]);
    stage.keep_only_last().await;
    for pause in [120, 240] {
        stage.end_job("b", "the hook failed").await;
        assert_eq!(stage.finish_backup().await.failed, 1);
        assert_eq!(records::backups(&stage.view()).len(), 1);
        let series: Series = records::get(&stage.view(), "shop/b").unwrap();
        assert!(!series.is_retry_due("b", series.ended + pause - 1));
        stage.skip(i64::unsigned_abs(pause));
    }
    stage.job_of("b").await;
    let last = stage.finish_backup().await;
    assert_eq!((last.copied, last.failed), (2, 0));
    assert_eq!(records::backups(&stage.view())[0].0, last.completes);
    assert_eq!(stage.snapshots("a"), 1);
    assert_eq!(stage.status().await.claims[1].problem, None);
}

#[tokio::test]
async fn a_prune_leaves_a_repository_with_a_job_for_later_and_clears_a_cancelled_copy() {
    let stage = backed_up().await;
    stage.request().await;
    let (id, job) = begin(&stage, "a").await;
    stage.copy(&id, &job);
    stage.prune().await;
    let waits = |view: &View| {
        records::state(view)
            .check
            .running
            .filter(|it| it.deferred == ["shop/a"])
    };
    stage.until(waits).await;
    assert_eq!(stage.snapshots("a"), 2);

    stage.cancel().await;
    let check = stage.until(|view| records::state(view).check.last).await;
    assert_eq!((&*check.error, stage.snapshots("a")), ("", 1));
}

#[tokio::test]
async fn a_backup_that_waits_for_the_target_says_so_and_can_be_cancelled() {
    let stage = backed_up().await;
    assert!(!stage.cancel().await.is_cancelled);
    stage.request().await;
    let (id, job) = begin(&stage, "a").await;
    let report = node::BackupJobReport {
        job: id,
        target_error: "503 SlowDown".into(),
        ..Default::default()
    };
    let front = ForNodes::new(stage.backups.0.clone());
    front.report(as_node("n1", report)).await.unwrap();
    assert_eq!(stage.progress().await.target_error, "503 SlowDown");
    let problem = stage.status().await.claims.remove(0).problem.unwrap();
    assert!(problem.summary.contains("503 SlowDown"), "{problem:?}");

    let queued = stage.request().await;
    assert_eq!(stage.cancel().await.backup, job.round);
    let progress = stage.progress().await;
    assert!(progress.served == queued && progress.error.contains("cancelled"));
    assert_eq!(Job::all(&stage.view()).count(), 0);
    let (state, later) = (records::state(&stage.view()), stage.backups.0.now() + 3_599);
    assert!(!crate::schedule::is_round_due(&state, 3_600, later));
    stage.back_up().await;
    assert_eq!(stage.progress().await.error, "");
}

#[tokio::test]
async fn a_restore_that_was_given_up_does_not_hold_up_retention() {
    let stage = backed_up().await;
    stage.restore("a", "", false).await.unwrap();
    stage.end_job("a", "the hook failed").await;
    stage.jobs_ended().await;
    stage.back_up().await;
    assert_eq!(stage.snapshots("a"), 1);
}

#[tokio::test]
async fn a_backup_into_a_damaged_repository_is_no_success_until_that_is_replaced() {
    let stage = backed_up().await;
    let written = stage.backups.0.write(|draft| {
        records::change(draft, "shop/a", |it: &mut Series| {
            it.damage = "bit rot".into()
        });
        Ok(())
    });
    written.await.unwrap();
    assert_eq!(stage.back_up().await.copied, 1);
    assert!(stage.progress().await.error.contains("volumes/shop/a"));

    std::fs::remove_dir_all(stage.path("target/volumes/shop/a")).unwrap();
    stage.back_up().await;
    assert_eq!(stage.progress().await.error, "");
}
