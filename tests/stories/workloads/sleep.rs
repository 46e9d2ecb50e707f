//! Start order and sleep, with a real gateway and real pods.

use crate::cli::Cli;
use crate::manifests::{deployment, documents, host, ingress, pod_spec, service};
use crate::visitor::front_page;
use pontoon_fixtures::Edit;
use pontoon_tests::{Cluster, User};
use serde_json::json;

/// The program has no readiness probe, so its pod is ready before it listens.
fn web() -> String {
    let spec = pod_spec(1, host(&["python3", "-m", "http.server", "8080"]));
    let order = json!({"pontoon/sleep-after": "1s", "pontoon/start-after": "job/migrate"});
    documents(&[
        deployment("web", spec).set("/metadata/annotations", order),
        service("web", 8080),
        ingress("web", "web.test"),
    ])
}

const MIGRATE: &str = "apiVersion: batch/v1
kind: Job
metadata: {name: migrate}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: main, image: host, command: ['true']}]
";

fn visit(cluster: &Cluster) {
    let answer = front_page(cluster, "web.test").unwrap();
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
}

#[test]
fn a_deployment_starts_after_its_job_sleeps_and_wakes_also_after_a_restart() {
    let mut cluster = Cluster::start_as(User::Root);
    cluster.apply(&web());
    cluster.until_prints("why deployment/web", "job/migrate does not exist");
    for (annotation, part) in [
        ("pontoon/sleep-after=10", "must be a duration"),
        ("pontoon/start-after=db", "must be KIND/NAME"),
        ("pontoon/sleepafter=1m", "did you mean pontoon/sleep-after?"),
    ] {
        let said = cluster.kubectl(["annotate", "--overwrite", "deployment/web", annotation]);
        assert!(said.stderr.contains(part), "{}", said.stderr);
    }
    cluster.apply(MIGRATE);
    cluster.until_prints("why deployment/web", "is healthy: it sleeps");
    visit(&cluster);

    cluster.until_prints("why service/web", "Deployment web sleeps");
    cluster.prints("rollout status deployment/web", "it sleeps");
    cluster.kill();
    cluster.run();
    visit(&cluster);
}
