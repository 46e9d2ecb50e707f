//! Network policies on three machines, as a user meets them.

use crate::cli::{Cli, Kubectl};
use crate::expect::until_holds;
use crate::nodes::Machines;
use pontoon_fixtures::eventually;
use pontoon_tests::{NetworkNamespace, Servers};

const CLOSED: &str = "
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: closed}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}
";

const OPENINGS: &str = "
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: clients}
spec:
  podSelector: {matchExpressions: [{key: app, operator: In, values: [friend, stranger]}]}
  egress:
  - to: [{podSelector: {}}]
  - to:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
      podSelector: {matchLabels: {k8s-app: kube-dns}}
    ports: [{port: 53, protocol: UDP}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {matchLabels: {app: web}}
  ingress: [{from: [{podSelector: {matchLabels: {app: friend}}}], ports: [{port: http}]}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: http}]}
";

const INGRESS: &str = "
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
";

const ADMITS_GATEWAY: &str = "
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: gateway}
spec:
  podSelector: {}
  ingress:
  - from:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
      podSelector: {matchLabels: {app.kubernetes.io/name: pontoon-gateway}}
";

/// curl's exit code when nothing answers in time.
const TIMED_OUT: i32 = 28;

/// A web server. At its start it tries the API server's port, and logs curl's exit code.
fn pod(name: &str, node: &str) -> String {
    format!(
        "
apiVersion: v1
kind: Pod
metadata: {{name: {name}, labels: {{app: {name}}}}}
spec:
  nodeName: {node}
  terminationGracePeriodSeconds: 0
  containers:
  - name: main
    image: host
    command: [sh, -c, 'curl -s -m 1 192.168.77.100:6443; echo $?; exec busybox httpd -f -p 8080 -h /etc']
    ports: [{{name: http, containerPort: 8080}}]
    readinessProbe: {{tcpSocket: {{port: http}}, periodSeconds: 1}}
---"
    )
}

fn warnings(servers: &Servers, manifest: &str) -> String {
    let answer = Kubectl(servers).feed("create --validate=false --dry-run=server -f -", manifest);
    assert_eq!(answer.code, 0, "{answer:?}");
    answer.stderr
}

fn curl_ends_with(servers: &Servers, from: &str, code: i32) {
    let curl = || servers.ask(&format!("exec {from} -- curl -sS -m 1 web"));
    let what = format!("curl of {from} ends with {code}");
    until_holds(&what, curl, |answer| answer.code == code);
}

#[test]
fn policies_hold_from_a_pods_first_packet_and_without_servers_and_are_explained() {
    let mut machines = Machines::start();
    let servers = &machines.servers;
    assert!(warnings(servers, CLOSED).contains("cannot look up names"));
    assert!(!warnings(servers, OPENINGS).contains("cannot look up names"));
    let of_compose = "apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: guest, labels: {compose.pontoon/project: vpn}}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}";
    assert!(!warnings(servers, of_compose).contains("cannot look up names"));
    machines.servers.submit(
        [
            &pod("web", "one"),
            &pod("friend", "two"),
            &pod("stranger", "three"),
            CLOSED,
        ]
        .concat(),
    );
    for name in ["web", "friend", "stranger"] {
        servers.must(&format!(
            "wait --for=condition=Ready pod/{name} --timeout=90s"
        ));
        let log = eventually("the pod has logged", || {
            let log = servers.must(&format!("logs {name}"));
            log.trim().parse::<i32>().map_err(|_| log)
        });
        assert_eq!(log, TIMED_OUT);
    }
    servers.prints("why friend", "cannot look up names");

    machines.servers.submit(OPENINGS);
    curl_ends_with(servers, "friend", 0);
    curl_ends_with(servers, "stranger", TIMED_OUT);
    assert!(!servers.must("why friend").contains("cannot look up names"));
    servers.prints(
        "why svc/web --from default/pod/friend --port 80",
        "8080/tcp is allowed",
    );
    servers.prints("why web --from gateway", "name=pontoon-gateway");
    assert_eq!(
        servers.must("why stranger --to svc/web"),
        "A connection from pod default/stranger to pod default/web on port 8080/tcp is stopped.
  - Egress of pod default/stranger: NetworkPolicy clients allows it.
  - Ingress of pod default/web: isolated by NetworkPolicy closed and web, and no rule there matches.
"
    );
    servers.must("label pod stranger app=friend --overwrite");
    curl_ends_with(servers, "stranger", 0);
    the_gateway_needs_a_rule_on_every_node(&machines);
    a_new_agent_needs_no_server(&mut machines);
}

fn the_gateway_needs_a_rule_on_every_node(machines: &Machines) {
    for (manifest, code) in [(INGRESS, TIMED_OUT), (ADMITS_GATEWAY, 0)] {
        machines.servers.submit(manifest);
        for node in [1, 2] {
            fetch_ends_with(
                machines.servers.namespace(),
                &format!("192.168.77.{node}"),
                code,
            );
        }
    }
}

fn fetch_ends_with(machine: &NetworkNamespace, host: &str, code: i32) {
    let mut curl = machine.command("curl");
    curl.args(["--fail", "-m", "0.9", &format!("{host}/hosts")]);
    until_holds(
        &format!("curl of {host} ends with {code}"),
        || curl.output().unwrap(),
        |it| it.status.code() == Some(code),
    );
}

/// As after a restart of the machine, the kernel has no rules.
fn a_new_agent_needs_no_server(machines: &mut Machines) {
    let web = machines.servers.field("pod web", "{.status.podIP}");
    machines.servers.kill(1);
    machines.agents[0].kill();
    let (own, other) = (&machines.networks[0], &machines.networks[1]);
    let another_node_gets = |code| fetch_ends_with(other, &format!("{}:8080", web.trim()), code);
    another_node_gets(TIMED_OUT);
    own.run("nft", "flush ruleset inet");
    another_node_gets(0);
    machines.agents[0].launch_on(own, &[]);
    another_node_gets(TIMED_OUT);
}
