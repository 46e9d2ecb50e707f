//! The last member, and a member that has moved.

use crate::members::{Members, brisk, commit, key, patient, put};
use pontoon_consensus::Held;
use pontoon_consensus::internal::outage;
use pontoon_consensus::limits::{LEADERLESS, PROPOSE_DEADLINE};
use pontoon_fixtures::until;
use pontoon_state::{ProposeError, Replica as _, RequestTag, Transaction};
use pontoon_wire::internal::Outage;
use tokio::time::Instant;

fn once(transaction: Transaction) -> Transaction {
    let request = Some(RequestTag {
        id: [7; 16],
        what: 1,
    });
    Transaction {
        request,
        ..transaction
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_member_refuses_at_once_and_holds_what_only_its_log_has() {
    // A leader appends only while its lease lasts.
    let mut members = Members::founded(&[1], patient()).await;
    let last = members.leader().await;
    members.grow(last, &[2, 3]).await;
    let replica = members.at(last).clone();
    replica.propose(once(put("applied", "v"))).await.unwrap();
    members.agree().await;
    for other in [2, 3] {
        members.cuts.cut(last, &members.address(other));
    }
    let before = replica.last_entry().1;
    let writes = [put("logged", "v"), once(put("repeated", "v"))].map(|write| {
        let replica = replica.clone();
        tokio::spawn(async move { replica.propose(write).await })
    });
    until("both are in the log", async || {
        replica.last_entry().1 == before + 2
    })
    .await;
    for other in [2, 3] {
        members.kill(other).await;
    }
    members.cuts.heal();
    until("it notices", async || replica.no_majority().is_some()).await;

    let begun = Instant::now();
    let write = replica.propose(put("refused", "v")).await;
    let Err(ProposeError::Unavailable(why)) = write else {
        panic!("{write:?}");
    };
    assert!(why.contains("does not reach 2 of 3 voters"), "{why}");
    assert_eq!(outage(&replica), Some(Outage::NoQuorum));
    let why = replica.read().await.unwrap_err().to_string();
    assert!(why.contains("pontoon cluster recover"), "{why}");
    assert!(begun.elapsed() < PROPOSE_DEADLINE);

    let check = |held: Held| {
        let has = ["applied", "logged", "repeated", "refused"];
        let has = has.map(|name| held.view.get(&key(name)).is_some());
        assert_eq!(has, [true, true, false, false]);
        assert_eq!(held.unconfirmed, 1);
    };
    check(replica.held().unwrap());
    assert!(replica.view().get(&key("logged")).is_none());

    for write in writes {
        write.abort();
        let _ = write.await;
    }
    drop(replica);
    members.kill(last).await;
    check(Held::read(&members.disk(last).unwrap()).unwrap());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_reaches_a_member_that_is_found_at_another_address() {
    let mut members = Members::certified(&[1, 2, 3], brisk()).await;
    let leader = members.pin_leader().await;
    let moved = leader % 3 + 1;
    members.kill(moved).await;
    members.start_in_place_of(moved, "127.0.0.2:0").await;
    let revision = commit(members.at(leader), put("x", "v")).await;
    members.at(leader).found_at(moved, &members.address(moved));
    members.reached(moved, revision).await;
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_two_of_five_both_notice_though_one_of_them_leads() {
    let mut members = Members::founded(&[1, 2, 3, 4, 5], brisk()).await;
    let leader = members.pin_leader().await;
    let follower = leader % 5 + 1;
    members.agree().await;
    for lost in (1..=5).filter(|id| ![leader, follower].contains(id)) {
        members.kill(lost).await;
    }
    for id in [leader, follower] {
        let replica = members.at(id);
        until("it notices", async || replica.no_majority().is_some()).await;
        assert!(replica.alone_for().unwrap() >= LEADERLESS);
    }
    members.stop().await;
}
