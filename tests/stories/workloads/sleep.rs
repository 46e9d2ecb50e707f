//! Start order and sleep, with a real gateway and real pods.

use pontoon_tests::{Cluster, PATIENCE, User, eventually};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

/// The program has no readiness probe, so its pod is ready before it listens.
const WEB: &str = "apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations: {pontoon/sleep-after: 1s, pontoon/start-after: job/migrate}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: host, command: [python3, -m, http.server, '8080']}]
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

const MIGRATE: &str = "apiVersion: batch/v1
kind: Job
metadata: {name: migrate}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: main, image: host, command: ['true']}]
";

fn why_says(cluster: &Cluster, object: &str, part: &str) {
    eventually(part, || {
        let text = cluster.pontoon(["why", object]).stdout;
        text.contains(part).then_some(()).ok_or(text)
    });
}

fn visit(cluster: &Cluster) {
    let connected = cluster
        .namespace()
        .inside(|| TcpStream::connect("127.0.0.1:80"));
    let (mut stream, mut answer) = (connected.unwrap(), String::new());
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream
        .write_all(b"GET / HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n")
        .unwrap();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
}

#[test]
fn a_deployment_starts_after_its_job_sleeps_and_wakes_also_after_a_restart() {
    let mut cluster = Cluster::start_as(User::Root);
    cluster.apply(WEB);
    why_says(&cluster, "deployment/web", "job/migrate does not exist");
    for (annotation, part) in [
        ("pontoon/sleep-after=10", "must be a duration"),
        ("pontoon/start-after=db", "must be KIND/NAME"),
        ("pontoon/sleepafter=1m", "did you mean pontoon/sleep-after?"),
    ] {
        let said = cluster.kubectl(["annotate", "--overwrite", "deployment/web", annotation]);
        assert!(said.stderr.contains(part), "{}", said.stderr);
    }
    cluster.apply(MIGRATE);
    why_says(&cluster, "deployment/web", "is healthy: it sleeps");
    visit(&cluster);

    why_says(&cluster, "service/web", "Deployment web sleeps");
    let status = cluster
        .pontoon(["rollout", "status", "deployment/web"])
        .ok();
    assert!(status.contains("it sleeps"), "{status}");
    cluster.kill();
    cluster.run();
    visit(&cluster);
}
