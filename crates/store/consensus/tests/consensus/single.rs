//! A cluster of one: the same code as any other, on a real disk.

use crate::members::{commit, first_keyring, in_time, key, leading, patient, put, snapshots_every};
use pontoon_consensus::{Config, Consensus, OpenError, Tuning};
use pontoon_fixtures::until;
use pontoon_identity::Vault;
use pontoon_state::{Outcome, Precondition, Refusal, Replica as _, invariant};
use pontoon_storage::OpenError::{Damaged, Foreign, InUse};
use pontoon_world::World;
use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

pub fn config(root: &Path, tuning: Tuning) -> Config {
    Config {
        node: 1,
        cluster: "test".into(),
        data_dir: root.into(),
        founders: Some(BTreeMap::from([(1, String::new())])),
        tls: None,
        tuning,
        world: World::real(),
        vault: Arc::new(Vault::in_memory(first_keyring()).unwrap()),
    }
}

async fn open_with(root: &Path, tuning: Tuning) -> Arc<Consensus> {
    let replica = Consensus::open(config(root, tuning)).await.unwrap();
    in_time(leading(&replica)).await;
    replica
}

async fn open(root: &Path) -> Arc<Consensus> {
    open_with(root, Tuning::standard()).await
}

/// Why a member of this cluster cannot use the directory.
async fn storage_error(root: &Path, cluster: &str) -> pontoon_storage::OpenError {
    let mut config = config(root, Tuning::standard());
    config.cluster = cluster.into();
    match Consensus::open(config).await.unwrap_err() {
        OpenError::Storage(error) => error,
        other => panic!("{other}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_member_leads_at_once_and_answers_with_what_it_stored() {
    let root = tempfile::tempdir().unwrap();
    // A member that waited for an election time-out would hang.
    let replica = open_with(root.path(), patient()).await;
    let done = replica.propose(put("x", "1")).await.unwrap();
    let (revision, objects) = done.committed().unwrap();
    assert_eq!(objects.len(), 1);
    assert!(replica.view().revision() >= revision);
    assert_eq!(replica.read().await.unwrap().revision(), revision);
    let again = put("x", "2").require(Precondition::Absent(key("x")));
    let refused = replica.propose(again).await;
    assert!(matches!(
        refused.unwrap(),
        Outcome::Refused(Refusal::Precondition { .. })
    ));
    assert_eq!(replica.members().len(), 1);
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_acknowledged_is_there_after_a_restart() {
    let root = tempfile::tempdir().unwrap();
    let replica = open(root.path()).await;
    let writes = (0..50).map(|n| replica.propose(put(&format!("k{n}"), "v")));
    for outcome in futures::future::join_all(writes).await {
        outcome.unwrap().committed().unwrap();
    }
    let before = invariant::digest(&replica.view());
    replica.shutdown().await;
    drop(replica);
    let replica = open(root.path()).await;
    assert_eq!(invariant::digest(&replica.read().await.unwrap()), before);
    assert_eq!(invariant::violations(&replica.view()), Vec::<String>::new());
    commit(&replica, put("after", "v")).await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_process_on_the_directory_is_refused() {
    let root = tempfile::tempdir().unwrap();
    let replica = open(root.path()).await;
    let error = storage_error(root.path(), "test").await;
    assert!(matches!(error, InUse { .. }), "{error}");
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_log_keeps_the_replica_from_starting() {
    let root = tempfile::tempdir().unwrap();
    let replica = open(root.path()).await;
    commit(&replica, put("x", "1")).await;
    replica.shutdown().await;
    drop(replica);
    // The log's last owner may still be closing it.
    while std::fs::remove_dir_all(root.path().join("log")).is_err() {
        tokio::task::yield_now().await;
    }
    let error = storage_error(root.path(), "test").await;
    assert!(matches!(error, Damaged(_)), "{error}");
    let told = OpenError::Storage(error).to_string();
    assert!(told.contains("must not vote"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_members_directory_is_refused() {
    let root = tempfile::tempdir().unwrap();
    let replica = open(root.path()).await;
    replica.shutdown().await;
    drop(replica);
    let error = storage_error(root.path(), "other").await;
    assert!(matches!(error, Foreign { .. }), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn few_large_entries_make_a_snapshot_and_the_log_stays_within_its_size() {
    let root = tempfile::tempdir().unwrap();
    let tuning = Tuning {
        log_bytes: 1 << 20,
        ..Tuning::standard()
    };
    let replica = open_with(root.path(), tuning).await;
    let large = "x".repeat(256 << 10);
    for n in 0..20 {
        let put = put("large", &format!("{n}{large}"));
        replica.propose(put).await.unwrap();
    }
    until("the log is trimmed", async || {
        let says = replica.inspect();
        let left = says.last_log.unwrap_or(0) - says.purged.map_or(0, |purged| purged.index);
        // At 256 KiB each: 1 MiB stays, and 2 MiB may.
        let fits = (4..=9).contains(&left);
        fits.then_some(()).ok_or(format!("{says:?}"))
    })
    .await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compaction_among_writes_survives_restarts_and_snapshots() {
    let root = tempfile::tempdir().unwrap();
    let tuning = snapshots_every(40, 10, Tuning::standard());
    let mut last = String::new();
    for round in 0..4 {
        let replica = open_with(root.path(), tuning).await;
        if round > 0 {
            assert_eq!(invariant::digest(&replica.read().await.unwrap()), last);
        }
        let writes = (0..60).map(|n| {
            let replica = replica.clone();
            async move {
                commit(
                    &replica,
                    put(&format!("k{}", n % 7), &format!("{round}.{n}")),
                )
                .await;
                if n % 9 == 0 {
                    let target = replica.view().revision();
                    replica
                        .submit(pontoon_state::Command::Compact(target))
                        .await
                        .unwrap();
                }
            }
        });
        futures::future::join_all(writes).await;
        assert!(replica.view().compacted() > pontoon_types::Revision(0));
        assert_eq!(invariant::violations(&replica.view()), Vec::<String>::new());
        last = invariant::digest(&replica.view());
        replica.shutdown().await;
    }
}

/// The child of [`killed_at_any_moment_it_keeps_what_it_acknowledged`]: writes, and says what is acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn child_that_writes_until_it_is_killed() {
    let Ok(root) = std::env::var("PONTOON_TEST_KILLED_ROOT") else {
        return;
    };
    let round = std::env::var("PONTOON_TEST_KILLED_ROUND").unwrap();
    let tuning = snapshots_every(100, 20, Tuning::standard());
    let replica = open_with(Path::new(&root), tuning).await;
    let writers = (0..8).map(|writer| {
        let (replica, round) = (replica.clone(), round.clone());
        async move {
            for n in 0..=i32::MAX {
                let name = format!("r{round}-{writer}-{n}");
                commit(&replica, put(&name, "v")).await;
                println!("acknowledged {name}");
            }
        }
    });
    futures::future::join_all(writers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_at_any_moment_it_keeps_what_it_acknowledged() {
    let root = tempfile::tempdir().unwrap();
    let mut acknowledged = Vec::new();
    for round in 0..6_usize {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args([
                "--exact",
                "single::child_that_writes_until_it_is_killed",
                "--nocapture",
            ])
            .env("PONTOON_TEST_KILLED_ROOT", root.path())
            .env("PONTOON_TEST_KILLED_ROUND", round.to_string())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let said = lines
            .map_while(Result::ok)
            .filter_map(|line| line.strip_prefix("acknowledged ").map(str::to_owned));
        let mut left = 40 + 37 * round;
        for name in said {
            acknowledged.push(name);
            left = left.saturating_sub(1);
            if left == 0 {
                // What it says from here on until it is dead is read, too.
                child.kill().unwrap();
            }
        }
        child.wait().unwrap();
    }
    let replica = open(root.path()).await;
    let view = replica.read().await.unwrap();
    let lost: Vec<&String> = acknowledged
        .iter()
        .filter(|name| view.get(&key(name)).is_none())
        .collect();
    assert!(acknowledged.len() > 500, "{}", acknowledged.len());
    assert_eq!(lost, Vec::<&String>::new());
    assert_eq!(invariant::violations(&view), Vec::<String>::new());
    replica.shutdown().await;
}
