//! Loaded images.

use super::stage::{Stage, as_admin, as_node};
use crate::images::{self, release};
use crate::records::{self, Series};
use crate::service::ForImages;
use pontoon_fixtures::{Edit as _, object, pod};
use pontoon_repository::{FileKind, Repository};
use pontoon_state::records::Record as _;
use pontoon_wire::internal::node::v1 as node;
use pontoon_wire::internal::node::v1::image_backups_server::ImageBackups as _;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::backups_server::Backups as _;
use serde_json::json;

const NAME: &str = "docker.io/library/shop:1";

fn digest(digit: &str) -> String {
    format!("sha256:{}", digit.repeat(64))
}

/// Tells whether the report is accepted. `changed` is what a person has typed.
async fn report(stage: &Stage, node: &str, digit: Option<&str>, changed: &[&str]) -> bool {
    let image = digit.map(|it| node::LoadedImage {
        name: NAME.into(),
        digest: digest(it),
    });
    let report = node::LoadedImagesReport {
        architecture: "x86_64".into(),
        images: Vec::from_iter(image),
        changed: changed.iter().map(|it| (*it).to_owned()).collect(),
        is_partial: false,
    };
    let front = ForImages(stage.backups.0.clone());
    front.report(as_node(node, report)).await.is_ok()
}

/// A pod on n3.
fn add_pod(stage: &Stage, image: &str, image_id: &str) {
    let spec = json!({"nodeName": "n3", "containers": [{"name": "c", "image": image}]});
    let status = json!({"containerStatuses": [{"name": "c", "imageID": image_id}]});
    stage.put(pod("shop/web").set("/spec", spec).set("/status", status));
}

/// n1 and n2 have the image.
async fn shop() -> Stage {
    let stage = Stage::new("one");
    for (node, digit) in [("n1", Some("a")), ("n2", Some("a")), ("n3", None)] {
        stage.add_node(node);
        assert!(report(&stage, node, digit, &[]).await);
    }
    add_pod(&stage, "shop:1", "");
    stage
}

fn find(stage: &Stage, node: &str) -> Option<node::ImageCopy> {
    let asked = node::FindImageCopy {
        namespace: "shop".into(),
        pod: "web".into(),
        image: "shop:1".into(),
        architecture: "x86_64".into(),
    };
    release::find(&stage.view(), node, &asked)
}

#[tokio::test]
async fn an_image_is_copied_once_outlives_its_nodes_and_goes_with_its_last_backup() {
    let stage = shop().await;
    stage.keep_only_last().await;
    assert_eq!(stage.finish_backup().await.copied, 0);
    let store = stage
        .target()
        .store(&format!("images/{}-x86_64", "a".repeat(64)))
        .unwrap();
    let first = store.list(FileKind::Snapshot).unwrap();
    assert_eq!(first.len(), 1);
    for node in ["n1", "n2"] {
        report(&stage, node, None, &[]).await;
        stage.back_up().await;
        assert_eq!(store.list(FileKind::Snapshot).unwrap(), first);
    }
    stage.remove("pods", "shop", "web");
    stage.back_up().await;
    assert!(store.list(FileKind::Pack).unwrap().is_empty());
    assert_eq!(Series::all(&stage.view()).count(), 0);
}

#[tokio::test]
async fn only_a_restore_gives_the_node_of_a_pod_the_digest_of_the_backup() {
    let stage = shop().await;
    stage.keep_only_last().await;
    stage.finish_backup().await;
    assert!(find(&stage, "n3").is_none());
    for node in ["n1", "n2"] {
        report(&stage, node, Some("b"), &[NAME]).await;
    }
    let plan = stage.restore("", "", false).await.unwrap();
    assert!(
        plan.items
            .iter()
            .any(|it| it.name == NAME && it.action == "load"),
        "{plan:?}"
    );
    let copy = find(&stage, "n3").unwrap();
    assert_eq!(copy.digest, digest("a"));
    let may_read = |node| release::download(&stage.view(), node, &copy.job).is_some();
    assert!(may_read("n3") && !may_read("n1"));
    report(&stage, "n3", None, &["shop:1"]).await;
    assert!(!may_read("n3"), "a person has removed it");
}

#[tokio::test]
async fn an_image_that_fails_is_named_and_comes_from_another_node() {
    let stage = shop().await;
    stage.keep_only_last().await;
    let job = stage.end(stage.job().await, "rot").await;
    assert_eq!(stage.finish_backup().await.failed, 0);
    assert_eq!(records::state(&stage.view()).failing_volumes, 0);
    assert!(stage.status().await.problems[0].summary.contains(NAME));
    let latest = wire::ListBackupsRequest {
        backup: "latest".into(),
    };
    let listed = stage
        .api()
        .list(as_admin(latest))
        .await
        .unwrap()
        .into_inner();
    assert!(listed.volumes.is_empty());
    assert_eq!(
        [&*listed.images[0].name, &*listed.images[0].detail],
        [NAME, "rot"]
    );

    stage.skip(600);
    assert_ne!(stage.job().await.1.node, job.node);
    stage.finish_backup().await;
    assert!(stage.status().await.problems.is_empty());
}

#[tokio::test]
async fn a_loaded_image_counts_unless_its_pods_run_another() {
    let stage = shop().await;
    assert!(!report(&stage, "n1", Some("/"), &[]).await);
    let [loaded, pulled] = ["a", "b"].map(|it| format!("shop@{}", digest(it)));
    for (image, id, count) in [
        (&*loaded, "", 1),
        ("shop:1", &*pulled, 0),
        ("shop:2", "", 0),
    ] {
        add_pod(&stage, image, id);
        assert_eq!(images::subjects(&stage.view()).len(), count, "{image}");
    }
    let template = json!({"spec": {"initContainers": [{"image": "shop:1"}]}});
    let nightly = object("batch/v1", "CronJob", "shop/nightly");
    stage.put(nightly.set("/spec/jobTemplate/spec/template", template));
    assert_eq!(images::subjects(&stage.view()).len(), 1);
}

#[tokio::test]
async fn an_image_that_has_lost_files_is_uploaded_again_or_fails() {
    let stage = shop().await;
    stage.keep_only_last().await;
    stage.finish_backup().await;
    let name = format!("images/{}-x86_64", "a".repeat(64));
    for kind in [
        FileKind::Pack,
        FileKind::Index,
        FileKind::Snapshot,
        FileKind::Config,
        FileKind::Key,
    ] {
        stage.lose(&name, kind);
        stage.back_up().await;
        let (_, series) = Series::all(&stage.view()).next().unwrap();
        let copy = series.entries.last().unwrap().copy().unwrap();
        let store = stage.target().store(&name).unwrap();
        let repository = Repository::open(store, "words").unwrap();
        repository.snapshot(&copy.snapshot).unwrap();
        repository.check(100, &Default::default()).unwrap();
        assert!(stage.status().await.problems.is_empty(), "{kind:?}");
    }

    for node in ["n1", "n2"] {
        report(&stage, node, None, &[]).await;
    }
    stage.lose(&name, FileKind::Pack);
    stage.back_up().await;
    let id = stage.progress().await.id;
    assert_eq!(images::listed(&stage.view(), &id)[0].result, "failed");
    let store = stage.target().store(&name).unwrap();
    assert_eq!(store.list(FileKind::Snapshot).unwrap().len(), 1);
}
