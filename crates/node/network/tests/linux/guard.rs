//! Who may send what, in a cluster without any network policy.

use super::isolation::{attach, inside, isolated, output_of, service, start, test_name};
use super::nodes::{Node, ip};
use nix::sys::socket::{setsockopt, sockopt};
use pontoon_network::dataplane::{Attached, Dataplane, Protocol};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

const VXLAN_OF_ONE: &str = "192.168.77.1:4789";

fn socket() -> UdpSocket {
    UdpSocket::bind("0.0.0.0:0").unwrap()
}

fn sink(pod: &Attached) -> UdpSocket {
    inside(pod, || UdpSocket::bind((pod.ip, 9_999)).unwrap())
}

/// The first word that arrives. Forged ones are sent before a true one, so none may come first.
fn first(sink: &UdpSocket) -> String {
    let mut word = [0; 64];
    sink.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    let length = sink.recv(&mut word).unwrap();
    String::from_utf8_lossy(&word[..length]).into_owned()
}

/// What VXLAN carries to a sink on node 1, from a pod of node 2.
fn frame(to: IpAddr, word: &str) -> Vec<u8> {
    let IpAddr::V4(to) = to else { unreachable!() };
    let length = u8::try_from(word.len()).unwrap();
    let mut header = vec![0x45, 0, 0, 28 + length, 0, 0, 0, 0, 64, 17, 0, 0];
    header.extend([[10, 244, 2, 77], to.octets()].concat());
    let words = header.chunks(2).map(|it| [0, 0, it[0], it[1]]);
    let sum: u32 = words.map(u32::from_be_bytes).sum();
    let sum = !u16::try_from((sum & 0xffff) + (sum >> 16)).unwrap();
    header[10..12].copy_from_slice(&sum.to_be_bytes());
    let vxlan = [8, 0, 0, 0, 10, 244, 0, 0];
    let ethernet = [0x0a, 0x58, 10, 244, 1, 0, 2, 0, 0, 0, 0, 1, 8, 0];
    let udp = [0, 9, 0x27, 0x0f, 0, 8 + length, 0, 0];
    [&vxlan[..], &ethernet, &header, &udp, word.as_bytes()].concat()
}

#[test]
fn vxlan_takes_packets_only_from_nodes() {
    isolated(test_name!(), |dir| async move {
        ip("link add switch up type bridge");
        ip("address add 192.168.77.254/24 dev switch");
        let [one, two] = Node::start_pair(&dir);
        one.run("ip", "address add 192.168.77.11/24 dev uplink");
        let (target, near, far) = (one.pod("a"), one.pod("b"), two.pod("c"));
        let sink = sink(&target);
        for node in [&one, &two] {
            let port: SocketAddr = VXLAN_OF_ONE.parse().unwrap();
            let mut relay = service("relay", "10.96.0.20:1", Protocol::Udp, &[port]);
            relay.ports[0].node_port = Some(30_000);
            node.replace_services(vec![relay]);
        }
        let node = two.on(|_, _| socket());
        let from_node = |word| node.send_to(&frame(target.ip, word), VXLAN_OF_ONE).unwrap();
        for (who, from) in [
            ("stranger", socket()),
            ("near pod", inside(&near, socket)),
            ("far pod", inside(&far, socket)),
        ] {
            for to in [
                VXLAN_OF_ONE,
                "192.168.77.11:4789",
                "192.168.77.1:30000",
                "192.168.77.2:30000",
            ] {
                let forged = frame(target.ip, &format!("{who} at {to}"));
                let size = i32::try_from(forged.len()).unwrap();
                setsockopt(&from, sockopt::UdpGsoSegment, &size).unwrap();
                from.send_to(&forged, to).unwrap();
                // Behind a harmless datagram, in one packet that is cut only at its end.
                from.send_to(&[vec![0; forged.len()], forged].concat(), to)
                    .unwrap();
            }
        }
        from_node("node");
        assert_eq!(first(&sink), "node");
        one.connect(&[]);
        from_node("former node");
        one.connect(&[2]);
        from_node("node again");
        assert_eq!(first(&sink), "node again");
        // A stranger on the link, with the address of a pod of the same node.
        ip(&format!("address add {}/32 dev switch", near.ip));
        ip("route add 10.244.1.0/24 via 192.168.77.1");
        for (source, word) in [(near.ip, "forged"), (Ipv4Addr::UNSPECIFIED.into(), "own")] {
            let from = UdpSocket::bind((source, 0)).unwrap();
            from.send_to(word.as_bytes(), (target.ip, 9_999)).unwrap();
        }
        assert_eq!(first(&sink), "own");
    });
}

#[test]
fn a_pod_has_only_its_own_address_also_after_the_rules_were_flushed() {
    isolated(test_name!(), |dir| async move {
        std::fs::write("/proc/sys/net/ipv4/conf/default/rp_filter", "0").unwrap();
        std::fs::write("/proc/sys/net/ipv4/conf/all/rp_filter", "0").unwrap();
        let plane = start(&dir).await;
        let (target, pod) = (attach(&plane, "a").await, attach(&plane, "b").await);
        let sink = sink(&target);
        let sources = ["10.244.0.200", "10.244.5.5", "203.0.113.7"];
        for source in sources {
            inside(&pod, || ip(&format!("address add {source}/32 dev eth0")));
        }
        let send = |source: &str, to: IpAddr| {
            let from = inside(&pod, || UdpSocket::bind((source, 0)).unwrap());
            from.send_to(source.as_bytes(), (to, 9_999)).unwrap();
        };
        let own = pod.ip.to_string();
        let first_of_all = |own: &str| {
            sources.iter().for_each(|it| send(it, target.ip));
            send(own, target.ip);
            first(&sink)
        };
        assert_eq!(first_of_all(&own), own);
        output_of("nft", &["flush", "ruleset"]);
        send(sources[0], target.ip);
        assert_eq!(first(&sink), sources[0]);
        plane.keep().await;
        assert_eq!(first_of_all(&own), own);
        // The pod asks by ARP for the node's address, as another.
        inside(&pod, || ip("route add 10.244.0.1 dev eth0"));
        send(sources[0], plane.node_address());
        assert_eq!(first_of_all(&own), own);
        let neighbours = output_of("ip", &["-4", "neighbour"]);
        assert!(!neighbours.contains(sources[0]), "{neighbours}");
    });
}

#[test]
fn vxlan_over_ipv6_takes_packets_only_from_nodes() {
    isolated(test_name!(), |dir| async move {
        ip("link add switch up type bridge");
        ip("address add fd77::2/64 dev switch nodad");
        ip("address add fd77::99/64 dev switch nodad");
        let one = Node::start_ipv6(1, &dir);
        one.connect_ipv6(&[2]);
        let target = one.pod("a");
        let sink = sink(&target);
        for (source, word) in [("[fd77::99]:0", "stranger"), ("[fd77::2]:0", "node")] {
            let from = UdpSocket::bind(source).unwrap();
            from.send_to(&frame(target.ip, word), "[fd77::1]:4789")
                .unwrap();
        }
        assert_eq!(first(&sink), "node");
    });
}

#[test]
fn packets_for_a_node_of_the_other_family_do_not_take_the_default_route() {
    isolated(test_name!(), |dir| async move {
        ip("link add switch up type bridge");
        let one = Node::start(1, &dir);
        one.run("ip", "route add default via 192.168.77.254");
        let leaves = || one.on(|_, _| socket().send_to(b"x", "10.244.2.9:9").is_ok());
        assert!(leaves());
        one.connect_ipv6(&[2]);
        assert!(!leaves());
    });
}
