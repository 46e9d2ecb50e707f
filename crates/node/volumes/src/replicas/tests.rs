#![allow(clippy::unwrap_used)]

mod node;

use super::disk::reconcile;
use super::notes::is_due;
use super::worker::{Desired, Origin, Worker};
use crate::local::layout::image_file;
use crate::local::look::Listed;
use crate::local::process::NotServed;
use crate::local::replica::ReplicaError;
use k8s_openapi::api::core::v1::PersistentVolume;
use node::{Node, State, report, runs};
use pontoon_replication::internal::{
    Activity, Assignment, Config, Epoch, Phase, Progress, REPLICATE, ReplicaNote, ReplicaState,
    Report,
};
use pontoon_types::volume::local::DRIVER;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::time::Duration;

const BYTES: u64 = 16 << 20;
const RESTORED_AT: u64 = 0x0123_4567_89ab;

fn led_by(primary: &str, term: u64) -> Assignment {
    let mut config = Config::first(primary, 2, Epoch(term + 1));
    config.replicas.insert("a".to_owned());
    (config.term, config.phase) = (Epoch(term), Phase::Serving);
    Assignment {
        config,
        bytes: BYTES,
        addresses: BTreeMap::new(),
        report: None,
        is_retired: false,
    }
}

fn retired(term: u64) -> Assignment {
    Assignment {
        is_retired: true,
        ..led_by("b", term)
    }
}

fn fails(why: ReplicaError) -> impl Fn(&State) -> bool {
    move |it| it.notes.contains(&ReplicaNote::Failed(why.to_string()))
}

#[tokio::test]
async fn a_replica_is_made_and_grown_with_its_space_and_deleted_when_it_is_retired() {
    let node = Node::start();
    node.run_as(&led_by("b", 5)).await;
    assert_eq!(node.stored(), ReplicaState::EMPTY);
    assert!(node.volumes.look(&Listed::new()).unwrap().held >= BYTES);
    node.assign(Some(&Assignment {
        bytes: 2 * BYTES,
        ..led_by("b", 5)
    }));
    let image = || image_file(&node.home).metadata().unwrap();
    node.until(|_| image().len() == 2 * BYTES).await;
    assert!(image().blocks() * 512 >= 2 * BYTES);
    node.assign(Some(&retired(5)));
    node.until(|it| it.notes.contains(&ReplicaNote::Deleted) && !it.is_running)
        .await;
    assert!(!node.volumes.has("v"));
}

#[tokio::test]
async fn no_ledger_older_config_or_missing_entry_deletes_a_replica() {
    let node = Node::with_image(ReplicaState::SOURCE.accept(&led_by("a", 5).config).as_ref());
    node.fakes.synced.send_replace(false);
    node.assign(Some(&retired(9)));
    node.rounds().await;
    node.assign(Some(&retired(4)));
    node.fakes.synced.send_replace(true);
    node.until_warned("ReplicaFailed").await;
    node.assign(None);
    node.rounds().await;
    assert_eq!(node.fakes.state.lock().warnings.len(), 1);
    node.fakes.synced.send_replace(true);
    node.until_warned("ReplicaUnassigned").await;
    node.rounds().await;
    assert!(node.volumes.forgotten("v").is_none());
    let refusal = node.volumes.borrow("v").unwrap_err();
    assert_eq!(
        refusal.downcast::<NotServed>().unwrap(),
        NotServed::NotPrimary
    );
    assert!(node.volumes.seal("v", 1).is_err());
    node.volumes.release_unused("v").unwrap();
    assert!(node.has_rows() && !node.home.join("released").exists());
}

#[tokio::test]
async fn a_plain_image_is_never_replaced_and_becomes_the_source_when_its_pod_has_left() {
    let node = Node::with_image(None);
    node.assign(Some(&led_by("b", 5)));
    node.until(fails(ReplicaError::NameTaken)).await;
    node.assign(Some(&retired(5)));
    node.until_noted(ReplicaNote::Deleted).await;
    let link = node.run_pod();
    node.assign(Some(&led_by("a", 0)));
    node.until_noted(ReplicaNote::InUse).await;
    assert!(!node.volumes.is_replica("v"));
    fs::remove_file(link).unwrap();
    node.until(runs).await;
    assert_eq!(node.stored(), ReplicaState::SOURCE);
    assert!(node.has_rows());
}

#[tokio::test]
async fn a_damaged_replica_is_rebuilt_only_when_it_is_not_current() {
    let node = Node::with_image(Some(&ReplicaState::SOURCE));
    fs::write(node.home.join("image/replica"), "garbage").unwrap();
    node.assign(Some(&led_by("a", 5)));
    node.until(fails(ReplicaError::Damaged)).await;
    assert!(node.has_rows());
    node.run_as(&led_by("b", 7)).await;
    let accepted = ReplicaState::EMPTY.accept(&led_by("b", 7).config);
    assert_eq!(Some(node.stored()), accepted);
}

#[tokio::test]
async fn a_replica_without_its_image_is_rebuilt_only_when_it_is_not_current() {
    let (node, mut assignment) = (
        Node::with_image(Some(&ReplicaState::SOURCE)),
        led_by("b", 5),
    );
    assignment.config.current.insert("a".to_owned());
    node.run_as(&assignment).await;
    fs::remove_file(image_file(&node.home)).unwrap();
    node.assign(Some(&assignment));
    node.until_warned("ReplicaFailed").await;
    assert_eq!(node.stored(), ReplicaState::SOURCE);
    node.assign(Some(&led_by("b", 7)));
    node.until(|_| node.volumes.is_replica("v") && image_file(&node.home).exists())
        .await;
    assert_eq!(node.stored().condition, ReplicaState::EMPTY.condition);
}

#[tokio::test]
async fn a_pod_outlives_the_agent_and_the_server_but_not_its_term() {
    for next in [None, Some(Epoch(7))] {
        let node = Node::with_image(Some(&ReplicaState::SOURCE));
        node.run_pod();
        let mounted = node.home.join("mounted-term");
        symlink("5", &mounted).unwrap();
        node.fakes.state.lock().term = Some(Epoch(5));
        node.fakes.state.lock().is_server_dead = true;
        node.assign(Some(&led_by("a", 5)));
        node.until(|it| it.is_server_suspected).await;
        node.fakes.synced.send_replace(false);
        node.rounds().await;
        assert_eq!(node.containers(), 2);

        // As a mount that waits for IO does.
        let locked = node.volumes.open("v").unwrap();
        node.fakes.state.lock().term = next;
        node.assign(Some(&led_by("a", 7)));
        node.until(|_| node.containers() == 0).await;
        node.rounds().await;
        assert!(node.volumes.check_served("v").is_err());
        drop(locked);
        node.until(|_| !mounted.is_symlink()).await;
        assert_eq!(node.volumes.check_served("v").is_ok(), next.is_some());
        let warnings = node.fakes.state.lock().warnings.clone();
        assert!(matches!(&warnings[..], [("VolumeFenced", it)] if it.contains("lease is over")));
    }
}

#[tokio::test]
async fn a_deleted_primary_stops_and_its_late_assignment_makes_no_other() {
    let (node, mut assignment) = (Node::start(), led_by("a", 5));
    assignment.config.current.insert("b".to_owned());
    node.put_image(Some(&ReplicaState::SOURCE));
    node.run_as(&assignment).await;
    node.volumes.delete("v").unwrap();
    assignment.bytes += 1;
    node.assign(Some(&assignment));
    node.until_noted(ReplicaNote::Missing(Epoch(6))).await;
    assert!(!node.volumes.has("v") && !node.fakes.state.lock().is_running);
}

#[tokio::test]
async fn a_shutdown_stops_the_process_and_keeps_the_data() {
    let node = Node::with_image(Some(&ReplicaState::SOURCE));
    node.run_as(&led_by("a", 5)).await;
    node.replicas.stop().await.unwrap();
    assert!(node.has_rows() && !node.fakes.state.lock().is_running);
}

#[tokio::test]
async fn a_shutdown_waits_until_its_replica_is_not_current() {
    let (node, mut assignment) = (Node::start(), led_by("b", 5));
    assignment.config.current.insert("a".to_owned());
    node.run_as(&assignment).await;
    let mut dropped = std::pin::pin!(node.replicas.await_drops());
    assert!(futures::poll!(&mut dropped).is_pending());
    node.assign(Some(&led_by("b", 6)));
    assert!(futures::poll!(dropped).is_ready());
}

#[tokio::test]
async fn a_replica_that_is_forced_in_a_resync_is_marked_for_a_full_check() {
    for (state, is_marked) in [(ReplicaState::EMPTY, true), (ReplicaState::SOURCE, false)] {
        let node = Node::with_image(state.accept(&led_by("b", 5).config).as_ref());
        node.run_as(&led_by("a", 7)).await;
        let mark = node.volumes.process("v").unwrap().directory.join("damaged");
        assert_eq!(mark.exists(), is_marked);
    }
}

#[tokio::test]
async fn only_the_present_session_confirms_a_config_and_gets_reports() {
    let is_confirmed = |it: &State| it.orders.as_ref().unwrap().is_confirmed;
    let node = Node::with_image(Some(&ReplicaState::SOURCE));
    node.fakes.synced.send_replace(false);
    node.assign(Some(&led_by("b", 5)));
    node.rounds().await;
    node.until(|it| !is_confirmed(it) && it.notes.is_empty())
        .await;
    node.fakes.synced.send_replace(true);
    node.until(|it| is_confirmed(it) && runs(it)).await;
    node.fakes.synced.send_replace(false);
    node.until(|it| !is_confirmed(it)).await;
}

#[tokio::test]
async fn a_restored_cluster_gets_no_report_before_the_disk_has_the_former_config() {
    let (node, former) = (Node::start(), led_by("b", 9));
    node.put_image(Some(&ReplicaState::SOURCE));
    node.fakes.state.lock().stalls_at = Some(former.config.epoch);
    node.fakes.synced.send_replace(false);
    node.assign(Some(&former));
    node.rounds().await;
    node.assign(Some(&led_by("b", 5)));
    node.fakes.synced.send_replace(true);
    node.rounds().await;
    node.fakes.state.lock().stalls_at = None;
    node.until(runs).await;
    let first = node.fakes.state.lock().notes.remove(0);
    assert!(matches!(first, ReplicaNote::Running(it, _) if it.config() == Some(&former.config)));
}

#[tokio::test]
async fn a_deleted_replica_returns_with_its_last_config_and_without_its_position() {
    let (node, mut state) = (Node::start(), ReplicaState::SOURCE);
    state.position.sequence = 40;
    node.put_image(Some(&state));
    node.assign(Some(&retired(9)));
    node.until_noted(ReplicaNote::Deleted).await;
    node.run_as(&led_by("a", 5)).await;
    let accepted = ReplicaState::EMPTY.accept(&retired(9).config);
    assert_eq!(Some(node.stored()), accepted);
}

#[tokio::test]
async fn a_node_that_the_config_omits_makes_no_replica() {
    let (node, mut assignment) = (Node::start(), led_by("b", 5));
    assignment.config.replicas.remove("a");
    let (_sender, desired) = tokio::sync::watch::channel(Desired {
        assignment: assignment.clone(),
        origin: Origin::Session,
        synced: node.fakes.synced.subscribe(),
    });
    let worker = Worker::new(node.replicas.clone(), "v", desired).unwrap();
    reconcile(&worker, &assignment, false).unwrap();
    assert!(!node.volumes.has("v"));
}

#[tokio::test]
async fn only_a_conversion_that_has_begun_and_has_an_image_holds_pods_back() {
    let volume = serde_json::json!({
        "apiVersion": "v1", "kind": "PersistentVolume",
        "metadata": {"name": "v", "annotations": {REPLICATE: "2"}},
        "spec": {"csi": {"driver": DRIVER, "volumeHandle": "v"}},
    });
    let volume: PersistentVolume = serde_json::from_value(volume).unwrap();
    let node = Node::with_image(None);
    node.run_pod();
    assert!(!node.volumes.must_be_replica("v", &volume));
    node.assign(Some(&led_by("a", 0)));
    node.until(|_| node.volumes.must_be_replica("v", &volume))
        .await;
    fs::remove_file(node.home.join("image")).unwrap();
    assert!(!node.volumes.must_be_replica("v", &volume));
}

#[test]
fn news_goes_at_once_progress_later_and_a_checkpoint_never() {
    let told = report(ReplicaState::SOURCE);
    let note = |report: &Report, percent: u8| {
        let resyncs = [("b".to_owned(), percent)].into();
        ReplicaNote::Running(
            Box::new(report.clone()),
            Progress {
                resyncs,
                ..Progress::default()
            },
        )
    };
    let (mut later, mut expired) = (told.clone(), told.clone());
    later.state.position.sequence += 1;
    expired.activity = Activity::Expired;
    for (present, stored, first_due) in [
        (note(&expired, 1), &told, Some(0)),
        (note(&told, 1), &expired, Some(1)),
        (note(&told, 2), &told, Some(2)),
        (note(&later, 1), &told, None),
    ] {
        let last = note(&told, 1);
        let due =
            (0..60).find(|it| is_due(&present, Some(stored), &last, Duration::from_secs(*it)));
        assert_eq!(due, first_due, "{present:?}");
    }
}

#[tokio::test]
async fn only_a_node_without_the_volume_calls_it_missing() {
    let node = Node::start();
    node.assign(Some(&led_by("a", 0)));
    node.until_noted(ReplicaNote::Missing(Epoch(1))).await;
    node.assign(Some(&led_by("a", 5)));
    node.until_noted(ReplicaNote::Missing(Epoch(6))).await;
    node.put_image(None);
    node.assign(Some(&led_by("a", 7)));
    node.until(fails(ReplicaError::NameTaken)).await;
}

#[tokio::test]
async fn a_cluster_that_has_not_adopted_a_replica_neither_overwrites_nor_deletes_it() {
    for assignment in [led_by("b", RESTORED_AT), retired(RESTORED_AT)] {
        let node = Node::with_image(ReplicaState::SOURCE.accept(&led_by("a", 5).config).as_ref());
        node.join_restored(RESTORED_AT).await;
        node.assign(Some(&assignment));
        node.until(fails(ReplicaError::Orphaned(node.home.clone())))
            .await;
        node.until_warned("ReplicaFailed").await;
        assert!(node.has_rows() && node.fakes.state.lock().orders.is_none());
    }
}

#[tokio::test]
async fn an_adopted_replica_reports_its_config_and_takes_later_ones() {
    let (node, former) = (Node::start(), led_by("b", 5).config);
    node.put_image(ReplicaState::SOURCE.accept(&former).as_ref());
    node.join_restored(RESTORED_AT).await;
    let later = led_by("b", RESTORED_AT);
    for (assignment, config) in [(&led_by("a", 0), &former), (&later, &later.config)] {
        node.assign(Some(assignment));
        node.until(|it| {
            matches!(it.notes.last(), Some(ReplicaNote::Running(it, _)) if it.config() == Some(config))
        }).await;
    }
}

#[tokio::test]
async fn a_backup_in_the_place_of_a_deleted_replica_does_not_become_the_source() {
    let node = Node::with_image(Some(&ReplicaState::SOURCE));
    node.volumes
        .delete_replica("v", &retired(9).config)
        .unwrap();
    assert!(node.volumes.was_replicated("v"));
    node.put_image(None);
    node.assign(Some(&led_by("a", 0)));
    node.until(fails(ReplicaError::PlainCopy("b".to_owned())))
        .await;
}

#[tokio::test]
async fn the_process_ends_when_somebody_takes_its_directory_away() {
    let node = Node::with_image(Some(&ReplicaState::SOURCE));
    node.run_as(&led_by("a", 5)).await;
    fs::rename(&node.home, node.home.with_file_name(".away")).unwrap();
    node.until(|it| !it.is_running).await;
}

#[tokio::test]
async fn an_exit_is_judged_by_a_poll_that_follows_it() {
    for (next, has_ended) in [(Some(5), false), (None, true), (Some(7), true)] {
        let node = Node::with_image(Some(&ReplicaState::SOURCE));
        assert!(node.volumes.mounted_terms("db").is_none());
        node.run_pod();
        symlink("5", node.home.join("mounted-term")).unwrap();
        node.fakes.state.lock().term = Some(Epoch(5));
        node.assign(Some(&led_by("a", 5)));
        node.rounds().await;

        // The agent's last answer still has the term.
        node.fakes.state.lock().term = next.map(Epoch);
        let terms = node.volumes.mounted_terms("db").unwrap();
        assert_eq!(terms.has_any_ended().await, has_ended, "{next:?}");
    }
}

#[tokio::test]
async fn a_replica_that_stays_without_an_assignment_causes_one_warning() {
    let node = Node::start();
    node.run_as(&led_by("b", 5)).await;
    node.assign(None);
    let count = |state: &State| {
        let all = state.warnings.iter();
        all.filter(|it| it.0 == "ReplicaUnassigned").count()
    };
    for expected in [0, 1, 1] {
        tokio::time::pause();
        tokio::time::advance(crate::limits::REPLICA_UNASSIGNED_PERIOD).await;
        tokio::time::resume();
        node.rounds().await;
        node.until(|it| count(it) == expected).await;
    }
}
