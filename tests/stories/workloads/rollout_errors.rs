//! A revision whose pods are ready and answer 500, with a real gateway.

use pontoon_tests::{Cluster, PATIENCE, User, eventually};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

const WEB: &str = "apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations: {rollout.pontoon/auto-rollback: 'true', rollout.pontoon/max-error-rate: 20%}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: host
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
        command:
        - python3
        - -c
        - |
          import http.server
          class Web(http.server.BaseHTTPRequestHandler):
              def do_GET(self):
                  self.send_response(STATUS)
                  self.end_headers()
          http.server.ThreadingHTTPServer(('', 8080), Web).serve_forever()
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  rules:
  - host: web.test
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
";

fn visit(cluster: &Cluster) -> std::io::Result<String> {
    let mut stream = cluster
        .namespace()
        .inside(|| TcpStream::connect("127.0.0.1:80"))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(b"GET / HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

fn visitors_get(cluster: &Cluster, status: &str) {
    eventually(status, || {
        let answer = visit(cluster).unwrap_or_else(|error| error.to_string());
        (answer.split(' ').nth(1) == Some(status))
            .then_some(())
            .ok_or(answer)
    });
}

#[test]
fn a_revision_that_answers_500_is_rolled_back() {
    let cluster = Cluster::start_as(User::Root);
    let [good, bad] = ["200", "500"].map(|status| WEB.replace("STATUS", status));
    let status = ["rollout", "status", "deployment/web"];
    cluster.apply(&good);
    let _ = cluster.pontoon(status).ok();
    visitors_get(&cluster, "200");

    cluster.apply(&bad);
    for _ in 0..30 {
        visitors_get(&cluster, "500");
    }
    let reason = "requests at the gateway (allowed: 20%)";
    eventually(reason, || {
        let text = cluster.pontoon(["why", "deployment/web"]).stdout;
        text.contains(reason).then_some(()).ok_or(text)
    });
    let said = cluster.pontoon(status).stderr;
    assert!(said.contains(reason), "{said}");
    visitors_get(&cluster, "200");
}
