//! Rules and routes of other programs that keep pods apart are told, and those that do not are not.

use super::isolation::{
    attach, call, inside, isolated, lasting_faults, output_of, serve_tcp, start, test_name,
    with_plane,
};
use super::nodes::{Node, ip};
use pontoon_network::dataplane::{Bandwidth, Dataplane};
use pontoon_network::linux::LinuxDataplane;

async fn drift(plane: &LinuxDataplane) -> String {
    lasting_faults(plane).await.drifted.unwrap_or_default()
}

#[test]
fn a_rule_that_drops_packets_between_pods_is_named() {
    with_plane(test_name!(), async |plane| {
        let (a, b) = (attach(&plane, "a").await, attach(&plane, "b").await);
        let server = serve_tcp(&b);
        let load = |rules: &str| {
            let script = format!(
                "add table inet other; delete table inet other; \
                 table inet other {{ chain way {{ type filter hook forward priority -5; {rules}; }}; }}"
            );
            output_of("nft", &[&script]);
        };
        for harmless in [
            "ip saddr 10.244.0.0/16 ip daddr 192.0.2.7 drop",
            "ip saddr 10.244.0.0/16 ip daddr != 10.0.0.0/8 drop",
            "ip daddr 10.244.0.0/16 accept; ip saddr 10.244.0.0/16 drop",
            "ct state invalid drop; tcp dport 25 reject; ip protocol icmp drop; meta nfproto ipv6 drop",
            "iifname \"guest0\" drop",
            "policy drop; ip saddr 10.0.0.0/8 drop",
        ] {
            load(harmless);
            assert_eq!(drift(&plane).await, "", "{harmless}");
            assert!(inside(&a, || call(server)).is_ok(), "{harmless}");
        }
        let is_named = |told: String| told.contains("in the chain inet other way of a firewall");
        output_of("nft", &["insert rule inet other way counter drop"]);
        assert!(is_named(drift(&plane).await), "ahead of ours");
        for harmful in [
            "ip saddr 10.244.0.0/16 drop",
            "ct state established,related accept; ip daddr 10.0.0.0/8 counter reject",
            "meta l4proto tcp drop",
            &format!(
                "ip daddr {{ 192.0.2.7, {} }} tcp dport {} drop",
                b.ip,
                server.port()
            ),
        ] {
            load(harmful);
            assert!(is_named(drift(&plane).await), "{harmful}");
        }
        output_of("nft", &["delete table inet other"]);
        assert_eq!(drift(&plane).await, "");
    });
}

#[test]
fn a_route_or_a_rule_that_takes_packets_of_pods_elsewhere_is_named() {
    isolated(test_name!(), |dir| async move {
        ip("link add switch up type bridge");
        let node = Node::start(1, &dir);
        node.connect(&[2]);
        node.tend();
        let (_, pod) = (node.pod("a"), node.pod("b"));
        let drift = || node.on(|runtime, plane| runtime.block_on(drift(plane)));
        node.run("ip", "route add 10.244.0.0/16 via 192.168.77.9");
        node.run("ip", "route add default via 192.168.77.9 table 7");
        assert_eq!(drift(), "", "neither takes a packet of a pod");
        for (change, told) in [
            (
                "route add 10.244.2.128/25 via 192.168.77.9",
                "route of 10.244.2.128/25",
            ),
            ("route add blackhole 10.244.2.5", "route of 10.244.2.5/32"),
            (
                "rule add to 10.244.2.0/24 lookup 7",
                "Packets for 10.244.2.1",
            ),
            (
                &format!("rule add to {} prohibit", pod.ip),
                &format!("Packets for {}", pod.ip),
            ),
            ("rule add from 10.244.1.0/24 lookup 7", "Packets from pods"),
        ] {
            let run = |words: String| node.on(move |_, _| ip(&words));
            run(change.to_owned());
            let drifted = drift();
            assert!(drifted.contains(told), "{change}: {drifted}");
            run(change.replace("add", "del"));
            assert_eq!(drift(), "", "{change}");
        }
    });
}

#[test]
fn a_limit_of_bandwidth_that_was_removed_is_asked_for_again() {
    isolated(test_name!(), |dir| async move {
        let mut plane = start(&dir).await;
        let pod = attach(&plane, "a").await;
        let bandwidth = Bandwidth {
            ingress: Some(8_000_000),
            egress: None,
        };
        for restarts in [false, true] {
            plane.limit(&pod.uid, bandwidth).await.unwrap();
            if restarts {
                drop(plane);
                plane = start(&dir).await;
            }
            assert!(plane.keep().await.unwrap().relinked.is_empty());
            let remove = "tc qdisc del root dev $(tc qdisc | grep tbf | cut -d' ' -f5)";
            output_of("sh", &["-ec", remove]);
            let relinked = plane.keep().await.unwrap().relinked;
            assert_eq!(relinked, std::slice::from_ref(&pod.uid));
        }
    });
}
