//! The name server's process: pods have DNS without an agent, and the agent keeps it running.

use crate::background::pids_with;
use crate::cli::Cli;
use crate::dns_servers::resolve_all;
use crate::expect::until_has;
use crate::manifests::{host, pod, pod_spec};
use crate::membership::join_node;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, Servers, User, binary, testdata};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};

const API: &str = "kubernetes.default.svc.cluster.local";

/// The results of a pod that looks names up all the time.
struct Lookups(PathBuf);

impl Lookups {
    fn manifest(directory: &Path, names: &[&str]) -> String {
        let script = fs::read_to_string(testdata("lookups.py")).unwrap();
        let container = host(&["python3", "-c", &script, "/mnt/lookups"])
            .with(json!({"args": names, "volumeMounts": [{"name": "out", "mountPath": "/mnt"}]}));
        let volumes = json!([{"name": "out", "hostPath": {"path": directory}}]);
        pod("asker", pod_spec(0, container).set("/volumes", volumes)).to_string()
    }

    fn rounds(&self) -> Vec<String> {
        let text = fs::read_to_string(self.0.join("lookups")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Waits for five more rounds that succeed. Returns how many rounds have ever failed.
    fn go_on(&self) -> usize {
        let before = self.rounds().len();
        eventually("lookups succeed", || {
            let rounds = self.rounds();
            let good = rounds[before..].iter().filter(|it| *it == "ok").count();
            let failed = rounds.iter().filter(|it| *it != "ok").count();
            (good >= 5).then_some(failed).ok_or(rounds.join(" "))
        })
    }
}

fn name_servers(directory: &Path) -> Vec<i32> {
    pids_with(directory, "__dns")
}

/// Waits until exactly one runs, and it is not `but`.
fn name_server(directory: &Path, but: i32) -> i32 {
    eventually(
        "one name server runs",
        || match name_servers(directory)[..] {
            [only] if only != but => Ok(only),
            ref others => Err(format!("{others:?}")),
        },
    )
}

#[test]
fn names_are_answered_without_an_agent_and_by_a_new_process_after_a_fault_or_an_upgrade() {
    let servers = Servers::of(1);
    let mut agent = join_node(&servers, "one", &[]);
    let (directory, lookups) = (servers.directory(), Lookups(servers.directory().into()));
    let run = |words: &str| servers.pontoon(1, words.split(' ')).ok();
    servers.submit(Lookups::manifest(directory, &[API]));
    let (failed, first) = (lookups.go_on(), name_server(directory, 0));

    agent.kill();
    lookups.go_on();
    agent.run(&servers, &[]);
    assert_eq!(agent.stop(), 0);
    lookups.go_on();
    agent.run(&servers, &[]);
    assert_eq!(
        (lookups.go_on(), name_server(directory, 0)),
        (failed, first)
    );

    kill(Pid::from_raw(first), Signal::SIGKILL).unwrap();
    let second = name_server(directory, first);
    lookups.go_on();
    until_has("DNS server has ended", || run("why node/one"));

    let upgraded = directory.join("upgraded");
    fs::copy(binary(), &upgraded).unwrap();
    agent.kill();
    agent.install(&upgraded);
    agent.run(&servers, &[]);
    name_server(directory, second);
    lookups.go_on();

    run("delete pod asker");
    eventually("the node has no pod", || {
        let files = agent.files().into_iter();
        let mut left = files.filter(|it| it.to_string_lossy().contains("/pods/"));
        left.next().map_or(Ok(()), |it| Err(format!("{it:?}")))
    });
    assert_eq!(agent.stop(), 0);
    assert_eq!(name_servers(directory), [0; 0]);
}

#[test]
fn without_root_outside_names_are_answered_while_dev_is_away() {
    let mut cluster = Cluster::new(User::Ordinary, &[]);
    crate::dev::rootless::equip(&mut cluster, crate::dev::rootless::RANGES, true);
    resolve_all(cluster.namespace(), [192, 0, 2, 1], 5);
    cluster.run();
    cluster.wait_for_node();
    cluster.apply(&Lookups::manifest(
        &cluster.home(),
        &[API, "*.example.test"],
    ));
    let lookups = Lookups(cluster.home());
    let failed = lookups.go_on();
    cluster.kill();
    lookups.go_on();
    cluster.run();
    cluster.wait_for_node();
    assert_eq!(lookups.go_on(), failed, "{:?}", lookups.rounds());
    assert_eq!(cluster.stop(Signal::SIGTERM), 0, "{}", cluster.log());
    assert_eq!(name_servers(cluster.directory()), [0; 0]);
}
