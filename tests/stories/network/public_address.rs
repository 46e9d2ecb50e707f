//! Visitors follow the healthy gateways: by the records of a real BIND, and by a hook.

use crate::cli::Cli;
use crate::dns_servers::{Bind, KEY};
use crate::files::install_script;
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, Lan};
use std::fs;
use std::net::UdpSocket;
use std::time::{Duration, Instant};

const DNS_SERVER: &str = "192.168.78.100:5353";
/// 192.0.2.9 is not the cluster's.
const ZONE: &str = "$TTL 1\n@ SOA ns ops 1 1 1 1 1\n@ NS ns\nns A 192.168.78.100\n@ A 192.0.2.9\n";

fn resolve() -> anyhow::Result<Vec<String>> {
    let mut query = Message::query();
    query.add_query(Query::query(Name::from_ascii("shop.test.")?, RecordType::A));
    let (socket, mut buffer) = (UdpSocket::bind("0.0.0.0:0")?, [0; 512]);
    socket.set_read_timeout(Some(Duration::from_secs(1)))?;
    socket.send_to(&query.to_vec()?, DNS_SERVER)?;
    let length = socket.recv(&mut buffer)?;
    let answer = Message::from_vec(&buffer[..length])?;
    let mut all = Vec::from_iter(answer.answers.iter().map(|it| it.data.to_string()));
    all.sort();
    Ok(all)
}

fn await_records(lan: &Lan, nodes: &[u8]) {
    let expected = Vec::from_iter(nodes.iter().chain(&[9]).map(|it| format!("192.0.2.{it}")));
    eventually(&format!("BIND answers {expected:?}"), || {
        match lan.servers.namespace().inside(resolve) {
            Ok(seen) if seen == expected => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

/// Only a node that has reached another can be its witness.
fn await_witnesses(lan: &Lan) {
    let tests = r#"jsonpath={.items[*].status.conditions[?(@.type=="PodsUnreachable")].message}"#;
    eventually("each node reaches the two others", || {
        let seen = lan.servers.kubectl(1, ["get", "nodes", "-o", tests]).stdout;
        let is_named = |node: &&str| seen.matches(*node).count() == 3;
        let all_reach = seen.matches(" reaches ").count() == 3;
        (all_reach && ["n1", "n2", "n3"].iter().all(is_named))
            .then_some(())
            .ok_or(seen)
    });
}

#[test]
fn a_dead_gateway_that_was_the_leader_leaves_the_records_before_its_grace_period_ends() {
    let mut lan = Lan::of_servers("192.168.78.200");
    let bind = Bind {
        address: "192.168.78.100",
        zone: ZONE,
        key_name: "edge",
        types: "A AAAA",
    };
    let _bind = bind.start(&lan.servers);
    await_records(&lan, &[]);
    for n in 1..=3 {
        lan.join_agent(n, &format!("https://192.168.78.{n}:6443"));
        lan.until(
            &format!("annotate node n{n} pontoon/public-addresses=192.0.2.{n}"),
            "annotated",
        );
    }
    let secret = |key: &str| {
        format!(
            "apiVersion: v1\nkind: Secret\nmetadata: {{name: pontoon-public-dns, namespace: kube-system}}\n\
             stringData: {{names: shop.test, dns-server: '{DNS_SERVER}', tsig-name: edge, tsig-key: {key}}}"
        )
    };
    lan.apply(&secret("d3Jvbmch"));
    lan.until("why -n kube-system", "the TSIG key is wrong");
    lan.apply(&secret(KEY));
    await_records(&lan, &[1, 2, 3]);
    await_witnesses(&lan);

    let leader = lan.servers.await_leader(1);
    let others = Vec::from_iter((1..=3).filter(|it| *it != leader));
    let began = Instant::now();
    lan.set_port(leader, "down");
    lan.servers.kill(leader);
    lan.agents[usize::from(leader - 1)].kill();
    await_records(&lan, &others);
    let took = began.elapsed();
    println!("the dead leader's gateway left the records after {took:.1?}");
    // Without its witnesses, the node would count as healthy for 50 seconds.
    assert!(took < Duration::from_secs(40), "{took:?}");

    lan.until(&format!("cordon n{}", others[0]), "cordoned");
    await_records(&lan, &others[1..]);
}

#[test]
fn only_the_active_gateway_runs_its_hook_and_a_failure_shows_in_why() {
    let mut lan = Lan::bare();
    lan.servers.start_at(1, "192.168.78.100:6443");
    let script = "#!/bin/sh\ntest -e \"$0.calls\" || exit 7\necho \"$@\" >> \"$0.calls\"\n";
    let hook = install_script(&lan.servers, "hook", script);
    let (calls, hook) = (hook.with_extension("calls"), hook.to_str().unwrap());
    for n in 1..=3 {
        // As on a rented network, no node hears who has the address.
        lan.machine(n).run("nft", "add table netdev rented { chain in { type filter hook ingress device uplink priority 0 ; arp saddr ip 192.0.2.80 drop ; } ; }");
        let (url, token) = ("https://192.168.78.100:6443", lan.servers.token(1, "agent"));
        let flags = ["--server", url, "--token", &token, "--address-hook", hook];
        let agent = AgentProcess::start_on(lan.machine(n), &lan.servers, &format!("n{n}"), &flags);
        lan.agents.push(agent);
    }
    await_witnesses(&lan);
    // With another candidate, a failing hook would cost n1 the label.
    lan.until("label node n1 edge=true", "labeled");
    lan.apply(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: address-pools, namespace: kube-system}\n\
         data: {default: 192.0.2.80, default.nodes: 'pontoon/active-gateway=true,edge=true'}\n---\n\
         apiVersion: v1\nkind: Service\nspec: {type: LoadBalancer, ports: [{port: 80}]}\n\
         metadata: {name: edge, labels: {pontoon/gateway: ''}}",
    );
    lan.until("why node/n1", "exit status: 7");
    fs::write(&calls, "").unwrap();
    let await_calls = |expected: &[&str]| {
        eventually(&format!("the calls are {expected:?}"), || {
            let text = fs::read_to_string(&calls).unwrap();
            let mut lines = Vec::from_iter(text.lines());
            lines.dedup();
            (lines == expected).then_some(()).ok_or(text.clone())
        });
    };
    await_calls(&["192.0.2.80 n1"]);
    lan.until("label node n2 n3 edge=true", "labeled");
    lan.set_port(1, "down");
    await_calls(&["192.0.2.80 n1", "192.0.2.80 n2"]);

    // Where ARP passes, a holder that has lost only the server gives way.
    for n in 2..=3 {
        lan.machine(n).run("nft", "delete table netdev rented");
    }
    lan.machine(2).run("nft", "add table ip cut { chain out { type filter hook output priority 0 ; tcp dport 6443 reject with tcp reset ; } ; }");
    // The label moves without the wait for a silent node.
    lan.until("cordon n2", "cordoned");
    await_calls(&["192.0.2.80 n1", "192.0.2.80 n2", "192.0.2.80 n3"]);
    assert_eq!(lan.holder("192.0.2.80", Some(2)), 3);
}
