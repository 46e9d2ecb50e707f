//! Clients from outside the cluster. The test's own namespace is the switch and the client.

use super::isolation::{
    at, attach, call, exposing, host_port, inside, isolated, output_of, serve_tcp, service, start,
    test_name, with_plane,
};
use super::nodes::{Node, ip};
use pontoon_fixtures::eventually;
use pontoon_network::dataplane::{Attached, Dataplane, InternalTraffic, Protocol};
use pontoon_network::exposure::{BoundPort, Exposure};
use pontoon_network::floating::Claims;
use pontoon_network::linux::LinuxDataplane;
use std::io::ErrorKind::{self, ConnectionRefused, TimedOut};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::time::Duration;

fn two_nodes(dir: &Path) -> [Node; 2] {
    ip("link set lo up");
    ip("link add switch address 02:00:00:00:00:01 type bridge");
    ip("address add 192.168.77.100/24 dev switch");
    ip("link set switch up");
    [1, 2].map(|number| Node::start(number, dir))
}

/// Starts a server in the pod, and leads a port of the node to it.
async fn bind(plane: &LinuxDataplane, pod: &Attached, address: Ipv4Addr, port: u16) {
    let port = host_port(Protocol::Tcp, port, serve_tcp(pod).port());
    let ports = [BoundPort { address, port }];
    plane.bind_ports(&pod.uid, &ports).await.unwrap();
}

fn failure(address: SocketAddr) -> Option<ErrorKind> {
    TcpStream::connect_timeout(&address, Duration::from_millis(300))
        .err()
        .map(|error| error.kind())
}

#[test]
fn traffic_policies_and_source_ranges_hold() {
    isolated(test_name!(), |dir| async move {
        let [one, two] = two_nodes(&dir);
        one.connect(&[2]);
        two.connect(&[1]);
        one.run("ip", "address add 192.168.77.200/32 dev uplink");
        let (a, b) = (one.pod("a"), two.pod("b"));
        let (near, far) = (serve_tcp(&a), serve_tcp(&b));
        let expose = |pods: &[SocketAddr], local: bool, ranges: Option<&[&str]>| {
            let mut rule = service("web", "10.96.0.20:80", Protocol::Tcp, pods);
            // It must mean nothing to clients from outside.
            rule.internal_traffic = InternalTraffic::Local;
            let port = &mut rule.ports[0];
            port.node_port = Some(30_080);
            port.endpoints
                .iter_mut()
                .for_each(|pod| pod.local = pod.address == near);
            let exposure = Exposure {
                addresses: vec![[192, 168, 77, 200].into()],
                exclusive: vec![[192, 168, 77, 200].into()],
                source_ranges: ranges
                    .map(|all| all.iter().map(|range| range.parse().unwrap()).collect()),
                local: local.then(|| [((Protocol::Tcp, 80), port.endpoints.clone())].into()),
            };
            let change = exposing(rule, exposure);
            one.on(|runtime, plane| runtime.block_on(plane.change_services(change)))
                .unwrap();
        };
        let (balancer, node_port) = (at("192.168.77.200:80"), at("192.168.77.1:30080"));
        let client = IpAddr::from([192, 168, 77, 100]);
        for front in [balancer, node_port] {
            expose(&[far], false, None);
            assert_ne!(call(front).unwrap().1, client);
            expose(&[near, far], true, None);
            for _ in 0..20 {
                assert_eq!(call(front).unwrap(), ("a".to_owned(), client));
            }
            expose(&[far], true, None);
            assert_eq!(failure(front), Some(TimedOut));
            assert_eq!(inside(&a, || call(front)).unwrap(), ("b".to_owned(), a.ip));
            assert_eq!(one.on(move |_, _| call(front)).unwrap().0, "b");
        }
        expose(
            &[near],
            false,
            Some(&["192.168.77.96/28", "192.168.77.100/32"]),
        );
        assert_eq!(call(balancer).unwrap().0, "a");
        assert_eq!(two.on(move |_, _| failure(balancer)), Some(TimedOut));
        expose(&[near], false, Some(&[]));
        assert_eq!(failure(balancer), Some(TimedOut));
        // An address of a pool leads to nothing else of the node.
        let _ssh = one.on(|_, _| TcpListener::bind("0.0.0.0:22").unwrap());
        for other in ["192.168.77.200:22", "192.168.77.200:30080"] {
            assert_eq!(call(at(other)).unwrap_err().kind(), ConnectionRefused);
        }
    });
}

#[test]
fn one_node_has_an_address_of_either_family_and_none_takes_that_of_a_stranger() {
    isolated(test_name!(), |dir| async move {
        let nodes = two_nodes(&dir);
        ip("address add fd77::100/64 dev switch nodad");
        nodes[0].run("ip", "address add fd77::1/64 dev uplink nodad");
        nodes[1].run("ip", "address add fd77::2/64 dev uplink nodad");
        let reaches = |address: &str| {
            eventually(address, || {
                failure((address.parse::<IpAddr>().unwrap(), 9).into()) == Some(ConnectionRefused)
            })
        };
        ["fd77::1", "fd77::2"].into_iter().for_each(reaches);
        let (free, taken) = (
            ["192.168.77.200", "fd77::200"],
            ["192.168.77.100", "fd77::100"],
        );
        let claim = |node: usize, addresses: &[&str]| {
            let claims: Claims = addresses
                .iter()
                .map(|address| (address.parse().unwrap(), Some(0)))
                .collect();
            nodes[node].on(|_, plane| plane.announce(claims)).unwrap();
        };
        let holders = |address: &str| {
            [0, 1].map(|node| {
                nodes[node]
                    .run("ip", "-o address")
                    .contains(&format!(" {address}/"))
            })
        };
        let settles_at = |wanted: [bool; 2]| {
            eventually("the holders settle", || free.map(holders) == [wanted; 2]);
            free.into_iter().for_each(reaches);
        };
        claim(0, &[free, taken].concat());
        settles_at([true, false]);
        assert_eq!(taken.map(holders), [[false; 2]; 2]);
        claim(0, &free);
        claim(1, &free);
        // Cut off with a carrier: the first node cannot know.
        ip("link set port1 nomaster");
        ip("link set port1 arp off");
        settles_at([true, true]);
        ip("link set port1 master switch");
        let has_one_holder = |address| matches!(holders(address), [one, two] if one != two);
        eventually("one holder", || free.into_iter().all(has_one_holder));
        free.into_iter().for_each(reaches);
        claim(1, &[]);
        settles_at([true, false]);
        ip("link set port1 down");
        eventually("no holder", || free.map(holders) == [[false; 2]; 2]);
    });
}

#[test]
fn a_host_port_with_an_address_answers_only_there() {
    isolated(test_name!(), |dir| async move {
        let plane = start(&dir).await;
        let mut pods = Vec::new();
        for (name, address) in [("a", "127.0.0.1"), ("b", "10.244.0.1"), ("c", "10.96.0.1")] {
            let pod = attach(&plane, name).await;
            bind(&plane, &pod, address.parse().unwrap(), 8_080).await;
            pods.push(pod);
        }
        drop(plane);
        let plane = start(&dir).await;
        plane.replace_services(Vec::new()).await.unwrap();
        assert_eq!(call(at("127.0.0.1:8080")).unwrap().0, "a");
        assert_eq!(call(at("10.244.0.1:8080")).unwrap().0, "b");
        for other in ["127.0.0.2:8080", "10.96.0.1:8080"] {
            assert_eq!(call(at(other)).unwrap_err().kind(), ConnectionRefused);
        }
        // The pod does not reach the node's loopback addresses in turn.
        let private = UdpSocket::bind("127.0.0.1:9000").unwrap();
        inside(&pods[0], || {
            std::fs::write("/proc/sys/net/ipv4/conf/eth0/route_localnet", "1").unwrap();
            ip("address flush dev lo");
            UdpSocket::bind("0.0.0.0:0")
                .unwrap()
                .send_to(b"x", "127.0.0.1:9000")
                .unwrap();
        });
        private
            .set_read_timeout(Some(Duration::from_millis(300)))
            .unwrap();
        assert!(private.recv(&mut [0]).is_err());
        plane.detach(&pods[0].uid).await.unwrap();
        assert!(!output_of("nft", &["list", "ruleset"]).contains("127.0.0.1 ."));
    });
}

#[test]
fn a_host_port_gets_nothing_at_an_address_of_the_gateway() {
    with_plane(test_name!(), async |plane| {
        ip("address add 192.168.77.200/32 dev lo");
        let (address, front) = ([192, 168, 77, 200].into(), at("192.168.77.200:6380"));
        let pod = attach(&plane, "other").await;
        bind(&plane, &pod, address, front.port()).await;
        assert_eq!(call(front).unwrap().0, "other");
        let rule = service("own", "10.96.0.20:80", Protocol::Tcp, &[]);
        let exposure = Exposure {
            exclusive: vec![address],
            ..Exposure::default()
        };
        let change = exposing(rule, exposure);
        plane.change_services(change).await.unwrap();
        assert_eq!(call(front).unwrap_err().kind(), ConnectionRefused);
        let _gateway = TcpListener::bind(front).unwrap();
        TcpStream::connect(front).unwrap();
    });
}
