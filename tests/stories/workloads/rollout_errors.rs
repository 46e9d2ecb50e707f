//! A revision whose pods are ready and answer 500, with a real gateway.

use crate::cli::Cli;
use crate::manifests::{deployment, documents, host, ingress, pod_spec, service};
use crate::visitor::{front_page, with_status};
use pontoon_fixtures::Edit;
use pontoon_fixtures::eventually;
use pontoon_tests::{Cluster, User};
use serde_json::json;

const SERVER: &str = "import http.server
class Web(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(STATUS)
        self.end_headers()
http.server.ThreadingHTTPServer(('', 8080), Web).serve_forever()
";

/// A site that answers with this status.
fn web(status: &str) -> String {
    let probe = json!({"tcpSocket": {"port": 8080}, "periodSeconds": 1});
    let container = host(&["python3", "-c", &SERVER.replace("STATUS", status)]);
    let rules =
        json!({"rollout.pontoon/auto-rollback": "true", "rollout.pontoon/max-error-rate": "20%"});
    let spec = pod_spec(1, container.set("/readinessProbe", probe));
    documents(&[
        deployment("web", spec).set("/metadata/annotations", rules),
        service("web", 8080),
        ingress("web", "web.test"),
    ])
}

fn visitors_get(cluster: &Cluster, status: &str) {
    eventually(status, || {
        with_status(front_page(cluster, "web.test")?, status)
    });
}

#[test]
fn a_revision_that_answers_500_is_rolled_back() {
    let cluster = Cluster::start_as(User::Root);
    let [good, bad] = ["200", "500"].map(web);
    let status = ["rollout", "status", "deployment/web"];
    cluster.apply(&good);
    let _ = cluster.pontoon(status).ok();
    visitors_get(&cluster, "200");

    cluster.apply(&bad);
    for _ in 0..30 {
        visitors_get(&cluster, "500");
    }
    let reason = "requests at the gateway (allowed: 20%)";
    cluster.until_prints("why deployment/web", reason);
    let said = cluster.pontoon(status).stderr;
    assert!(said.contains(reason), "{said}");
    visitors_get(&cluster, "200");
}
