//! `why` and `apply --wait` with a real node and real controllers.

mod alerts;
mod metrics;
mod next_commands;
mod signal_rules;
mod traces;
mod why_machines;

use pontoon_tests::{Cluster, eventually};

fn says(cluster: &Cluster, words: &str, wanted: &str) -> String {
    eventually(wanted, || {
        let told = cluster.pontoon(words.split(' ')).ok();
        told.contains(wanted).then(|| told.clone()).ok_or(told)
    })
}

/// Runs the first `Next:` of an answer as a shell reads it.
fn follow(cluster: &Cluster, answer: &str) -> String {
    let mut lines = answer.lines();
    let next = lines.find_map(|line| line.strip_prefix("Next: "));
    cluster.call("sh", ["-c", next.unwrap()], "").ok()
}

fn a_viewer_reads_and_cannot_acknowledge(cluster: &Cluster) {
    let run = |words: &str| cluster.pontoon(words.split(' '));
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
    eventually("the acknowledgement is refused", || {
        let told = run("ack broken -n shop --as ann").failed();
        told.contains("patch").then_some(()).ok_or(told)
    });
    assert!(
        !run("get pod broken -n shop -o json")
            .ok()
            .contains("acknowledged")
    );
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
    assert!(
        told.contains("Pod shop/shy runs and is ready, but listens on port 8080 only at 127.0.0.1"),
        "{told}"
    );
}

#[test]
fn a_wait_succeeds_only_for_the_configuration_that_was_applied() {
    let cluster = Cluster::start();
    cluster.wait_for_node();
    let file = cluster.home().join("web.yaml");
    let apply = |mode: &str, timeout: &str| {
        let manifest = format!(
            "
{{apiVersion: v1, kind: Secret, metadata: {{name: conf}}, stringData: {{MODE: {mode}}}}}
---
{{apiVersion: v1, kind: ConfigMap, metadata: {{name: conf}}, data: {{LABEL: {mode}}}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web, annotations: {{rollout.pontoon/on-config-change: 'true'}}}}
spec:
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata: {{labels: {{app: web}}}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: web
        image: host
        command: [sleep, '1000']
        envFrom: [{{secretRef: {{name: conf}}}}, {{configMapRef: {{name: conf}}}}]
        readinessProbe: {{exec: {{command: [sh, -c, '[ $MODE != bad ]']}}, periodSeconds: 1}}
"
        );
        std::fs::write(&file, manifest).unwrap();
        cluster.pontoon([
            "apply",
            "-f",
            file.to_str().unwrap(),
            "--wait",
            "--timeout",
            timeout,
        ])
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
        let manifest = format!(
            "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: {name}}}, spec: {{
              selector: {{matchLabels: {{app: {name}}}}}, template: {{metadata: {{labels: {{app: {name}}}}},
              spec: {{terminationGracePeriodSeconds: 0,
                containers: [{{name: main, image: host, command: [sh, -c, '{script}']}}]}}}}}}}}"
        );
        let words = ["apply", "-f", "-", "--wait", "--timeout", timeout];
        cluster.call(pontoon_tests::binary(), words, &manifest)
    };
    let _ = apply("steady", "sleep 1000", "60s").ok();
    let told = apply("brief", "sleep 0.2; exit 1", "3s").failed();
    assert!(told.contains("timed out waiting for"), "{told}");
}
