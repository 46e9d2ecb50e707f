//! Full disks and full stores take deletions, and memory is bounded in bytes.

use crate::members::{Members, brisk, commit, key, patient, put};
use pontoon_consensus::limits::{FLOOR_BYTES, RESERVED_BYTES};
use pontoon_fixtures::until;
use pontoon_state::internal::quota::{Capacity, Source, used_bytes};
use pontoon_state::{Replica as _, Transaction};

fn delete(name: &str) -> Transaction {
    Transaction::default().delete(key(name))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disks_take_deletions_through_any_member_down_to_the_floor() {
    let (members, [leader, one, other]) = Members::three(brisk()).await;
    for id in [1, 2, 3] {
        members.write(leader, &id.to_string(), "v").await;
    }
    members.agree().await;
    for id in [one, other, leader] {
        members.weather(id).leave(RESERVED_BYTES - 1);
    }
    // This also renews the measurement that proposals use.
    assert!(members.at(leader).disk_trouble().is_some());
    for id in [1, 2, 3] {
        assert!(members.at(id).propose(put("new", "v")).await.is_err());
        commit(members.at(id), delete(&id.to_string())).await;
    }
    members.weather(leader).leave(FLOOR_BYTES);
    assert!(members.at(leader).disk_trouble().is_some());
    assert!(members.at(leader).propose(delete("1")).await.is_err());
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_is_short_of_space_has_history_expire() {
    let (members, [leader, follower, _]) = Members::three(brisk()).await;
    members.weather(follower).leave(FLOOR_BYTES + (8 << 20));
    let large = "x".repeat(1 << 20);
    for round in 0..16 {
        members.write(leader, "x", &format!("{round}{large}")).await;
    }
    let has_expired = async || members.at(leader).view().compacted().0 > 0;
    until("history expires", has_expired).await;
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_burst_ends_at_the_quota_and_the_full_store_starts_again() {
    let mut members = Members::founded(&[1], patient()).await;
    members.leader().await;
    let capacity = Capacity {
        bytes: 12 << 20,
        source: Source::Setting,
    };
    let (replica, large) = (members.at(1), "x".repeat(1_000_000));
    replica.quota().unwrap().enforce(1, capacity);
    let burst = (0..40).map(|name| replica.propose(put(&format!("m{name}"), &large)));
    let outcomes = futures::future::join_all(burst).await;
    // A write counts twice between its apply and its answer.
    let taken = outcomes.iter().flatten().count();
    assert!((6..=12).contains(&taken), "{taken}");
    let view = replica.view();
    members.kill(1).await;
    members.start(1).await;
    members.reached(1, view.revision()).await;
    assert_eq!(used_bytes(&members.at(1).view()), used_bytes(&view));
    assert_eq!(members.at(1).view().digest(), view.digest());
    members.stop().await;
}
