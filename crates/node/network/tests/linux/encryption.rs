//! What holds of encryption on any kernel, with or without WireGuard. `wireguard.rs` has the rest.

use super::isolation::{attachment, call, inside, isolated, serve_tcp, test_name};
use super::nodes::{Node, ip};
use pontoon_network::dataplane::Dataplane;
use pontoon_network::encryption::Mesh;
use pontoon_policy::encryption::Member;
use pontoon_test_guest::Capture;
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

#[test]
fn a_node_without_a_peer_s_key_sends_and_takes_nothing_in_the_clear() {
    isolated(test_name!(), |dir| async move {
        ip("link add switch up type bridge");
        ip("address add 192.168.77.254/24 dev switch");
        let mut probe = Command::new("ip");
        let probe = probe.args(["link", "add", "probe", "type", "wireguard"]);
        let has_wireguard = probe.output().unwrap().status.success();
        let (one, two) = (Node::start(1, &dir), Node::start(2, &dir));
        one.run("ip", "route add default via 192.168.77.254");
        one.connect(&[2]);
        two.connect(&[1]);
        let (a, b, near) = (one.pod("a"), two.pod("b"), one.pod("near"));
        one.tend();
        two.tend();
        let [at_a, at_b, at_near] =
            [&a, &b, &near].map(|it| inside(it, || UdpSocket::bind((it.ip, 9)).unwrap()));
        let capture = Capture::on("port1");
        let leaks = || {
            for to in [b.ip, [192, 168, 77, 2].into()] {
                at_a.send_to(b"marker", (to, 9)).unwrap();
            }
            // What is for the world outside still leaves.
            at_a.send_to(b"!", "192.168.77.254:9").unwrap();
            capture.shows("marker")
        };
        assert!(leaks());
        let other = Member::new([192, 168, 77, 2].into(), "10.244.2.0/24".parse().unwrap());
        let mesh = Mesh::new(None, [("two".to_owned(), other)].into(), 0);
        one.encrypt(Some(mesh));
        let file = dir.join("1/wireguard.json");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        // The queues of ARP may hold markers of before.
        leaks();
        assert!(!leaks());
        one.run("nft", "flush ruleset");
        assert!(!leaks());
        one.restart();
        one.run("ip", "route flush proto 113 table all");
        assert!(!leaks());
        at_b.send_to(b"far", (a.ip, 9)).unwrap();
        at_near.send_to(b"near", (a.ip, 9)).unwrap();
        assert_eq!(at_a.recv_from(&mut [0; 8]).unwrap().1.ip(), near.ip);
        std::fs::write(&file, "damaged").unwrap();
        one.restart();
        one.connect(&[2]);
        let (attached, faults, announced) = one.on(|runtime, plane| {
            let attached = runtime.block_on(plane.attach(&attachment("new")));
            (attached, plane.faults(), plane.announcement())
        });
        let fault = faults.and_then(|it| it.unavailable).unwrap_or_default();
        assert_eq!(fault.contains("has no WireGuard"), !has_wireguard);
        assert_eq!([attached.is_ok(), announced.is_some()], [has_wireguard; 2]);
        one.encrypt(None);
        one.pod("new");
        let served = serve_tcp(&b);
        assert_eq!(inside(&a, || call(served)).unwrap().1, a.ip);
        let left = one.run("ip", "rule") + &one.run("ip", "route show table all");
        assert!(
            !left.contains("112:") && !left.contains("blackhole") && !file.exists(),
            "{left}"
        );
    });
}
