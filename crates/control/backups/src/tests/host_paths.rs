//! Host paths in backups, and data in none.

use super::restores::{ask, lost_node, request};
use super::stage::Stage;
use crate::host_paths::{series_name, uncovered};
use crate::records::{self, Series};
use crate::restore::host_paths::advice::for_node;
use pontoon_fixtures::Edit as _;
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::pontoon::v1 as wire;
use serde_json::{Value, json};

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
async fn shop(includes: &str) -> Stage {
    let stage = Stage::with_claims(&[("a", "n1")]);
    stage.put(pod("first", includes));
    stage.keep_only_last().await;
    stage
}

/// The pod `first` goes, and its successor has no node.
fn replace_with_waiting_pod(stage: &Stage) {
    stage.put(pod("second", "db").set("/spec/nodeName", Value::Null));
    stage.remove("pods", "shop", "first");
}

#[tokio::test]
async fn a_host_path_is_captured_with_the_pvcs_and_its_copy_outlasts_its_pod() {
    let stage = shop("db").await;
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

    replace_with_waiting_pod(&stage);
    assert_eq!(stage.back_up().await.failed, 0);
    assert_eq!(series(&stage).newest_copy("shop").unwrap().1, &copy);
}

#[tokio::test]
async fn a_single_file_is_listed_and_an_old_agent_is_a_problem() {
    let stage = shop("*").await;
    let (id, job) = stage.job_of(&name("/srv/cache")).await;
    let result = node::BackupJobResult {
        is_not_directory: true,
        ..Default::default()
    };
    stage.report(&id, &job, result).await;
    let backup = stage.finish_backup().await;
    assert_eq!(
        (backup.copied, backup.not_covered, backup.not_at_one_moment),
        (2, 1, 0)
    );

    stage.request().await;
    let error = r#""" is not the name of a volume"#;
    stage.end_job(&name("/srv/db"), error).await;
    assert_eq!(stage.finish_backup().await.failed, 3);
    assert!(
        stage.status().await.problems[0]
            .summary
            .contains("needs an upgrade")
    );
}

#[tokio::test]
async fn the_list_of_one_namespace_is_bounded() {
    let stage = Stage::new("one");
    (0..100).for_each(|it| stage.put(pod(&format!("p{it}"), "")));
    assert_eq!(
        uncovered(&stage.view(), None).len(),
        crate::limits::UNCOVERED_WORKLOADS + 1
    );
    assert!(uncovered(&stage.view(), Some("other")).is_empty());
}

#[tokio::test]
async fn another_node_holds_the_pods_of_a_lost_one_and_gets_all_their_paths() {
    let stage = shop("*").await;
    stage.finish_backup().await;
    stage.add_node("n2");
    assert!(for_node(&stage.view(), "shop", "n2").is_empty());
    stage.remove("nodes", "", "n1");
    assert_eq!(for_node(&stage.view(), "shop", "n2").len(), 2);

    let mut asked = request(&name("/srv/db"));
    asked.node = "n2".into();
    ask(&stage, &asked).await.unwrap();
    for path in ["/srv/cache", "/srv/db"] {
        let (id, job) = stage.job_of(&name(path)).await;
        assert_eq!(
            (&*job.node, &*job.host_path.as_ref().unwrap().path),
            ("n2", path)
        );
        assert!(for_node(&stage.view(), "shop", "n2")[0].is_restoring);
        stage.report(&id, &job, Default::default()).await;
    }
    stage.restores_ended().await;

    let mut namespace = stage.get("namespaces", "", "shop");
    stage.remove("namespaces", "", "shop");
    namespace["metadata"] = json!({"name": "shop", "uid": "another"});
    stage.put(namespace);
    assert!(for_node(&stage.view(), "shop", "n2").is_empty());
    let refusal = ask(&stage, &asked).await.unwrap_err();
    assert!(refusal.message().contains("--hand-over"), "{refusal}");
}

#[tokio::test]
async fn a_copy_warns_of_a_shared_path_and_a_rehearsal_gets_the_included_one() {
    let stage = shop("db").await;
    stage.finish_backup().await;
    let plan = stage.restore("", "trial", true).await.unwrap();
    let notes = plan.items.iter().flat_map(|it| &it.notes);
    let warnings = Vec::from_iter(notes.filter(|it| it.starts_with("WARNING: ")));
    assert!(
        warnings.len() == 1 && warnings[0].contains("/srv/cache"),
        "{plan:?}"
    );

    stage.rehearse(0).await;
    let run = stage.rehearsal().await;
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
    let stage = shop("db").await;
    stage.finish_backup().await;
    replace_with_waiting_pod(&stage);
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
async fn stopped(next: Value) -> (Stage, String) {
    let stage = shop("db").await;
    stage.finish_backup().await;
    let first = records::backups(&stage.view()).pop().unwrap().0;
    if !next.is_null() {
        stage.put(next);
    }
    replace_with_waiting_pod(&stage);
    assert_eq!(stage.back_up().await.copied, 1);
    (stage, first)
}

fn notes_of_claim(plan: &wire::RestorePlan) -> String {
    let claim = plan.items.iter().find(|it| it.name == "a");
    claim.unwrap().notes.concat()
}

#[tokio::test]
async fn a_stopped_workload_gets_its_pvc_from_the_backup_that_has_its_host_path() {
    let (stage, first) = stopped(Value::Null).await;
    let older = format!("is from backup {first}");
    let copy = stage.restore("", "copy", true).await.unwrap();
    assert!(notes_of_claim(&copy).contains(&older), "{copy:?}");
    // The files on the node match the newest copy.
    let in_place = stage.restore("a", "", true).await.unwrap();
    assert!(!notes_of_claim(&in_place).contains(&older), "{in_place:?}");
    let recovery = crate::Recovery::read(&stage.location(), None, "words", "").unwrap();
    assert!(recovery.preview_warnings().unwrap()[0].contains(&older));

    stage.remove("nodes", "", "n1");
    let mut asked = lost_node();
    asked.dry_run = true;
    let lost = ask(&stage, &asked).await.unwrap();
    assert!(notes_of_claim(&lost).contains(&older), "{lost:?}");
}

#[tokio::test]
async fn a_host_path_does_not_hold_back_a_pvc_that_another_pod_uses() {
    let mut other = pod("other", "");
    other["spec"]["volumes"][1] = json!({"name": "db", "emptyDir": {}});
    let (stage, _) = stopped(other).await;
    let copy = stage.restore("", "copy", true).await.unwrap();
    let notes = notes_of_claim(&copy);
    assert!(
        notes.contains("may not match") && !notes.contains("is older"),
        "{notes}"
    );
}
