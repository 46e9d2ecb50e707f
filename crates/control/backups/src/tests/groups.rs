//! Volumes that share a pod, and copies that are not crash-consistent.

use super::stage::{Stage, as_admin, as_node, as_tenant, pod_with};
use crate::groups;
use crate::records::{self, Job, ONLY, Series, VolumeCopy};
use crate::service::ForNodes;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::node::v1::backups_server::Backups as _;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::backups_server::Backups as _;
use serde_json::json;

/// A cluster whose pod has the claims `a` and `b`, and whose first backup has begun.
async fn pair() -> Stage {
    let stage = Stage::with_claims(&[("a", "n1"), ("b", "n1")]);
    stage.put(pod_with("db", &["a", "b"]));
    stage.keep_only_last().await;
    stage
}

fn grouped(stage: &Stage) -> Vec<String> {
    let groups = groups::all(&stage.view()).into_iter();
    let names = groups.map(|all| all.iter().map(|it| it.uid.as_str()).collect::<String>());
    names.collect()
}

fn newest(stage: &Stage, claim: &str) -> VolumeCopy {
    let series: Series = records::get(&stage.view(), &format!("shop/{claim}")).unwrap();
    series.newest_copy(claim).unwrap().1.clone()
}

#[tokio::test]
async fn claims_are_grouped_through_their_pods_but_not_through_a_share() {
    let stage = Stage::new("one");
    for claim in ["a", "b", "c", "d"] {
        stage.add_claim(claim, "n1");
    }
    stage.add_claim("nfs", "");
    stage.put(pod_with("p", &["a", "b", "nfs"]));
    stage.put(pod_with("q", &["b", "c"]));
    stage.put(pod_with("r", &["nfs", "d"]));
    assert_eq!(grouped(&stage), ["abc", "d", "nfs"]);
}

#[tokio::test]
async fn a_group_is_captured_again_after_a_restart_and_outlives_its_pod() {
    let stage = pair().await;
    let (id, job) = stage.job_of("a").await;
    let mut result = stage.copy(&id, &job);
    result.capture = "before the restart".into();
    stage.report(&id, &job, result).await;

    let front = ForNodes::new(stage.backups.0.clone());
    let begun = front.begin(as_node("n1", node::BeginBackupJob { job: id }));
    let group = begun.await.unwrap().into_inner().group;
    assert_eq!(
        group,
        Vec::from_iter(Job::all(&stage.view()).map(|it| it.0))
    );
    let backup = stage.finish_backup().await;
    assert_eq!((backup.copied, backup.not_at_one_moment), (2, 0));
    assert_eq!(backup.pause_micros, 7);
    assert_eq!(newest(&stage, "a").captured_with, ["shop/b"]);
    stage.remove("pods", "shop", "db");
    assert_eq!(grouped(&stage), ["ab"]);
}

#[tokio::test]
async fn one_bad_member_fails_its_group_and_the_last_good_copies_stay() {
    let stage = pair().await;
    stage.finish_backup().await;
    let good = ["a", "b"].map(|it| newest(&stage, it));
    for (captures, torn, error) in [
        (["", ""], "", ""),
        (["1", "2"], "", ""),
        (["1", "1"], "files changed", ""),
        (["1", "1"], "", "a file cannot be read"),
    ] {
        stage.request().await;
        for (claim, capture) in ["a", "b"].into_iter().zip(captures) {
            let (id, job) = stage.job_of(claim).await;
            let mut result = stage.copy(&id, &job);
            result.capture = capture.into();
            if claim == "b" {
                (result.not_at_one_moment, result.error) = (torn.into(), error.into());
            }
            stage.report(&id, &job, result).await;
        }
        let backup = stage.finish_backup().await;
        assert_eq!(backup.failed + backup.not_at_one_moment, 2);
        assert_eq!(stage.progress().await.failed_volumes, 2);
        assert!(stage.status().await.claims[0].problem.is_some());
        assert_eq!(["a", "b"].map(|it| newest(&stage, it)), good);
    }
}

#[tokio::test]
async fn separate_copies_are_not_consistent_when_a_pod_took_both_meanwhile() {
    let stage = Stage::with_claims(&[("a", "n1"), ("b", "n1")]);
    stage.keep_only_last().await;
    stage.job_of("b").await;
    stage.put(pod_with("db", &["a", "b"]));
    assert_eq!(stage.finish_backup().await.not_at_one_moment, 2);
}

#[tokio::test]
async fn a_namespace_learns_nothing_of_others_or_of_an_earlier_claim() {
    let stage = super::mishaps::backed_up().await;
    let written = stage.backups.0.write(|draft| {
        records::change(draft, "shop/a", |it: &mut Series| {
            it.damage = "payroll".into()
        });
        records::change(draft, ONLY, |it: &mut records::State| {
            it.thinning_error = "volumes/payroll/db".into();
        });
        Ok(())
    });
    written.await.unwrap();
    let mut claim = stage.get("persistentvolumeclaims", "shop", "a");
    stage.remove("persistentvolumeclaims", "shop", "a");
    claim["metadata"] = json!({"namespace": "shop", "name": "a", "uid": "another"});
    stage.put(claim);

    let namespace = "shop".into();
    let asked = wire::BackupStatusRequest { namespace };
    let whole = stage.api().status(as_admin(asked.clone())).await.unwrap();
    assert!(whole.get_ref().problems[0].summary.contains("payroll"));
    let asked = as_tenant(asked);
    let status = stage.api().status(asked).await.unwrap().into_inner();
    assert!(!format!("{status:?}").contains("payroll"), "{status:?}");
    assert_eq!(status.claims[0].problem, None);
    assert_eq!(status.last.map(|it| (it.copied, it.bytes)), Some((0, 0)));
}
