//! The name server's process: pods have DNS without an agent, and the agent keeps it running.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_tests::{
    AgentProcess, Cluster, Servers, User, binary, eventually, processes_of, testdata,
};
use serde_json::json;
use std::fs;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};

const API: &str = "kubernetes.default.svc.cluster.local";

/// The results of a pod that looks names up all the time.
struct Lookups(PathBuf);

impl Lookups {
    fn manifest(directory: &Path, names: &[&str]) -> String {
        let script = fs::read_to_string(testdata("lookups.py")).unwrap();
        let container = json!({
            "name": "main", "image": "host", "command": ["python3", "-c", script, "/mnt/lookups"],
            "args": names, "volumeMounts": [{"name": "out", "mountPath": "/mnt"}],
        });
        let spec = json!({
            "terminationGracePeriodSeconds": 0, "containers": [container],
            "volumes": [{"name": "out", "hostPath": {"path": directory}}],
        });
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "asker"}, "spec": spec})
            .to_string()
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
    let mut all = processes_of(directory, None);
    all.retain(|process| process.command.contains("__dns"));
    all.iter().map(|process| process.pid).collect()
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
    let joining = [
        "--server",
        &Servers::url(1),
        "--token",
        &servers.token(1, "agent"),
    ];
    let mut agent = AgentProcess::start(&servers, "one", &joining);
    let (directory, lookups) = (servers.directory(), Lookups(servers.directory().into()));
    let run = |words: &str| servers.pontoon(1, words.split(' ')).ok();
    let manifest = Lookups::manifest(directory, &[API]);
    let _ = servers
        .call(1, binary(), ["apply", "-f", "-"], &manifest)
        .ok();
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
    eventually("the node tells of it", || {
        let told = run("why node/one");
        told.contains("DNS server has ended")
            .then_some(())
            .ok_or(told)
    });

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

/// Gives every name one address, until nobody asks any more.
fn answer_all(socket: &UdpSocket) {
    let mut query = [0; 512];
    while let Ok((12.., from)) = socket.recv_from(&mut query) {
        let end = 12 + query[12..].iter().position(|byte| *byte == 0).unwrap() + 5;
        let header = [0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0];
        let record = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 192, 0, 2, 1];
        let answer = [&query[..2], &header, &query[12..end], &record].concat();
        socket.send_to(&answer, from).unwrap();
    }
}

#[test]
fn without_root_outside_names_are_answered_while_dev_is_away() {
    let mut cluster = Cluster::new(User::Ordinary, &[]);
    crate::dev::rootless::equip(&mut cluster, crate::dev::rootless::RANGES, true);
    let bind = || UdpSocket::bind("127.0.0.53:53").unwrap();
    let upstream = cluster.namespace().inside(bind);
    upstream
        .set_read_timeout(Some(pontoon_tests::PATIENCE))
        .unwrap();
    std::thread::spawn(move || answer_all(&upstream));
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
