//! The leader and the services over a store in memory and a real target. The test plays the nodes.
#![allow(clippy::unwrap_used)]

mod access;
mod cheap_keys;
mod groups;
mod host_paths;
mod images;
pub(crate) mod mishaps;
mod namespace;
mod older;
mod outage;
mod ownership;
mod rehearsals;
mod replicas;
mod restored;
mod restores;
mod rounds;
pub(crate) mod stage;
mod terminating;

use crate::records::{self, Backup, Job, Series};
use crate::service::ForNodes;
use futures::{StreamExt as _, TryStreamExt as _};
use mishaps::backed_up;
use pontoon_fixtures::{Edit as _, owner};
use pontoon_repository::FileKind;
use pontoon_state::Leadership;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::node::v1::backups_server::Backups as _;
use pontoon_wire::internal::node::v1::repository_file::Kind;
use pontoon_wire::internal::pontoon::v1 as wire;
use serde_json::json;
use stage::{Stage, as_node, pod_with};
use tonic::Code;

fn only_last(location: &str) -> wire::SetBackupTargetRequest {
    wire::SetBackupTargetRequest {
        location: location.to_owned(),
        passphrase: "words".into(),
        keep: Some(wire::BackupRetention {
            last: Some(1),
            daily: Some(0),
            weekly: Some(0),
            monthly: Some(0),
        }),
        ..Default::default()
    }
}

#[tokio::test]
async fn a_dead_node_holds_up_nobody_and_its_last_copy_outlives_the_backups() {
    let stage = Stage::with_claims(&[("a", "n1"), ("b", "n2"), ("shared", "")]);
    stage.keep_only_last().await;
    let first = stage.finish_backup().await;
    assert_eq!((first.copied, first.failed, first.not_covered), (2, 0, 1));

    stage.silence("n2");
    for _ in 0..2 {
        let later = stage.back_up().await;
        assert_eq!((later.copied, later.failed), (1, 1));
    }
    assert_eq!(Backup::all(&stage.view()).count(), 1);
    assert_eq!([stage.snapshots("a"), stage.snapshots("b")], [1, 1]);
    let status = stage.status().await;
    let problem = status.claims[1].problem.clone().unwrap();
    assert!(
        problem.summary.contains("node n2 is not connected"),
        "{problem:?}"
    );
    let plan = stage.restore("b", "copy", true).await.unwrap();
    assert!(
        plan.items[0].notes[0].contains("Its data is older"),
        "{plan:?}"
    );

    stage.remove("persistentvolumeclaims", "shop", "b");
    stage.back_up().await;
    let store = stage.target().store("volumes/shop/b").unwrap();
    for kind in [FileKind::Snapshot, FileKind::Index, FileKind::Pack] {
        assert_eq!(store.list(kind).unwrap(), [], "{kind:?}");
    }
    assert_eq!(stage.snapshots("a"), 1);
    assert!(records::get::<Series>(&stage.view(), "shop/b").is_none());

    stage.add_claim("b", "n1");
    assert_eq!(stage.back_up().await.copied, 2);
}

#[tokio::test]
async fn the_next_leader_continues_a_backup_and_a_late_one_is_a_problem() {
    let stage = Stage::with_claims(&[("a", "n1")]);
    stage.keep_only_last().await;
    let (id, job) = stage.job().await;
    let follower = Leadership {
        term: pontoon_api::Term(2),
        leader: Some(2),
        ready: false,
    };
    stage.store.set_leadership(follower);
    stage.work(&id, &job).await;
    assert!(stage.status().await.problems.is_empty());
    stage.skip(13 * 3_600);
    assert!(
        stage.status().await.problems[0]
            .summary
            .starts_with("is late")
    );
    stage.store.set_leadership(Leadership {
        ready: true,
        ..follower
    });
    stage.until(|view| records::state(view).backup.last).await;
    let series: Series = records::get(&stage.view(), "shop/a").unwrap();
    assert!(id.contains(&series.entries[0].backup) && series.entries[0].copy().is_some());
}

#[tokio::test]
async fn a_target_has_one_owner_and_the_next_keeps_what_it_inherits() {
    let old = Stage::new("old");
    let new = old.beside("new");
    old.add_claim("a", "n1");
    let mut asked = only_last(&old.location());
    old.set_target(asked.clone()).await.unwrap();
    old.finish_backup().await;
    let mut guess = asked.clone();
    guess.passphrase = "guess".into();
    for (asked, why) in [
        (guess, "another passphrase"),
        (asked.clone(), "belongs to cluster old"),
    ] {
        let refusal = new.set_target(asked).await.unwrap_err();
        assert!(refusal.message().contains(why), "{refusal}");
    }

    asked.take_over = true;
    new.skip(60);
    new.set_target(asked).await.unwrap();
    new.finish_backup().await;
    new.back_up().await;
    let owners: Vec<String> = Backup::all(&new.view()).map(|(_, it)| it.cluster).collect();
    assert_eq!(owners, ["old", "new"]);
    assert_eq!(new.snapshots("a"), 1);
    old.back_up().await;
    assert!(
        old.status().await.problems[0]
            .summary
            .contains("cluster new has taken the target over")
    );
    assert_eq!(old.snapshots("a"), 1);
}

#[tokio::test]
async fn a_node_reads_only_what_its_job_needs() {
    let stage = backed_up().await;
    let front = ForNodes::new(stage.backups.0.clone());
    let file = |job: &str, kind: Kind, name: &str| node::RepositoryFile {
        job: job.to_owned(),
        kind: kind.into(),
        name: name.to_owned(),
    };
    let read = async |node: &str, file| {
        let asked = node::ReadRepositoryFile {
            file: Some(file),
            ..Default::default()
        };
        let answer = front
            .read(as_node(node, asked))
            .await
            .map_err(|it| it.code())?;
        Ok::<_, Code>(
            answer
                .into_inner()
                .try_collect::<Vec<_>>()
                .await
                .unwrap()
                .len(),
        )
    };
    let write = async |file| {
        let part = node::WriteRepositoryFile {
            file: Some(file),
            data: "other bytes".into(),
        };
        let parts = futures::stream::iter([Ok(part)]).boxed();
        front.take_file("n1", parts).await.map_err(|it| it.code())
    };
    let store = stage.target().store("volumes/shop/a").unwrap();
    let (packs, keys) = (
        store.list(FileKind::Pack).unwrap(),
        store.list(FileKind::Key).unwrap(),
    );
    let readable = async |job: &str| {
        let mut count = 0;
        for (pack, _) in &packs {
            count += read("n1", file(job, Kind::Pack, pack)).await.unwrap_or(0);
        }
        count
    };
    let denied = Code::PermissionDenied;

    stage.request().await;
    let (id, job) = stage.job().await;
    assert_eq!((packs.len(), readable(&id).await), (2, 1));
    assert_eq!(read("n2", file(&id, Kind::Config, "")).await, Err(denied));
    assert_eq!(
        read("n1", file(&id, Kind::Key, &keys[0].0)).await,
        Err(denied)
    );
    assert_eq!(write(file(&id, Kind::Pack, &packs[0].0)).await, Err(denied));
    assert_eq!(write(file(&id, Kind::Config, "")).await, Err(denied));
    stage.work(&id, &job).await;
    assert_eq!(read("n1", file(&id, Kind::Config, "")).await, Err(denied));
    stage.finish_backup().await;

    stage.restore("a", "copy", false).await.unwrap();
    let (id, _) = stage.job().await;
    assert_eq!(readable(&id).await, 2);
    let name = "ba4e5bb1bcd4c1b8d2b7b0b0f5d1c0aa".repeat(2);
    assert_eq!(write(file(&id, Kind::Pack, &name)).await, Err(denied));
}

#[tokio::test]
async fn a_claim_binds_to_its_restored_volume_only_after_the_old_pod_has_ended() {
    let stage = backed_up().await;
    let pod = pod_with("p", &["a"]).set("/spec/terminationGracePeriodSeconds", 30);
    stage.put(pod.clone());
    let refusal = stage.restore("a", "", false).await.unwrap_err();
    assert!(
        refusal.message().contains("no controller would make again"),
        "{refusal}"
    );
    stage.put(pod.set("/metadata/ownerReferences", owner("StatefulSet", "s")));

    stage.restore("a", "", false).await.unwrap();
    let open = stage.job().await;
    assert_eq!(
        stage.get("persistentvolumeclaims", "shop", "a")["spec"]["volumeName"],
        "pv-a"
    );
    let job = stage.end(open, "").await;
    let waiting =
        |view: &_| records::restore(view, "shop/a").filter(|it| it.waiting.contains("must end"));
    stage.until(waiting).await;
    let claim = stage.get("persistentvolumeclaims", "shop", "a");
    assert_eq!(
        (&claim["spec"]["volumeName"], &claim["status"]["phase"]),
        (&json!(job.volume), &json!("Pending"))
    );
    let bytes = || {
        stage.get("persistentvolumes", "", &job.volume)["metadata"]["annotations"]["pontoon/bytes"]
            .clone()
    };
    assert!(bytes().is_null());

    stage.remove("pods", "shop", "p");
    stage
        .until(|view| records::restores(view).count() + Job::all(view).count() == 0)
        .await;
    assert_eq!(bytes(), "1048576");
    assert!(stage.get("persistentvolumes", "", "pv-a")["metadata"]["deletionTimestamp"].is_null());
}

/// What the restore of a cluster would give a PVC.
pub(crate) fn source_of(
    view: &pontoon_state::View,
    path: &str,
    volume: &k8s_openapi::api::core::v1::PersistentVolume,
) -> records::Source {
    crate::restore::copies::of_cluster(view, "9")[path].source(path, volume)
}
