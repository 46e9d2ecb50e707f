//! Names and services on one node: from pods, from the node, with and without endpoints.

mod addresses;
mod gateway;
mod https;
mod name_server;
mod network_policies;
mod public_address;
mod routes;

use crate::cli::{Cli, Kubectl};
use crate::expect::{until_equals, until_holds};
use crate::manifests::{documents, host, pod, pod_spec};
use pontoon_fixtures::eventually;
use pontoon_tests::Cluster;
use std::io::{self, Write as _};
use std::net::TcpStream;

/// A web server and a UDP echo that tell which pod they are, ready as long as `/tmp/...` of their own says so.
fn server(name: &str, labels: &str, more: &str) -> String {
    format!(
        r#"
apiVersion: v1
kind: Pod
metadata: {{name: {name}, labels: {{{labels}}}}}
spec:
  terminationGracePeriodSeconds: 1
{more}
  containers:
  - name: main
    image: host
    command: [python3, -u, -c]
    args:
    - |
      import http.server, os, socket, threading
      name = os.environ["NAME"]
      class Web(http.server.BaseHTTPRequestHandler):
          ready = True
          def do_GET(self):
              if self.path == "/unready":
                  Web.ready = False
              code = 503 if self.path == "/ready" and not Web.ready else 200
              body = (name + " " + self.client_address[0] + "\n").encode()
              self.send_response(code)
              self.send_header("Content-Length", str(len(body)))
              self.end_headers()
              self.wfile.write(body)
          def log_message(self, *words):
              pass
      def echo():
          udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
          udp.bind(("", 9053))
          while True:
              data, peer = udp.recvfrom(2048)
              udp.sendto(name.encode() + b" " + data, peer)
      threading.Thread(target=echo, daemon=True).start()
      http.server.ThreadingHTTPServer(("", 8080), Web).serve_forever()
    env: [{{name: NAME, value: {name}}}]
    ports: [{{name: http, containerPort: 8080}}, {{name: echo, containerPort: 9053, protocol: UDP}}]
    readinessProbe: {{httpGet: {{path: /ready, port: http}}, periodSeconds: 1}}
    resources: {{requests: {{cpu: 10m}}}}
---
"#
    )
}

const SERVICES: &str = r"
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports:
  - {name: http, port: 80, targetPort: http}
  - {name: echo, port: 53, targetPort: echo, protocol: UDP}
---
apiVersion: v1
kind: Service
metadata: {name: sticky}
spec:
  selector: {app: web}
  sessionAffinity: ClientIP
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: nobody}
spec:
  selector: {app: nobody}
  ports: [{port: 80}]
---
apiVersion: v1
kind: Service
metadata: {name: peers}
spec:
  clusterIP: None
  selector: {app: web}
  ports: [{name: http, port: 8080, targetPort: http}]
---
apiVersion: v1
kind: Service
metadata: {name: elsewhere}
spec: {type: ExternalName, externalName: web.default.svc.cluster.local}
---
apiVersion: v1
kind: Service
metadata: {name: alone}
spec:
  selector: {name: web-0}
  ports: [{port: 80, targetPort: http}]
";

fn start() -> Cluster {
    let cluster = Cluster::start();
    let pods: String = (0..3)
        .map(|n| {
            server(
                &format!("web-{n}"),
                &format!("app: web, name: web-{n}"),
                &format!("  hostname: host-{n}\n  subdomain: peers"),
            )
        })
        .collect();
    let asker = documents(&[pod("asker", pod_spec(1, host(&["sleep", "infinity"])))]);
    cluster.apply(&format!("{pods}{SERVICES}{asker}"));
    for pod in ["pod/web-0", "pod/web-1", "pod/web-2", "pod/asker"] {
        cluster.wait("condition=Ready", pod);
    }
    until_equals("all three are endpoints", 3_usize, || {
        let addresses = jsonpath(&cluster, "endpoints/web", ".subsets[0].addresses[*].ip");
        addresses.split_whitespace().count()
    });
    cluster
}

fn jsonpath(cluster: &Cluster, what: &str, path: &str) -> String {
    Kubectl(cluster).field(what, &format!("{{{path}}}"))
}

/// The flags with which curl says only the page, or why it has none.
const CURL: &str = "--silent --show-error --fail --max-time 30";

/// Asks over HTTP from inside a pod.
fn ask_from(cluster: &Cluster, pod: &str, url: &str) -> String {
    cluster.must(&format!("exec {pod} -- curl {CURL} {url}"))
}

/// Asks over HTTP from the node.
fn ask_from_node(cluster: &Cluster, url: &str) -> String {
    cluster.call("curl", CURL.split(' ').chain([url]), "").ok()
}

fn names_answer(cluster: &Cluster) {
    for name in [
        "web",
        "web.default",
        "web.default.svc",
        "web.default.svc.cluster.local",
        "elsewhere",
    ] {
        let answer = ask_from(cluster, "asker", &format!("http://{name}/"));
        assert!(answer.starts_with("web-"), "{name}: {answer}");
    }
    let resolve = |name: &str| {
        let answer = cluster.exec("asker", &["getent", "ahostsv4", name]).ok();
        let mut found: Vec<String> = answer
            .lines()
            .filter_map(|line| line.split_whitespace().next())
            .map(str::to_owned)
            .collect();
        found.sort();
        found.dedup();
        found
    };
    assert_eq!(
        resolve("web"),
        [jsonpath(cluster, "service/web", ".spec.clusterIP")]
    );
    let mut pods: Vec<String> = (0..3)
        .map(|n| jsonpath(cluster, &format!("pod/web-{n}"), ".status.podIP"))
        .collect();
    assert_eq!(
        resolve("host-1.peers.default.svc.cluster.local"),
        [pods[1].clone()]
    );
    pods.sort();
    assert_eq!(resolve("peers"), pods, "a headless service is its pods");
    let refused = cluster.exec("asker", &["getent", "hosts", "no-such-service"]);
    assert_eq!(refused.code, 2, "{refused:?}");
    assert_eq!(cluster.exec("web-1", &["hostname"]).ok().trim(), "host-1");
}

/// A resolver tries `web.default` in the first of its domains first; the answer to that question is the one it is after.
fn a_search_list_is_one_round_trip(cluster: &Cluster) {
    let program = "import socket, struct
name = 'web.default.default.svc.cluster.local'
question = b''.join(bytes([len(part)]) + part.encode() for part in name.split('.')) + b'\\0\\0\\x01\\0\\x01'
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.settimeout(5)
server = [line.split()[1] for line in open('/etc/resolv.conf') if line.startswith('nameserver')][0]
s.sendto(struct.pack('>6H', 7, 0x100, 1, 0, 0, 0) + question, (server, 53))
answer = s.recv(2048)
print(answer[3] & 15, struct.unpack('>H', answer[6:8])[0], socket.inet_ntoa(answer[-4:]))";
    let answer = cluster.exec("asker", &["python3", "-c", program]).ok();
    let address = jsonpath(cluster, "service/web", ".spec.clusterIP");
    assert_eq!(
        answer.trim(),
        format!("0 2 {address}"),
        "an alias and its address"
    );
}

fn addresses_answer(cluster: &Cluster) {
    let address = jsonpath(cluster, "service/web", ".spec.clusterIP");
    let mut answered = std::collections::BTreeSet::new();
    for _ in 0..60 {
        answered.insert(
            ask_from_node(cluster, &format!("http://{address}/"))
                .split(' ')
                .next()
                .unwrap()
                .to_owned(),
        );
    }
    assert_eq!(
        answered.len(),
        3,
        "the node reaches every endpoint: {answered:?}"
    );
    // Hairpin: a service whose one endpoint is the pod that asks.
    let alone = jsonpath(cluster, "service/alone", ".spec.clusterIP");
    assert!(ask_from(cluster, "web-0", &format!("http://{alone}/")).starts_with("web-0 "));
    // A pod is seen by its own address: nothing rewrites its source on the way to another pod.
    let own = jsonpath(cluster, "pod/asker", ".status.podIP");
    assert_eq!(
        ask_from(cluster, "asker", &format!("http://{alone}/")),
        format!("web-0 {own}\n")
    );
    let sticky = jsonpath(cluster, "service/sticky", ".spec.clusterIP");
    let first = ask_from(cluster, "asker", &format!("http://{sticky}/"));
    for _ in 0..8 {
        assert_eq!(
            ask_from(cluster, "asker", &format!("http://{sticky}/")),
            first,
            "one client stays with one pod"
        );
    }
}

fn datagrams_answer(cluster: &Cluster) {
    let program = "import socket; s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.settimeout(5); \
                   s.sendto(b'hello', ('web.default.svc.cluster.local', 53)); print(s.recvfrom(2048)[0].decode())";
    let answer = cluster.exec("asker", &["python3", "-c", program]).ok();
    assert!(
        answer.starts_with("web-") && answer.ends_with(" hello\n"),
        "{answer}"
    );
}

fn a_service_without_endpoints_refuses(cluster: &Cluster) {
    let address = jsonpath(cluster, "service/nobody", ".spec.clusterIP");
    let url = format!("http://{address}/");
    let arguments = ["--silent", "--show-error", "--max-time", "30", &url];
    for (from, answer) in [
        ("node", cluster.call("curl", arguments, "")),
        (
            "pod",
            cluster.pontoon(["exec", "asker", "--", "curl"].iter().chain(&arguments)),
        ),
    ] {
        assert!(
            answer.stderr.contains("(7)"),
            "{from}: curl's code 7 is a refused connection: {answer:?}"
        );
    }
}

/// A pod that turns unready gets no connections through its service.
fn an_unready_pod_leaves(cluster: &Cluster) {
    let address = jsonpath(cluster, "service/web", ".spec.clusterIP");
    let pod = jsonpath(cluster, "pod/web-2", ".status.podIP");
    ask_from_node(cluster, &format!("http://{pod}:8080/unready"));
    eventually("only the other pods answer", || {
        // Sixty calls miss one of three endpoints with a chance under 10^-10.
        cluster.namespace().inside(|| {
            (0..60).try_for_each(|_| match get(&address) {
                Ok(answer) if answer.contains("web-") && !answer.contains("web-2 ") => Ok(()),
                other => Err(format!("{other:?}")),
            })
        })
    });
    let ready = r#".status.conditions[?(@.type=="Ready")].status"#;
    until_equals("the API shows it", "False", || {
        jsonpath(cluster, "pod/web-2", ready)
    });
    let peers = || cluster.must("exec asker -- getent ahostsv4 peers");
    until_holds("its name goes as well", peers, |it| !it.contains(&pod));
}

fn get(address: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect((address, 80))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    io::read_to_string(stream)
}

#[test]
fn names_and_services_answer_from_pods_and_from_the_node() {
    let cluster = start();
    names_answer(&cluster);
    a_search_list_is_one_round_trip(&cluster);
    addresses_answer(&cluster);
    datagrams_answer(&cluster);
    a_service_without_endpoints_refuses(&cluster);
    an_unready_pod_leaves(&cluster);
}
