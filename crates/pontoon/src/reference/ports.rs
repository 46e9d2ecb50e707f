//! Ports, with the numbers that the settings and the sources have.

use super::{SOURCES, check, table};
use crate::config::{Role, tests::read_as};
use regex::Regex;

const HEAD: &str = "\
# Ports

A firewall must let these through for those who connect. Agents connect to servers, and no server connects
to an agent. The last column names [settings](settings.md). [`pontoon dev`](../getting-started/dev.md)
without root listens on 127.0.0.1.

Node ports, load balancers and host ports are open even if the node's firewall denies by default.
[An explicit denial](../guides/firewall.md#close-a-published-port) closes them.
";

/// The value of a number or a range that its crate does not export.
fn constant(file: &str, name: &str) -> String {
    let definition = Regex::new(&format!("const {name}: [^=]+= ([0-9_.=]+);")).unwrap();
    let found = SOURCES
        .get(&format!("crates/{file}"))
        .and_then(|text| definition.captures(text));
    let found = found.unwrap_or_else(|| panic!("{file} does not define {name}"));
    found[1].replace('_', "").replace("..=", " to ")
}

#[test]
fn the_page_is_current() {
    let server = read_as(Some(Role::Server), &[], &[]).unwrap();
    let [api, peers] = [server.listen, server.peer_listen].map(|it| it.port().to_string());
    let vxlan = constant("node/network/src/linux/remote.rs", "VXLAN_PORT");
    let wireguard = constant("kube/policy/src/encryption.rs", "PORT");
    let node_ports = constant("control/objects/src/services.rs", "NODE_PORTS");
    let dns = constant("pontoon/src/node/name_server.rs", "SIDE_PORT");
    let kubelet = pontoon_wire::AGENT_PORT.to_string();
    #[rustfmt::skip]
    let rows: &[[&str; 6]] = &[
        [&api, "TCP", "servers", "clients, nodes, pods, servers", "the API, health and metrics", "`listen`"],
        [&peers, "TCP", "servers", "servers", "replication", "`peer-listen`"],
        ["off", "TCP", "servers", "browsers", "the console", "`console-listen`"],
        ["80, 443", "TCP", "nodes", "visitors", "[Ingresses](../guides/ingress.md)", "`gateway-ports`"],
        [&vxlan, "UDP", "nodes", "nodes", "VXLAN, for [pods on other links](../concepts/network.md)", ""],
        [&wireguard, "UDP", "nodes", "nodes", "WireGuard, when nodes [encrypt](../guides/encryption.md)", ""],
        [&kubelet, "TCP", "nodes", "nodes, Prometheus", "[images](../guides/images.md#how-nodes-share-images), and kubelet's metrics, statistics, pods and logs", "`kubelet-port`"],
        ["10256", "TCP", "nodes", "load balancers", "[the node's health](../guides/load-balancers.md#health-of-a-node)", "`kubelet-port`"],
        ["10249", "TCP", "nodes", "their own programs, at 127.0.0.1", "kube-proxy's `/proxyMode`", "`kubelet-port`"],
        ["off", "TCP", "nodes", "Prometheus", "the agent's health and metrics", "`metrics-listen`"],
        [&node_ports, "TCP, UDP", "nodes", "visitors", "node ports of services", ""],
        ["as in manifests", "TCP, UDP", "nodes", "visitors", "Gateways, load balancers and host ports", ""],
        [&dns, "TCP, UDP", "nodes", "their own pods", "DNS; port 53 of the cluster's DNS server leads here", ""],
    ];
    let head = ["port", "protocol", "on", "who connects", "use", "setting"];
    let rows = table(head, rows.iter().map(|row| row.map(str::to_owned)));
    check("ports", &format!("{HEAD}{rows}"));
}
