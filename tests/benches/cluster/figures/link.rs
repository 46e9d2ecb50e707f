//! Throughput and round trips between pods of two nodes, beside the link between the nodes.

use super::Effort;
use crate::report::{Figure, Report, Unit};
use crate::samples::Samples;
use anyhow::Result;
use pontoon_launcher::netns;
use pontoon_tests::{AgentProcess, NetworkNamespace, Servers, binary};
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The share of the link's throughput that pods are to get.
pub(super) const AIM: f64 = 0.95;

const POLICY: &str = "
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: neighbours}
spec:
  podSelector: {}
  ingress: [{from: [{podSelector: {}}], ports: [{protocol: TCP}]}]
  egress: [{to: [{podSelector: {}}], ports: [{protocol: TCP}]}]
";

/// A network namespace, and an address in it.
pub(super) struct Host(pub(super) PathBuf, pub(super) IpAddr);

pub fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let (mut servers, other, hosts) = linked()?;
    let bare = between("bare link of 1 Gbit/s", &hosts, None, effort, report)?;
    let aim = Some(bare * AIM);
    // As a cloud does that knows only the addresses of its machines.
    other.run("nft", "add table ip cloud { chain in { type filter hook prerouting priority -300 ; iifname uplink ip saddr 10.0.0.0/8 drop ; } ; }");
    servers.start_at(1, "192.168.77.1:6443");
    let machines = [servers.namespace(), &other];
    let (_first, one) = node_with_pod(&servers, machines[0], "one");
    let (_second, two) = node_with_pod(&servers, machines[1], "two");
    let pods = [one, two];
    between("pods of two nodes, VXLAN", &pods, aim, effort, report)?;
    other.run("nft", "delete table ip cloud");
    for (machine, Host(_, peer)) in machines.iter().zip(pods.iter().rev()) {
        shows(machine, "ip", &format!("route get {peer}"), "dev uplink");
    }
    let name = "pods of two nodes, plain routes";
    between(name, &pods, aim, effort, report)?;
    let _ = servers.call(1, binary(), ["apply", "-f", "-"], POLICY).ok();
    for machine in machines {
        shows(machine, "nft", "list tables inet", "policy");
    }
    let name = "pods of two nodes, plain routes and a network policy";
    between(name, &pods, aim, effort, report).map(drop)
}

/// The machine of the servers and another one, with a link of 1 Gbit/s between them.
pub(super) fn linked() -> Result<(Servers, NetworkNamespace, [Host; 2])> {
    crate::isolation::require_root()?;
    let (servers, other) = (Servers::new(), NetworkNamespace::new());
    servers.namespace().run(
        "ip",
        &format!(
            "link add uplink type veth peer name uplink netns {}",
            other.path().display()
        ),
    );
    let hosts = [shape(servers.namespace(), 1), shape(&other, 2)];
    Ok((servers, other, hosts))
}

fn shape(machine: &NetworkNamespace, number: u8) -> Host {
    let address = IpAddr::from([192, 168, 77, number]);
    machine.run("ip", &format!("address add {address}/24 dev uplink"));
    machine.run("ip", "link set uplink up");
    machine.run(
        "tc",
        "qdisc add dev uplink root tbf rate 1gbit burst 512kb latency 20ms",
    );
    Host(machine.path(), address)
}

pub(super) fn shows(machine: &NetworkNamespace, program: &str, words: &str, expected: &str) {
    pontoon_tests::eventually_within(Duration::from_secs(90), expected, || {
        let shown = machine.run(program, words);
        shown.contains(expected).then_some(()).ok_or(shown)
    });
}

pub(super) fn node_with_pod(
    servers: &Servers,
    machine: &NetworkNamespace,
    name: &str,
) -> (AgentProcess, Host) {
    let joining = [
        "--server",
        "https://192.168.77.1:6443",
        "--token",
        &servers.token(1, "agent"),
    ];
    let agent = AgentProcess::start_on(machine, servers, name, &joining);
    let (network, address) = agent.run_pod(servers);
    (agent, Host(network, address))
}

/// Returns the throughput.
pub(super) fn between(
    name: &str,
    places: &[Host; 2],
    aim: Option<f64>,
    effort: Effort,
    report: &mut Report,
) -> Result<f64> {
    let trips = round_trips(connect(places)?, effort)?;
    let what = format!("{name}: round trip of one byte");
    report.add(&Figure::new(what, Unit::Microseconds, trips));
    let rates = megabits(connect(places)?, effort)?;
    let figure = Figure::rates(format!("{name}: megabits of one TCP stream"), rates).aim(aim);
    report.add(&figure);
    Ok(figure.values.median())
}

fn connect([from, to]: &[Host; 2]) -> Result<[TcpStream; 2]> {
    let listener = netns::inside(&to.0, || TcpListener::bind((to.1, 0)))?;
    let client = netns::inside(&from.0, || TcpStream::connect(listener.local_addr()?))?;
    Ok([client, listener.accept()?.0])
}

/// One thread is both ends, so the time is the kernel's work, and no thread has to wake up.
fn round_trips([client, server]: [TcpStream; 2], effort: Effort) -> io::Result<Samples> {
    let trip = |_| {
        let begun = Instant::now();
        for (mut from, mut to) in [(&client, &server), (&server, &client)] {
            from.write_all(b"?")?;
            to.read_exact(&mut [0])?;
        }
        Ok(begun.elapsed().as_secs_f64() * 1e6)
    };
    (0..effort.samples * 500).map(trip).collect()
}

fn megabits([mut client, mut server]: [TcpStream; 2], effort: Effort) -> io::Result<Samples> {
    let mut buffer = vec![0; 256 << 10];
    let block = buffer.clone();
    // It ends when the other end is closed.
    std::thread::spawn(move || while client.write_all(&block).is_ok() {});
    let mut rate = |period| {
        let (begun, mut bytes) = (Instant::now(), 0);
        while begun.elapsed() < period {
            bytes += server.read(&mut buffer)?;
        }
        Ok(bytes as f64 * 8e-6 / begun.elapsed().as_secs_f64())
    };
    rate(effort.warm_up / 2)?;
    (0..effort.repetitions)
        .map(|_| rate(effort.period / 2))
        .collect()
}
