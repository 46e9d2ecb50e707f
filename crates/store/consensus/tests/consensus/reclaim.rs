//! A server frees the space of expired history by itself.

use crate::members::{Members, commit, key, patient, put};
use pontoon_consensus::limits::{FLOOR_BYTES, RESERVED_BYTES};
use pontoon_fixtures::until;
use pontoon_state::{Command, Replica as _};
use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;

/// The size of the files in a directory's subdirectories, in MiB. They may vanish meanwhile.
fn mebibytes(dir: &Path) -> u64 {
    let list = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten();
    let files = list(dir).flat_map(|it| list(&it.path()));
    let sizes = files.filter_map(|it| Some(it.metadata().ok()?.len()));
    sizes.sum::<u64>() >> 20
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_server_frees_expired_versions_in_its_state_and_its_snapshot() {
    let mut members = Members::founded(&[1], patient()).await;
    members.leader().await;
    let [state, snapshots] = ["state", "snapshots"].map(|it| members.root(1).join(it));
    let random = RandomState::new();
    let noise: String = (0..500_000)
        .map(|n| char::from(b'#' + random.hash_one(n).to_le_bytes()[0] % 57))
        .collect();
    let replica = members.at(1);
    for n in 0..110 {
        commit(replica, put("x", &format!("{n}{noise}"))).await;
    }
    replica.snapshot().await.unwrap();
    until("a large snapshot", async || mebibytes(&snapshots) > 32).await;
    let last = replica.view().revision();
    for (free, expires) in [(FLOOR_BYTES - 1, false), (RESERVED_BYTES - 1, true)] {
        members.weather(1).leave(free);
        // This also renews the measurement that proposals use.
        assert!(replica.disk_trouble().is_some());
        assert!(replica.propose(put("y", "")).await.is_err());
        let expiry = replica.submit(Command::Compact(last)).await;
        assert_eq!(expiry.is_ok(), expires, "{expiry:?}");
    }

    until("a small state", async || mebibytes(&state) < 2).await;
    until("a small snapshot", async || mebibytes(&snapshots) < 2).await;
    let digest = replica.view().digest();
    members.kill(1).await;
    members.start(1).await;
    members.reached(1, last).await;
    assert!(members.at(1).view().get(&key("x")).is_some());
    assert_eq!(members.at(1).view().digest(), digest);
    members.stop().await;
}
