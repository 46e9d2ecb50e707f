//! Servers and agents go to the next version and back, one after the other, under load.
//! `PONTOON_OLD_BIN` is the version before, and `PONTOON_ROUNDS` says how often (`make upgrades`).

mod old_backups;
mod old_compose;
mod watches;

use crate::api::refused_events::application;
use crate::background::Stop;
use crate::backups::site::servers_at_switch;
use crate::cli::{Cli, Kubectl};
use crate::membership::{kubeconfig_names, voters};
use crate::nodes::machine;
use crate::servers::continuity::Counting;
use pontoon_fixtures::eventually;
use pontoon_tests::{
    AgentProcess, Caller, NetworkNamespace, ProxyProcess, Servers, binary, old_binary, root,
};
use std::collections::BTreeSet;
use std::path::Path;

const FIRST: &str = "https://192.168.77.101:6443";

#[test]
fn nobody_notices_an_upgrade_or_the_way_back() {
    let rounds: u32 = std::env::var("PONTOON_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap());
    let mut servers = three_servers();
    let mut nodes = [1, 2].map(|number| node(&servers, number));
    let proxy = ProxyProcess::start(&servers, 1);
    let pods = begin_load(&servers);
    let before = containers(&servers);
    let kubectl = Counting::new(proxy.caller(), "by-kubectl");
    let cli = Counting::new(Caller::new(&servers, servers.kubeconfig(1)), "by-pontoon");
    let counted = std::thread::scope(|scope| {
        let stop = (Stop(&kubectl.stop), Stop(&cli.stop));
        let counters = [
            scope.spawn(|| kubectl.run(Counting::count_with_kubectl)),
            scope.spawn(|| cli.run(Counting::count_with_pontoon)),
        ];
        for round in 1..=rounds {
            for (program, flags) in [
                (binary(), &["--new-formats", "off"][..]),
                (old_binary(), &[]),
            ] {
                servers.install(&program);
                for number in 1..=3 {
                    assert_eq!(servers.stop(number), 0);
                    servers.start(number, flags);
                    voters(&servers, number, 3);
                }
                for (machine, agent) in &mut nodes {
                    assert_eq!(agent.stop(), 0);
                    agent.install(&program);
                    agent.run_on(machine, &[]);
                }
            }
            cli.goes_on();
            kubectl.goes_on();
            println!("round {round} of {rounds}");
        }
        drop(stop);
        counters.map(|counter| counter.join().unwrap())
    });
    for (counting, count) in [&kubectl, &cli].into_iter().zip(counted) {
        assert_eq!(*counting.errors.lock().unwrap(), Vec::<String>::new());
        let stored = servers.field(&format!("configmap {}", counting.object), "{.data.n}");
        assert_eq!(stored.trim(), count.to_string());
    }
    assert_eq!(containers(&servers), before);
    println!("the clients counted to {counted:?}");
    pods.iter().for_each(|pod| nothing_failed(&servers, pod));
}

#[test]
fn new_formats_wait_as_long_as_a_server_says_so() {
    let mut servers = Servers::new();
    servers.install(&binary());
    let old = root().join("crates/pontoon/testdata/data-directories/0.1.0-format-3.tar.gz");
    let directory = servers.data_dir(1);
    std::fs::create_dir(&directory).unwrap();
    let (old, directory) = (old.to_str().unwrap(), directory.to_str().unwrap());
    let _ = servers
        .call(1, "tar", ["-xf", old, "-C", directory], "")
        .ok();
    for formats in ["off", "auto"] {
        let key = ["--encryption-key-command", "printf %064d 0"];
        servers.start(1, &[key, ["--new-formats", formats]].concat());
        let made = Kubectl(&servers).ask("create clusterrole new --verb=get --resource=pods");
        match formats {
            "off" => assert!(made.failed().contains("upgrade all servers first")),
            _ => assert!(made.ok().contains("created")),
        }
        assert_eq!(servers.stop(1), 0);
    }
}

#[test]
fn controllers_keep_their_memory_through_an_upgrade() {
    let mut servers = Servers::of(1);
    let _agent = join(&servers, "one", &old_binary());
    let kubectl = |servers: &Servers, line: &str| servers.kubectl(1, line.split(' '));
    let runs = |servers: &Servers, colour: &str, revisions: usize| {
        eventually(colour, || {
            let logs = kubectl(servers, "logs -l app=web").stdout;
            logs.lines().eq([colour; 2]).then_some(()).ok_or(logs)
        });
        let sets = kubectl(servers, "get replicasets -o=name").ok();
        assert_eq!(sets.lines().count(), revisions, "{sets}");
    };
    let _ = servers
        .call(1, old_binary(), ["apply", "-f", "-"], &application())
        .ok();
    runs(&servers, "red", 1);

    assert_eq!(servers.stop(1), 0);
    servers.install(&binary());
    servers.start(1, &[]);
    runs(&servers, "red", 1);
    for (colour, revisions) in [("blue", 2), ("green", 3)] {
        let patch = format!(r#"patch configmap web -p {{"data":{{"COLOUR":"{colour}"}}}}"#);
        let _ = kubectl(&servers, &patch).ok();
        runs(&servers, colour, revisions);
        let _ = kubectl(&servers, "delete events --all --wait=false").ok();
    }
}

/// Gives three servers their addresses, and starts the first.
fn first_server() -> Servers {
    servers_at_switch("192.168.77")
}

fn three_servers() -> Servers {
    let mut servers = first_server();
    for number in [2, 3] {
        servers.start(
            number,
            &["--join", FIRST, "--token", &servers.token(1, "server")],
        );
    }
    voters(&servers, 1, 3);
    kubeconfig_names(&servers, 1, &[".103:6443".to_owned()]);
    servers
}

fn node(servers: &Servers, number: u8) -> (NetworkNamespace, AgentProcess) {
    let machine = machine(servers, number);
    let mut agent = AgentProcess::new(servers, &format!("node-{number}"));
    agent.install(&old_binary());
    agent.run_on(
        &machine,
        &["--server", FIRST, "--token", &servers.token(1, "agent")],
    );
    (machine, agent)
}

/// Joins a node in the servers' network whose agent is `program`.
fn join(servers: &Servers, name: &str, program: &Path) -> AgentProcess {
    let mut agent = AgentProcess::new(servers, name);
    agent.install(program);
    let (url, token) = (Servers::url(1), servers.token(1, "agent"));
    agent.run(servers, &["--server", &url, "--token", &token]);
    agent
}

/// Gives the pods that ask.
fn begin_load(servers: &Servers) -> Vec<String> {
    servers.submit(include_str!("../testdata/upgrades.yaml"));
    let pods = eventually("each node has its pod", || {
        let names = servers.must("get pods -l app=load -o=name");
        let pods: Vec<String> = names.lines().map(str::to_owned).collect();
        (pods.len() == 2).then_some(pods).ok_or(names)
    });
    for pod in &pods {
        let curl = |url| servers.pontoon(1, ["exec", pod, "--", "curl", "-sS", "-m", "10", url]);
        let mut seen = BTreeSet::new();
        eventually("the service leads to both pods", || {
            let answer = curl("http://load/");
            seen.extend((answer.code == 0).then_some(answer.stdout));
            (seen.len() == 2).then_some(()).ok_or(answer.stderr)
        });
        let _ = curl("http://127.0.0.1:8080/begin").ok();
    }
    pods
}

/// What changes when a pod is replaced, restarts, or is not ready for a moment.
fn containers(servers: &Servers) -> String {
    let template = "-o=jsonpath={.items[*].status.containerStatuses[*].containerID} {.items[*].status.containerStatuses[*].restartCount} \
        {.items[*].status.conditions[?(@.type=='Ready')].lastTransitionTime}";
    servers
        .kubectl(1, ["get", "pods", "-l", "app=load", template])
        .ok()
}

fn nothing_failed(servers: &Servers, pod: &str) {
    let log = servers.pontoon(1, ["logs", pod]).ok();
    for call in ["request", "lookup"] {
        let (good, bad): (Vec<_>, Vec<_>) = log
            .lines()
            .filter(|line| line.starts_with(call))
            .partition(|line| line.ends_with(" ok"));
        println!(
            "{pod}: {} {call}s succeeded, {} failed",
            good.len(),
            bad.len()
        );
        assert!(!good.is_empty(), "{log}");
        // Agents of the first release refuse lookups while they restart.
        assert!(
            bad.is_empty() || (call == "lookup" && old_binary() != binary()),
            "{bad:#?}"
        );
    }
}
