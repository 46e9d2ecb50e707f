//! The life of a local volume on one node.

use crate::node::{MIB, Node, PATIENCE, pod};
use pontoon_fixtures::until_within;
use pontoon_volumes::internal::limits::VOLUME_ORDER_PATIENCE;
use pontoon_wire::node::v1::volume_order::Wish;
use serde_json::json;
use std::fs;
use std::io::ErrorKind;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

#[tokio::test]
async fn data_outlives_pods_and_restarts_and_goes_only_by_an_order_while_unused() {
    let mut node = Node::new();
    assert!(node.run(pod("early", "a")).await.is_err());
    node.make("a", 16).await;
    let (first, data) = node.run(pod("first", "a")).await.unwrap();
    fs::write(data.join("row"), "1").unwrap();
    let published = node.directory.path().join("kubelet/pods/first");
    assert!(
        published
            .join("volumes/kubernetes.io~csi/a/mount/row")
            .exists()
    );
    first.release().await.unwrap();
    assert!(!published.exists() && !first.directory().exists());

    node.make("a", 16).await;
    let (second, data) = node.run(pod("second", "a")).await.unwrap();
    node.restart().await;
    let refusal = node.order(Wish::Delete, "a", 0).await.error;
    assert!(refusal.contains("still uses"), "{refusal}");
    assert_eq!(fs::read(data.join("row")).unwrap(), b"1");
    second.release().await.unwrap();
    assert_eq!(node.order(Wish::Delete, "a", 0).await.error, "");
    assert!(!node.directory.path().join("volumes/a").exists());
}

#[tokio::test]
async fn a_full_volume_takes_more_after_it_has_grown() {
    let (node, large) = (Node::new(), vec![1; 20 << 20]);
    node.make("a", 16).await;
    let (first, data) = node.run(pod("first", "a")).await.unwrap();
    fs::write(data.join("row"), "1").unwrap();
    let full = fs::write(data.join("large"), &large).unwrap_err();
    assert_eq!(full.kind(), ErrorKind::StorageFull);
    first.release().await.unwrap();
    assert_eq!(node.order(Wish::Grow, "a", 48).await.error, "");

    let second = Arc::new(node.run(pod("second", "a")).await.unwrap().0);
    fs::write(data.join("large"), &large).unwrap();
    assert_eq!(fs::read(data.join("row")).unwrap(), b"1");
    let (working, mut done) = mpsc::channel(1);
    second.measure(Some(&working), Duration::ZERO);
    drop(working);
    done.recv().await;
    let bytes = second.usage()[0].fill.bytes;
    assert!(
        bytes.used >= 20 * MIB && bytes.capacity <= 48 * MIB,
        "{bytes:?}"
    );
}

#[tokio::test]
async fn only_a_full_disk_asks_to_give_up_kept_data_oldest_first_and_deletes_none_itself() {
    let disk = rustix::fs::statvfs(std::env::temp_dir()).unwrap();
    // The disk is then above this threshold, but too full for a new volume.
    let low = (disk.f_bavail * disk.f_frsize / 4 * 3).to_string();
    for (free, asked) in [("1Mi", vec![]), (&low, vec![]), ("99%", vec!["old", "new"])] {
        let (node, mut directories) = (Node::leaving_free(free), Vec::new());
        for name in ["bound", "new", "old"] {
            directories.push(node.make(name, 0).await);
        }
        let listed = json!({"bound": {}, "new": {"keptSince": 2}, "old": {"keptSince": 1}});
        node.ports.publish("volumes", &listed);
        node.storage.give_up_kept().await;
        let notes = node.ports.calls("GiveUp").into_iter();
        assert_eq!(Vec::from_iter(notes.map(|it| it["name"].clone())), asked);
        assert!(directories.iter().all(|it| it.is_dir()));
    }
}

#[tokio::test]
async fn a_forgotten_volume_is_offered_to_the_cluster_and_a_retained_one_only_stays() {
    let node = Node::new();
    let retained = node.make("retained", 0).await;
    node.ports
        .publish("volumes", &json!({"retained": {"isMade": true}}));
    node.ports.synced.send_replace(true);
    node.ports.await_call("Report").await;
    node.make("forgotten", 0).await;
    // The first offer may come from a round that began before the change.
    until_within(PATIENCE, "three offers", async || {
        node.ports.publish("volumes", &json!({}));
        node.ports.calls("Found").into_iter().nth(2)
    })
    .await;
    let offers = node.ports.calls("Found");
    assert!(
        offers.iter().all(|it| it["name"] == "forgotten"),
        "{offers:?}"
    );
    assert!(retained.is_dir());
}

#[tokio::test]
async fn a_file_system_error_kills_only_the_containers_of_that_volume_and_is_repaired() {
    let node = Node::new();
    node.make("a", 16).await;
    node.make("b", 0).await;
    let (_, data) = node.run(pod("hit", "a")).await.unwrap();
    node.run(pod("other", "b")).await.unwrap();
    let listed = json!({"a": {"names": {"claim": "rows"}}, "b": {}});
    node.ports.publish("volumes", &listed);
    let script = "device=$(findmnt -no SOURCE -T $0); echo test >/sys/fs/ext4/${device#/dev/}/trigger_fs_error";
    let triggered = Command::new("sh").args(["-ec", script]).arg(&data).status();
    assert!(triggered.unwrap().success());
    assert!(fs::write(data.join("row"), "").is_err());

    node.ports.await_call("VolumeRepaired").await;
    fs::write(data.join("row"), "").unwrap();
    assert_eq!(node.ports.calls("VolumeRepaired"), ["pvc/rows", "pod/hit"]);
    let mut killed = node.ports.calls("kill");
    killed.dedup();
    assert_eq!(killed, ["hit/db"]);
}

#[tokio::test]
async fn an_order_that_hangs_is_reported_and_still_finishes() {
    let node = Node::new();
    // A tool that hangs holds this lock.
    let tool = fs::File::open(node.make("a", 0).await.parent().unwrap()).unwrap();
    tool.lock().unwrap();
    tokio::time::pause();
    let mut reports = node.begin(Wish::Grow, "a", 0);
    while reports.is_empty() {
        tokio::time::advance(VOLUME_ORDER_PATIENCE).await;
    }
    drop(tool);
    let mut errors = Vec::new();
    while let report = reports.recv().await.unwrap()
        && !report.error.is_empty()
    {
        errors.push(report.error);
    }
    assert!(errors[0].contains("not done after 60s"), "{errors:?}");
}
