//! A rollout under load: no request is lost, though no pod waits before it ends.

use crate::cli::Cli;
use crate::manifests::{deployment, documents, host, pod, pod_spec, service};
use crate::nodes::Machines;
use pontoon_fixtures::Edit;
use serde_json::{Value, json};

/// A web server that ends as a good one does. After TERM it accepts nothing more, completes what has
/// begun, and closes each connection after its next answer.
const SERVER: &str = r#"
import http.server, os, signal, threading, time
leaving = threading.Event()
class Web(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        if self.path == "/long":
            time.sleep(0.7)
        body = os.environ["VERSION"].encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        if leaving.is_set():
            self.send_header("Connection", "close")
            self.close_connection = True
        self.end_headers()
        self.wfile.write(body)
    do_POST = do_GET
    def log_message(self, *words):
        pass
class Server(http.server.ThreadingHTTPServer):
    daemon_threads = False
    request_queue_size = 64
server = Server(("", 8080), Web)
def leave(*_):
    leaving.set()
    threading.Thread(target=server.shutdown).start()
signal.signal(signal.SIGTERM, leave)
server.serve_forever(poll_interval=0.01)
server.server_close()
"#;

/// Asks until it is told to stop: over connections that stay open, over new ones, and for answers
/// that take long. It prints how many were answered by which version, and what failed.
const CLIENT: &str = r#"
import collections, http.client, json, os, sys, threading, time
versions, failures, lock = collections.Counter(), [], threading.Lock()
def ask(path, keep):
    connection = None
    while not os.path.exists(sys.argv[1]):
        try:
            connection = connection or http.client.HTTPConnection("web", 80, timeout=10)
            connection.request("GET", path)
            answer = connection.getresponse()
            body = answer.read().decode()
            with lock:
                versions[body] += 1
            if answer.will_close or not keep:
                connection.close()
                connection = None
        except Exception as error:
            with lock:
                failures.append(f"{path} {keep}: {error!r}")
            connection = None
        time.sleep(0.002)
kinds = [("/", True)] * 4 + [("/", False)] * 4 + [("/long", True)] * 2 + [("/long", False)] * 2
threads = [threading.Thread(target=ask, args=kind) for kind in kinds]
for thread in threads: thread.start()
for thread in threads: thread.join()
print(json.dumps({"versions": versions, "failures": failures}))
"#;

pub(crate) fn manifest(replicas: u32) -> String {
    let container = host(&["python3", "-u", "-c"]).with(json!({
        "args": [SERVER],
        "env": [{"name": "VERSION", "value": "v0"}],
        "readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 1},
    }));
    documents(&[
        deployment("web", pod_spec(15, container)).set("/spec/replicas", replicas),
        service("web", 8080),
        pod("client", pod_spec(0, host(&["sleep", "infinity"]))),
    ])
}

#[test]
fn a_rollout_under_load_loses_no_request() {
    let machines = Machines::start();
    let servers = &machines.servers;
    servers.submit(manifest(4));
    let rolled_out = "rollout status deployment/web --timeout=120s";
    servers.must(rolled_out);
    servers.must("wait --for=condition=Ready pod/client --timeout=60s");
    let stop = servers.directory().join("stop");
    let stop = stop.to_str().unwrap();
    let said = std::thread::scope(|scope| {
        let client = ["exec", "client", "--", "python3", "-c", CLIENT, stop];
        let client = scope.spawn(move || servers.pontoon(1, client).ok());
        for version in ["v1", "v2", "v3"] {
            servers.must(&format!("set env deployment/web VERSION={version}"));
            servers.must(rolled_out);
        }
        std::fs::write(stop, "").unwrap();
        client.join().unwrap()
    });
    let said: Value = serde_json::from_str(&said).unwrap();
    assert_eq!(said["failures"], json!([]), "{said}");
    for version in ["v0", "v1", "v2", "v3"] {
        assert!(said["versions"][version].as_u64() > Some(0), "{said}");
    }
}
