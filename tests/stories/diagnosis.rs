//! `why` and `apply --wait` with a real node and real controllers.

mod alerts;
mod metrics;
mod next_commands;
mod signal_rules;
mod traces;
mod why_machines;

use crate::cli::Cli;
use crate::expect::{assert_has, until_has};
use crate::manifests::{config_map, deployment, documents, host, object, pod_spec};
use pontoon_fixtures::Edit;
use pontoon_tests::Cluster;
use serde_json::json;

fn says(cluster: &Cluster, words: &str, wanted: &str) -> String {
    until_has(wanted, || cluster.must(words))
}

/// Runs the first `Next:` of an answer as a shell reads it.
fn follow(cluster: &Cluster, answer: &str) -> String {
    let mut lines = answer.lines();
    let next = lines.find_map(|line| line.strip_prefix("Next: "));
    cluster.call("sh", ["-c", next.unwrap()], "").ok()
}

fn a_viewer_reads_and_cannot_acknowledge(cluster: &Cluster) {
    cluster.apply(
        "{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: ann, namespace: shop},
          roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view},
          subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: ann}]}",
    );
    let told = says(cluster, "why -n shop --as ann", "Pod shop/broken");
    assert!(told.matches("forbidden").count() <= 1, "{told}");
    assert!(
        !told.contains("Secret") && !told.contains("Webhook"),
        "{told}"
    );
    until_has("patch", || {
        cluster.ask("ack broken -n shop --as ann").failed()
    });
    let pod = cluster.must("get pod broken -n shop -o json");
    assert!(!pod.contains("acknowledged"));
}

#[test]
fn why_sees_sockets_and_logs_and_its_commands_work() {
    let cluster = Cluster::start();
    let run = |words: &str| cluster.pontoon(words.split(' ')).ok();
    run("create namespace shop");
    // A user who may not read the Namespace still gets a report.
    says(&cluster, "why -n shop --as ann", "Not checked: ");
    run("run web -n shop --port 8080 -- busybox httpd -f -p 8080");
    run("expose pod web -n shop --port 80 --target-port 80");
    run("run shy -n shop --port 8080 --expose -- busybox httpd -f -p 127.0.0.1:8080");
    run("run broken -n shop -- cat /no-such-file");

    let told = says(&cluster, "why svc/web -n shop", ":8080.");
    follow(&cluster, &told);
    says(&cluster, "why svc/web -n shop", "is healthy");
    let told = says(&cluster, "why broken -n shop", "ends with: cat: ");
    a_viewer_reads_and_cannot_acknowledge(&cluster);
    follow(&cluster, &told);

    let told = says(
        &cluster,
        "why",
        "Effect: Service shop/shy leads to port 8080",
    );
    assert_has(
        &told,
        "Pod shop/shy runs and is ready, but listens on port 8080 only at 127.0.0.1",
    );
}

#[test]
fn a_wait_succeeds_only_for_the_configuration_that_was_applied() {
    let cluster = Cluster::start();
    cluster.wait_for_node();
    let apply = |mode: &str, timeout: &str| {
        let container = host(&["sleep", "1000"]).with(json!({
            "name": "web",
            "envFrom": [{"secretRef": {"name": "conf"}}, {"configMapRef": {"name": "conf"}}],
            "readinessProbe": {"exec": {"command": ["sh", "-c", "[ $MODE != bad ]"]}, "periodSeconds": 1},
        }));
        let follows = json!({"rollout.pontoon/on-config-change": "true"});
        let manifest = documents(&[
            object("v1", "Secret", "conf").set("/stringData/MODE", mode),
            config_map("conf").set("/data/LABEL", mode),
            deployment("web", pod_spec(0, container)).set("/metadata/annotations", follows),
        ]);
        cluster.feed(&format!("apply -f - --wait --timeout {timeout}"), &manifest)
    };
    let _ = apply("good", "60s").ok();
    let told = apply("bad", "1s").failed();
    assert!(told.contains("timed out waiting for"), "{told}");
    let _ = apply("mended", "60s").ok();
}

#[test]
fn a_wait_does_not_succeed_for_a_pod_without_a_probe_that_crashes_at_once() {
    let cluster = Cluster::start();
    cluster.wait_for_node();
    let apply = |name: &str, script: &str, timeout: &str| {
        let manifest = deployment(name, pod_spec(0, host(&["sh", "-c", script]))).to_string();
        cluster.feed(&format!("apply -f - --wait --timeout {timeout}"), &manifest)
    };
    let _ = apply("steady", "sleep 1000", "60s").ok();
    let told = apply("brief", "sleep 0.2; exit 1", "3s").failed();
    assert!(told.contains("timed out waiting for"), "{told}");
}
