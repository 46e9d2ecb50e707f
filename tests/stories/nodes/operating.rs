//! What an operator does with machines: check them, make a cluster of them, and drain them.

use crate::cli::Cli;
use crate::files::binary_ahead;
use crate::nodes::machine;
use pontoon_fixtures::eventually;
use pontoon_tests::{
    AgentProcess, Caller, NetworkNamespace, Output, Servers, binary, root, testdata,
};
use std::fs;

const FIRST: &str = "https://192.168.77.1:6443";

#[track_caller]
fn says(output: &Output, code: i32, words: &[&str]) {
    let said = format!("{}{}", output.stdout, output.stderr);
    assert!(
        output.code == code && words.iter().all(|words| said.contains(words)),
        "{words:?}: {output:#?}"
    );
}

/// A machine with the files of the package.
fn installed(lan: &Servers, number: u8) -> (NetworkNamespace, String) {
    let directory = lan.directory().join(format!("machine-{number}"));
    let settings = directory.join("etc/pontoon");
    fs::create_dir_all(&settings).unwrap();
    for file in ["server.yaml", "agent.env"] {
        fs::copy(root().join("deploy/debian").join(file), settings.join(file)).unwrap();
    }
    std::os::unix::fs::symlink(testdata("systemctl.sh"), directory.join("systemctl")).unwrap();
    let network = machine(lan, number);
    network.run("ip", "route add default dev uplink");
    (network, directory.display().to_string())
}

#[test]
fn machines_become_a_cluster_with_two_commands_each_and_are_drained_within_budgets() {
    let lan = Servers::new();
    lan.namespace().run("ip", "link add switch up type bridge");
    lan.namespace()
        .run("ip", "address add 192.168.77.100/24 dev switch");
    let machines = [1, 2, 3, 4].map(|number| installed(&lan, number));
    let on = |number: usize, line: &str| {
        let words = Vec::from_iter(line.split(' '));
        let ((network, root), program) = (&machines[number - 1], binary().display().to_string());
        let (network, path) = (network.path(), std::env::var("PATH").unwrap());
        let there = [
            &format!("--net={}", network.display()),
            "env",
            &format!("PATH={root}:{path}"),
            &format!("PROGRAM={program}"),
        ];
        lan.call(
            1,
            "nsenter",
            [
                &there[..],
                &[&program, "cluster"],
                &words[..],
                &["--root", root],
            ]
            .concat(),
            "",
        )
    };
    let admin = Caller::new(
        &lan,
        format!("{}/var/lib/pontoon/admin.kubeconfig", machines[0].1).into(),
    );
    let token = |role| {
        admin
            .pontoon(["cluster", "token", "create", "--role", role])
            .ok()
            .trim()
            .to_owned()
    };
    // The default route leads out by another address than the cluster is to use.
    let first = &machines[0].0;
    first.run("ip", "address add 203.0.113.1/24 dev uplink");
    first.run("ip", "route replace default via 203.0.113.254");
    let (refused, done) = (1, 0);
    let answers =
        |number: usize, line: &str, code: i32, part: &str| says(&on(number, line), code, &[part]);
    let stranger = ["192.168.77.9 is no address", "203.0.113.1 (uplink)"];
    says(&on(1, "init --node-ip 192.168.77.9"), refused, &stranger);
    answers(1, "init --acme letsencrpyt", refused, "directory");
    assert!(!fs::exists(format!("{}/var/lib/pontoon", machines[0].1)).unwrap());
    let init = "init --advertise 192.168.77.1 --acme=https://192.168.77.100/directory";
    answers(
        1,
        init,
        done,
        &format!("pontoon cluster join {FIRST} TOKEN"),
    );
    let secrets = admin.pontoon(["get", "secrets", "-n", "kube-system"]);
    says(&secrets, done, &["acme-authority-default"]);
    let moved = "init --advertise 203.0.113.1";
    answers(1, moved, refused, "a server keeps its address");
    let revoked = token("server");
    let unreached = on(2, &format!("join https://192.168.77.1:1 {revoked}"));
    says(
        &unreached,
        refused,
        &["is not reached", "nothing was changed"],
    );
    let _ = admin.pontoon(["cluster", "token", "revoke", &revoked]).ok();
    let join = format!("join {FIRST} {revoked}");
    answers(2, &join, refused, "journalctl -u pontoon-server");
    for (number, role) in [(2, "server"), (3, "server"), (4, "agent")] {
        let address = format!("192.168.77.{number}");
        let join = format!("join {FIRST} {} --node-ip {address}", token(role));
        answers(number, &join, done, "pontoon-agent runs");
        let settings = format!("{}/etc/pontoon/agent.env", machines[number - 1].1);
        let settings = fs::read_to_string(settings).unwrap();
        assert!(settings.contains(&format!("\nPONTOON_NODE_IP={address}\n")));
    }
    let join = format!("join {FIRST} {}", token("server"));
    answers(1, &join, refused, "part of a cluster already");
    answers(4, "init", refused, "a node of a cluster already");
    eventually("the cluster is well", || {
        let checked = admin.pontoon(["cluster", "check"]);
        let nodes = admin
            .pontoon(["get", "nodes", "-o=name"])
            .stdout
            .lines()
            .count();
        (checked.code == 0 && checked.stdout.contains("3 vote") && nodes == 4)
            .then_some(())
            .ok_or(checked.stdout)
    });
    drains_heed_budgets(&admin);
}

fn drains_heed_budgets(admin: &Caller) {
    let pontoon = |line: &str| admin.pontoon(line.split(' '));
    let kubectl = |line: &str| says(&admin.kubectl(line.split(' ')), 0, &[]);
    kubectl("cordon machine-2 machine-3 machine-4");
    kubectl("create deployment web --image=nginx --replicas=2");
    kubectl("create pdb web --selector=app=web --min-available=1");
    kubectl("rollout status deployment/web --timeout=60s");
    // The first pod finds no other node, so the second must stay.
    let refused = eventually("the spares have found no node", || {
        let drained = pontoon("drain machine-1 --timeout 1s");
        match drained.stderr.contains("replacements are not ready") {
            true => Err(drained.stderr),
            false => Ok(drained),
        }
    });
    says(&refused, 1, &["timed out", "disruption budget web"]);
    std::thread::scope(|scope| {
        let drain = scope.spawn(|| pontoon("drain machine-1 --timeout 60s"));
        says(
            &pontoon("cluster check"),
            0,
            &["pontoon uncordon machine-1"],
        );
        says(&pontoon("uncordon machine-2"), 0, &[]);
        says(&drain.join().unwrap(), 0, &["node/machine-1 drained"]);
    });
    kubectl("uncordon machine-3");
    kubectl("drain machine-2 --timeout=60s");
    kubectl("rollout status deployment/web --timeout=60s");
    says(
        &pontoon("get pods -o=jsonpath={.items[*].spec.nodeName}"),
        0,
        &["machine-3 machine-3"],
    );
}

#[test]
fn a_check_names_a_taken_port_a_firewall_and_wrong_clocks() {
    let servers = Servers::of(1);
    let (url, network) = (Servers::url(1), servers.namespace());
    let check = [
        "cluster",
        "check",
        "--server",
        &url,
        "--data-dir",
        servers.directory().to_str().unwrap(),
    ];
    says(
        &servers.pontoon(1, check),
        0,
        &["is reached and ready", "No other program", "kernel", "disk"],
    );

    let wrong = binary_ahead(&servers, "1h");
    let _taken = network.inside(|| std::net::TcpListener::bind("127.0.0.1:80").unwrap());
    let rules = "table inet wall {\nchain input {\ntype filter hook input priority 0; policy drop;\niif lo accept\ntcp dport { 22, 80-443, 6443 } accept\n}\n}\n";
    says(&servers.call(1, "nft", ["-f", "-"], rules), 0, &[]);
    let checked = servers.call(1, &wrong, check, "");
    says(
        &checked,
        1,
        &[
            "s ahead of that of https://127.0.1.1:6443",
            "Port 80 is needed",
            "close tcp port 6444",
            "close udp port 4789",
        ],
    );
    assert_eq!(checked.stdout.matches("seems to close").count(), 2);

    let mut agent = AgentProcess::new(&servers, "early");
    agent.install(&wrong);
    agent.run(
        &servers,
        &["--server", &url, "--token", &servers.token(1, "agent")],
    );
    let becomes =
        |condition: &str| servers.must(&format!("wait node/early --timeout=60s --for {condition}"));
    becomes("condition=ClockSkew");
    says(
        &servers.pontoon(1, ["cluster", "check"]),
        1,
        &["Node early: its clock is 3"],
    );
    assert_eq!(agent.stop(), 0);
    agent.install(&binary());
    agent.run(&servers, &[]);
    becomes("condition=ClockSkew=False");
}
