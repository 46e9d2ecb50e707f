//! The authorities are replaced while servers die. `make test-authorities` runs these drills.
#![allow(clippy::unwrap_used)]

use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, Replacing, Servers};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

/// The stages as a server's disk has them. In the last one, the new CAs are the current ones.
const STAGES: [&str; 7] = [
    "handing",
    "peersSwitching",
    "peersRedialling",
    "peersRetiring",
    "announcing",
    "switching",
    "",
];

/// Three servers, a node, and a copy of the administrator's kubeconfig that names all servers.
fn cluster() -> (Servers, AgentProcess, PathBuf) {
    let servers = Servers::of(3);
    let (url, token) = (Servers::url(1), servers.token(1, "agent"));
    let flags = ["--server", &url, "--token", &token, "--runtime", "hollow"];
    let node = AgentProcess::start(&servers, "n1", &flags);
    let own = servers.directory().join("own.kubeconfig");
    eventually("all servers vote, and the kubeconfig names them", || {
        let (text, status) = (
            fs::read_to_string(servers.kubeconfig(1)).unwrap(),
            servers.status(1).to_string(),
        );
        fs::write(&own, &text).unwrap();
        let is_whole = text.contains(&Servers::url(3)) && !status.contains("learner");
        is_whole.then_some(()).ok_or(status)
    });
    (servers, node, own)
}

fn authority(servers: &Servers, number: u8) -> String {
    fs::read_to_string(servers.data_dir(number).join("server/pki/cluster-ca.crt")).unwrap()
}

/// The stage on a server's disk. Empty before the first and after the last.
fn stage(servers: &Servers, number: u8) -> String {
    let bytes = fs::read(servers.data_dir(number).join("server/pki/next.json")).unwrap_or_default();
    let stored: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    stored["stage"].as_str().unwrap_or_default().to_owned()
}

/// How far a server is in [`STAGES`] with the replacement of `old`, if it has begun.
fn progress(servers: &Servers, number: u8, old: &str) -> Option<usize> {
    let stage = stage(servers, number);
    let has_begun = !stage.is_empty() || authority(servers, number) != old;
    // A server records the last stage just before it makes the new CAs the current ones.
    let stage = if stage == "retiring" { "" } else { &stage };
    let position = STAGES.iter().position(|it| *it == stage);
    has_begun.then(|| position.unwrap_or_else(|| panic!("the stage {stage} is not listed")))
}

/// Replaces the CAs, and kills everything in each of `stages`. Returns those that it came too late for.
fn replace_and_kill(
    servers: &mut Servers,
    node: &mut AgentProcess,
    kubeconfig: &Path,
    mut stages: Vec<usize>,
) -> Vec<usize> {
    let old = authority(servers, 1);
    let replacing = Replacing::start(servers, kubeconfig, 0);
    stages.retain(|&wanted| {
        // The first server to reach a stage decides, so the others die one stage behind or in it.
        let reached = eventually(&format!("a server reaches {:?}", STAGES[wanted]), || {
            let all = [1, 2, 3].map(|number| progress(servers, number, &old));
            let furthest = all.into_iter().flatten().max();
            furthest
                .filter(|it| *it >= wanted)
                .ok_or(format!("{all:?}"))
        });
        if reached == wanted {
            (1..=3).for_each(|number| servers.kill(number));
            let killed_in = [1, 2, 3].map(|number| stage(servers, number));
            println!("killed in {killed_in:?}");
            node.kill();
            (1..=3).for_each(|number| servers.launch(number, &[]));
            node.launch_on(servers.namespace(), &["--runtime", "hollow"]);
        }
        reached != wanted
    });
    let said = replacing.ends();
    assert!(
        said.contains("Your kubeconfig is renewed") && !said.contains("- node"),
        "{said}"
    );
    stages
}

/// Shows that the node has a session: only that makes a pod ready.
#[track_caller]
fn runs_a_pod(servers: &Servers, via: u8, name: &str) {
    let _ = servers.kubectl(via, ["run", name, "--image=nginx"]).ok();
    let wait = [
        "wait",
        "--for=condition=Ready",
        "--timeout=50s",
        "pod",
        name,
    ];
    let _ = servers.kubectl(via, wait).ok();
}

#[test]
fn all_servers_and_the_node_are_killed_in_every_stage() {
    let (mut servers, mut node, own) = cluster();
    let old = authority(&servers, 1);
    // Some stages last a tenth of a second. One that passed unseen gets another replacement.
    let mut missed = Vec::from_iter(0..STAGES.len());
    for _ in 0..3 {
        if !missed.is_empty() {
            missed = replace_and_kill(&mut servers, &mut node, &own, missed);
        }
    }
    assert!(missed.is_empty(), "no kill in {missed:?} of {STAGES:?}");
    let new = authority(&servers, 1);
    assert!(new != old && new == authority(&servers, 2) && new == authority(&servers, 3));
    runs_a_pod(&servers, 2, "after");
    // A second replacement begins where the first ended, and a server joins with the newest keys.
    assert!(
        !Replacing::start(&servers, &own, 0)
            .ends()
            .contains("- node")
    );
    servers.join(4);
    assert!(authority(&servers, 4) != new && authority(&servers, 4) == authority(&servers, 1));
    runs_a_pod(&servers, 4, "second");
}

#[test]
fn the_last_server_recovers_in_the_middle_and_a_later_backup_has_the_new_authorities() {
    let (mut servers, mut node, own) = cluster();
    let replacing = Replacing::start(&servers, &own, 20);
    replacing.says("programs to read their files again");
    servers.kill(2);
    servers.kill(3);
    eventually("the last server recovers", || {
        let answer = servers.pontoon(1, ["cluster", "recover", "--yes"]);
        (answer.code == 0).then_some(()).ok_or(answer.stderr)
    });
    let said = replacing.ends();
    assert!(!said.contains("- node"), "{said}");
    runs_a_pod(&servers, 1, "recovered");

    let file = servers
        .directory()
        .join("after.backup")
        .display()
        .to_string();
    let _ = servers.pontoon(1, ["cluster", "backup", "-o", &file]).ok();
    let (new, directory) = (authority(&servers, 1), servers.data_dir(1));
    servers.kill(1);
    node.kill();
    fs::remove_dir_all(&directory).unwrap();
    let restore = [
        "cluster",
        "restore",
        "--from",
        &file,
        "--data-dir",
        directory.to_str().unwrap(),
    ];
    let _ = servers.pontoon(1, restore).ok();
    servers.start(1, &[]);
    node.run(&servers, &["--runtime", "hollow"]);
    assert_eq!(authority(&servers, 1), new);
    runs_a_pod(&servers, 1, "restored");
}

#[test]
fn no_replacement_begins_beside_a_dead_server_and_a_second_call_ends_when_it_is_shut_out() {
    let (mut servers, _node, own) = cluster();
    servers.kill(3);
    eventually("a leader takes writes", || {
        let made = servers.pontoon(1, ["create", "namespace", "after-the-death"]);
        (made.code == 0).then_some(()).ok_or(made.stderr)
    });
    eventually(
        "the leader has not heard of it for over two seconds",
        || {
            let status = servers.status(1);
            let members = status["members"].as_array().unwrap();
            let heard = &members.iter().find(|it| it["id"] == 3).unwrap()["heardMilliseconds"];
            let is_silent = heard
                .as_u64()
                .is_none_or(|milliseconds| milliseconds > 2_000);
            is_silent.then_some(()).ok_or(status.to_string())
        },
    );
    let said = servers
        .pontoon(1, ["cluster", "replace-authorities", "--yes"])
        .failed();
    assert!(said.contains("member 3 does not answer"), "{said}");
    assert_eq!(stage(&servers, 1), "");

    servers.start(3, &[]);
    let other = servers.directory().join("other.kubeconfig");
    fs::copy(&own, &other).unwrap();
    let first = Replacing::start(&servers, &own, 5);
    first.says("1/7");
    let flag = format!("--kubeconfig={}", other.display());
    let said = servers
        .pontoon(1, ["cluster", "replace-authorities", &flag])
        .failed();
    assert!(said.contains("shuts this kubeconfig out"), "{said}");
    assert!(first.ends().contains("Your kubeconfig is renewed"));
}
