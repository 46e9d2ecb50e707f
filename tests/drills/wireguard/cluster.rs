//! One node beside the server, and one behind NAT. A pod of each sends a marker to the other all the
//! time, and a capture on the router looks for it.

use pontoon_fixtures::eventually;
use pontoon_launcher::netns;
use pontoon_test_guest::Capture;
use pontoon_tests::{AgentProcess, NetworkNamespace, Servers};
use std::net::UdpSocket;
use std::time::Duration;

const MARKER: &str = "what a pod has sent";
const SERVER: &str = "203.0.113.1:6443";

const NAT: &str = "table ip nat { \
    chain out { type nat hook postrouting priority 100 ; oifname outside masquerade random ; } ; \
    chain in { type filter hook forward priority 0 ; oifname inside ct state new drop ; } ; }";

fn pontoon(servers: &Servers, words: &str) -> String {
    servers.pontoon(1, words.split(' ')).ok()
}

/// Returns the router, which does not translate yet, and the machine behind it.
fn network(servers: &Servers) -> [NetworkNamespace; 2] {
    let (router, home) = (NetworkNamespace::new(), NetworkNamespace::new());
    for (link, machine, network) in [
        ("outside", servers.namespace(), "203.0.113"),
        ("inside", &home, "192.168.1"),
    ] {
        let peer = machine.path();
        router.run(
            "ip",
            &format!(
                "link add {link} up type veth peer name uplink netns {}",
                peer.display()
            ),
        );
        router.run("ip", &format!("address add {network}.254/24 dev {link}"));
        machine.run("ip", &format!("address add {network}.1/24 dev uplink"));
        machine.run("ip", "link set uplink up");
        machine.run("ip", &format!("route add default via {network}.254"));
    }
    router.inside(|| std::fs::write("/proc/sys/net/ipv4/ip_forward", "1").unwrap());
    [router, home]
}

/// A node, and a socket in the network of a pod on it.
fn node(servers: &Servers, machine: &NetworkNamespace, name: &str) -> (AgentProcess, UdpSocket) {
    let (url, token) = (format!("https://{SERVER}"), servers.token(1, "agent"));
    let agent = AgentProcess::start_on(
        machine,
        servers,
        name,
        &["--server", &url, "--token", &token],
    );
    let (network, address) = agent.run_pod(servers);
    let socket = netns::inside(&network, || UdpSocket::bind((address, 0)));
    (agent, socket.unwrap())
}

/// Has a pod send the marker until the program ends.
fn chatter(from: &UdpSocket, to: &UdpSocket) {
    let (from, to) = (from.try_clone().unwrap(), to.local_addr().unwrap());
    std::thread::spawn(move || {
        loop {
            let _ = from.send_to(MARKER.as_bytes(), to);
            std::thread::sleep(Duration::from_millis(20));
        }
    });
}

/// Waits until each pod gets a marker that is sent from now on.
#[track_caller]
fn talk(pods: &[UdpSocket; 2]) {
    for pod in pods {
        pod.set_nonblocking(true).unwrap();
        while pod.recv(&mut [0; 64]).is_ok() {}
        eventually("a marker arrives", || {
            pod.recv(&mut [0; 64]).map_err(|it| it.to_string())
        });
    }
}

/// Waits until a node has one peer, and that is not `old`.
#[track_caller]
fn peer(machine: &NetworkNamespace, old: &str) -> String {
    eventually("the node has the other's key", || {
        let shown = machine.run("wg", "show all peers");
        let is_new = shown.lines().count() == 1 && shown != old;
        if is_new { Ok(shown) } else { Err(shown) }
    })
}

#[test]
fn a_capture_shows_no_marker_while_keys_change_and_agents_restart_behind_nat() {
    let mut servers = Servers::new();
    let [router, home] = network(&servers);
    servers.start_at(1, SERVER);
    let machines = [servers.namespace(), &home];
    let (first, a) = node(&servers, machines[0], "public");
    let (second, b) = node(&servers, machines[1], "home");
    let (mut agents, pods) = ([first, second], [a, b]);
    let capture = router.inside(|| Capture::on("outside"));
    chatter(&pods[0], &pods[1]);
    chatter(&pods[1], &pods[0]);
    talk(&pods);
    let check = || servers.pontoon(1, ["cluster", "check"]).stdout;
    assert!(check().contains("has a public address"));
    let switch = |value: &str| {
        let label = format!("pontoon/node-encryption={value}");
        pontoon(
            &servers,
            &format!("label namespace kube-system {label} --overwrite"),
        );
    };
    // The connections of before end, as when the node moves there.
    agents[1].stop();
    router.run("nft", NAT);
    agents[1].run_on(&home, &[]);
    switch("wireguard");
    let keys = machines.map(|machine| peer(machine, ""));
    assert!(capture.shows(MARKER));
    talk(&pods);
    let seen = machines[0].run("wg", "show all endpoints");
    assert!(seen.contains("203.0.113.254:"), "{seen}");
    for (name, other) in [("home", 0), ("public", 1)] {
        pontoon(
            &servers,
            &format!("annotate node {name} pontoon/wireguard-rotation=now"),
        );
        peer(machines[other], &keys[other]);
        talk(&pods);
    }
    for (agent, machine) in agents.iter_mut().zip(machines) {
        agent.kill();
        talk(&pods);
        machine.run("nft", "flush ruleset");
        let link = machine.run("wg", "show interfaces");
        machine.run("ip", &format!("link delete {}", link.trim()));
        agent.run_on(machine, &[]);
        talk(&pods);
    }
    eventually("both nodes confirm the encryption", || {
        let checked = check();
        checked
            .contains("Nodes encrypt")
            .then_some(())
            .ok_or(checked)
    });
    assert!(!capture.shows(MARKER));
    router.run("nft", "flush ruleset");
    switch("off");
    // Without the NAT the session of the node behind it is broken.
    agents[1].kill();
    agents[1].run_on(&home, &[]);
    for machine in machines {
        eventually("WireGuard is gone", || {
            let links = machine.run("wg", "show interfaces");
            links.trim().is_empty().then_some(()).ok_or(links)
        });
    }
    talk(&pods);
    assert!(capture.shows(MARKER));
    for agent in &mut agents {
        agent.kill();
    }
}
