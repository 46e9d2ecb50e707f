//! Links on which one entry or snapshot needs longer than any answer or ping may take.

use crate::members::{Members, brisk, commit, in_time, key, put, retry, snapshots_every};
use crate::records::wish;
use pontoon_consensus::internal::commit_fault;
use pontoon_consensus::limits::PROPOSE_DEADLINE;
use pontoon_consensus::{Consensus, Tuning};
use pontoon_fixtures::until;
use pontoon_state::records::Wish;
use pontoon_state::{Outcome, ProposeError, Replica as _, RequestTag, Transaction};
use pontoon_world::World;
use std::fmt::Write as _;
use std::time::{Duration, Instant};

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
    at.propose(large(875_000)).await.unwrap();
    retry(|| at.propose(put("small", "v"))).await;
    assert!(at.view().get(&key("large")).is_some());
    members.agree_and_stop().await;
}

/// Waits until the log of a leader is longer than `last`.
async fn appended(leader: &Consensus, last: Option<u64>) {
    in_time(async {
        while leader.inspect().last_log <= last {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

/// Needs about fifteen seconds from one member to another.
fn slower_than_a_deadline() -> Transaction {
    large(3_600_000)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_write_at_a_follower_succeeds_and_so_does_a_small_one_behind_it() {
    let (members, leader) = three(brisk()).await;
    let (follower, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let (last, transaction) = (
        members.at(leader).inspect().last_log,
        slower_than_a_deadline(),
    );
    members.cuts.narrow(RATE);
    let begun = Instant::now();
    let small = async {
        // The upload alone takes longer than a wait may.
        tokio::time::sleep(PROPOSE_DEADLINE).await;
        appended(members.at(leader), last).await;
        members.at(other).propose(put("small", "v")).await
    };
    let (large, small) = tokio::join!(members.at(follower).propose(transaction), small);
    assert!(matches!(large, Ok(Outcome::Committed { .. })));
    assert!(matches!(small, Ok(Outcome::Committed { .. })));
    assert!(begun.elapsed() > 2 * PROPOSE_DEADLINE, "it was slow");
    members.agree_and_stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_a_slow_write_stays_out_of_the_log() {
    let (members, leader) = three(brisk()).await;
    let (at, mut transaction) = (members.at(leader), large(875_000));
    let tag = RequestTag {
        id: [7; 16],
        what: 1,
    };
    transaction.request = Some(tag);
    let last = at.inspect().last_log;
    members.cuts.narrow(RATE);
    // The first proposer gives up, as a client does.
    tokio::select! {
        _ = at.propose(transaction.clone()) => panic!("the link is not narrow"),
        () = appended(at, last) => {}
    }
    let last = at.inspect().last_log;
    let copy = at.propose(transaction).await;
    assert!(matches!(copy, Err(ProposeError::Indeterminate(_))));
    assert!(at.view().done(&tag.id).is_some());
    assert_eq!(at.inspect().last_log, last);
    members.agree_and_stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_names_the_members_that_a_slow_write_waits_for() {
    let (members, leader) = three(brisk()).await;
    let at = members.at(leader);
    assert_eq!(commit_fault(at), None);
    members.cuts.narrow(RATE / 2);
    let noticed = async {
        loop {
            if let Some(fault) = commit_fault(at) {
                members.cuts.narrow(0);
                break fault;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let writing = async {
        let outcome = at.propose(large(2_400_000)).await;
        assert!(matches!(outcome, Ok(Outcome::Committed { .. })));
    };
    let (fault, ()) = tokio::join!(in_time(noticed), writing);
    assert!(
        fault.contains(&format!("member {}", leader % 3 + 1)),
        "{fault}"
    );
    // The answer to a write comes a moment before its entry counts as applied.
    in_time(async {
        while commit_fault(at).is_some() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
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
    members.needs_snapshot(behind, leader).await;
    members.cuts.narrow(RATE);
    members.start(behind).await;
    in_time(members.reached(behind, last)).await;
    assert!(members.installed_snapshot(behind));
    members.agree_and_stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_joins_votes_only_when_it_has_a_few_large_entries() {
    let mut members = Members::distant(&[1], brisk(), Duration::from_millis(2)).await;
    members.leader().await;
    // They need more than one append.
    for _ in 0..5 {
        commit(members.at(1), large(1_000_000)).await;
    }
    let needed = members.at(1).inspect().last_log;
    // The first append only finds out that the new log is empty, and is as large as the others.
    members.cuts.narrow(2 * RATE);
    members.add(2).await;
    wish(&members, 1, 2, Wish::Voter).await;
    let votes = async || {
        members
            .at(1)
            .members()
            .iter()
            .any(|it| it.id == 2 && it.voter)
    };
    until("the new member votes", votes).await;
    assert!(members.at(2).inspect().last_log >= needed);
    members.agree_and_stop().await;
}
