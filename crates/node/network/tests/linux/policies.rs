//! Network policies on two nodes: the kernel must do what `pontoon_policy::judge` says.

#[path = "policies/failures.rs"]
mod failures;
#[path = "policies/probes.rs"]
mod probes;

use self::probes::{PORTS, Probe, serve};
use crate::isolation::{
    attach, call, inside, isolated, output_of, serve_tcp, service, start, test_name,
};
use crate::nodes::{Node, ip};
use pontoon_network::dataplane::{self, Attached, Dataplane, Enforced, PolicyDelta};
use pontoon_policy::{
    Cluster as _, End, Endpoint, Evaluator, Fact, MemoryCluster, Name, Protocol, Snapshot,
};
use serde_json::json;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};

const OUTSIDE: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 100);
const DNS: Ipv4Addr = Ipv4Addr::new(10, 96, 0, 10);
const GATEWAY: Ipv4Addr = Ipv4Addr::new(10, 244, 1, 255);
const GATEWAY_MARK: u32 = 0x0080_0000;
const PATIENCE: Duration = Duration::from_secs(30);

/// Names are NAMESPACE-APP. Pods with an even index are on the first node.
const PODS: [&str; 6] = ["red-a", "red-b", "red-c", "blue-a", "blue-b", "blue-c"];
const RED_ADMITS_B: &str =
    "red policyTypes: [Ingress], ingress: [{from: [{podSelector: {matchLabels: {app: b}}}]}]";

struct Stage {
    nodes: [(Node, BTreeMap<String, Fact>); 2],
    evaluator: Evaluator,
    /// What both nodes enforce.
    enforced: Snapshot,
    cluster: MemoryCluster,
    pods: Vec<Attached>,
    endpoints: BTreeMap<usize, Endpoint>,
}

impl Stage {
    fn new(dir: &Path) -> Self {
        ip("link add switch address 02:00:00:00:00:64 type bridge");
        ip("link set switch up");
        ip(&format!("address add {OUTSIDE}/24 dev switch"));
        let nodes = [1, 2].map(|number| {
            let node = Node::start(number, dir);
            node.connect(&[3 - number]);
            ip(&format!(
                "route add 10.244.{number}.0/24 via 192.168.77.{number}"
            ));
            (node, BTreeMap::new())
        });
        let pods = PODS
            .iter()
            .enumerate()
            .map(|(index, name)| nodes[index % 2].0.pod(name))
            .collect();
        let mut stage = Self {
            nodes,
            evaluator: Evaluator::default(),
            enforced: Snapshot::default(),
            cluster: MemoryCluster::default(),
            pods,
            endpoints: BTreeMap::new(),
        };
        for namespace in ["red", "blue", "kube-system"] {
            stage.cluster.set_namespace(namespace, namespace);
        }
        stage.cluster.set(
            &Name::Gateway("0".into()),
            "0",
            Some(Endpoint::gateway(Some(GATEWAY))),
        );
        for (index, name) in PODS.iter().enumerate() {
            stage.label(index, name.split_once('-').unwrap().1);
        }
        // New links lose their first packets, and TCP repeats them.
        let greeter = serve_tcp(&stage.pods[1]);
        inside(&stage.pods[0], || call(greeter)).unwrap();
        stage
    }

    fn label(&mut self, index: usize, app: &str) {
        let (pod, (namespace, name)) = (&self.pods[index], PODS[index].split_once('-').unwrap());
        let object = json!({
            "metadata": {"namespace": namespace, "uid": pod.uid.as_str(), "labels": {"app": app}},
            "spec": {"containers": [{"ports": [{"name": "web", "containerPort": PORTS[index / 2 % 2]}]}]},
            "status": {"podIP": pod.ip},
        });
        let endpoint = Endpoint::of_pod(object.to_string().as_bytes()).unwrap();
        self.endpoints.insert(index, endpoint.clone());
        self.cluster.set(
            &Name::Pod(namespace.into(), name.into()),
            &(index % 2).to_string(),
            Some(endpoint),
        );
    }

    fn enforce(&mut self, policies: &str) {
        self.cluster.set_policies(policies);
        self.follow();
    }

    fn follow(&mut self) {
        let touched = std::mem::take(&mut self.cluster.touched);
        let pods = || ["0", "1"].map(|node| self.cluster.pods_on(node)).concat();
        let newest = self.evaluator.update(&self.cluster, &touched, pods);
        let newest = newest.unwrap_or_else(|| self.enforced.clone());
        let earlier = std::mem::replace(&mut self.enforced, newest);
        for (index, (node, facts)) in self.nodes.iter_mut().enumerate() {
            let mut delta = PolicyDelta::default();
            for (key, json) in self.enforced.changes_since(&earlier, &index.to_string()) {
                let fact: Option<Fact> = json.map(|it| serde_json::from_slice(&it).unwrap());
                delta.gone.extend(facts.remove(&key));
                delta.new.extend(fact.clone());
                facts.extend(fact.map(|fact| (key, fact)));
            }
            node.on(|runtime, plane| runtime.block_on(plane.enforce(delta)))
                .unwrap();
        }
    }

    /// An address in the network of a node, or with `None` in that of the switch.
    fn host(&self, node: Option<usize>, address: Ipv4Addr) -> Attached {
        let thread = node.map_or_else(nix::unistd::gettid, |node| {
            self.nodes[node].0.on(|_, _| nix::unistd::gettid())
        });
        let netns_path = Some(format!("/proc/self/task/{thread}/ns/net").into());
        Attached {
            ip: address.into(),
            netns_path,
            ..self.pods[0].clone()
        }
    }

    /// Every address that answers, with what it leads to: the end, the protocol and the port.
    fn destinations(&self) -> Vec<(SocketAddr, End, Protocol, u16)> {
        let mut all = Vec::new();
        for protocol in [Protocol::Tcp, Protocol::Udp, Protocol::Sctp] {
            for (index, pod) in self.pods.iter().enumerate() {
                let end = self.cluster.end(self.endpoints[&index].clone());
                all.extend(PORTS.map(|port| ((pod.ip, port).into(), end.clone(), protocol, port)));
                all.extend(
                    (protocol == Protocol::Tcp).then(|| (service_of(index), end, protocol, 81)),
                );
            }
        }
        for protocol in [Protocol::Tcp, Protocol::Udp] {
            all.push(((OUTSIDE, 81).into(), End::Address(OUTSIDE), protocol, 81));
            all.push((
                (DNS, 53).into(),
                self.cluster.end(Endpoint::name_server(Some(DNS))),
                protocol,
                53,
            ));
        }
        all
    }

    /// Tries everything from every pod, and every pod from outside, from the gateway and from a node.
    fn compare(&self, title: &str) {
        let destinations = self.destinations();
        let mut probes = Vec::new();
        let mut from =
            |place: &Attached, end: Option<End>, mark, tries: &dyn Fn(IpAddr, Protocol) -> bool| {
                for (address, to, protocol, port) in &destinations {
                    if tries(address.ip(), *protocol) {
                        let allowed = end
                            .as_ref()
                            .is_none_or(|end| self.cluster.allows(end, to, *protocol, *port));
                        let probe = inside(place, || Probe::send(*address, *protocol, mark));
                        probes.push((
                            probe,
                            allowed,
                            format!(
                                "{} to {address} {protocol:?}: should be {allowed}",
                                place.ip
                            ),
                        ));
                    }
                }
            };
        for (index, pod) in self.pods.iter().enumerate() {
            from(
                pod,
                Some(self.cluster.end(self.endpoints[&index].clone())),
                0,
                &|_, _| true,
            );
        }
        let is_pod = |address| self.pods.iter().any(|pod| pod.ip == address);
        from(
            &self.host(None, OUTSIDE),
            Some(End::Address(OUTSIDE)),
            0,
            &|address, _| is_pod(address),
        );
        let (node, gateway) = (
            self.host(Some(0), GATEWAY),
            self.cluster.end(Endpoint::gateway(Some(GATEWAY))),
        );
        from(&node, Some(gateway), GATEWAY_MARK, &|address, protocol| {
            is_pod(address) && protocol == Protocol::Tcp
        });
        from(&node, None, 0, &|address, _| address == self.pods[0].ip);
        let begun = Instant::now();
        while probes
            .iter()
            .any(|(probe, allowed, _)| *allowed && !probe.has_passed())
            && begun.elapsed() < PATIENCE
        {
            std::thread::sleep(Duration::from_millis(10));
        }
        let wrong = probes
            .iter()
            .filter(|(probe, allowed, _)| probe.has_passed() != *allowed);
        let wrong: Vec<&String> = wrong.map(|(.., what)| what).collect();
        assert!(wrong.is_empty(), "{title}: {wrong:#?}");
    }

    fn tables(&self) -> String {
        self.nodes[0].0.run("nft", "list tables inet")
    }
}

fn service_of(pod: usize) -> SocketAddr {
    ([10, 96, 1, pod as u8], 8080).into()
}

fn bound(place: &Attached, address: IpAddr) -> UdpSocket {
    inside(place, || UdpSocket::bind((address, 0)).unwrap())
}

fn send(from: &UdpSocket, to: &UdpSocket) {
    from.send_to(b"?", to.local_addr().unwrap()).unwrap();
}

#[track_caller]
fn expect(socket: &UdpSocket, arrives: bool) {
    socket
        .set_read_timeout(Some(if arrives {
            PATIENCE
        } else {
            Duration::from_millis(100)
        }))
        .unwrap();
    assert_eq!(socket.recv(&mut [0]).is_ok(), arrives);
}

#[test]
fn the_kernel_lets_through_exactly_what_the_model_allows() {
    isolated(test_name!(), |dir| async move {
        let mut stage = Stage::new(&dir);
        let hosts = [
            stage.host(None, OUTSIDE),
            stage.host(Some(0), DNS),
            stage.host(Some(1), DNS),
        ];
        stage.pods.iter().chain(&hosts).for_each(serve);
        for (node, ..) in &stage.nodes {
            let services = stage.pods.iter().enumerate().map(|(index, pod)| {
                service(
                    &pod.name,
                    &service_of(index).to_string(),
                    dataplane::Protocol::Tcp,
                    &[(pod.ip, 81).into()],
                )
            });
            let services = services.collect();
            node.replace_services(services);
        }
        for case in include_str!("../../testdata/policies.txt").split("\n\n") {
            let (title, policies) = case.split_once('\n').unwrap_or((case, ""));
            stage.enforce(policies);
            stage.compare(title);
            // A script that nft refuses would lead to a table with the next number.
            assert_eq!(
                stage.tables().contains("policy-0"),
                !policies.is_empty(),
                "{title}"
            );
        }
        stage.label(1, "a");
        stage.label(4, "a");
        stage.cluster.set_namespace("blue", "red");
        stage.follow();
        stage.compare("other labels");
        stage.nodes[0]
            .0
            .run("nft", "delete table inet pontoon_node1-policy-0");
        stage.nodes.iter().for_each(|(node, ..)| node.tend());
        stage.compare("after the table was lost, on plain routes");
        stage.nodes[0].0.teardown();
        assert_eq!(stage.tables(), "");
    });
}

#[test]
fn nothing_passes_while_rules_change() {
    isolated(test_name!(), |dir| async move {
        let mut stage = Stage::new(&dir);
        let [server, client] = [0, 4].map(|pod| bound(&stage.pods[pod], stage.pods[pod].ip));
        stage.enforce(RED_ADMITS_B);
        std::thread::scope(|scope| {
            let changing = scope.spawn(|| {
                for port in 1..10 {
                    stage.enforce(&format!(
                        "red policyTypes: [Ingress], ingress: [{{ports: [{{port: {port}}}]}}]"
                    ));
                    stage.enforce(RED_ADMITS_B);
                }
            });
            while !changing.is_finished() {
                send(&client, &server);
            }
        });
        expect(&server, false);
        stage.enforce("");
        send(&client, &server);
        expect(&server, true);
    });
}

#[test]
fn a_tracked_connection_ends_in_both_directions_with_its_permission() {
    isolated(test_name!(), |dir| async move {
        let mut stage = Stage::new(&dir);
        let [server, client] = [0, 1].map(|pod| bound(&stage.pods[pod], stage.pods[pod].ip));
        let talk = |arrives| {
            for (from, to) in [(&client, &server), (&server, &client)] {
                send(from, to);
                expect(to, arrives);
            }
        };
        talk(true);
        stage.enforce(RED_ADMITS_B);
        talk(true);
        for (app, arrives) in [("other", false), ("b", true)] {
            stage.label(1, app);
            stage.follow();
            talk(arrives);
        }
        // Deleted by force, the pod is attached and no longer in the facts.
        stage
            .cluster
            .set(&Name::Pod("red".into(), "a".into()), "0", None);
        stage.follow();
        talk(false);
    });
}

#[test]
fn a_pod_sends_only_ipv4_from_its_own_address() {
    isolated(test_name!(), |dir| async move {
        let mut stage = Stage::new(&dir);
        let (server, friend, other) = (
            stage.pods[0].clone(),
            stage.pods[1].ip,
            stage.pods[3].clone(),
        );
        let link = stage.nodes[1].0.way_to("10.244.2.3");
        let node = stage.host(Some(1), DNS);
        inside(&node, || {
            ip(&format!("address add fe80::1/64 dev {link} nodad"));
            for interface in ["all", &link] {
                std::fs::write(
                    format!("/proc/sys/net/ipv4/conf/{interface}/rp_filter"),
                    "0",
                )
                .unwrap();
            }
        });
        let eth0 = inside(&other, || {
            ip(&format!("address add {friend}/32 dev eth0"));
            ip("address add fe80::2/64 dev eth0 nodad");
            nix::net::if_::if_nametoindex("eth0").unwrap()
        });
        let (at_server, as_friend) = (bound(&server, server.ip), bound(&other, friend));
        let [node_six, pod_six] = [&node, &other].map(|place| bound(place, "::".parse().unwrap()));
        let link_local = format!("[fe80::1%{eth0}]:{}", node_six.local_addr().unwrap().port());
        let tunnel = inside(&stage.pods[5], || UdpSocket::bind("0.0.0.0:4789").unwrap());
        let own = bound(&other, other.ip);
        // Without the guard all of it arrives.
        for (policies, arrives) in [(RED_ADMITS_B, false), ("", false), ("", true)] {
            stage.enforce(policies);
            for (node, ..) in stage.nodes.iter().filter(|_| arrives) {
                node.run("nft", "flush ruleset");
            }
            send(&as_friend, &at_server);
            expect(&at_server, arrives);
            pod_six.send_to(b"?", &link_local).unwrap();
            expect(&node_six, arrives);
            // Headers of VXLAN: for the nodes' network, and for one of the pods' own.
            for (network, arrives) in [(244, arrives), (1, true)] {
                own.send_to(&[8, 0, 0, 0, 10, network, 0, 0], (stage.pods[5].ip, 4789))
                    .unwrap();
                expect(&tunnel, arrives);
            }
        }
    });
}

#[test]
fn the_next_process_keeps_the_rules_until_a_server_speaks() {
    isolated(test_name!(), |dir| async move {
        let plane = start(&dir).await;
        let pods = [attach(&plane, "a").await, attach(&plane, "b").await];
        let [server, client] = pods.each_ref().map(|pod| bound(pod, pod.ip));
        drop(plane);
        // Facts that name no pod cut all of them off.
        for (new, restored, outcome, table) in [
            (vec![Fact::Active], true, Enforced::These, Some(0)),
            (vec![], true, Enforced::Earlier, Some(0)),
            (vec![Fact::Active], false, Enforced::These, Some(1)),
            (vec![], false, Enforced::These, None),
        ] {
            let delta = PolicyDelta {
                gone: Vec::new(),
                new,
                restored,
            };
            assert_eq!(start(&dir).await.enforce(delta).await.unwrap(), outcome);
            let listed = table.map(|number| format!("table inet pontoon_test-policy-{number}\n"));
            assert_eq!(
                output_of("nft", &["list", "tables", "inet"]),
                listed.unwrap_or_default()
            );
            send(&client, &server);
            expect(&server, table.is_none());
        }
    });
}
