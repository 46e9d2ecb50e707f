//! Servers whose files are damaged while they are down: they take no part with what is left, and come back without a person.

use crate::cli::{Cli, Via};
use crate::expect::{assert_has_all, until_has};
use crate::files::files;
use crate::membership::{create, fails_to_start, three_agree};
use pontoon_fixtures::eventually;
use pontoon_tests::Servers;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

/// How many of the stories' own objects a server has.
fn count(servers: &Servers, via: u8) -> usize {
    let read = Via(servers, via).must("get configmap -o name");
    read.lines().filter(|line| line.contains("kept-")).count()
}

fn first(directory: &Path, named: &str) -> PathBuf {
    let all = files(directory);
    let fits = |path: &&PathBuf| path.to_string_lossy().contains(named);
    all.iter()
        .find(fits)
        .unwrap_or_else(|| panic!("{all:?}"))
        .clone()
}

/// How far a file has anything in it.
fn used(path: &Path) -> u64 {
    let content = fs::read(path).unwrap();
    content.iter().rposition(|byte| *byte != 0).unwrap() as u64 + 1
}

/// Damage that cannot be lived with.
#[derive(Debug, Clone, Copy)]
enum Damage {
    FlippedBitInLog,
    CutLog,
    ZerosInLog,
    LogRemoved,
    MarkRemoved,
    ManifestCut,
    OtherGeneration,
}

impl Damage {
    const ALL: [Self; 7] = [
        Self::FlippedBitInLog,
        Self::CutLog,
        Self::ZerosInLog,
        Self::LogRemoved,
        Self::MarkRemoved,
        Self::ManifestCut,
        Self::OtherGeneration,
    ];

    fn to(self, data_dir: &Path, random: &mut StdRng) {
        let server = data_dir.join("server");
        let segment = first(&server.join("log"), "");
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(&segment)
            .unwrap();
        // Behind the header, before the end: among records that were acknowledged.
        let at = random.random_range(1_024..used(&segment) - 1);
        match self {
            Self::FlippedBitInLog => {
                let mut byte = [0];
                file.read_exact_at(&mut byte, at).unwrap();
                file.write_all_at(&[byte[0] ^ (1 << random.random_range(0..8_u8))], at)
                    .unwrap();
            }
            Self::CutLog => file.set_len(at).unwrap(),
            Self::ZerosInLog => {
                // Nothing is zero throughout that was written.
                file.write_all_at(&[0; 512], at.saturating_sub(512))
                    .unwrap();
            }
            Self::LogRemoved => fs::remove_dir_all(server.join("log")).unwrap(),
            Self::MarkRemoved => fs::remove_file(server.join("synced")).unwrap(),
            Self::ManifestCut => {
                let manifest = first(&server.join("state"), "MANIFEST");
                let length = fs::metadata(&manifest).unwrap().len();
                let manifest = OpenOptions::new().write(true).open(manifest).unwrap();
                manifest.set_len(length / 3).unwrap();
            }
            Self::OtherGeneration => {
                fs::write(first(&server.join("state"), "LIVE"), "77\n").unwrap();
            }
        }
    }
}

/// `PONTOON_REPAIRS` says how many servers are damaged, one after another.
#[test]
fn a_server_whose_log_or_state_is_damaged_has_itself_replaced_and_votes_again() {
    let rounds = std::env::var("PONTOON_REPAIRS");
    let rounds = rounds.map_or(Damage::ALL.len(), |rounds| rounds.parse().unwrap());
    let mut random = StdRng::seed_from_u64(7);
    let mut servers = Servers::of(3);
    let mut ids = three_agree(&servers, 1);
    for round in 0..rounds {
        let damage = Damage::ALL[round % Damage::ALL.len()];
        let number = u8::try_from(round % 3).unwrap() + 1;
        let other = number % 3 + 1;
        create(&servers, other, &format!("kept-{round}"));
        // A second after it has learnt of them it has written down where the others are: whom to ask.
        eventually("it keeps where the others are", || {
            let path = servers.data_dir(number).join("server/peers.json");
            let text = fs::read_to_string(path).unwrap_or_default();
            let kept: Value = serde_json::from_str(&text).unwrap_or_default();
            let known = kept.as_object().map_or(0, serde_json::Map::len);
            (known == 2).then_some(()).ok_or(text)
        });
        servers.kill(number);
        damage.to(&servers.data_dir(number), &mut random);
        create(&servers, other, &format!("kept-{round}-meanwhile"));
        servers.start(number, &[]);
        let now = three_agree(&servers, other);
        let log = servers.log(number);
        assert!(
            log.contains("is removed; this server is member"),
            "{damage:?}: {log}"
        );
        let newcomers: Vec<&u64> = now.difference(&ids).collect();
        assert_eq!(newcomers.len(), 1, "{damage:?}: {ids:?} became {now:?}");
        assert!(
            newcomers[0] > ids.iter().max().unwrap(),
            "ids are not given again"
        );
        assert_eq!(count(&servers, number), 2 * (round + 1), "{damage:?}");
        let kept = fs::read_dir(servers.data_dir(number).join("server")).unwrap();
        let kept = kept.filter(|entry| {
            let name = entry.as_ref().unwrap().file_name();
            name.to_string_lossy().starts_with("damaged-")
        });
        assert_eq!(
            kept.count(),
            1,
            "{damage:?}: the last that was damaged is kept"
        );
        ids = now;
    }
    // An undamaged restart of such a server is one like any other.
    servers.kill(1);
    servers.start(1, &[]);
    assert_eq!(three_agree(&servers, 1), ids);
}

#[test]
fn a_damaged_server_waits_for_a_majority_with_what_it_has_untouched() {
    let mut servers = Servers::of(3);
    three_agree(&servers, 1);
    create(&servers, 1, "kept-0");
    servers.kill(2);
    servers.kill(3);
    Damage::FlippedBitInLog.to(&servers.data_dir(3), &mut StdRng::seed_from_u64(1));
    for _ in 0..2 {
        servers.launch(3, &[]);
        let waits = "Waiting for the other servers to give this one another place";
        until_has(waits, || servers.log(3));
        assert!(servers.data_dir(3).join("server/log").exists());
        servers.kill(3);
    }
    servers.launch(3, &[]);
    servers.start(2, &[]);
    let ids = three_agree(&servers, 1);
    assert!(!ids.contains(&3) && ids.contains(&4), "{ids:?}");
    until_has(" serves https://", || servers.log(3));
    assert_eq!(count(&servers, 3), 1);
    let events = servers.kubectl(3, ["get", "--raw", "/readyz/vote"]);
    assert_eq!(events.code, 0, "{}", events.stderr);
}

#[test]
fn a_damaged_server_that_may_not_or_cannot_be_replaced_says_what_is_wrong_and_ends() {
    let mut servers = Servers::of(1);
    create(&servers, 1, "kept-0");
    servers.kill(1);
    Damage::CutLog.to(&servers.data_dir(1), &mut StdRng::seed_from_u64(2));
    let log = fails_to_start(&mut servers, 1, &[]);
    assert_has_all(&log, &["is damaged", "backup"]);

    let mut servers = Servers::of(3);
    three_agree(&servers, 1);
    servers.kill(3);
    Damage::MarkRemoved.to(&servers.data_dir(3), &mut StdRng::seed_from_u64(3));
    let log = fails_to_start(&mut servers, 3, &["--repair", "off"]);
    assert_has_all(&log, &["is damaged", "--repair=auto"]);
}
