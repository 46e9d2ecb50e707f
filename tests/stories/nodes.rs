//! Three machines on one network: pods reach each other by address and by name, whichever machine
//! they are on.

mod agents;
mod interfaces;
mod ipv6;
mod operating;

use crate::backups::site::plug_in;
use crate::cli::Cli;
use crate::expect::until_has;
use crate::manifests::{deployment, documents, host, pod_spec};
use crate::membership::join_node;
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, NetworkNamespace, Servers};
use serde_json::Value;

const SERVER: &str = "192.168.77.100:6443";

/// A web server on each machine that says its name and whom it sees, and a service in front of all.
fn manifest(nodes: &[&str]) -> String {
    let pods = nodes.iter().map(|node| {
        format!(
            r#"apiVersion: v1
kind: Pod
metadata: {{name: web-{node}, labels: {{app: web}}}}
spec:
  nodeName: {node}
  terminationGracePeriodSeconds: 1
  containers:
  - name: main
    image: host
    command: [python3, -u, -c]
    args:
    - |
      import http.server
      class Web(http.server.BaseHTTPRequestHandler):
          def do_GET(self):
              self.send_response(200)
              self.end_headers()
              self.wfile.write(("{node} " + self.client_address[0]).encode())
          def log_message(self, *words):
              pass
      http.server.ThreadingHTTPServer(("", 8080), Web).serve_forever()
    readinessProbe: {{httpGet: {{port: 8080}}, periodSeconds: 1}}
---
"#
        )
    });
    let service = "apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec:\n  type: LoadBalancer\n  selector: {app: web}\n  ports: [{port: 80, targetPort: 8080, nodePort: 30080}]\n";
    pods.collect::<String>() + service
}

/// A machine's network, linked to the bridge of the servers'.
pub(crate) fn machine(servers: &Servers, number: u8) -> NetworkNamespace {
    plug_in(servers, "192.168.77", number.into())
}

fn asked(servers: &Servers, from: &str, url: &str) -> Result<String, String> {
    let answer = servers.pontoon(1, ["exec", from, "--", "curl", "-sS", "-m", "3", url]);
    if answer.code == 0 {
        Ok(answer.stdout)
    } else {
        Err(answer.stderr)
    }
}

/// A server and three nodes, each on a machine of its own.
pub(crate) struct Machines {
    pub(crate) servers: Servers,
    pub(crate) networks: Vec<NetworkNamespace>,
    pub(crate) agents: Vec<AgentProcess>,
}

pub(crate) const NAMES: [&str; 3] = ["one", "two", "three"];

impl Machines {
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    /// The same with more flags for the agents.
    pub(crate) fn start_with(flags: &[&str]) -> Self {
        let mut servers = Servers::new();
        for words in [
            "link add switch type bridge",
            "address add 192.168.77.100/24 dev switch",
            "link set switch up",
        ] {
            servers.namespace().run("ip", words);
        }
        servers.start_at(1, SERVER);
        let url = format!("https://{SERVER}");
        let networks: Vec<NetworkNamespace> = (1..=3).map(|n| machine(&servers, n)).collect();
        let agents = NAMES
            .iter()
            .zip(&networks)
            .map(|(name, machine)| {
                let token = servers.token(1, "agent");
                let joining = ["--server", &url, "--token", &token];
                AgentProcess::start_on(machine, &servers, name, &[&joining, flags].concat())
            })
            .collect();
        Self {
            servers,
            networks,
            agents,
        }
    }
}

#[test]
fn pods_of_three_machines_reach_each_other_by_address_and_name() {
    let machines = Machines::start();
    machines.servers.submit(manifest(&NAMES));
    let Machines {
        mut servers,
        networks,
        mut agents,
    } = machines;
    let names = NAMES;
    let addresses: Vec<String> = names
        .iter()
        .map(|name| {
            let pod = format!("pod/web-{name}");
            servers.must(&format!("wait --for=condition=Ready {pod} --timeout=60s"));
            servers.field(&pod, "{.status.podIP}").trim().to_owned()
        })
        .collect();
    // Each pod from each other one, and nobody's address is translated.
    for (from, own) in names.iter().zip(&addresses) {
        for (to, address) in names.iter().zip(&addresses) {
            let url = format!("http://{address}:8080/");
            let said = eventually(&format!("{to} answers {from}"), || {
                asked(&servers, &format!("web-{from}"), &url)
            });
            assert_eq!(said, format!("{to} {own}"));
        }
    }
    // By name, until every machine's pod has answered; and by a port of any machine.
    let mut seen = std::collections::BTreeSet::new();
    eventually("the service leads to every machine", || {
        let said = asked(&servers, "web-one", "http://web.default.svc.cluster.local/")?;
        seen.extend(said.split(' ').next().map(str::to_owned));
        (seen.len() == 3).then_some(()).ok_or(format!("{seen:?}"))
    });
    for machine in 1..=3 {
        let url = format!("http://192.168.77.{machine}:30080/");
        servers.namespace().run("curl", &format!("-sS -m 30 {url}"));
    }
    the_load_balancer_answers_at(&servers, [1, 2, 3]);
    a_machine_gets_another_address(&servers, &networks[2], &addresses);
    the_load_balancer_answers_at(&servers, [1, 2, 33]);
    // Without any server, a new agent makes the routes again from what is on its disk.
    servers.kill(1);
    agents[0].kill();
    let machine = &networks[0];
    let reached = || {
        let url = format!("http://{}:8080/", addresses[1]);
        let curl = machine
            .command("curl")
            .args(["-sS", "-m", "3", &url])
            .output();
        let said = String::from_utf8(curl.unwrap().stdout).unwrap();
        said.starts_with("two ").then_some(()).ok_or(said)
    };
    machine.run("ip", "route flush proto 112");
    assert!(reached().is_err());
    agents[0].launch_on(machine, &[]);
    eventually("another machine's pod answers again", reached);
}

/// `wireguard.rs` has the nodes that encrypt.
#[test]
fn a_node_takes_pods_in_a_cluster_that_encrypts_only_if_it_has_wireguard() {
    let servers = Servers::of(1);
    let mut probe = servers.namespace().command("ip");
    let probe = probe.args(["link", "add", "probe", "type", "wireguard"]);
    let has_wireguard = probe.output().unwrap().status.success();
    let _agent = join_node(&servers, "one", &[]);
    let pontoon = |words: &str| servers.pontoon(1, words.split(' '));
    let ready = r#"{.status.conditions[?(@.type=="Ready")].status}"#;
    let _ = pontoon("label namespace kube-system pontoon/node-encryption=wireguard").ok();
    if has_wireguard {
        until_has("112:", || servers.namespace().run("ip", "rule"));
        return servers.until_field("node/one", ready, "True");
    }
    servers.until_field("node/one", ready, "False");
    let why = pontoon("why node/one").stdout;
    assert!(why.contains("has no WireGuard"), "{why}");
    let _ = pontoon("label namespace kube-system pontoon/node-encryption=off --overwrite").ok();
    servers.until_field("node/one", ready, "True");
}

/// From outside the cluster, each of these machines leads to the pods of all machines.
fn the_load_balancer_answers_at(servers: &Servers, machines: [u8; 3]) {
    let addresses = machines.map(|number| format!("192.168.77.{number}"));
    servers.until_field(
        "service/web",
        "{.status.loadBalancer.ingress[*].ip}",
        &addresses.join(" "),
    );
    for address in addresses {
        let mut seen = String::new();
        eventually(&format!("{address} leads to every pod"), || {
            let mut curl = servers.namespace().command("curl");
            let said = curl.args(["-s", "-m", "3", &address]).output().unwrap();
            seen.push_str(&String::from_utf8_lossy(&said.stdout));
            NAMES
                .iter()
                .all(|name| seen.contains(name))
                .then_some(())
                .ok_or(seen.clone())
        });
    }
}

/// The third machine's pod runs on, and is reached again.
fn a_machine_gets_another_address(servers: &Servers, machine: &NetworkNamespace, pods: &[String]) {
    machine.run("ip", "address del 192.168.77.3/24 dev uplink");
    machine.run("ip", "address add 192.168.77.33/24 dev uplink");
    let template = "{.status.hostIP},{.status.containerStatuses[0].restartCount}";
    servers.until_field("pod/web-three", template, "192.168.77.33,0");
    for (from, to) in [("web-one", &pods[2]), ("web-three", &pods[0])] {
        eventually(&format!("{to} answers {from}"), || {
            asked(servers, from, &format!("http://{to}:8080/"))
        });
    }
}

/// A pod that begins on the third machine, and can move to the first.
fn movable() -> Value {
    let spec = pod_spec(1, host(&["sleep", "600"]));
    deployment("movable", spec.set("/nodeSelector/takes", "movable"))
}

#[test]
fn a_dead_machine_loses_its_traffic_and_one_without_an_agent_keeps_it() {
    let mut machines = Machines::start();
    let label = |servers: &Servers, node| servers.pontoon(1, ["label", node, "takes=movable"]).ok();
    label(&machines.servers, "node/three");
    machines
        .servers
        .submit(manifest(&NAMES) + &documents(&[movable()]));
    let servers = &machines.servers;
    let condition = |node: &str, kind: &str, field: &str, expected: &str| {
        let template = format!("{{.status.conditions[?(@.type=='{kind}')].{field}}}");
        servers.until_field(&format!("node/{node}"), &template, expected);
    };
    let served_by = |nodes: &str| {
        eventually(&format!("{nodes} serve"), || {
            let path = "-o=jsonpath={.subsets[0].addresses[*].nodeName}";
            let get = ["get", "endpoints/web", "--ignore-not-found", path];
            let shown = servers.pontoon(1, get).ok();
            let mut serving: Vec<&str> = shown.split_whitespace().collect();
            serving.sort_unstable();
            (serving.join(" ") == nodes).then_some(()).ok_or(shown)
        });
    };
    served_by("one three two");
    servers.until_field("deployment/movable", "{.status.readyReplicas}", "1");
    for kind in ["PodsUnreachable", "ServicesUnreachable", "DNSUnreachable"] {
        for node in NAMES {
            condition(node, kind, "status", "False");
        }
    }
    label(servers, "node/one");

    machines.agents[1].kill();
    servers.namespace().run("ip", "link set port3 down");
    condition("three", "Suspected", "status", "True");
    served_by("one two");
    condition("one", "PodsUnreachable", "reason", "NodeSilent");
    eventually("a spare pod runs beside the lost one", || {
        let path = "-o=jsonpath={range .items[*]}{.spec.nodeName}:{.status.phase} {end}";
        let pods = servers.pontoon(1, ["get", "pods", "-l", "app=movable", path]);
        let pods = pods.ok();
        let both = pods.contains("one:Running") && pods.contains("three:Running");
        both.then_some(()).ok_or(pods)
    });
    condition("two", "Suspected", "status", "");
    condition("two", "AgentSilent", "status", "True");
    let told = servers.pontoon(1, ["why"]).ok();
    assert!(told.contains("Node two has a silent agent"), "{told}");
    assert!(!told.contains("Node one is ready, but"), "{told}");

    servers.namespace().run("ip", "link set port3 up");
    served_by("one three two");
    condition("one", "PodsUnreachable", "status", "False");
}
