//! Links on which one entry or snapshot needs longer than any answer or ping may take.

use crate::members::{Members, brisk, commit, in_time, key, put, retry, snapshots_every};
use pontoon_consensus::Tuning;
use pontoon_state::{Replica as _, Transaction};
use pontoon_world::World;
use std::fmt::Write as _;
use std::time::Duration;

/// One Mbit/s.
const RATE: u64 = 125_000;

async fn three(tuning: Tuning) -> (Members, u64) {
    let members = Members::distant(&[1, 2, 3], tuning, Duration::from_millis(2)).await;
    let leader = members.pin_leader().await;
    (members, leader)
}

/// Random digits, which compression only halves.
fn large(bytes: usize) -> Transaction {
    let (world, mut text) = (World::real(), String::new());
    while text.len() < bytes {
        write!(text, "{:016x}", world.entropy().u64()).unwrap();
    }
    put("large", &text)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_that_needs_seven_seconds_on_the_wire_is_committed() {
    let (members, leader) = three(brisk()).await;
    members.cuts.narrow(RATE);
    let at = members.at(leader);
    // On a busy machine, its proposer may give up before it is committed.
    let _ = at.propose(large(875_000)).await;
    retry(|| at.propose(put("small", "v"))).await;
    assert!(at.view().get(&key("large")).is_some());
    members.agree_and_stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_needs_longer_than_a_ping_may_take_arrives() {
    let (mut members, leader) = three(snapshots_every(20, 5, brisk())).await;
    let behind = leader % 3 + 1;
    members.kill(behind).await;
    let mut last = commit(members.at(leader), large(875_000)).await;
    for number in 0..100 {
        last = commit(members.at(leader), put("small", &number.to_string())).await;
    }
    members.cuts.narrow(RATE);
    members.start(behind).await;
    in_time(members.reached(behind, last)).await;
    assert!(members.installed_snapshot(behind));
    members.agree_and_stop().await;
}
