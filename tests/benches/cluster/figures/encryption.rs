//! Throughput and round trips between pods of two nodes that encrypt, beside plain WireGuard on the
//! same link.

use super::Effort;
use super::link::{AIM, Host, between, linked, node_with_pod, shows};
use crate::report::Report;
use anyhow::{Context as _, Result, ensure};
use pontoon_tests::{NetworkNamespace, Servers};
use std::net::IpAddr;
use std::process::Command;

pub fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let (mut servers, other, _) = linked()?;
    let ends = plain(&servers, [servers.namespace(), &other])?;
    let name = "plain WireGuard on a link of 1 Gbit/s";
    let aim = between(name, &ends, None, effort, report)? * AIM;
    for machine in [servers.namespace(), &other] {
        machine.run("ip", "link delete plain");
    }
    servers.start_at(1, "192.168.77.1:6443");
    let label = "label namespace kube-system pontoon/node-encryption=wireguard";
    let _ = servers.pontoon(1, label.split(' ')).ok();
    let machines = [servers.namespace(), &other];
    let (_first, one) = node_with_pod(&servers, machines[0], "one");
    let (_second, two) = node_with_pod(&servers, machines[1], "two");
    let pods = [one, two];
    for (machine, Host(_, peer)) in machines.iter().zip(pods.iter().rev()) {
        shows(machine, "ip", "route show proto 112", "dev wg");
        shows(machine, "ip", &format!("route get {peer}"), "dev wg");
    }
    let name = "pods of two nodes, encrypted";
    between(name, &pods, Some(aim), effort, report)?;
    // Its packets pass the rules of the nodes too, and those of pods are also forwarded.
    let (name, ends) = (
        "plain WireGuard between these nodes",
        plain(&servers, machines)?,
    );
    between(name, &ends, None, effort, report).map(drop)
}

/// Connects two machines as WireGuard's manual does, and with the MTU that nodes use.
fn plain(servers: &Servers, machines: [&NetworkNamespace; 2]) -> Result<[Host; 2]> {
    for machine in machines {
        let mut add = machine.command("ip");
        let made = add.args("link add plain mtu 1440 up type wireguard".split(' '));
        ensure!(
            made.output()?.status.success(),
            "this kernel has no WireGuard. BENCH=\"encryption --guest\" measures on an emulated machine that has it"
        );
    }
    for (number, machine) in (1..).zip(machines) {
        let key = Command::new("wg").arg("genkey").output();
        let file = servers.directory().join("key");
        std::fs::write(&file, key.context("it needs wireguard-tools")?.stdout)?;
        machine.run(
            "wg",
            &format!("set plain listen-port 51820 private-key {}", file.display()),
        );
        machine.run("ip", &format!("address add 172.31.0.{number}/24 dev plain"));
    }
    Ok([(1, 2), (2, 1)].map(|(own, other): (u8, u8)| {
        let [machine, peer] = [own, other].map(|number| machines[usize::from(number) - 1]);
        let key = peer.run("wg", "show plain public-key");
        let way = format!("endpoint 192.168.77.{other}:51820 allowed-ips 172.31.0.{other}");
        machine.run("wg", &format!("set plain peer {} {way}", key.trim()));
        Host(machine.path(), IpAddr::from([172, 31, 0, own]))
    }))
}
