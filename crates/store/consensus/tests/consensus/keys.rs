//! Keys among members: a new one reaches all, whoever was away, and nothing that is stored is ever out of reach.

use crate::members::{Members, brisk, in_time, key, retry, snapshots_every};
use pontoon_consensus::Tuning;
use pontoon_fixtures::until;
use pontoon_state::keys::{KeyState, Keys as _};
use pontoon_state::{Replica as _, invariant};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const CANARY: &str = "a canary that sings in the clear";

/// Snapshots often, and keeps next to no log behind them.
fn forgetful() -> Tuning {
    snapshots_every(20, 5, brisk())
}

async fn state(members: &Members, id: u64) -> KeyState {
    let states = members.at(id).states().await;
    states
        .into_iter()
        .find(|known| known.member == id)
        .and_then(|known| known.state)
        .unwrap()
}

/// Waits until all that live seal with this generation and have nothing left of older ones in their state.
async fn settled(members: &Members, generation: u32) {
    for id in members.alive() {
        until(&format!("member {id} settles"), async || {
            let state = state(members, id).await;
            let is_settled = state.newest == generation && !state.rewriting;
            is_settled.then_some(()).ok_or(format!("{state:?}"))
        })
        .await;
    }
}

fn holds(directory: &Path, bytes: &[u8]) -> bool {
    std::fs::read_dir(directory).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        if path.is_dir() {
            return holds(&path, bytes);
        }
        // Files come and go while members live.
        let content = std::fs::read(&path).unwrap_or_default();
        content.windows(bytes.len()).any(|window| window == bytes)
    })
}

async fn write(members: &Members, via: u64, range: std::ops::Range<u32>) {
    for number in range {
        members.write(via, &format!("k{number}"), CANARY).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_file_of_any_member_holds_what_was_written_not_in_snapshots_either() {
    let members = Members::certified(&[1, 2, 3], forgetful()).await;
    write(&members, members.leader().await, 0..60).await;
    members.agree().await;
    for id in 1..=3 {
        let snapshots = members.root(id).join("snapshots");
        let made = async {
            while !holds(&snapshots, b"k59") {
                // Nothing comes of it while another one is being made, from before the last write perhaps.
                members.at(id).snapshot().await.unwrap();
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        in_time(made).await;
        assert!(!holds(members.root(id), CANARY.as_bytes()), "member {id}");
    }
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotation_under_writes_loses_none_and_changes_no_digest() {
    let members = Arc::new(Members::certified(&[1, 2, 3], brisk()).await);
    let leader = members.pin_leader().await;
    write(&members, leader, 0..300).await;
    // What a member applies after the rotation it seals with the new key at once, and has nothing to rewrite of.
    members.agree().await;
    let over = Arc::new(AtomicBool::new(false));
    let writer = {
        let (members, over) = (members.clone(), over.clone());
        tokio::spawn(async move {
            let mut written = 300;
            while !over.load(Ordering::Relaxed) {
                write(&members, 1 + u64::from(written % 3), written..written + 1).await;
                written += 1;
            }
            written
        })
    };
    let follower = 1 + leader % 3;
    let newest = members.at(follower).rotate(Some(1)).await.unwrap();
    assert_eq!(newest, 2);
    assert_eq!(
        members.at(leader).rotate(Some(1)).await.unwrap(),
        2,
        "a call that is repeated makes no other key"
    );
    settled(&members, 2).await;
    over.store(true, Ordering::Relaxed);
    let written = writer.await.unwrap();
    members.agree().await;
    for id in 1..=3 {
        let state = state(&members, id).await;
        assert!(state.rewritten >= 300, "member {id}: {state:?}");
        let view = members.at(id).read().await.unwrap();
        assert_eq!(view.count("configmaps", None), written as usize);
        assert_eq!(invariant::violations(&view), Vec::<String>::new());
    }
    Arc::into_inner(members).unwrap().stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[allow(deprecated)]
async fn who_was_down_during_a_rotation_or_comes_later_gets_the_keys_before_the_snapshot() {
    let mut members = Members::certified(&[1, 2, 3], forgetful()).await;
    let leader = members.pin_leader().await;
    write(&members, leader, 0..10).await;
    members.agree().await;
    let away = 1 + leader % 3;
    members.kill(away).await;
    members.at(leader).rotate(None).await.unwrap();
    settled(&members, 2).await;
    // The log that it would need is gone.
    write(&members, leader, 10..120).await;
    members.needs_snapshot(away, leader).await;
    members.start(away).await;
    members.agree().await;
    assert!(members.installed_snapshot(away), "it came by snapshot");
    settled(&members, 2).await;
    // One that has only heard of the first key.
    members.add(4).await;
    let address = members.address(4);
    retry(|| members.at(leader).add_learner(4, &address)).await;
    members.agree().await;
    settled(&members, 2).await;
    // All of it is there after a restart, with what each has on its own disk.
    for id in [away, 4] {
        members.kill(id).await;
        members.start(id).await;
    }
    members.agree().await;
    let view = members.at(4).view();
    assert!(view.get(&key("k119")).is_some());
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_missed_a_rotation_and_needs_no_snapshot_follows_by_itself() {
    let mut members = Members::certified(&[1, 2, 3], brisk()).await;
    let leader = members.pin_leader().await;
    write(&members, leader, 0..10).await;
    members.agree().await;
    let away = 1 + leader % 3;
    members.kill(away).await;
    members.at(leader).rotate(None).await.unwrap();
    write(&members, leader, 10..20).await;
    members.start(away).await;
    settled(&members, 2).await;
    members.agree().await;
    assert!(!members.installed_snapshot(away));
    members.stop().await;
}
