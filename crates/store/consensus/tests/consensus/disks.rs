//! Members whose disks are full or slow: leadership goes where the disk is well, and nobody fails.

use crate::members::{Members, brisk, in_time, put, snapshots_every};
use pontoon_consensus::internal::outage;
use pontoon_consensus::limits::{FLOOR_BYTES, PROPOSE_DEADLINE, RESERVED_BYTES, ROOMY_BYTES};
use pontoon_fixtures::until;
use pontoon_state::{ProposeError, Replica as _};
use pontoon_wire::internal::Outage;
use std::fs;
use std::time::Duration;

/// Several times as long as a leader whose disk is in trouble needs.
const WHILE: Duration = Duration::from_secs(4);

/// Waits until another than `than` leads, and pins it.
async fn another(members: &Members, than: u64) -> u64 {
    // A hand-over that a stall has broken ends with an election.
    members.allow_candidates(|id| id != than);
    until("another leads", async || members.leader().await != than).await;
    members.pin_leader().await
}

/// In this order, the leader's disk is never worse than a follower's.
fn followers_first(leader: u64) -> [u64; 3] {
    [leader % 3 + 1, (leader + 1) % 3 + 1, leader]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_room_hands_over_and_takes_part_again_when_room_returns() {
    let (members, [leader, ..]) = Members::three(brisk()).await;
    members.write(leader, "before", "v").await;
    members.agree().await;
    members.weather(leader).leave(FLOOR_BYTES / 2);
    let next = another(&members, leader).await;
    members.allow_candidates(|id| id == leader);
    members.write(next, "without-it", "v").await;
    let through = members.at(leader).propose(put("through-it", "v")).await;
    assert!(
        matches!(&through, Err(ProposeError::Unavailable(why)) if why.contains("almost full")),
        "{through:?}"
    );
    let read = members.at(leader).read().await;
    assert!(read.is_err(), "it does not have what others wrote");
    let reached = members.at(next).view().revision();
    // It has no room for entries, and keeps to its leader all the same.
    let follows = members.at(leader).leadership();
    assert_eq!(follows.leader, Some(next));
    assert!(members.at(leader).view().revision() < reached);
    members.unpin_leader();
    members.weather(leader).leave(u64::MAX);
    members.reached(leader, reached).await;
    members.agree_and_stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_acknowledges_for_as_long_as_the_reserve_lasts() {
    let (members, [leader, ..]) = Members::three(brisk()).await;
    for id in [1, 2, 3].into_iter().filter(|id| *id != leader) {
        members.weather(id).leave(2 * FLOOR_BYTES - 1);
    }
    // They may not lead for want of room, and their acknowledgements are needed.
    const { assert!(2 * FLOOR_BYTES <= RESERVED_BYTES) };
    members.write(leader, "x", "v").await;
    members.agree_and_stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_no_room_anywhere_the_leader_stays_and_refuses_until_there_is() {
    let (members, [leader, ..]) = Members::three(brisk()).await;
    members.write(leader, "before", "v").await;
    for id in followers_first(leader) {
        members.weather(id).leave(RESERVED_BYTES - 1);
    }
    // This also renews the measurement that proposals use.
    assert!(members.at(leader).disk_trouble().is_some());
    for id in [1, 2, 3] {
        let begun = tokio::time::Instant::now();
        assert_eq!(outage(members.at(id)), None);
        let write = members.at(id).propose(put("x", "v")).await;
        assert_eq!(outage(members.at(id)), Some(Outage::DiskFull));
        assert!(
            matches!(&write, Err(ProposeError::Unavailable(why)) if why.contains(pontoon_wire::NO_ROOM)),
            "{write:?}"
        );
        assert!(begun.elapsed() < PROPOSE_DEADLINE, "it is not asked again");
    }
    assert_eq!(members.leader().await, leader);
    assert!(members.at(leader).read().await.is_ok(), "reads go on");
    for id in followers_first(leader).into_iter().rev() {
        members.weather(id).leave(ROOMY_BYTES);
    }
    members.write(leader, "after", "v").await;
    members.agree_and_stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_disk_is_slow_hands_over_and_stays_when_all_are() {
    let (members, [first, ..]) = Members::three(brisk()).await;
    members.write(first, "before", "v").await;
    members.agree().await;
    members.weather(first).slow(6_000);
    let second = another(&members, first).await;
    members.write(second, "after", "v").await;
    // Nobody is better off: leadership does not wander.
    for id in followers_first(second) {
        members.weather(id).slow(9_000);
    }
    let term = members.at(second).leadership().term;
    tokio::time::sleep(WHILE).await;
    assert_eq!(members.leader().await, second);
    assert_eq!(members.at(second).leadership().term, term);
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_snapshot_is_damaged_stops_and_does_not_start_on_it_again() {
    // No snapshot becomes due by itself, so none replaces the damaged one.
    let tuning = snapshots_every(1_000, 10, brisk());
    let (mut members, [leader, behind, _]) = Members::three(tuning).await;
    members.write(leader, "before", "v").await;
    members.kill(behind).await;
    for n in 0..30 {
        members.write(leader, &format!("k{n}"), "v").await;
    }
    members.at(leader).snapshot().await.unwrap();
    members.needs_snapshot(behind, leader).await;
    let mut snapshots = fs::read_dir(members.root(leader).join("snapshots")).unwrap();
    let current = snapshots.next().unwrap().unwrap().path().join("CURRENT");
    assert!(snapshots.next().is_none());
    let mut content = fs::read(&current).unwrap();
    content[3] ^= 1;
    fs::write(&current, content).unwrap();
    let replica = members.at(leader).clone();
    members.start(behind).await;
    let why = in_time(replica.fatal()).await;
    assert!(why.contains("CURRENT is not what was written"), "{why}");
    drop(replica);
    members.kill(leader).await;
    let error = members.disk(leader).unwrap_err();
    assert!(error.is_damage(), "{error}");
    // The others go on without it.
    members.write(members.leader().await, "after", "v").await;
    members.stop().await;
}
