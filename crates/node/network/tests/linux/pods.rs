//! Addresses, restarts, and what is left at the end.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use pontoon_network::conformance::{Addresses, conforms};
use pontoon_network::dataplane::{Dataplane, DataplaneError, Protocol};
use pontoon_network::linux::{Config, LinuxDataplane};

use super::isolation::{
    attach, attachment, call, config, connect, greeting, host_port, inside, isolated, output_of,
    put_tcp, serve_tcp, service, start, test_name, upsert, with_plane,
};

/// Everything of the kernel's that a data plane could leave behind.
fn traces(state_dir: &Path) -> Vec<String> {
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
    let state_dir = state_dir.to_str().unwrap();
    // A table that was replaced is listed last.
    let rules = output_of("nft", &["list", "ruleset"]);
    let mut tables: Vec<&str> = rules.split_inclusive("\n}\n").collect();
    tables.sort_unstable();
    vec![
        output_of("ip", &["-o", "link"]),
        output_of("ip", &["-4", "-o", "address"]),
        output_of("ip", &["-4", "route", "show", "table", "all"]),
        output_of("ip", &["-4", "neighbour"]),
        tables.concat(),
        mounts
            .lines()
            .filter(|line| line.contains(state_dir))
            .collect(),
        std::fs::read_to_string("/proc/sys/net/ipv4/ip_forward").unwrap(),
    ]
}

#[test]
fn it_conforms() {
    isolated(test_name!(), |dir| async move {
        conforms(&start(&dir).await, Addresses::Own).await;
    });
}

#[test]
fn pods_reach_each_other_and_the_node_and_keep_their_addresses() {
    with_plane(test_name!(), async |plane| {
        let (a, b) = (attach(&plane, "a").await, attach(&plane, "b").await);
        assert_ne!(a.ip, b.ip);
        assert_eq!(attach(&plane, "a").await, a);
        let (at_a, at_b) = (serve_tcp(&a), serve_tcp(&b));
        assert_eq!(inside(&a, || call(at_b)).unwrap(), ("b".to_owned(), a.ip));
        assert_eq!(inside(&b, || call(at_a)).unwrap(), ("a".to_owned(), b.ip));
        assert_eq!(call(at_a).unwrap(), ("a".to_owned(), plane.node_address()));
        let on_node = std::net::TcpListener::bind((plane.node_address(), 0)).unwrap();
        let address = on_node.local_addr().unwrap();
        inside(&a, || connect(address));
        assert_eq!(on_node.accept().unwrap().1.ip(), a.ip);
    });
}

#[test]
fn a_pod_may_listen_on_port_80_and_its_loopback_is_its_own() {
    with_plane(test_name!(), async |plane| {
        let (a, b) = (attach(&plane, "a").await, attach(&plane, "b").await);
        let _a = inside(&a, || std::net::TcpListener::bind("127.0.0.1:80")).unwrap();
        let _b = inside(&b, || std::net::TcpListener::bind("127.0.0.1:80")).unwrap();
    });
}

#[test]
fn a_pod_may_open_a_ping_socket() {
    use socket2::{Domain, Protocol, Socket, Type};
    with_plane(test_name!(), async |plane| {
        // No capability opens such a socket: only the group counts.
        let open = || Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::ICMPV4));
        inside(&attach(&plane, "a").await, open).unwrap();
    });
}

#[test]
fn a_new_start_finds_pods_and_their_connections_and_rules_as_they_were() {
    isolated(test_name!(), |dir| async move {
        let plane = start(&dir).await;
        let pod = attach(&plane, "a").await;
        let at_pod = serve_tcp(&pod);
        put_tcp(&plane, "web", "10.96.0.20:80", &[at_pod]).await;
        put_tcp(&plane, "old", "10.96.0.21:80", &[at_pod]).await;
        let mut open = TcpStream::connect("10.96.0.20:80").unwrap();
        greeting(&mut open).unwrap();
        let inode = || pod.netns_path.as_ref().unwrap().metadata().unwrap().ino();
        let before = inode();
        drop(plane);

        let plane = start(&dir).await;
        assert_eq!(plane.attached(), vec![pod.clone()]);
        assert_eq!(attach(&plane, "a").await, pod);
        assert_eq!(inode(), before);
        // The rules of the earlier process serve until the first full set is known.
        call("10.96.0.21:80".parse().unwrap()).unwrap();
        let wanted = vec![service("web", "10.96.0.20:80", Protocol::Tcp, &[at_pod])];
        plane.replace_services(wanted).await.unwrap();
        call("10.96.0.20:80".parse().unwrap()).unwrap();
        assert!(call("10.96.0.21:80".parse().unwrap()).is_err());
        assert!(!output_of("nft", &["list", "ruleset"]).contains("default/old"));
        open.write_all(b"alive").unwrap();
        let mut bytes = [0; 5];
        open.read_exact(&mut bytes).unwrap();
        assert_eq!(&bytes, b"alive");
    });
}

#[test]
fn what_no_lease_explains_is_swept_at_the_start() {
    isolated(test_name!(), |dir| async move {
        let plane = start(&dir).await;
        let before = traces(&dir);
        let lost = attach(&plane, "lost").await;
        drop(plane);
        std::fs::remove_file(dir.join("addresses.json")).unwrap();
        let plane = start(&dir).await;
        assert_eq!(traces(&dir), before);
        assert!(!lost.netns_path.unwrap().exists());
        assert!(plane.attached().is_empty());
    });
}

#[test]
fn after_teardown_nothing_is_left() {
    isolated(test_name!(), |dir| async move {
        output_of("ip", &["link", "set", "lo", "up"]);
        let before = traces(&dir);
        let plane = start(&dir).await;
        let pod = attach(&plane, "a").await;
        let mut hosted = attachment("hosted");
        hosted.host_ports = vec![host_port(Protocol::Tcp, 8_080, 80)];
        plane.attach(&hosted).await.unwrap();
        let mut web = service("web", "10.96.0.20:80", Protocol::Tcp, &[serve_tcp(&pod)]);
        web.affinity = Some(Duration::from_secs(60));
        upsert(&plane, web).await;
        assert_ne!(traces(&dir), before);
        plane.teardown().await.unwrap();
        assert_eq!(traces(&dir), before);
        assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0);
        plane.teardown().await.unwrap();
    });
}

#[test]
fn forwarding_that_somebody_turned_on_since_a_restart_of_the_machine_stays_on() {
    isolated(test_name!(), |dir| async move {
        let forwarding = "/proc/sys/net/ipv4/ip_forward";
        let forwards = || std::fs::read_to_string(forwarding).unwrap().trim() == "1";
        std::fs::write(forwarding, "0").unwrap();
        drop(start(&dir).await);
        start(&dir).await.teardown().await.unwrap();
        assert!(!forwards(), "it was off before, whoever was killed since");
        drop(start(&dir).await);
        // What a restart leaves: the file, of another kernel instance, and what the machine's owner wants.
        std::fs::write(dir.join("forwarding-was-off"), "another\n").unwrap();
        start(&dir).await.teardown().await.unwrap();
        assert!(forwards(), "it was on when this instance came");
    });
}

#[test]
fn a_detached_pod_leaves_no_trace_and_its_address_is_given_to_another_at_once() {
    isolated(test_name!(), |dir| async move {
        let mut small = config(&dir);
        small.pods = "10.244.0.0/30".parse().unwrap();
        let plane = LinuxDataplane::start(small).await.unwrap();
        let before = traces(&dir);
        let a = attach(&plane, "a").await;
        let full = plane.attach(&attachment("b")).await;
        assert!(
            matches!(
                full,
                Err(DataplaneError::AddressesExhausted { capacity: 1, .. })
            ),
            "{full:?}"
        );
        call(serve_tcp(&a)).unwrap();
        let mac = || {
            let link = output_of("ip", &["link", "show", "eth0"]);
            let (_, rest) = link.split_once("link/ether ").unwrap();
            rest.split(' ').next().unwrap().to_owned()
        };
        let first_mac = inside(&a, mac);
        plane.detach(&a.uid).await.unwrap();
        assert_eq!(traces(&dir), before);
        let b = attach(&plane, "b").await;
        assert_eq!(b.ip, a.ip);
        // No neighbour has to wait until its ARP entry expires.
        assert_eq!(inside(&b, mac), first_mac);
        assert_eq!(call(serve_tcp(&b)).unwrap().0, "b");
    });
}

#[test]
fn a_port_of_the_node_leads_to_the_pod_that_asked_for_it() {
    with_plane(test_name!(), async |plane| {
        let other = attach(&plane, "other").await;
        let pod = attach(&plane, "pod").await;
        let port = serve_tcp(&pod).port();
        plane.detach(&pod.uid).await.unwrap();
        let mut wish = attachment("pod");
        wish.host_ports = vec![host_port(Protocol::Tcp, 9_090, port)];
        let pod = plane.attach(&wish).await.unwrap();
        let server = inside(&pod, || {
            std::net::TcpListener::bind(("0.0.0.0", port)).unwrap()
        });
        let front = (plane.node_address(), 9_090).into();
        inside(&other, || connect(front));
        assert_eq!(server.accept().unwrap().1.ip(), other.ip);
        connect(front);
    });
}

#[test]
fn two_instances_in_one_network_do_not_meet() {
    isolated(test_name!(), |dir| async move {
        output_of("ip", &["link", "set", "lo", "up"]);
        let before = traces(&dir);
        let other_dir = dir.join("other");
        std::fs::create_dir(&other_dir).unwrap();
        let mut second = config(&other_dir);
        second.instance = "second".to_owned();
        second.pods = "10.245.0.0/24".parse().unwrap();
        second.cluster = "10.245.0.0/16".parse().unwrap();
        second.services = "10.97.0.0/16".parse().unwrap();
        second.dns_address = "10.97.0.10".parse().unwrap();
        let first = start(&dir.join("first")).await;
        let second = LinuxDataplane::start(second).await.unwrap();
        let (a, b) = (attach(&first, "pod").await, attach(&second, "pod").await);
        put_tcp(&first, "web", "10.96.0.20:80", &[serve_tcp(&a)]).await;
        put_tcp(&second, "web", "10.97.0.20:80", &[serve_tcp(&b)]).await;
        first.teardown().await.unwrap();
        // The second instance relies on forwarding, which the first had turned on.
        let address = "10.97.0.20:80".parse().unwrap();
        assert_eq!(
            inside(&b, || call(address)).unwrap().1,
            second.node_address()
        );
        assert_eq!(call(address).unwrap().0, "pod");
        let forwards = std::fs::read_to_string("/proc/sys/net/ipv4/ip_forward").unwrap();
        assert_eq!(forwards.trim(), "1");
        second.teardown().await.unwrap();
        let after = traces(&dir);
        assert_eq!(after[1..6], before[1..6]);
    });
}

#[test]
fn many_pods_are_attached_and_detached_side_by_side() {
    with_plane(test_name!(), async |plane| {
        let many: Vec<_> = (0..30)
            .map(|index| attachment(&format!("many-{index}")))
            .collect();
        let results = futures::future::join_all(many.iter().map(|pod| plane.attach(pod))).await;
        let addresses: BTreeSet<_> = results.into_iter().map(|pod| pod.unwrap().ip).collect();
        assert_eq!(addresses.len(), 30);
        let results =
            futures::future::join_all(many[15..].iter().map(|pod| plane.detach(&pod.uid))).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        assert_eq!(plane.attached().len(), 15);
        plane.teardown().await.unwrap();
    });
}

#[test]
fn two_data_planes_on_one_machine_serve_no_address_both() {
    isolated(test_name!(), |dir| async move {
        let first = start(&dir.join("first")).await;
        let another = |pods: &str, services: &str, dns: &str| Config {
            instance: "another".to_owned(),
            pods: format!("{pods}/24").parse().unwrap(),
            cluster: format!("{pods}/16").parse().unwrap(),
            services: format!("{services}/16").parse().unwrap(),
            dns_address: dns.parse().unwrap(),
            ..config(&dir.join("another"))
        };
        for (pods, services, dns, taken) in [
            ("10.244.0.0", "10.97.0.0", "10.97.0.10", "10.244.0.0/24"),
            ("10.245.0.0", "10.96.0.0", "10.96.0.10", "10.96.0.0/16"),
        ] {
            let refused = LinuxDataplane::start(another(pods, services, dns)).await;
            let error = refused.unwrap_err();
            assert!(
                matches!(&error, DataplaneError::RangeTaken { range, table } if range == taken && table == "pontoon_test"),
                "{error}"
            );
        }
        let second = another("10.245.0.0", "10.97.0.0", "10.97.0.10");
        let second = LinuxDataplane::start(second).await.unwrap();
        second.teardown().await.unwrap();
        // Who ends takes nothing from the other.
        let (a, b) = (attach(&first, "a").await, attach(&first, "b").await);
        let address = serve_tcp(&b);
        assert_eq!(inside(&a, || call(address)).unwrap().0, "b");
        first.teardown().await.unwrap();
        let third = another("10.244.0.0", "10.96.0.0", "10.96.0.10");
        let third = LinuxDataplane::start(third).await.unwrap();
        third.teardown().await.unwrap();
    });
}

#[test]
fn a_node_does_not_start_beside_the_pods_of_another_directory_whose_rules_are_gone() {
    isolated(test_name!(), |dir| async move {
        let next = || Config {
            instance: "next".to_owned(),
            ..config(&dir.join("next"))
        };
        let refusal = async || {
            output_of("nft", &["flush", "ruleset"]);
            LinuxDataplane::start(next()).await.unwrap_err().to_string()
        };
        let first = start(&dir.join("first")).await;
        for _ in 0..2 {
            assert!(refusal().await.contains("its route of 10.96.0.0/16"));
        }
        attach(&first, "a").await;
        std::fs::create_dir_all(dir.join("next/netns")).unwrap();
        assert!(refusal().await.contains("of a pod in 10.244.0.0/24"));
        drop(first);
        // An emptied directory keeps its instance, and that removes its own pods.
        let emptied = start(&dir.join("emptied")).await;
        emptied.teardown().await.unwrap();
        LinuxDataplane::start(next()).await.unwrap();
    });
}
