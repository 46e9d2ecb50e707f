//! Nodes on a switch, and a capture on the way to node 2. Servers greet with their name, which has
//! the marker.

use crate::isolation::{
    at, call, host_port, inside, isolated, output_of, serve_tcp, service, test_name,
};
use crate::machine::{Node, ip};
use pontoon_network::dataplane::{Attached, Dataplane, Protocol};
use pontoon_network::encryption::Mesh;
use pontoon_network::limits::{KEY_LIFETIME_SECONDS, WIREGUARD_ROUNDS_COUNT};
use pontoon_network::upkeep::Faults;
use pontoon_policy::encryption::Member;
use pontoon_test_guest::Capture;
use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::path::Path;
use std::time::Duration;

const MARKER: &str = "marker";

fn sh(node: &Node, script: &str) -> String {
    let script = script.to_owned();
    node.on(move |_, _| output_of("sh", &["-ec", &script]))
}

/// Two nodes whose default route leads to the switch.
fn two_nodes(dir: &Path) -> [Node; 2] {
    ip("link add switch up type bridge");
    ip("address add 192.168.77.254/24 dev switch");
    [(1, 2), (2, 1)].map(|(number, other)| {
        let node = Node::start(number, dir);
        node.run("ip", "route add default via 192.168.77.254");
        node.connect(&[other]);
        node
    })
}

/// The node itself, in the form of a pod.
fn host(node: &Node, like: &Attached) -> Attached {
    let (ip, thread) = node.on(|_, plane| (plane.node_address(), nix::unistd::gettid()));
    let netns_path = Some(format!("/proc/self/task/{thread}/ns/net").into());
    Attached {
        ip,
        netns_path,
        ..like.clone()
    }
}

/// Does what servers do: tells all nodes what each announces.
fn spread(nodes: &[&Node], now: u64) {
    let member = |node: &&Node| {
        node.on(|_, plane| {
            let address = plane.node_address().to_string().parse().unwrap();
            let mut member = Member::new(address, plane.pod_range().unwrap());
            member.announced = plane.announcement();
            member.ipv6 = plane.ipv6_address();
            (address.to_string(), member)
        })
    };
    let all: BTreeMap<String, Member> = nodes.iter().map(member).collect();
    for node in nodes {
        let mut others = all.clone();
        node.on(move |runtime, plane| {
            let own = others.remove(&plane.node_address().to_string());
            runtime.block_on(plane.encrypt(Some(Mesh::new(own, others, now.cast_signed()))))
        })
        .unwrap();
    }
}

/// The first time nodes make keys, and the second time they learn those of the others.
fn encrypt(nodes: &[&Node], now: u64) {
    spread(nodes, now);
    spread(nodes, now);
}

fn repaired(node: &Node) -> Vec<String> {
    let round = |_| node.on(|runtime, plane| runtime.block_on(plane.keep()).unwrap().repaired);
    (0..WIREGUARD_ROUNDS_COUNT).flat_map(round).collect()
}

/// The greeting of a server. Two handshakes that cross each other cost five seconds.
#[track_caller]
fn reach(from: &Attached, to: SocketAddr) -> (String, std::net::IpAddr) {
    let answer = inside(from, || call(to).or_else(|_| call(to)));
    answer.unwrap_or_else(|error| panic!("from {} to {to}: {error}", from.ip))
}

/// Sends the marker, whether or not there is a way.
fn shout(from: &Attached, to: SocketAddr) {
    let socket = inside(from, || UdpSocket::bind("0.0.0.0:0").unwrap());
    let _ = socket.send_to(MARKER.as_bytes(), to);
}

/// Returns who calls what. The first two are from a pod to a pod, and to a node.
fn ways(one: &Node, two: &Node) -> Vec<(Attached, SocketAddr)> {
    let (a, b) = (one.pod("a"), two.pod("marker-b"));
    let (host_one, host_two) = (host(one, &a), host(two, &b));
    let (at_b, at_two) = (serve_tcp(&b), serve_tcp(&host_two));
    let c = two.pod("marker-c");
    let port = host_port(Protocol::Tcp, 8_080, serve_tcp(&c).port());
    let port = pontoon_network::exposure::BoundPort {
        address: [192, 168, 77, 2].into(),
        port,
    };
    two.on(move |runtime, plane| runtime.block_on(plane.bind_ports(&c.uid, &[port])))
        .unwrap();
    for node in [one, two] {
        let services = [(20, at_b), (21, at_two)].map(|(number, endpoint)| {
            let (name, address) = (format!("s{number}"), format!("10.96.0.{number}:80"));
            let mut service = service(&name, &address, Protocol::Tcp, &[endpoint]);
            service.ports[0].node_port = Some(30_000 + number);
            service
        });
        node.replace_services(services.into());
    }
    let netns_path = Some("/proc/thread-self/ns/net".into());
    let outside = Attached {
        netns_path,
        ..a.clone()
    };
    let mut ways = vec![
        (a.clone(), at_b),
        (a.clone(), at_two),
        (host_one.clone(), at_b),
    ];
    for to in [
        "10.96.0.20:80",
        "10.96.0.21:80",
        "192.168.77.2:30020",
        "192.168.77.2:8080",
    ] {
        ways.extend([&a, &host_one].map(|from| (from.clone(), at(to))));
    }
    ways.extend(["192.168.77.1:30020", "192.168.77.1:30021"].map(|to| (outside.clone(), at(to))));
    ways
}

#[test]
fn no_way_between_nodes_shows_what_pods_send_while_encryption_is_on() {
    isolated(test_name!(), |dir| async move {
        let [one, two] = two_nodes(&dir);
        let (ways, capture) = (ways(&one, &two), Capture::on("port2"));
        let all_show = |shows: bool, ways: &[(Attached, SocketAddr)]| {
            for (from, to) in ways {
                assert!(reach(from, *to).0.contains(MARKER));
                assert_eq!(capture.shows(MARKER), shows, "from {} to {to}", from.ip);
            }
        };
        let traces = || {
            sh(
                &one,
                "ip rule; ip -4 route show table all; ip -4 -br address",
            )
        };
        let before = traces();
        all_show(true, &ways[..ways.len() - 1]);
        one.tend();
        let mut open = inside(&ways[0].0, || TcpStream::connect(ways[0].1).unwrap());
        open.set_read_timeout(Some(Duration::from_secs(30)))
            .unwrap();
        assert_ne!(open.read(&mut [0; 64]).unwrap(), 0);
        assert!(capture.shows(MARKER));
        let mut echoes = || {
            open.write_all(MARKER.as_bytes()).unwrap();
            open.read_exact(&mut [0; MARKER.len()]).unwrap();
        };
        encrypt(&[&one, &two], 0);
        echoes();
        all_show(false, &ways);
        assert_eq!(reach(&ways[1].0, ways[1].1).1, ways[1].0.ip);
        one.tend();
        assert_eq!(repaired(&one), [""; 0]);
        assert_eq!(one.on(|_, plane| plane.faults()), Some(Faults::default()));
        // New keys. The old ones serve until the cluster has these.
        let key = || two.on(|_, plane| plane.announcement().unwrap().key);
        let old = key();
        spread(&[&one, &two], KEY_LIFETIME_SECONDS);
        let new = key();
        assert_ne!(new, old);
        two.restart();
        echoes();
        spread(&[&one, &two], KEY_LIFETIME_SECONDS);
        echoes();
        assert_eq!(key(), new);
        all_show(false, &ways[..2]);
        for node in [&one, &two] {
            node.encrypt(None);
        }
        two.connect(&[1]);
        echoes();
        all_show(true, &ways[..2]);
        assert_eq!(traces(), before);
    });
}

#[test]
fn nothing_leaves_in_the_clear_when_a_part_is_removed_and_the_keeper_repairs_it() {
    isolated(test_name!(), |dir| async move {
        let [one, two] = two_nodes(&dir);
        let (a, b) = (one.pod("a"), two.pod("marker-b"));
        let targets = [serve_tcp(&b), serve_tcp(&host(&two, &b))];
        let firewall = "nft 'table inet firewall { chain in { type filter hook input priority 0; policy drop; }; }'";
        sh(&one, firewall);
        encrypt(&[&one, &two], 0);
        let (capture, link) = (Capture::on("port1"), one.way_to("10.244.2.9"));
        repaired(&one);
        let no_rules = "while ip rule del priority 112; do :; done";
        for change in [
            format!("ip link del {link}"),
            format!("ip link del {link}; nft flush ruleset"),
            format!("ip link set {link} down; {no_rules}; ip route flush proto 113"),
            "ip route replace 10.244.2.0/24 via 192.168.77.2".to_owned(),
        ] {
            sh(&one, &change);
            targets.iter().for_each(|to| shout(&a, *to));
            assert!(!repaired(&one).is_empty(), "{change}");
            for to in targets {
                reach(&a, to);
            }
            assert!(!capture.shows(MARKER), "{change}");
            assert_eq!(repaired(&one), [""; 0], "{change}");
        }
        // A network that drops large packets.
        sh(
            &two,
            "nft 'table ip cloud { chain in { type filter hook prerouting priority -500; iifname uplink ip length > 1300 drop; }; }'",
        );
        one.tend();
        let route = one.run("ip", "route show 10.244.2.0/24");
        let mtu: u32 = route
            .split_whitespace()
            .last()
            .unwrap()
            .parse()
            .expect(&route);
        assert!((1_224..=1_240).contains(&mtu), "{route}");
        assert_eq!(repaired(&one), [""; 0]);
        one.teardown();
        let left = sh(
            &one,
            "ip rule; ip -4 route show table all; ip link; nft list ruleset",
        );
        for trace in ["10.244.", "112:", "blackhole", &link, "pontoon"] {
            assert!(!left.contains(trace), "{left}");
        }
    });
}

#[test]
fn a_node_behind_nat_takes_part_also_with_a_new_key() {
    isolated(test_name!(), |dir| async move {
        let [one, _] = two_nodes(&dir);
        let three = Node::start_at(3, [172, 30, 0, 3].into(), &dir);
        ip("link set port3 nomaster");
        ip("address add 172.30.0.254/24 dev port3");
        three.run("ip", "route add default via 172.30.0.254");
        std::fs::write("/proc/sys/net/ipv4/ip_forward", "1").unwrap();
        let nat = "table ip nat {
            chain out { type nat hook postrouting priority 100; ip saddr 172.30.0.0/24 masquerade random; }
            chain in { type filter hook forward priority 0; oifname port3 ct state new drop; }
        }";
        output_of("nft", &[nat]);
        let (a, c) = (one.pod("a"), three.pod("marker-c"));
        let targets = [serve_tcp(&c), serve_tcp(&host(&three, &c))];
        let capture = Capture::on("port3");
        for now in [0, KEY_LIFETIME_SECONDS] {
            encrypt(&[&one, &three], now);
            for to in targets {
                assert_eq!(reach(&a, to), ("marker-c".to_owned(), a.ip));
            }
            assert_eq!(reach(&c, serve_tcp(&a)).1, c.ip);
            assert!(!capture.shows(MARKER));
        }
    });
}

#[test]
fn ipv6_nodes_encrypt_too() {
    isolated(test_name!(), |dir| async move {
        ip("link add switch up type bridge");
        let (one, two) = (Node::start_ipv6(1, &dir), Node::start_ipv6(2, &dir));
        let (a, b) = (one.pod("a"), two.pod("b"));
        encrypt(&[&one, &two], 0);
        assert_eq!(reach(&a, serve_tcp(&b)).1, a.ip);
        let link = one.run("ip", &format!("link show {}", one.way_to("10.244.2.9")));
        assert!(link.contains(": wg") && link.contains("mtu 1420"), "{link}");
    });
}
