//! Host paths in backups, and data in none.

use super::stage::{Stage, as_admin};
use crate::host_paths::{series_name, uncovered};
use crate::records::{self, Restore, Series};
use crate::rehearsal::Rehearsals;
use crate::restore::host_paths::advice::for_node;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::backups_server::Backups as _;
use serde_json::{Value, json};
use std::path::Path;

/// It has the PVC `a` and the host paths `/srv/db` and `/srv/cache`.
fn pod(name: &str, includes: &str) -> Value {
    let mounts = ["a", "db", "cache"].map(|it| json!({"name": it, "mountPath": format!("/{it}")}));
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"namespace": "shop", "name": name, "uid": name, "annotations": {"backup.pontoon/host-paths": includes}},
        "spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "i", "volumeMounts": mounts}], "volumes": [
            {"name": "a", "persistentVolumeClaim": {"claimName": "a"}},
            {"name": "db", "hostPath": {"path": "/srv/db/"}},
            {"name": "cache", "hostPath": {"path": "/srv/cache"}},
        ]},
    })
}

fn name(path: &str) -> String {
    series_name("shop", "n1", path).replace("shop/", "")
}

fn series(stage: &Stage) -> Series {
    records::get(&stage.view(), &series_name("shop", "n1", "/srv/db")).unwrap()
}

/// Its first backup has begun.
async fn shop(directory: &Path, includes: &str) -> Stage {
    let stage = Stage::new("one", directory);
    stage.add_claim("a", "n1");
    stage.put("pods", pod("first", includes));
    stage.keep_only_last().await;
    stage
}

#[tokio::test]
async fn a_host_path_is_captured_with_the_pvcs_and_its_copy_outlasts_its_pod() {
    let directory = tempfile::tempdir().unwrap();
    let stage = shop(directory.path(), "db").await;
    assert_eq!(name("/srv/db"), "hostpath/db-b01ea3509919");
    assert_eq!(stage.job_of(&name("/srv/db")).await.1.volume, "");
    let backup = stage.finish_backup().await;
    assert_eq!((backup.copied, backup.not_covered), (2, 1));
    assert_eq!(stage.progress().await.failed_volumes, 0);
    let status = stage.status().await;
    let gap = status.claims.iter().find(|it| !it.is_covered).unwrap();
    assert!(
        gap.name == "pod/first" && gap.notes[0].contains("/srv/cache"),
        "{gap:?}"
    );
    let copy = series(&stage).newest_copy("shop").unwrap().1.clone();
    assert_eq!(copy.captured_with, ["shop/a"]);

    let mut next = pod("second", "db");
    next["spec"]["nodeName"].take();
    stage.put("pods", next);
    stage.remove("pods", "shop", "first");
    assert_eq!(stage.back_up().await.failed, 0);
    assert_eq!(series(&stage).newest_copy("shop").unwrap().1, &copy);
}

#[tokio::test]
async fn a_single_file_is_listed_and_an_old_agent_is_a_problem() {
    let directory = tempfile::tempdir().unwrap();
    let stage = shop(directory.path(), "*").await;
    let (id, job) = stage.job_of(&name("/srv/cache")).await;
    stage
        .report(
            &id,
            &job,
            node::BackupJobResult {
                is_not_directory: true,
                ..Default::default()
            },
        )
        .await;
    let backup = stage.finish_backup().await;
    assert_eq!(
        (backup.copied, backup.not_covered, backup.not_at_one_moment),
        (2, 1, 0)
    );

    stage.request().await;
    let (id, job) = stage.job_of(&name("/srv/db")).await;
    let error = r#""" is not the name of a volume"#.to_owned();
    stage
        .report(
            &id,
            &job,
            node::BackupJobResult {
                error,
                ..Default::default()
            },
        )
        .await;
    assert_eq!(stage.finish_backup().await.failed, 3);
    assert!(
        stage.status().await.problems[0]
            .summary
            .contains("needs an upgrade")
    );
}

#[tokio::test]
async fn the_list_of_one_namespace_is_bounded() {
    let directory = tempfile::tempdir().unwrap();
    let stage = Stage::new("one", directory.path());
    (0..100).for_each(|it| stage.put("pods", pod(&format!("p{it}"), "")));
    assert_eq!(
        uncovered(&stage.view(), None).len(),
        crate::limits::UNCOVERED_WORKLOADS + 1
    );
    assert!(uncovered(&stage.view(), Some("other")).is_empty());
}

#[tokio::test]
async fn another_node_holds_the_pods_of_a_lost_one_and_gets_all_their_paths() {
    let directory = tempfile::tempdir().unwrap();
    let stage = shop(directory.path(), "*").await;
    stage.finish_backup().await;
    stage.add_node("n2");
    assert!(for_node(&stage.view(), "shop", "n2").is_empty());
    stage.remove("nodes", "", "n1");
    assert_eq!(for_node(&stage.view(), "shop", "n2").len(), 2);

    let asked = wire::RestoreRequest {
        namespace: "shop".into(),
        claim: name("/srv/db"),
        node: "n2".into(),
        ..Default::default()
    };
    stage.api().restore(as_admin(asked.clone())).await.unwrap();
    for path in ["/srv/cache", "/srv/db"] {
        let (id, job) = stage.job_of(&name(path)).await;
        assert_eq!(
            (&*job.node, &*job.host_path.as_ref().unwrap().path),
            ("n2", path)
        );
        assert!(for_node(&stage.view(), "shop", "n2")[0].is_restoring);
        stage.report(&id, &job, Default::default()).await;
    }
    stage
        .until(|view| (Restore::all(view).count() == 0).then_some(()))
        .await;

    let mut namespace = stage.get("namespaces", "", "shop");
    stage.remove("namespaces", "", "shop");
    namespace["metadata"] = json!({"name": "shop", "uid": "another"});
    stage.put("namespaces", namespace);
    assert!(for_node(&stage.view(), "shop", "n2").is_empty());
    let refusal = stage.api().restore(as_admin(asked)).await.unwrap_err();
    assert!(refusal.message().contains("--hand-over"), "{refusal}");
}

#[tokio::test]
async fn a_copy_warns_of_a_shared_path_and_a_rehearsal_gets_the_included_one() {
    let directory = tempfile::tempdir().unwrap();
    let stage = shop(directory.path(), "db").await;
    stage.finish_backup().await;
    let plan = stage.restore("", "trial", true).await.unwrap();
    let notes = plan.items.iter().flat_map(|it| &it.notes);
    let warnings = Vec::from_iter(notes.filter(|it| it.starts_with("WARNING: ")));
    assert!(
        warnings.len() == 1 && warnings[0].contains("/srv/cache"),
        "{plan:?}"
    );

    let asked = wire::RehearseRequest {
        namespace: "shop".into(),
        ..Default::default()
    };
    stage.api().rehearse(as_admin(asked)).await.unwrap();
    let run = stage
        .until(|view| {
            let all: Rehearsals = records::get(view, "shop")?;
            all.last.or(all.running.filter(|it| it.scope.is_some()))
        })
        .await;
    assert_eq!(run.error, "");
    let copy = stage.get("pods", &run.scratch, "first");
    let volumes = &copy["spec"]["volumes"];
    assert_eq!(
        volumes[1]["persistentVolumeClaim"]["claimName"],
        "hostpath-db-b01ea3509919"
    );
    assert!(volumes[2]["emptyDir"].is_object());
}

#[tokio::test]
async fn an_unmounted_host_path_fails_when_its_copy_has_lost_files() {
    let directory = tempfile::tempdir().unwrap();
    let stage = shop(directory.path(), "db").await;
    stage.finish_backup().await;
    let mut next = pod("second", "db");
    next["spec"]["nodeName"].take();
    stage.put("pods", next);
    stage.remove("pods", "shop", "first");
    let repository = crate::catalog::repository_of(&series_name("shop", "n1", "/srv/db"));
    stage.lose(&repository, pontoon_repository::FileKind::Pack);
    for _ in 0..2 {
        assert_eq!(stage.back_up().await.failed, 1);
    }
    let advice = format!("move {repository} out");
    let status = stage.status().await;
    let summary = &status.problems[0].summary;
    assert!(summary.contains(&advice));
    assert!(
        status
            .claims
            .iter()
            .flat_map(|it| &it.notes)
            .any(|it| it.ends_with(summary.as_str()))
    );
}

/// Its second backup has copied only the PVC, which `next` uses. Gives the id of the first.
async fn stopped(directory: &Path, next: Value) -> (Stage, String) {
    let stage = shop(directory, "db").await;
    stage.finish_backup().await;
    let first = records::backups(&stage.view()).pop().unwrap().0;
    let mut waiting = pod("second", "db");
    waiting["spec"]["nodeName"].take();
    stage.put("pods", waiting);
    if !next.is_null() {
        stage.put("pods", next);
    }
    stage.remove("pods", "shop", "first");
    assert_eq!(stage.back_up().await.copied, 1);
    (stage, first)
}

fn notes_of_claim(plan: &wire::RestorePlan) -> String {
    let claim = plan.items.iter().find(|it| it.name == "a");
    claim.unwrap().notes.concat()
}

#[tokio::test]
async fn a_stopped_workload_gets_its_pvc_from_the_backup_that_has_its_host_path() {
    let directory = tempfile::tempdir().unwrap();
    let (stage, first) = stopped(directory.path(), Value::Null).await;
    let older = format!("is from backup {first}");
    let copy = stage.restore("", "copy", true).await.unwrap();
    assert!(notes_of_claim(&copy).contains(&older), "{copy:?}");
    // The files on the node match the newest copy.
    let in_place = stage.restore("a", "", true).await.unwrap();
    assert!(!notes_of_claim(&in_place).contains(&older), "{in_place:?}");
    let recovery = crate::Recovery::read(&stage.location(), None, "words", "").unwrap();
    assert!(recovery.preview_warnings().unwrap()[0].contains(&older));

    stage.remove("nodes", "", "n1");
    let asked = wire::RestoreRequest {
        lost_node: "n1".into(),
        dry_run: true,
        ..Default::default()
    };
    let lost = super::restores::ask(&stage, &asked).await.unwrap();
    assert!(notes_of_claim(&lost).contains(&older), "{lost:?}");
}

#[tokio::test]
async fn a_host_path_does_not_hold_back_a_pvc_that_another_pod_uses() {
    let directory = tempfile::tempdir().unwrap();
    let mut other = pod("other", "");
    other["spec"]["volumes"][1] = json!({"name": "db", "emptyDir": {}});
    let (stage, _) = stopped(directory.path(), other).await;
    let copy = stage.restore("", "copy", true).await.unwrap();
    let notes = notes_of_claim(&copy);
    assert!(
        notes.contains("may not match") && !notes.contains("is older"),
        "{notes}"
    );
}
