//! What servers store is encrypted: on disk, through rotations, and with a key from elsewhere around the keys.

use crate::cli::{Cli, Via};
use crate::files::files;
use pontoon_fixtures::{eventually, eventually_within};
use pontoon_tests::Servers;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const CANARY: &str = "canary-that-sings-in-the-clear-93";
/// As it stands in a Secret.
const CANARY_BASE64: &str = "Y2FuYXJ5LXRoYXQtc2luZ3MtaW4tdGhlLWNsZWFyLTkz";

/// Rewriting takes a moment, and the machine may be busy with other tests.
const PATIENCE: Duration = Duration::from_secs(120);

/// The files of a server that hold one of these texts.
fn holding(servers: &Servers, number: u8, texts: &[&str]) -> Vec<PathBuf> {
    let holds = |path: &PathBuf| {
        // Files come and go while the server runs.
        let content = fs::read(path).unwrap_or_default();
        texts.iter().any(|text| {
            let mut windows = content.windows(text.len());
            windows.any(|window| window == text.as_bytes())
        })
    };
    let all = files(&servers.data_dir(number));
    all.into_iter().filter(holds).collect()
}

/// Three servers that make snapshots often.
fn snapshotting() -> Servers {
    let often = ["--snapshot-entries", "100"];
    let mut servers = Servers::new();
    servers.start(1, &often);
    for number in 2..=3 {
        let (url, token) = (Servers::url(1), servers.token(1, "server"));
        let join = ["--join", &url, "--token", &token, often[0], often[1]];
        servers.start(number, &join);
    }
    servers
}

fn has_snapshot(servers: &Servers, number: u8) -> bool {
    let found = files(&servers.data_dir(number).join("server/snapshots"));
    found
        .iter()
        .any(|path| path.ends_with("pontoon-snapshot.json"))
}

fn keep_secret(servers: &Servers, via: u8) {
    Via(servers, via).must(&format!(
        "create secret generic kept --from-literal=password={CANARY}"
    ));
}

fn told_secret(servers: &Servers, via: u8) -> String {
    Via(servers, via).field("secret kept", "{.data.password}")
}

/// Waits until `via` sees `count` servers encrypt with `key`, all of them done.
#[track_caller]
fn encrypted_with(servers: &Servers, via: u8, count: usize, key: u64) {
    eventually_within(
        PATIENCE,
        &format!("{count} servers are at key {key}"),
        || {
            let told = servers.pontoon(via, ["cluster", "keys", "-o", "json"]);
            let keys: serde_json::Value = serde_json::from_str(&told.stdout).unwrap_or_default();
            let members = keys["members"].as_array().cloned().unwrap_or_default();
            let done = members
                .iter()
                .filter(|member| member["key"] == key && member["state"] == "done");
            if done.count() == count {
                Ok(())
            } else {
                Err(format!("{}{}", told.stdout, told.stderr))
            }
        },
    );
}

#[test]
fn no_file_of_any_server_holds_a_secret_before_and_after_a_rotation_under_writes() {
    let servers = snapshotting();
    keep_secret(&servers, 2);
    let clear = [CANARY, CANARY_BASE64];
    let nowhere = |when: &str| {
        for number in 1..=3 {
            let holding = holding(&servers, number, &clear);
            assert!(holding.is_empty(), "{when}: {holding:?}");
        }
    };
    for via in 1..=3 {
        assert_eq!(told_secret(&servers, via), CANARY_BASE64);
    }
    for written in 0..110 {
        servers.must(&format!("create configmap before-{written}"));
    }
    for number in 1..=3 {
        eventually(&format!("server {number} has a snapshot"), || {
            has_snapshot(&servers, number)
        });
    }
    nowhere("written");
    assert!(
        !holding(&servers, 1, &["kept"]).is_empty(),
        "names are in the clear: the search finds what is there"
    );
    let mode = fs::metadata(servers.data_dir(3).join("server/keyring"));
    assert_eq!(mode.unwrap().permissions().mode() & 0o777, 0o600);
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut written = 0;
            while !over.load(Ordering::Relaxed) || written < 10 {
                let (via, name) = (1 + written % 3, format!("during-{written}"));
                Via(&servers, via).must(&format!("create configmap {name}"));
                written += 1;
            }
            written
        });
        let rotated = servers.pontoon(3, ["cluster", "rotate-key", "--wait"]);
        over.store(true, Ordering::Relaxed);
        assert!(rotated.ok().starts_with("key/2 "));
        assert!(writer.join().unwrap() >= 10);
    });
    encrypted_with(&servers, 1, 3, 2);
    assert_eq!(told_secret(&servers, 1), CANARY_BASE64);
    nowhere("rewritten");
}

#[test]
fn a_server_that_was_down_during_a_rotation_follows_and_another_joins_after_it() {
    let mut servers = Servers::of(3);
    keep_secret(&servers, 1);
    servers.kill(3);
    let rotated = servers.pontoon(1, ["cluster", "rotate-key"]).ok();
    assert!(rotated.contains("silent"), "{rotated}");
    servers.start(3, &[]);
    encrypted_with(&servers, 3, 3, 2);
    servers.join(4);
    encrypted_with(&servers, 4, 4, 2);
    // What each has on its own disk is enough.
    for number in [3, 4] {
        servers.stop(number);
        servers.start(number, &[]);
        assert_eq!(told_secret(&servers, number), CANARY_BASE64);
    }
}

fn write_key(path: &Path, byte: &str, mode: u32) {
    fs::write(path, byte.repeat(32)).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

/// Starts a server that cannot start; gives what it said.
#[track_caller]
fn refused(servers: &mut Servers, number: u8, more: &[&str]) -> String {
    servers.launch(number, more);
    assert_ne!(servers.ended(number), 0);
    servers.log(number)
}

#[test]
fn a_key_from_elsewhere_wraps_the_keyring_and_no_other_opens_it() {
    let mut servers = Servers::new();
    let path = |name: &str| servers.directory().join(name).display().to_string();
    let (one, two, loose) = (path("one.key"), path("two.key"), path("loose.key"));
    write_key(Path::new(&one), "a1", 0o600);
    write_key(Path::new(&two), "b2", 0o400);
    write_key(Path::new(&loose), "c3", 0o644);
    let keyring = |servers: &Servers, number: u8| {
        fs::read_to_string(servers.data_dir(number).join("server/keyring")).unwrap()
    };
    servers.start(1, &["--encryption-key-file", &one]);
    keep_secret(&servers, 1);
    assert!(keyring(&servers, 1).contains("wrapped"));
    // Another server has its key from a command.
    let token = servers.token(1, "server");
    let (url, command) = (Servers::url(1), format!("cat {two}"));
    let by_command = ["--encryption-key-command", &command];
    let mut join = vec!["--join", &url, "--token", &token];
    join.extend(by_command);
    servers.start(2, &join);
    assert!(keyring(&servers, 2).contains("wrapped"));
    Via(&servers, 2).until_ok("get secret kept -o name");
    let before = keyring(&servers, 2);
    servers.stop(2);
    for (flags, words) in [
        (vec![], "set encryption-key-file or encryption-key-command"),
        (
            vec!["--encryption-key-file", one.as_str()],
            "wrapped by key",
        ),
        (vec!["--encryption-key-file", loose.as_str()], "chmod 600"),
        (
            vec![
                "--encryption-key-command",
                "echo the vault is shut >&2; exit 7",
            ],
            "and said: the vault is shut",
        ),
    ] {
        let said = refused(&mut servers, 2, &flags);
        assert!(said.contains(words), "{flags:?}: {said}");
        assert_eq!(keyring(&servers, 2), before, "nothing is changed");
    }
    // From one key to another, and on with that alone.
    let change = [
        "--encryption-key-file",
        one.as_str(),
        "--encryption-old-key-command",
        command.as_str(),
    ];
    servers.start(2, &change);
    servers.stop(2);
    assert_ne!(keyring(&servers, 2), before);
    servers.start(2, &["--encryption-key-file", &one]);
    assert_eq!(told_secret(&servers, 2), CANARY_BASE64);
}
