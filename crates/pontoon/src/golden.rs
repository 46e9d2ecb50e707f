//! Data directories of earlier versions stay readable: one of each is kept in
//! `testdata/data-directories`, as the version made it, and is opened, read, written to and opened
//! again.
//!
//! Each is a server's after several lives, with a snapshot, a log that was purged, and entries that
//! the state has not applied yet, as a power cut leaves them. There is no secret in it: the
//! certificate authorities are left out and made anew, and the keyring, which seals nothing but
//! what stands below, is wrapped with [`KEY`].
//!
//! Another version or format needs a directory of its own, made before the release by the program
//! that is released, and never again:
//!
//! ```sh
//! PONTOON_GOLDEN=1 cargo test -p pontoon golden
//! ```

#![allow(clippy::unwrap_used)]

use crate::config::{self, Config};
use crate::sealing;
use crate::server_record::{self, Found, ServerRecord};
use pontoon_api::Revision;
use pontoon_consensus::{Consensus, Tuning};
use pontoon_identity::{KeySource, Wrapping};
use pontoon_objects::admission::cluster_defaults;
use pontoon_state::level::LEVEL;
use pontoon_state::records::{Member, Record as _, Wish};
use pontoon_state::{Command, Key, Replica as _, RequestTag, Transaction, encode, invariant};
use pontoon_storage::data_dir::FORMAT;
use pontoon_world::World;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command as Program;
use std::sync::Arc;

/// What every keyring here is wrapped with: for tests alone.
const KEY: &str = "0000000000000000000000000000000000000000000000000000000000000000";

/// Entries between two snapshots: enough of them for several in one life.
const SNAPSHOT_ENTRIES: u64 = 50;

/// What the counting object counts to, in each of two lives.
const COUNTS: [u64; 2] = [160, 190];

/// Up to here the past is compacted.
const COMPACTED: Revision = Revision(100);

const REQUEST: RequestTag = RequestTag {
    id: *b"done in 1st life",
    what: 7,
};

/// A server's directory beside the key of its keyring.
struct Directory {
    root: tempfile::TempDir,
}

impl Directory {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let key = root.path().join("key");
        fs::write(&key, KEY).unwrap();
        fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
        Self { root }
    }

    fn server(&self) -> PathBuf {
        self.root.path().join("server")
    }

    /// The settings of a start, as the command line gives them.
    fn config(&self, more: &[&str]) -> Config {
        let command = clap::Command::new("server").args(config::settings::arguments(None));
        let arguments = ["server"].iter().chain(more);
        let matches = command.get_matches_from(arguments);
        Config::read(None, &matches, |_| None, self.root.path()).unwrap()
    }

    async fn open(&self, place: &ServerRecord, snapshot_entries: u64) -> Arc<Consensus> {
        let wrapping = Wrapping {
            key: Some(KeySource::File(self.root.path().join("key"))),
            old_key: None,
        };
        let vault = sealing::open(&self.server(), place, &wrapping).unwrap();
        let address = String::new();
        let config = pontoon_consensus::Config {
            node: place.member,
            cluster: place.cluster.clone(),
            data_dir: self.server(),
            founders: place
                .founding
                .then(|| BTreeMap::from([(place.member, address)])),
            tls: None,
            tuning: Tuning {
                snapshot_entries,
                kept_entries: snapshot_entries,
                ..Tuning::standard()
            },
            world: World::real(),
            vault,
        };
        Consensus::open(config).await.unwrap()
    }

    fn tar(&self, arguments: &[&str], archive: &Path, more: &[&str]) {
        let done = Program::new("tar")
            .current_dir(self.root.path())
            .args(arguments)
            .arg(archive)
            .args(more)
            .status()
            .unwrap();
        assert!(done.success(), "tar {arguments:?}: {done}");
    }
}

fn key(name: &str) -> Key {
    Key::new("configmaps", "default", name)
}

fn configmap(name: &str, n: u64) -> Transaction {
    let object = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "data": {"n": n.to_string()},
        "metadata": {"name": name, "namespace": "default", "uid": format!("uid-of-{name}")},
    });
    Transaction::default().put(key(name), encode(&object).unwrap())
}

async fn write(replica: &Consensus, transaction: Transaction) {
    let done = replica.propose(transaction).await.unwrap();
    done.committed().unwrap();
}

/// Makes the directory of this version.
async fn make(archive: &Path) {
    let directory = Directory::new();
    let world = World::real();
    let place = server_record::found(&directory.server(), &world).unwrap();
    let mut config = directory.config(&["--pod-cidr", "10.245.0.0/16"]);
    place.adopt_settings(&mut config).unwrap();
    let replica = directory.open(&place, SNAPSHOT_ENTRIES).await;
    place.confirm().unwrap();
    let member = Member {
        wish: Wish::Voter,
        peer_address: "10.0.0.1:6444".into(),
        api_address: "10.0.0.1:6443".into(),
        version: env!("CARGO_PKG_VERSION").into(),
        level: LEVEL,
        since: "2026-12-01T00:00:00Z".into(),
    };
    let record = Transaction::default().put(Member::key("1"), member.encoded("1"));
    write(&replica, record).await;
    write(&replica, configmap("once", 1).once(Some(REQUEST))).await;
    write(&replica, configmap("gone", 1)).await;
    for n in 1..=COUNTS[0] {
        write(&replica, configmap("counter", n)).await;
    }
    let mut pair = configmap("first", 1);
    pair.writes.extend(configmap("second", 1).writes);
    write(&replica, pair).await;
    replica.submit(Command::Compact(COMPACTED)).await.unwrap();
    replica.shutdown().await;
    drop(replica);
    // What is written to the state from here on is taken away again, as a power cut may.
    let (state, kept) = (
        directory.server().join("state"),
        directory.root.path().join("kept"),
    );
    copy(&state, &kept);
    let Found::Member(place) = server_record::look(&directory.server()).unwrap() else {
        panic!("it is to be a member");
    };
    let replica = directory.open(&place, 10_000).await;
    for n in COUNTS[0] + 1..=COUNTS[1] {
        write(&replica, configmap("counter", n)).await;
    }
    write(&replica, Transaction::default().delete(key("gone"))).await;
    replica.shutdown().await;
    drop(replica);
    fs::remove_dir_all(&state).unwrap();
    fs::rename(&kept, &state).unwrap();
    fs::create_dir_all(archive.parent().unwrap()).unwrap();
    let create = [
        // What RocksDB says of the machine, and who had the directory.
        "--exclude=LOG*",
        "--exclude=LOCK",
        "--create",
        "--gzip",
        "--sort=name",
        "--owner=0",
        "--group=0",
        "--file",
    ];
    directory.tar(&create, archive, &["server"]);
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let target = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy(&path, &target);
        } else {
            fs::copy(&path, &target).unwrap();
        }
    }
}

/// What the counter was told to be, as far as the past is kept.
fn counted(replica: &Consensus) -> Vec<u64> {
    let after = replica.view().compacted();
    let past = replica.history().changes_after(after, 10_000).unwrap();
    let changes = past.iter().flat_map(|set| &set.changes);
    let counters = changes.filter(|change| change.object().key == key("counter"));
    counters
        .map(|change| {
            let object: Value = serde_json::from_slice(&change.object().json).unwrap();
            object["data"]["n"].as_str().unwrap().parse().unwrap()
        })
        .collect()
}

/// Opens the directory of a version, and goes on with it.
async fn go_on(archive: &Path) {
    let directory = Directory::new();
    let extract = ["--extract", "--gzip", "--no-same-owner", "--file"];
    directory.tar(&extract, archive, &[]);
    for life in 0..2 {
        let Found::Member(place) = server_record::look(&directory.server()).unwrap() else {
            panic!("it is to be a member");
        };
        assert_eq!((place.member, place.founding), (1, false));
        let mut config = directory.config(&[]);
        place.adopt_settings(&mut config).unwrap();
        assert_eq!(config.pod_cidr, "10.245.0.0/16");
        let replica = directory.open(&place, SNAPSHOT_ENTRIES).await;
        let view = replica.read().await.unwrap();
        assert_eq!(invariant::violations(&view), Vec::<String>::new());
        let (member, _) = Member::find(&view, "1").unwrap();
        assert_eq!(member.peer_address, "10.0.0.1:6444");
        assert!(view.get(&key("once")).is_some() && view.get(&key("gone")).is_none());
        assert_eq!(
            view.done(&REQUEST.id).map(|done| done.what),
            Some(REQUEST.what)
        );
        assert_eq!(view.compacted(), COMPACTED);
        // Directories from format 5 on have a transaction of two objects.
        let pair = ["first", "second"].map(|name| view.stored(&key(name)));
        assert_eq!(
            pair[0].map(|it| it.transaction()),
            pair[1].map(|it| it.revision())
        );
        // An upgrade restricts nothing: the start does not take it for a new cluster.
        assert_eq!(cluster_defaults::first_labels(&view), json!({}));
        // The member's record and two objects came before the first.
        let begin = COMPACTED.0 - 3 + 1;
        let end = COUNTS[1] + life * 2 * SNAPSHOT_ENTRIES;
        assert_eq!(counted(&replica), (begin..=end).collect::<Vec<_>>());
        // Enough for a snapshot in this version's form.
        for n in end + 1..=end + 2 * SNAPSHOT_ENTRIES {
            write(&replica, configmap("counter", n)).await;
        }
        replica.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_data_directory_of_every_version_is_read_and_written() {
    let directories = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/data-directories");
    let name = format!("{}-format-{FORMAT}.tar.gz", env!("CARGO_PKG_VERSION"));
    let own = directories.join(name);
    if !own.exists() {
        assert!(
            std::env::var_os("PONTOON_GOLDEN").is_some(),
            "{} is missing: make it with PONTOON_GOLDEN=1, and keep those that are there",
            own.display()
        );
        make(&own).await;
    }
    for entry in fs::read_dir(directories).unwrap() {
        let archive = entry.unwrap().path();
        println!("{}", archive.display());
        go_on(&archive).await;
    }
}
