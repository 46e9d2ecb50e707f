//! Networks that are cut in part: some members hear each other, some do not, and nobody is told.

use crate::members::{Members, brisk, put, retry};
use pontoon_state::Replica as _;
use std::time::{Duration, Instant};

/// Cuts every connection between two members.
fn part(members: &Members, one: u64, other: u64) {
    members.cuts.cut(one, &members.address(other));
    members.cuts.cut(other, &members.address(one));
}

/// Ends all cuts. A member that was cut off refuses reads until it reaches a quorum again.
async fn heal_and_stop(members: Members) {
    members.unpin_leader();
    members.cuts.heal();
    for id in members.alive() {
        retry(|| members.at(id).read()).await;
    }
    members.agree_and_stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_reaches_one_member_only_does_not_keep_the_others_from_electing() {
    // openraft issue 2080: the one member that still hears the old leader belongs to the majority that must elect, and would
    // refuse to as long as it hears heartbeats.
    let members = Members::founded(&[1, 2, 3, 4, 5], brisk()).await;
    let leader = members.pin_leader().await;
    let others: Vec<u64> = (1..=5).filter(|id| *id != leader).collect();
    for cut_off in &others[1..] {
        part(&members, leader, *cut_off);
    }
    members.unpin_leader();
    let begun = Instant::now();
    members.write(others[1], "elected", "v").await;
    let took = begun.elapsed();
    let now = members.at(others[1]).leadership().leader;
    assert_ne!(now, Some(leader), "after {took:?}");
    heal_and_stop(members).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_nobody_reaches_holds_up_nobody() {
    let (members, [leader, lost, other]) = Members::three(brisk()).await;
    for rest in [leader, other] {
        part(&members, lost, rest);
    }
    members.allow_candidates(|id| id == lost);
    for round in 0..20 {
        members.write(other, &format!("round-{round}"), "v").await;
    }
    assert_eq!(
        members.at(other).leadership().leader,
        Some(leader),
        "it deposes nobody"
    );
    // What it asks of those it cannot reach ends in time.
    let begun = Instant::now();
    assert!(members.at(lost).read().await.is_err());
    assert!(members.at(lost).propose(put("lost", "v")).await.is_err());
    assert!(
        begun.elapsed() < Duration::from_secs(40),
        "{:?}",
        begun.elapsed()
    );
    heal_and_stop(members).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_three_in_a_row_the_middle_one_serves_both_ends() {
    let (members, [leader, ends @ ..]) = Members::three(brisk()).await;
    part(&members, ends[0], ends[1]);
    for at in [leader, ends[0], ends[1]] {
        members.write(at, &format!("at-{at}"), "v").await;
        members.at(at).read().await.unwrap();
    }
    heal_and_stop(members).await;
}
