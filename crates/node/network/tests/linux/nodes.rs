//! Pods of several nodes that share a link. Each node is a thread in a network namespace of its
//! own.

use super::isolation::{
    call, connect, greeting, inside, isolated, serve_tcp, serve_udp, test_name, udp_to,
};
pub use super::machine::{Node, ip};
use pontoon_network::dataplane::{Attached, Dataplane};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

const DROP_PODS: &str = "add rule ip cloud in iifname uplink ip saddr 10.244.0.0/16 drop";

fn is_open(stream: &mut TcpStream) -> bool {
    let mut echo = [0; 1];
    stream.write_all(b"x").is_ok() && stream.read_exact(&mut echo).is_ok()
}

fn connected(from: &Attached, to: SocketAddr) -> TcpStream {
    let mut stream = inside(from, || connect(to));
    assert_eq!(greeting(&mut stream).unwrap().1, from.ip);
    stream
}

#[test]
fn pods_of_different_nodes_reach_each_other_whichever_way_is_open() {
    isolated(test_name!(), |dir| async move {
        ip("link set lo up");
        ip("link add switch up type bridge");
        let [one, two] = Node::start_pair(&dir);
        let (a, b) = (one.pod("a"), two.pod("b"));
        let (at_a, at_b) = (serve_tcp(&a), serve_tcp(&b));
        // Through the tunnel, at once, and nobody's address is translated.
        assert!(one.way_to("10.244.2.9").starts_with("vx"));
        assert_eq!(inside(&a, || call(at_b)).unwrap(), ("b".to_owned(), a.ip));
        assert_eq!(inside(&b, || call(at_a)).unwrap(), ("a".to_owned(), b.ip));
        let mut open = connected(&a, at_b);
        // The plain way works too: it is used, and nothing breaks.
        one.tend();
        two.tend();
        assert_eq!(one.way_to("10.244.2.9"), "uplink");
        assert_eq!(two.way_to("10.244.1.9"), "uplink");
        assert!(is_open(&mut open));
        let node = one.on(|_, plane| plane.node_address());
        let listener = one.on(move |_, _| TcpListener::bind((node, 0)).unwrap());
        let at_node = listener.local_addr().unwrap();
        drop(inside(&b, || connect(at_node)));
        assert_eq!(listener.accept().unwrap().1.ip(), b.ip);
        // A cloud that drops addresses which it did not give out.
        for words in [
            "add table ip cloud",
            "add chain ip cloud in { type filter hook prerouting priority -300 ; }",
            DROP_PODS,
        ] {
            two.run("nft", words);
        }
        one.tend();
        two.tend();
        assert!(one.way_to("10.244.2.9").starts_with("vx"));
        assert!(is_open(&mut open));
        assert_eq!(inside(&b, || call(at_a)).unwrap(), ("a".to_owned(), b.ip));
        // A third node comes; the others' connections stay. Then it goes.
        let three = Node::start(3, &dir);
        three.connect(&[1, 2]);
        one.connect(&[2, 3]);
        let c = three.pod("c");
        let at_c = serve_tcp(&c);
        assert_eq!(inside(&a, || call(at_c)).unwrap(), ("c".to_owned(), a.ip));
        one.connect(&[2]);
        assert!(is_open(&mut open));
        let routes = one.run("ip", "route");
        assert!(!routes.contains("10.244.3."), "{routes}");
        assert!(routes.contains("10.244.2.0/24"), "{routes}");
        assert_eq!([one.number, two.number, three.number], [1, 2, 3]);
    });
}

#[test]
fn nothing_of_the_way_to_other_nodes_is_left_at_the_end() {
    isolated(test_name!(), |dir| async move {
        ip("link add switch type bridge");
        let one = Node::start(1, &dir);
        let traces = |node: &Node| {
            ["-o link", "-4 -o address", "-4 route show table all"]
                .map(|words| node.run("ip", words))
        };
        let before = traces(&one);
        one.connect(&[2, 3]);
        assert_ne!(traces(&one), before);
        one.connect(&[]);
        one.teardown();
        let after = traces(&one).concat();
        for trace in ["vx", "10.244."] {
            assert!(!after.contains(trace), "{after}");
        }
    });
}

#[test]
fn large_packets_pass_a_network_that_drops_them_silently() {
    isolated(test_name!(), |dir| async move {
        ip("link add switch up type bridge");
        let [one, two] = Node::start_pair(&dir);
        let (a, b) = (one.pod("a"), two.pod("b"));
        let (at_b, tcp) = (serve_udp(&b), serve_tcp(&b));
        inside(&a, || call(tcp)).unwrap();
        let socket = inside(&a, || udp_to(at_b));
        socket
            .set_read_timeout(Some(Duration::from_secs(1)))
            .unwrap();
        let passes = || socket.send(&[0; 1_400]).is_ok() && socket.recv(&mut [0; 8]).is_ok();
        let route = || {
            one.tend();
            one.run("ip", "route show 10.244.2.0/24")
        };
        for words in [
            "add table ip cloud",
            "add chain ip cloud in { type filter hook prerouting priority -500 ; }",
            DROP_PODS,
            "add rule ip cloud in iifname uplink ip length > 1300 drop",
        ] {
            two.run("nft", words);
        }
        assert!(!passes());
        let narrow = route();
        assert!(narrow.contains("mtu 1250"), "{narrow}");
        // The node refuses the first packet and tells the pod why.
        assert!((0..10).any(|_| passes()));
        two.run("nft", "flush chain ip cloud in");
        two.run("nft", DROP_PODS);
        let wide = route();
        assert!(wide.contains("dev vx") && !wide.contains("mtu"), "{wide}");
    });
}

#[test]
fn ipv6_nodes_carry_the_traffic_of_pods_and_keep_their_tunnel() {
    isolated(test_name!(), |dir| async move {
        ip("link add switch up type bridge");
        let (one, two) = (Node::start_ipv6(1, &dir), Node::start_ipv6(2, &dir));
        one.connect_ipv6(&[2]);
        two.connect_ipv6(&[1]);
        let (a, b) = (one.pod("a"), two.pod("b"));
        let mut open = connected(&a, serve_tcp(&b));
        let tunnel = one.way_to("10.244.2.9");
        let link = one.run("ip", &format!("link show {tunnel}"));
        assert!(link.contains("mtu 1430"), "{link}");
        one.restart();
        assert!(is_open(&mut open));
        one.connect_ipv6(&[2]);
        let repairs_tunnel = || {
            one.tend();
            let upkeep = one.on(|runtime, plane| runtime.block_on(plane.keep()).unwrap());
            upkeep.repaired.iter().any(|it| it.contains("VXLAN"))
        };
        assert!(!repairs_tunnel());
        one.run("ip", &format!("link delete {tunnel}"));
        assert!(repairs_tunnel());
        assert!(is_open(&mut open));
    });
}
