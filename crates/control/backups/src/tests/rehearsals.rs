//! Rehearsals of a database whose pod an operator has made. The test also plays the controllers.

use super::mishaps::backed_up;
use super::namespace::owned_by;
use super::restores::{CLAIMS, VOLUMES};
use super::stage::{Stage, as_admin, pod_with};
use crate::records;
use crate::rehearsal::Rehearsals;
use pontoon_state::{Key, Leadership, View};
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::backups_server::Backups as _;
use serde_json::json;

async fn shop() -> Stage {
    let stage = backed_up().await;
    stage.put(owned_by("operator", pod_with("db", &["a"])));
    stage.back_up().await;
    stage
}

async fn cancel(stage: &Stage, schedule: bool) {
    let asked = wire::CancelRehearsalRequest {
        namespace: "shop".into(),
        schedule,
    };
    stage.api().cancel_rehearsal(as_admin(asked)).await.unwrap();
}

async fn until<T>(stage: &Stage, look: impl Fn(Rehearsals) -> Option<T>) -> T {
    stage.until(|view| look(records::get(view, "shop")?)).await
}

async fn is_deleted(stage: &Stage, resource: &str, name: &str) {
    let key = Key::new(resource, "", name);
    let is_gone = |view: &View| view.get(&key).is_none_or(|it| it.meta.deleting);
    stage.until(is_gone).await;
}

/// Gives the scratch namespace when the leader has seen its pod Ready.
async fn start_database(stage: &Stage) -> String {
    let run = stage.rehearsal().await;
    assert_eq!(run.error, "");
    assert_eq!(stage.status().await.claims.len(), 1, "the copy is no fault");
    stage.end(stage.job().await, "").await;
    stage.restores_ended().await;
    report_pod(stage, &run.scratch, 0);
    until(stage, |it| it.running.filter(|it| it.ready > 0))
        .await
        .scratch
}

fn report_pod(stage: &Stage, scratch: &str, restarts: u32) {
    let container = json!({
        "name": "c", "image": "i", "imageID": "", "ready": true, "restartCount": restarts,
        "lastState": {"terminated": {"exitCode": 7}},
    });
    stage.edit(["pods", scratch, "db"], |it| {
        it["status"] = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}], "containerStatuses": [container]});
    });
}

#[tokio::test]
async fn a_sound_backup_passes_and_only_its_own_volume_goes() {
    let stage = shop().await;
    stage.rehearse(0).await;
    let scratch = start_database(&stage).await;
    stage.set([CLAIMS, &scratch, "a"], "/status/phase", "Bound");
    assert_eq!(stage.back_up().await.copied, 1);
    stage.skip(30);
    assert_eq!(until(&stage, |it| it.last).await.error, "");
    assert!(stage.status().await.rehearsals[0].passed > 0);

    is_deleted(&stage, "namespaces", &scratch).await;
    let claim = stage.get(CLAIMS, &scratch, "a");
    let volume = claim["spec"]["volumeName"].as_str().unwrap();
    stage.remove("namespaces", "", &scratch);
    is_deleted(&stage, VOLUMES, volume).await;
    stage.remove(VOLUMES, "", volume);
    until(&stage, |it| it.scratches.is_empty().then_some(())).await;
    assert!(
        !stage
            .view()
            .find(VOLUMES, "", "pv-a")
            .unwrap()
            .meta
            .deleting
    );
}

#[tokio::test]
async fn the_next_leader_finds_a_crash_loop_that_looks_ready() {
    let stage = shop().await;
    stage.rehearse(3_600).await;
    let scratch = start_database(&stage).await;
    stage.store.set_leadership(Leadership {
        term: pontoon_api::Term(2),
        leader: Some(2),
        ready: true,
    });
    report_pod(&stage, &scratch, 3);
    until(&stage, |it| it.last).await;
    let problems = stage.status().await.rehearsals.remove(0).problems;
    assert!(
        problems[0].summary.contains("exits with code 7"),
        "{problems:?}"
    );

    stage.set(["namespaces", "", "shop"], "/metadata/uid", "next");
    assert!(crate::rehearsal::status::summaries(&stage.view(), "shop", 0).is_empty());
    let problems = stage.status().await.rehearsals.remove(0).problems;
    assert_eq!(
        problems[0].next,
        "pontoon backup rehearse shop --every 3600s"
    );
    cancel(&stage, true).await;
    assert!(stage.status().await.rehearsals[0].problems.is_empty());
}

#[tokio::test]
async fn a_cancelled_one_is_no_pass_and_a_cleanup_that_hangs_is_reported() {
    let stage = shop().await;
    stage.rehearse(60).await;
    let scratch = start_database(&stage).await;
    cancel(&stage, false).await;
    is_deleted(&stage, "namespaces", &scratch).await;
    stage.skip(3_600);
    let summary = stage.status().await.rehearsals.remove(0);
    assert_eq!(summary.passed, 0);
    assert!(summary.problems[0].summary.starts_with("is late"));
    assert!(summary.problems[1].summary.contains(&scratch));
}

#[tokio::test]
async fn an_earlier_copy_does_not_stand_in_for_one_that_failed() {
    let stage = shop().await;
    stage.request().await;
    stage.end_job("a", "a bad disk").await;
    stage.finish_backup().await;
    stage.rehearse(0).await;
    let error = until(&stage, |it| it.last).await.error;
    assert!(
        error.contains("copy of pvc/a") && error.contains("a bad disk"),
        "{error}"
    );
}
