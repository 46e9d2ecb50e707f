//! Which machine a node is, and at which address: several interfaces, networks within the cluster's
//! ranges, and a machine that is replaced.

use crate::cli::{Cli, both_outputs};
use crate::expect::{until_equals, until_has};
use crate::nodes::machine;
use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, Servers};

const PUBLIC: &str = "https://192.168.77.100:6443";

/// A server with a switch for machines.
fn server(listen: &str) -> Servers {
    let mut servers = Servers::new();
    for words in [
        "link add switch up type bridge",
        "address add 192.168.77.100/24 dev switch",
        "address add 10.0.0.100/24 dev switch",
        "route add default via 192.168.77.254",
    ] {
        servers.namespace().run("ip", words);
    }
    servers.start_at(1, listen);
    servers
}

#[track_caller]
fn has(servers: &Servers, object: &str, path: &str, wanted: &str) {
    let line = format!("get {object} -o=jsonpath={{{path}}}");
    until_equals(path, wanted, || servers.ask(&line).stdout.trim().to_owned());
}

#[test]
fn a_node_keeps_the_address_by_which_it_joined_unless_it_is_given_another() {
    let servers = server("0.0.0.0:6443");
    let network = machine(&servers, 1);
    network.run("ip", "address add 10.0.0.1/24 dev uplink");
    let token = servers.token(1, "agent");
    let joining = ["--server", "https://10.0.0.100:6443", "--token", &token];
    let mut agent = AgentProcess::start_on(&network, &servers, "n1", &joining);
    let has_address = |wanted| has(&servers, "node/n1", ".status.addresses[0].address", wanted);
    has_address("10.0.0.1");
    until_has(
        "several addresses: 192.168.77.1 (uplink), 10.0.0.1 (uplink)",
        || agent.log(),
    );
    for (flags, address) in [
        (&["--node-ip", "192.168.77.1"][..], "192.168.77.1"),
        (&[], "10.0.0.1"),
    ] {
        assert_eq!(agent.stop(), 0);
        agent.run_on(&network, flags);
        has_address(address);
    }
    let mut stranger = AgentProcess::new(&servers, "n2");
    stranger.launch_on(&network, &["--node-ip", "10.0.0.9"]);
    until_has("10.0.0.9 is no address of this machine", || stranger.log());
}

#[test]
fn a_new_node_within_a_range_is_refused_and_one_that_has_worked_reports_it() {
    let servers = server("192.168.77.100:6443");
    let network = machine(&servers, 1);
    let overlap =
        "the service range 10.96.0.0/16 overlaps this machine's address 10.96.5.1/24 on uplink";
    network.run("ip", "address add 10.96.5.1/24 dev uplink");
    let mut agent = AgentProcess::new(&servers, "n1");
    agent.launch_on(
        &network,
        &["--server", PUBLIC, "--token", &servers.token(1, "agent")],
    );
    until_has(&format!("error: {overlap}"), || agent.log());
    assert_eq!(servers.pontoon(1, ["get", "nodes", "-o=name"]).ok(), "");
    agent.kill();
    let condition = ".status.conditions[?(@.type==\"RangesOverlap\")].status";
    for (change, status) in [("delete", "False"), ("add", "True")] {
        network.run("ip", &format!("address {change} 10.96.5.1/24 dev uplink"));
        agent.run_on(&network, &[]);
        has(&servers, "node/n1", condition, status);
        assert_eq!(agent.stop(), 0);
    }
    let directory = servers.directory().join("second").display().to_string();
    let second = format!("server --listen 127.0.0.1:0 --data-dir {directory}");
    for (verb, words) in [
        (second.as_str(), "choose other ranges"),
        ("cluster check", "PROBLEM  ranges"),
    ] {
        let said = servers.ask(&format!("{verb} --pod-cidr 10.0.0.0/16"));
        let text = both_outputs(&said);
        assert!(
            said.code == 1 && text.contains(words) && text.contains("10.0.0.100/24"),
            "{text}"
        );
    }
}

#[test]
fn a_replaced_machine_ends_its_pods_and_says_why() {
    let servers = server("192.168.77.100:6443");
    let networks = [1, 2].map(|number| machine(&servers, number));
    let joining = ["--server", PUBLIC, "--token", &servers.token(1, "agent")];
    let mut old = AgentProcess::start_on(&networks[0], &servers, "n1", &joining);
    // The argument tells this pod's process from those of other tests.
    let seconds = format!("600.{}", std::process::id());
    servers.must(&format!("run db -- sleep {seconds}"));
    let runs = || {
        let processes = std::fs::read_dir("/proc").unwrap().flatten();
        let mut commands =
            processes.flat_map(|process| std::fs::read(process.path().join("cmdline")));
        commands.any(|command| command == format!("sleep\0{seconds}\0").as_bytes())
    };
    eventually("the pod runs", || {
        runs().then_some(()).ok_or_else(|| old.log())
    });

    let token = servers.must("cluster token create --role agent --node n1");
    let token = token.trim();
    let joining = ["--runtime", "hollow", "--server", PUBLIC, "--token", token];
    let elsewhere = Servers::new();
    let _new = AgentProcess::start_on(&networks[1], &elsewhere, "n1", &joining);
    let why = "error: another machine has joined as node n1";
    until_has(why, || old.log());
    assert!(!runs());
    old.kill();
    old.launch_on(&networks[0], &[]);
    until_has(why, || old.log());
    assert!(
        !old.log().contains("pods of this one end"),
        "it asks before it starts anything"
    );
}
