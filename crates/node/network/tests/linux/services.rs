//! Service addresses: spread, refusal, affinity, hairpin, UDP, node ports, DNS.

use pontoon_fixtures::eventually_within;
use std::collections::BTreeSet;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use pontoon_network::dataplane::{Dataplane, Protocol, ServiceDelta};
use pontoon_network::exposure::Exposure;

use super::isolation::{
    answer_udp, ask, at, attach, attach_all, call, connect, exposing, greeting, inside, key,
    output_of, put_tcp, serve_tcp, serve_udp, service, test_name, thousand_services, udp_to,
    upsert, with_plane,
};

const WEB: &str = "10.96.0.20:80";

/// How many SYNs were sent again in this thread's network namespace.
fn repeated_syns() -> u64 {
    let text = std::fs::read_to_string("/proc/thread-self/net/netstat").unwrap();
    let mut lines = text.lines().map(str::split_whitespace);
    let mut counters = lines.next().unwrap().zip(lines.next().unwrap());
    let (_, count) = counters.find(|it| it.0 == "TCPSynRetrans").unwrap();
    count.parse().unwrap()
}

/// The handles of all that nftables holds, each with its table's. What is written again gets another.
fn handles() -> BTreeSet<(u64, u64)> {
    let (mut all, mut table) = (BTreeSet::new(), 0);
    for line in output_of("nft", &["--handle", "list", "ruleset"]).lines() {
        let Some((_, rest)) = line.split_once("# handle ") else {
            continue;
        };
        let handle: u64 = rest.split(' ').next().unwrap().parse().unwrap();
        if line.starts_with("table ") {
            table = handle;
        } else {
            all.insert((table, handle));
        }
    }
    all
}

#[test]
fn a_service_spreads_over_its_endpoints_from_pods_and_from_the_node() {
    with_plane(test_name!(), async |plane| {
        let [a, b, c] = attach_all(&plane, ["a", "b", "c"]).await;
        let endpoints = [serve_tcp(&a), serve_tcp(&b), serve_tcp(&c)];
        put_tcp(&plane, "web", WEB, &endpoints).await;
        let all = BTreeSet::from(["a", "b", "c"].map(str::to_owned));
        // Three endpoints, each as likely: that one is missed by 60 calls has a chance under 10^-10.
        let answerers = || BTreeSet::from_iter((0..60).map(|_| call(at(WEB)).unwrap().0));
        assert_eq!(answerers(), all);
        assert_eq!(inside(&a, answerers), all);
    });
}

#[test]
fn a_pod_reaches_itself_through_its_service_and_others_see_its_own_address() {
    with_plane(test_name!(), async |plane| {
        let (a, b) = (attach(&plane, "a").await, attach(&plane, "b").await);
        put_tcp(&plane, "web", WEB, &[serve_tcp(&a)]).await;
        let (name, seen) = inside(&a, || call(at(WEB))).unwrap();
        assert_eq!((name.as_str(), seen), ("a", plane.node_address()));
        assert_eq!(
            inside(&b, || call(at(WEB))).unwrap(),
            ("a".to_owned(), b.ip)
        );
    });
}

#[test]
fn a_service_may_stand_for_something_on_the_node_itself() {
    with_plane(test_name!(), async |plane| {
        let pod = attach(&plane, "a").await;
        let listener = std::net::TcpListener::bind((plane.node_address(), 0)).unwrap();
        let server = listener.local_addr().unwrap();
        put_tcp(&plane, "kubernetes", "10.96.0.1:443", &[server]).await;
        let open = || connect(at("10.96.0.1:443"));
        let _held = inside(&pod, open);
        assert_eq!(listener.accept().unwrap().1.ip(), pod.ip);
        let _held = open();
        assert_eq!(listener.accept().unwrap().1.ip(), plane.node_address());
    });
}

#[test]
fn a_service_without_endpoints_refuses_at_once_on_tcp_and_udp() {
    with_plane(test_name!(), async |plane| {
        let pod = attach(&plane, "a").await;
        let web = at(WEB);
        put_tcp(&plane, "web", WEB, &[serve_tcp(&pod)]).await;
        // A hairpin first: an ICMP redirect would use up the budget of refusals.
        inside(&pod, || call(web)).unwrap();
        put_tcp(&plane, "web", WEB, &[]).await;
        // A listener on all of the node's addresses must not be taken for the service.
        let _bystander = std::net::TcpListener::bind("0.0.0.0:80");
        let refused = || {
            let before = repeated_syns();
            let tcp = call(web).map_err(|error| error.kind());
            let udp = ask(&udp_to(at("10.96.0.30:99"))).map_err(|error| error.kind());
            (tcp, udp, repeated_syns() - before)
        };
        let expected = (
            Err(ErrorKind::ConnectionRefused),
            Err(ErrorKind::ConnectionRefused),
            0,
        );
        assert_eq!(inside(&pod, refused), expected);
        assert_eq!(refused(), expected);
    });
}

#[test]
fn a_client_with_affinity_stays_with_its_endpoint_while_others_come_and_go() {
    with_plane(test_name!(), async |plane| {
        let pods = attach_all(&plane, ["a", "b", "c"]).await;
        let endpoints = pods.each_ref().map(serve_tcp);
        let mut web = service("web", WEB, Protocol::Tcp, &endpoints);
        web.affinity = Some(Duration::from_secs(10_800));
        upsert(&plane, web.clone()).await;
        let address = at(WEB);
        let (mine, _) = call(address).unwrap();
        for _ in 0..20 {
            assert_eq!(call(address).unwrap().0, mine);
        }
        let other = pods.iter().position(|pod| pod.name != mine).unwrap();
        web.ports[0].endpoints.remove(other);
        upsert(&plane, web.clone()).await;
        for _ in 0..20 {
            assert_eq!(call(address).unwrap().0, mine);
        }
        let place = endpoints[pods.iter().position(|pod| pod.name == mine).unwrap()];
        web.ports[0]
            .endpoints
            .retain(|endpoint| endpoint.address != place);
        upsert(&plane, web).await;
        assert_ne!(call(address).unwrap().0, mine);
    });
}

#[test]
fn affinity_ends_after_its_timeout() {
    with_plane(test_name!(), async |plane| {
        let pods = [attach(&plane, "a").await, attach(&plane, "b").await];
        let mut web = service("web", WEB, Protocol::Tcp, &pods.each_ref().map(serve_tcp));
        web.affinity = Some(Duration::from_secs(1));
        upsert(&plane, web).await;
        let (first, _) = call(at(WEB)).unwrap();
        // Each call waits until the kernel has forgotten the client; with two endpoints, 20 in a row are the same once in 10^6.
        let forgotten = || !output_of("nft", &["list", "ruleset"]).contains("expires");
        let moved = (0..20).any(|_| {
            eventually_within(Duration::from_secs(20), "the kernel forgets", forgotten);
            call(at(WEB)).unwrap().0 != first
        });
        assert!(moved);
    });
}

#[test]
fn only_an_unanswered_tcp_connection_moves_on_when_its_endpoint_goes() {
    with_plane(test_name!(), async |plane| {
        let (a, b) = (attach(&plane, "a").await, attach(&plane, "b").await);
        let (at_a, at_b, front) = (serve_tcp(&a), serve_tcp(&b), "10.96.0.30:80");
        put_tcp(&plane, "web", front, &[at_a]).await;
        let mut answered = TcpStream::connect(front).unwrap();
        assert_eq!(greeting(&mut answered).unwrap().0, "a");
        let deaf = "add table ip deaf; add chain ip deaf in { type filter hook input priority 0; }; \
                    add rule ip deaf in tcp flags == syn drop";
        inside(&a, || output_of("nft", &[deaf]));
        // The first poll sends the SYN.
        let mut attempt = std::pin::pin!(tokio::net::TcpStream::connect(front));
        assert!(futures::poll!(&mut attempt).is_pending());

        put_tcp(&plane, "web", front, &[at_b]).await;
        let moved = tokio::time::timeout(Duration::from_secs(20), attempt).await;
        let mut moved = moved.expect("it stays with a").unwrap().into_std().unwrap();
        moved.set_nonblocking(false).unwrap();
        assert_eq!(greeting(&mut moved).unwrap().0, "b");
        answered.write_all(b"!").unwrap();
        let mut echo = [0];
        answered.read_exact(&mut echo).unwrap();
        assert_eq!(&echo, b"!");
    });
}

#[test]
fn a_udp_client_moves_on_when_its_endpoint_goes() {
    with_plane(test_name!(), async |plane| {
        let [a, b, client] = attach_all(&plane, ["a", "b", "client"]).await;
        let (at_a, at_b, front) = (serve_udp(&a), serve_udp(&b), "10.96.0.30:53");
        upsert(&plane, service("dns", front, Protocol::Udp, &[at_a])).await;
        let clients = [inside(&client, || udp_to(at(front))), udp_to(at(front))];
        let answers = || clients.each_ref().map(|it| ask(it).unwrap());
        assert_eq!(answers(), ["a"; 2]);
        upsert(&plane, service("dns", front, Protocol::Udp, &[at_b])).await;
        assert_eq!(answers(), ["b"; 2]);
    });
}

#[test]
fn the_dns_address_belongs_to_the_node_whatever_the_services_say() {
    with_plane(test_name!(), async |plane| {
        let pod = attach(&plane, "a").await;
        let dns = (plane.dns_address(), 53).into();
        let rule = service(
            "kube-dns",
            "10.96.0.10:53",
            Protocol::Udp,
            &[serve_udp(&pod)],
        );
        upsert(&plane, rule).await;
        answer_udp(UdpSocket::bind(dns).unwrap(), "node");
        assert_eq!(inside(&pod, || ask(&udp_to(dns))).unwrap(), "node");
        assert_eq!(ask(&udp_to(dns)).unwrap(), "node");
    });
}

#[test]
fn a_node_port_is_reached_from_a_pod_by_the_nodes_address() {
    with_plane(test_name!(), async |plane| {
        let (a, b) = (attach(&plane, "a").await, attach(&plane, "b").await);
        let mut web = service("web", WEB, Protocol::Tcp, &[serve_tcp(&a)]);
        web.ports[0].node_port = Some(30_080);
        upsert(&plane, web).await;
        let front = (plane.node_address(), 30_080).into();
        assert_eq!(
            inside(&b, || call(front)).unwrap(),
            ("a".to_owned(), plane.node_address())
        );
        assert_eq!(call(front).unwrap().0, "a");
    });
}

#[test]
fn rules_that_somebody_flushed_are_written_anew_by_the_next_change() {
    with_plane(test_name!(), async |plane| {
        let pod = attach(&plane, "a").await;
        let server = serve_tcp(&pod);
        put_tcp(&plane, "web", WEB, &[server]).await;
        output_of("nft", &["flush", "ruleset"]);
        put_tcp(&plane, "more", "10.96.0.21:80", &[server]).await;
        call(at(WEB)).unwrap();
        call(at("10.96.0.21:80")).unwrap();
    });
}

#[test]
fn an_endpoint_leaves_one_of_a_thousand_services_and_the_others_rules_stay() {
    with_plane(test_name!(), async |plane| {
        let pods = [attach(&plane, "a").await, attach(&plane, "b").await];
        let endpoints = pods.each_ref().map(serve_tcp);
        let many = thousand_services(&endpoints);
        let mut one = many[500].clone();
        plane.replace_services(many).await.unwrap();
        let before = handles();
        one.ports[0].endpoints.remove(0);
        upsert(&plane, one).await;
        let replaced = before.difference(&handles()).count();
        assert!(
            (1..10).contains(&replaced),
            "{replaced} of {}",
            before.len()
        );
        for _ in 0..20 {
            assert_eq!(call(at("10.96.3.1:80")).unwrap().0, "b");
        }
        plane
            .apply_services(ServiceDelta {
                upsert: Vec::new(),
                remove: vec![key("web-500")],
            })
            .await
            .unwrap();
        assert!(call(at("10.96.3.1:80")).is_err());
    });
}

#[test]
fn an_address_with_all_ports_follows_its_pod_on_tcp_and_udp() {
    with_plane(test_name!(), async |plane| {
        let client = attach(&plane, "client").await;
        let front = |pod: SocketAddr| SocketAddr::from(([10, 96, 0, 20], pod.port()));
        let mut steady = None;
        for name in ["old", "new"] {
            let pod = attach(&plane, name).await;
            let (tcp, udp) = (front(serve_tcp(&pod)), front(serve_udp(&pod)));
            let endpoints = [SocketAddr::new(pod.ip, 0)];
            put_tcp(&plane, "app", "10.96.0.20:0", &endpoints).await;
            assert_eq!(
                inside(&client, || call(tcp)).unwrap(),
                (name.to_owned(), client.ip)
            );
            assert_eq!(inside(&pod, || call(tcp)).unwrap().0, name);
            if let Some(steady) = &steady {
                assert_ne!(ask(steady).ok().as_deref(), Some("old"));
            }
            let socket = inside(&client, || udp_to(udp));
            assert_eq!(ask(&socket).unwrap(), name);
            steady = Some(socket);
        }
    });
}

#[test]
fn a_load_balancer_answers_at_localhost_also_on_the_gateways_port() {
    with_plane(test_name!(), async |plane| {
        let endpoints = [serve_tcp(&attach(&plane, "a").await)];
        let _gateway = std::net::TcpListener::bind("0.0.0.0:80").unwrap();
        for port in [80, 8080] {
            let rule = service(
                "web",
                &format!("10.96.0.20:{port}"),
                Protocol::Tcp,
                &endpoints,
            );
            let exposure = Exposure {
                addresses: vec![[127, 0, 0, 1].into()],
                ..Exposure::default()
            };
            let change = exposing(rule, exposure);
            plane.change_services(change).await.unwrap();
            let deadline = Instant::now() + Duration::from_secs(30);
            let local = move || call(SocketAddr::from(([127, 0, 0, 1], port)));
            while let Err(error) = tokio::task::spawn_blocking(local).await.unwrap() {
                assert!(Instant::now() < deadline, "{port}: {error}");
            }
        }
    });
}
