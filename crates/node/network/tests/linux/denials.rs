//! What machines outside the cluster reach. The test's own namespace is the switch and the clients.

use super::isolation::{
    call, inside, isolated, lasting_faults, output_of, serve_tcp, service, test_name,
};
use super::nodes::{Node, ip};
use pontoon_network::dataplane::{Dataplane, Protocol};
use socket2::{Domain, Socket, Type};
use std::net::SocketAddr;
use std::time::Duration;

const FRIEND: u8 = 9;
const VISITOR: u8 = 200;
const BANNED: u8 = 254;

fn switch() {
    ip("link add switch address 02:00:00:00:00:01 up type bridge");
    for client in [FRIEND, VISITOR, BANNED] {
        ip(&format!("address add 192.168.77.{client}/24 dev switch"));
    }
}

fn at(machine: u8, port: u16) -> SocketAddr {
    ([192, 168, 77, machine], port).into()
}

#[track_caller]
fn assert_reach(client: u8, to: SocketAddr, is_open: bool) {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&at(client, 0).into()).unwrap();
    let patience = Duration::from_millis(if is_open { 5_000 } else { 150 });
    let result = socket.connect_timeout(&to.into(), patience);
    assert_eq!(result.is_ok(), is_open, "from {client} to {to}: {result:?}");
}

fn publish(node: &Node, pod: SocketAddr) {
    let services = [445, 5_432, 30_005].map(|port: u16| {
        let range = if port == 30_005 { 200 } else { 96 };
        let (name, address) = (format!("s{port}"), format!("10.{range}.0.20:{port}"));
        let mut rule = service(&name, &address, Protocol::Tcp, &[pod]);
        rule.ports[0].node_port = Some(port);
        rule
    });
    node.replace_services(services.into());
}

fn drift(node: &Node) -> Option<String> {
    node.on(|runtime, plane| runtime.block_on(lasting_faults(plane)).drifted)
}

#[test]
fn explicit_denials_hold_for_published_ports_and_defaults_do_not() {
    isolated(test_name!(), |dir| async move {
        switch();
        let node = Node::start(1, &dir);
        let (database, client) = (node.pod("a"), node.pod("b"));
        publish(&node, serve_tcp(&database));
        let ufw = include_str!("../../testdata/ufw.rules");
        let firewalld = include_str!("../../testdata/firewalld.nft");
        let handwritten = include_str!("../../testdata/handwritten.nft");
        for (load, rules, (program, unload)) in [
            (
                "iptables-nft-restore",
                ufw,
                ("nft", "delete table ip filter"),
            ),
            (
                "nft -f -",
                firewalld,
                ("nft", "delete table inet firewalld"),
            ),
            ("nft -f -", handwritten, ("nft", "delete table inet own")),
            (
                "iptables-legacy-restore",
                ufw,
                ("iptables-legacy", "-F ufw-user-input"),
            ),
        ] {
            let script = format!("PATH=$PATH:/usr/sbin; printf %s \"$0\" | {load}");
            node.on(move |_, _| output_of("sh", &["-c", &script, rules]));
            assert_eq!(drift(&node), None, "{rules}");
            assert_reach(VISITOR, at(1, 445), true);
            assert_reach(FRIEND, at(1, 5_432), true);
            assert_reach(VISITOR, at(1, 5_432), false);
            assert_reach(VISITOR, at(1, 30_005), false);
            assert_reach(BANNED, at(1, 445), false);
            inside(&client, || call(at(1, 5_432))).unwrap();
            node.restart();
            node.on(|_, _| ());
            assert_reach(VISITOR, at(1, 5_432), false);
            publish(&node, serve_tcp(&database));
            node.run(program, unload);
            assert_eq!(drift(&node), None, "{rules}");
            assert_reach(VISITOR, at(1, 5_432), true);
        }
    });
}

#[test]
fn ipsets_allow_and_deny_and_their_changes_are_followed() {
    isolated(test_name!(), |dir| async move {
        switch();
        let node = Node::start(1, &dir);
        publish(&node, serve_tcp(&node.pod("a")));
        node.run("ipset", "create cdn hash:net");
        node.run("ipset", "create drop hash:ip timeout 600");
        node.run("ipset", "create pairs hash:ip,port");
        node.run("ipset", "add cdn 192.168.77.0/24");
        node.run("ipset", "add cdn 192.168.77.192/27 nomatch");
        for iptables in ["iptables-nft", "iptables-legacy"] {
            for rule in [
                "-m set --match-set drop src -j DROP",
                "-p tcp --dport 5432 -m set --match-set cdn src -j ACCEPT",
                "-p tcp --dport 5432 -j DROP",
                "-p tcp --dport 445 -m set ! --match-set cdn src -m set --match-set cdn dst -j DROP",
            ] {
                node.run(iptables, &format!("-A INPUT {rule}"));
            }
            node.tend();
            assert_eq!(drift(&node), None, "{iptables}");
            for port in [445, 5_432] {
                assert_reach(FRIEND, at(1, port), true);
                assert_reach(VISITOR, at(1, port), false);
            }
            for (verb, is_open) in [("add", false), ("del", true)] {
                node.run("ipset", &format!("{verb} drop 192.168.77.{BANNED}"));
                node.tend();
                assert_reach(BANNED, at(1, 5_432), is_open);
            }
            node.run(
                iptables,
                "-I INPUT -m set --match-set pairs src,dst -j ACCEPT",
            );
            node.tend();
            assert!(drift(&node).unwrap().contains("@ipset:pairs"));
            assert_reach(VISITOR, at(1, 5_432), false);
            node.run(iptables, "-F INPUT");
        }
    });
}

#[test]
fn a_denial_that_cannot_be_copied_is_named() {
    isolated(test_name!(), |dir| async move {
        switch();
        let node = Node::start(1, &dir);
        let table = "table ip own { chain in { type filter hook input priority 0; tcp dport 5432 meta mark 1 drop; }; }";
        node.run("nft", table);
        let told = drift(&node).unwrap();
        assert!(told.contains("rule `tcp dport 5432 meta mark"), "{told}");
        node.run("nft", "delete table ip own");
        assert_eq!(drift(&node), None);
    });
}

#[test]
fn closed_addresses_are_reached_only_by_nodes_and_pods_and_through_published_ports() {
    isolated(test_name!(), |dir| async move {
        switch();
        ip("route add 10.0.0.0/8 via 192.168.77.1");
        let (one, two) = (Node::start(1, &dir), Node::start(2, &dir));
        // The node's address is not the first of its interface.
        two.run("ip", "address flush dev uplink");
        two.run("ip", "address add 192.168.77.22/24 dev uplink");
        two.run("ip", "address add 192.168.77.2/24 dev uplink");
        one.connect(&[2]);
        two.connect(&[1]);
        let (pod, far) = (serve_tcp(&one.pod("a")), two.pod("b"));
        let close = |node: &Node, is_closed: bool| {
            let added = ["10.200.0.0/24", "192.168.77.0/24"].map(|it| it.parse().unwrap());
            node.on(move |runtime, plane| {
                runtime.block_on(plane.close_pod_addresses(is_closed, &added))
            })
            .unwrap();
        };
        for node in [&one, &two] {
            publish(node, pod);
            close(node, true);
            node.tend();
        }
        assert_eq!(two.way_to("10.244.1.2"), "uplink");
        one.restart();
        publish(&one, pod);
        inside(&far, || call(pod)).unwrap();
        two.on(move |_, _| call(pod)).unwrap();
        assert_reach(VISITOR, at(1, 5_432), true);
        assert_reach(VISITOR, at(2, 5_432), true);
        for is_open in [false, true] {
            assert_reach(VISITOR, pod, is_open);
            assert_reach(VISITOR, "10.96.0.20:445".parse().unwrap(), is_open);
            close(&one, !is_open);
            assert_reach(VISITOR, "10.200.0.20:30005".parse().unwrap(), is_open);
            close(&one, false);
        }
    });
}
