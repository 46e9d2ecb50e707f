//! Members near and far from each other: a leader that is heard stays, and one that is lost is
//! replaced.

use crate::members::{Members, brisk};
use pontoon_state::Replica as _;
use std::time::{Duration, Instant};

/// Elections that follow each other show within this time.
const WHILE: Duration = Duration::from_secs(6);

/// A stall of the machine may cause an election in some periods of [`WHILE`]. Time-outs that are too
/// short for the distance cause one in each.
const PERIODS: usize = 6;

/// Writes and reads through each member for [`WHILE`]; says whether the term has stayed.
async fn has_no_election(members: &Members) -> bool {
    let leader = members.leader().await;
    let before = members.at(leader).leadership();
    let (begun, mut number) = (Instant::now(), 0);
    while begun.elapsed() < WHILE {
        let at = 1 + number % 3;
        members.write(at, &format!("k{number}"), "v").await;
        members.at(at).read().await.unwrap();
        number += 1;
    }
    members.at(leader).leadership() == before
}

/// Members this far apart keep their leader, and find another when it is lost.
async fn keep_their_leader(round_trip: Duration) {
    let mut members = Members::distant(&[1, 2, 3], brisk(), round_trip).await;
    members.leader().await;
    members.agree().await;
    let mut disturbed = 0;
    while !has_no_election(&members).await {
        disturbed += 1;
        assert!(disturbed < PERIODS, "elections do not end");
    }
    let leader = members.leader().await;
    members.kill(leader).await;
    let next = members.leader().await;
    members.write(next, "after", "v").await;
    members.agree_and_stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_on_two_continents_keep_their_leader() {
    keep_their_leader(Duration::from_millis(100)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_half_around_the_world_keep_their_leader() {
    keep_their_leader(Duration::from_millis(300)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_lost_leader_is_replaced_with_the_time_outs_of_a_server() {
    let mut members = Members::certified(&[1, 2, 3], pontoon_consensus::Tuning::standard()).await;
    for round in 0..5 {
        let leader = members.leader().await;
        members.agree().await;
        members.kill(leader).await;
        let next = members.leader().await;
        members.write(next, &format!("round {round}"), "v").await;
        members.start(leader).await;
    }
    members.stop().await;
}
