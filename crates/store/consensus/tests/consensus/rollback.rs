//! Members that come back from an older copy of their disk.

use crate::members::{Members, brisk, commit, key, put, snapshots_every};
use pontoon_consensus::{Tuning, internal};
use pontoon_fixtures::until;
use pontoon_state::Replica as _;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

fn copy(from: &Path, to: &Path) {
    let mut cp = Command::new("cp");
    cp.arg("-aT").arg(from).arg(to);
    assert!(cp.status().unwrap().success());
}

async fn copy_disk(members: &mut Members, id: u64) -> TempDir {
    let disk = tempfile::tempdir().unwrap();
    members.kill(id).await;
    copy(members.root(id), disk.path());
    members.start(id).await;
    disk
}

/// Leaves the member stopped.
async fn roll_back(members: &mut Members, id: u64, disk: &TempDir) {
    members.kill(id).await;
    std::fs::remove_dir_all(members.root(id)).unwrap();
    copy(disk.path(), members.root(id));
}

async fn all_hold(members: &Members, name: &str) {
    let holds = |id: &u64| members.at(*id).view().get(&key(name)).is_some();
    until(name, async || members.alive().iter().all(holds)).await;
}

async fn write(members: &Members, at: u64, name: &str) {
    commit(members.at(at), put(name, "v")).await;
    all_hold(members, name).await;
}

/// As [`Members::three`], and all hold a first write.
async fn three(tuning: Tuning) -> (Members, [u64; 3]) {
    let (members, ids) = Members::three(tuning).await;
    write(&members, ids[0], "first").await;
    (members, ids)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_catches_up_by_log_or_snapshot_and_counts_for_the_quorum() {
    for tuning in [brisk(), snapshots_every(5, 1, brisk())] {
        let (mut members, [leader, victim, other]) = three(tuning).await;
        let disk = copy_disk(&mut members, victim).await;
        for n in 0..20 {
            write(&members, leader, &format!("k{n}")).await;
        }
        roll_back(&mut members, victim, &disk).await;
        members.start(victim).await;
        all_hold(&members, "k19").await;
        members.kill(other).await;
        write(&members, leader, "last").await;
        members.agree_and_stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_waits_for_the_third_member_and_says_so() {
    let (mut members, [leader, victim, other]) = three(brisk()).await;
    let disk = copy_disk(&mut members, victim).await;
    members.kill(other).await;
    write(&members, leader, "acknowledged").await;
    roll_back(&mut members, victim, &disk).await;
    members.start(victim).await;
    let says_so = |members: &Members| internal::rollback_fault(members.at(leader)).is_some();
    until("the leader names the rollback", async || says_so(&members)).await;
    members.start(other).await;
    all_hold(&members, "acknowledged").await;
    assert!(!says_so(&members));
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolled_back_and_a_lagging_member_elect_nobody_and_say_so() {
    let (mut members, [leader, victim, lagging]) = three(brisk()).await;
    let disk = copy_disk(&mut members, victim).await;
    members.kill(lagging).await;
    write(&members, leader, "acknowledged").await;
    roll_back(&mut members, victim, &disk).await;
    members.unpin_leader();
    // The only member with the write answers calls, but its own calls do not arrive.
    for id in [victim, lagging] {
        members.cuts.cut(leader, &members.address(id));
        members.start(id).await;
    }
    until("the member reports its stall", async || {
        for id in [victim, lagging] {
            assert!(!members.at(id).inspect().leads, "member {id} leads");
        }
        internal::stall_fault(members.at(victim)).is_some()
    })
    .await;
    members.cuts.heal();
    all_hold(&members, "acknowledged").await;
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_all_go_back_go_on_together() {
    let (mut members, [leader, one, other]) = three(brisk()).await;
    let mut disks = Vec::new();
    for id in [one, other, leader] {
        write(&members, leader, &format!("before{id}")).await;
        disks.push((id, copy_disk(&mut members, id).await));
    }
    write(&members, members.leader().await, "undone").await;
    for (id, disk) in &disks {
        roll_back(&mut members, *id, disk).await;
    }
    for id in [leader, one, other] {
        members.start(id).await;
    }
    all_hold(&members, &format!("before{leader}")).await;
    write(&members, members.leader().await, "last").await;
    assert!(members.at(one).view().get(&key("undone")).is_none());
    members.agree_and_stop().await;
}
