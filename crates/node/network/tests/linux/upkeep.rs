//! What another program changes is repaired by the next round, and nothing else counts as a change.

use pontoon_fixtures::KillOnDrop;
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use pontoon_network::dataplane::{Dataplane, PolicyDelta, Protocol};
use pontoon_network::limits::{FAILED_ROUNDS_COUNT, LEGACY_ROUNDS_COUNT};
use pontoon_network::linux::{Config, LinuxDataplane};
use pontoon_network::unavailable::UnavailableDataplane;
use pontoon_network::upkeep::{Faults, Upkeep};
use pontoon_policy::Fact;

use super::isolation::{
    answer_udp, ask, at, attach, attachment, call, config, host_port, inside, isolated,
    lasting_faults, output_of, put_tcp, serve_tcp, serve_udp, service, start, test_name,
    thousand_services, udp_to, upsert, with_plane,
};
use super::nodes::{Node, ip};

const WEB: &str = "10.96.0.20:80";

/// The name of a pod's link, in a script.
const LINK: &str = "$(ip -o link show type veth | grep -oE 'p[0-9a-f]{14}' | head -1)";

fn sh(script: &str) -> String {
    output_of("sh", &["-ec", script])
}

async fn keep(plane: &LinuxDataplane) -> Upkeep {
    plane.keep().await.unwrap()
}

async fn enforce(plane: &LinuxDataplane) {
    let delta = PolicyDelta {
        new: vec![Fact::Active],
        ..PolicyDelta::default()
    };
    plane.enforce(delta).await.unwrap();
}

/// Starts a program that ends with the test. Returns when it has answered `input` with a line.
fn spawn(command: &mut Command, input: &str) -> KillOnDrop {
    use std::io::{BufRead as _, Write as _};
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = KillOnDrop(command.spawn().unwrap());
    writeln!(child.0.stdin.as_mut().unwrap(), "{input}").unwrap();
    let mut output = std::io::BufReader::new(child.0.stdout.as_mut().unwrap());
    assert_ne!(output.read_line(&mut String::new()).unwrap(), 0);
    child
}

#[test]
fn each_change_of_the_machine_is_repaired_and_told_once() {
    with_plane(test_name!(), async |plane| {
        enforce(&plane).await;
        let (a, b) = (attach(&plane, "a").await, attach(&plane, "b").await);
        let _process = inside(&a, || spawn(&mut Command::new("cat"), "there?"));
        put_tcp(&plane, "web", WEB, &[serve_tcp(&b)]).await;
        assert_eq!(plane.faults(), None, "nothing was looked at yet");
        assert_eq!(keep(&plane).await, Upkeep::default());
        let path = a.netns_path.as_ref().unwrap().display();
        let policy = "$(nft list tables inet | cut -d' ' -f3)";
        let set = |name: &str, value: u32| format!("echo {value} >/proc/sys/net/{name}");
        for (change, told) in [
            ("nft flush ruleset", "rules of services"),
            (
                "nft flush map ip pontoon_test services",
                "rules of services",
            ),
            (
                "nft insert rule ip pontoon_test forward drop",
                "rules of services",
            ),
            (
                "nft 'add chain ip pontoon_test forward { policy drop; }'",
                "rules of services",
            ),
            (
                "nft 'add table ip pontoon_test { flags dormant; }'",
                "rules of services",
            ),
            (
                &format!("nft insert rule inet {policy} to_pod drop"),
                "network policies",
            ),
            ("nft flush table ip6 pontoon_test-guard", "sources"),
            (&set("ipv4/ip_forward", 0), "ip_forward"),
            (
                &set(&format!("ipv4/conf/{LINK}/forwarding"), 0),
                "link or route",
            ),
            (
                &set("netfilter/nf_conntrack_tcp_be_liberal", 0),
                "be_liberal",
            ),
            (
                &set("netfilter/nf_conntrack_tcp_timeout_close_wait", 60),
                "3600",
            ),
            (
                "ip route del local 10.96.0.0/16 table local",
                "10.96.0.0/16",
            ),
            ("ip address flush dev lo", "10.244.0.1"),
            ("ip link set lo down", "10.244.0.1"),
            (&format!("ip route del {}", b.ip), "route of pod default/b"),
            (
                &format!("ip neighbour flush to {} nud all", b.ip),
                "route of pod default/b",
            ),
            (&format!("ip link set {LINK} down"), "link or route"),
            (
                &format!("ip link set {LINK} address 02:00:00:00:00:01"),
                "link or route",
            ),
            (&format!("ip link del {LINK}"), "is made again"),
            (&format!("umount {path}"), "pod default/a was unmounted"),
        ] {
            sh(change);
            let repaired = keep(&plane).await.repaired;
            assert!(repaired.concat().contains(told), "{change}: {repaired:?}");
            let answer = inside(&a, || call(at(WEB)));
            assert_eq!(answer.expect(change), ("b".to_owned(), a.ip));
            assert_eq!(keep(&plane).await, Upkeep::default(), "{change}");
            assert_eq!(plane.faults(), Some(Faults::default()), "{change}");
        }
    });
}

#[test]
fn the_agent_is_told_of_pods_with_a_new_link_or_without_a_namespace() {
    isolated(test_name!(), |dir| async move {
        let pod = attach(&start(&dir).await, "a").await;
        sh(&format!("ip link del {LINK}"));
        let plane = start(&dir).await;
        assert_eq!(keep(&plane).await.relinked, std::slice::from_ref(&pod.uid));
        sh(&format!("umount {}", pod.netns_path.unwrap().display()));
        assert_eq!(keep(&plane).await.lost, [pod.uid]);
        sh(&format!("ip link del {LINK} || true"));
        assert_eq!(keep(&plane).await, Upkeep::default());
        // As after a restart of the machine: the agent starts these pods by itself.
        assert_eq!(keep(&start(&dir).await).await, Upkeep::default());
    });
}

#[test]
fn own_changes_and_other_tables_cause_no_rewrite_and_a_large_flush_is_seen() {
    with_plane(test_name!(), async |plane| {
        enforce(&plane).await;
        let pod = attach(&plane, "a").await;
        let endpoints = [serve_tcp(&pod)];
        // So many that their announcements overflow the socket.
        let many = thousand_services(&endpoints);
        plane.replace_services(many).await.unwrap();
        let handles = || sh("nft -a list chain ip pontoon_test refuse; nft list chains inet");
        let before = handles();
        sh("nft add table ip other; nft add chain ip other chain_of_others");
        put_tcp(&plane, "web", WEB, &endpoints).await;
        plane.detach(&attach(&plane, "b").await.uid).await.unwrap();
        assert_eq!(keep(&plane).await, Upkeep::default());
        plane.tend().await;
        assert_eq!(keep(&plane).await, Upkeep::default());
        assert_eq!(handles(), before);
        sh("nft flush ruleset");
        assert_eq!(keep(&plane).await.repaired.len(), 3);
        let before = handles();
        assert_eq!(keep(&plane).await, Upkeep::default());
        assert_eq!(handles(), before);
        call(at("10.96.4.250:80")).unwrap();
    });
}

#[test]
fn the_way_to_other_nodes_is_repaired() {
    isolated(test_name!(), |dir| async move {
        ip("link add switch up type bridge");
        let [one, two] = Node::start_pair(&dir);
        let (a, b) = (one.pod("a"), two.pod("b"));
        let (at_b, tunnel) = (serve_tcp(&b), one.way_to("10.244.2.9"));
        let repaired = || one.on(|runtime, plane| runtime.block_on(keep(plane)).repaired);
        assert_eq!(repaired(), [""; 0]);
        for change in [
            "ip route flush proto 112".to_owned(),
            "ip route replace blackhole 10.244.2.0/24".to_owned(),
            format!("ip link del {tunnel}"),
            format!("ip link set {tunnel} down"),
            format!("ip address flush dev {tunnel}"),
            format!("ip neighbour flush dev {tunnel} nud all"),
            format!("bridge fdb del 0a:58:0a:f4:02:00 dev {tunnel}"),
            format!("echo 1 >/proc/sys/net/ipv4/conf/{tunnel}/rp_filter"),
            "echo 0 >/proc/sys/net/ipv4/conf/uplink/forwarding".to_owned(),
        ] {
            let script = change.clone();
            one.on(move |_, _| sh(&script));
            assert_eq!(repaired().len(), 1, "{change}");
            assert_eq!(inside(&a, || call(at_b)).expect(&change).0, "b");
            assert_eq!(repaired(), [""; 0], "{change}");
        }
        one.tend();
        assert_eq!(repaired(), [""; 0]);
    });
}

#[test]
fn a_table_that_cannot_be_written_is_a_fault_until_it_can() {
    with_plane(test_name!(), async |plane| {
        keep(&plane).await;
        let take =
            "delete table ip pontoon_test\nadd table ip pontoon_test { flags owner; }\nlist tables";
        let owner = spawn(Command::new("nft").arg("-i"), take);
        for _ in 0..FAILED_ROUNDS_COUNT {
            assert_eq!(plane.faults(), Some(Faults::default()));
            keep(&plane).await;
        }
        let fault = plane.faults().unwrap().unavailable.unwrap();
        assert!(
            fault.contains("service rules cannot be repaired"),
            "{fault}"
        );
        drop(owner);
        assert_eq!(keep(&plane).await.repaired.len(), 1);
        assert_eq!(plane.faults(), Some(Faults::default()));
    });
}

/// Answers each datagram with `name`.
fn serve_at(address: &str, name: &'static str) {
    answer_udp(UdpSocket::bind(address).unwrap(), name);
}

#[test]
fn pods_reach_the_name_server_beside_another_and_through_firewalls_that_drop_all() {
    with_plane(test_name!(), async |plane| {
        let pod = attach(&plane, "a").await;
        // Newer kernels let nobody change packets in a user namespace.
        if std::fs::read_to_string("/proc/self/uid_map")
            .unwrap()
            .contains("4294967295")
        {
            serve_at("0.0.0.0:53", "machine");
            serve_at("10.96.0.10:61053", "cluster");
            plane.lead_dns_to(61_053).await.unwrap();
        } else {
            serve_at("10.96.0.10:53", "cluster");
        }
        let at_pod = serve_tcp(&pod);
        for program in ["iptables-nft", "iptables-legacy"] {
            sh(&format!(
                "nft flush ruleset; for chain in INPUT OUTPUT; do {program} -P $chain DROP
                 {program} -A $chain -m conntrack --ctstate ESTABLISHED -j ACCEPT; done"
            ));
            let mut repaired = Vec::new();
            for _ in 0..LEGACY_ROUNDS_COUNT {
                repaired.extend(keep(&plane).await.repaired);
            }
            assert!(
                repaired.concat().contains("ip filter INPUT"),
                "{repaired:?}"
            );
            let answer = inside(&pod, || ask(&udp_to(at("10.96.0.10:53"))));
            assert_eq!(answer.unwrap(), "cluster");
            call(at_pod).unwrap();
            let listed = sh(&format!("{program} -S INPUT"));
            assert!(
                listed.contains("-s 10.244.0.0/16 -d 10.96.0.10/32"),
                "{listed}"
            );
            assert_eq!(listed.matches("-j ACCEPT").count(), 2, "{listed}");
        }
        plane.teardown().await.unwrap();
        assert!(!sh("iptables-legacy -S").contains("pontoon"));
    });
}

#[test]
fn firewalld_is_asked_to_trust_pods_or_the_fault_names_the_command() {
    isolated(test_name!(), |dir| async move {
        // A stand-in for its program lies over the directory, in this test's mount namespace.
        sh("mount -t tmpfs none /usr/local/sbin");
        let (program, zone) = ("/usr/local/sbin/firewall-cmd", dir.join("zone"));
        let script = format!(
            "#!/bin/sh\n[ $1 = --zone=trusted ] && case $2 in
             --query-source=*) grep -qx \"${{2#*=}}\" {0} ;;
             --add-source=*) echo \"${{2#*=}}\" >{0} ;;
             --remove-source=*) rm {0} ;; esac",
            zone.display()
        );
        std::fs::write(
            program,
            "#!/bin/sh\necho FirewallD is not running >&2; exit 252",
        )
        .unwrap();
        std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o755)).unwrap();
        let found = sh("PATH=$PATH:/usr/sbin:/sbin:/usr/local/sbin; command -v firewall-cmd");
        assert_eq!(
            found.trim(),
            program,
            "the machine's firewalld must not be asked"
        );
        let table = "add table inet firewalld { flags owner; chain filter_FORWARD { type filter hook forward priority 10; reject; }; }\nlist tables";
        let _firewalld = spawn(Command::new("nft").arg("-i"), table);
        let plane = start(&dir).await;
        let fault = lasting_faults(&plane).await.drifted.unwrap();
        let next = "Next: firewall-cmd --permanent --zone=trusted --add-source=10.244.0.0/16";
        assert!(
            fault.contains(next) && fault.contains("not running"),
            "{fault}"
        );
        std::fs::write(program, script).unwrap();
        plane.tend().await;
        assert_eq!(keep(&plane).await.repaired.len(), 1);
        assert_eq!(plane.faults(), Some(Faults::default()));
        assert_eq!(std::fs::read_to_string(&zone).unwrap(), "10.244.0.0/16\n");
        plane.teardown().await.unwrap();
        assert!(!zone.exists());
    });
}

#[test]
fn a_steady_udp_sender_finds_the_next_pod_behind_a_port_of_the_node() {
    with_plane(test_name!(), async |plane| {
        let client = attach(&plane, "client").await;
        let fronts = ["10.244.0.1:18125", "10.244.0.1:30125"].map(at);
        let senders = inside(&client, || fronts.map(udp_to));
        // What listens on the node gets the packets of the gap, which are thus tracked.
        serve_at("0.0.0.0:18125", "node");
        serve_at("0.0.0.0:30125", "node");
        let answers = || senders.each_ref().map(|sender| ask(sender).unwrap());
        for name in ["a", "b"] {
            assert_eq!(answers(), ["node"; 2]);
            let mut pod = attachment(name);
            pod.host_ports = vec![host_port(Protocol::Udp, 18_125, 8_125)];
            let pod = plane.attach(&pod).await.unwrap();
            inside(&pod, || serve_at("0.0.0.0:8125", name));
            let mut stats = service("stats", WEB, Protocol::Udp, &[serve_udp(&pod)]);
            stats.ports[0].node_port = Some(30_125);
            upsert(&plane, stats).await;
            assert_eq!(answers(), [name; 2]);
            plane.replace_services(Vec::new()).await.unwrap();
            plane.detach(&pod.uid).await.unwrap();
        }
    });
}

#[test]
fn a_node_with_another_range_keeps_no_address_of_the_old_one() {
    isolated(test_name!(), |dir| async move {
        attach(&start(&dir).await, "a").await;
        let moved = Config {
            pods: "10.244.3.0/24".parse().unwrap(),
            ..config(&dir)
        };
        let plane = LinuxDataplane::start(moved).await.unwrap();
        let pod = attach(&plane, "a").await;
        assert_eq!(call(serve_tcp(&pod)).unwrap().1.to_string(), "10.244.3.1");
        let listed = sh("ip -4 address; ip -4 route show table all");
        assert!(!listed.contains("10.244.0."), "{listed}");
    });
}

#[test]
fn a_node_without_a_network_takes_no_pod_and_leaves_those_that_run() {
    isolated(test_name!(), |dir| async move {
        let pod = attach(&start(&dir).await, "a").await;
        let plane = UnavailableDataplane::new(config(&dir), "No nft.".to_owned()).unwrap();
        assert_eq!(plane.attached(), [pod]);
        let refusal = plane.attach(&attachment("b")).await.unwrap_err();
        assert!(refusal.to_string().contains("No nft."), "{refusal}");
        assert_eq!(plane.faults().unwrap().unavailable.unwrap(), "No nft.");
    });
}
