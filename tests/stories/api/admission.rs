//! A webhook that runs in the cluster and speaks HTTPS, and Pod Security as kubectl shows it.

use k8s_openapi::ByteString;
use pontoon_tests::{Cluster, Output, client_program, eventually, testdata};
use serde_json::{Value, json};

const DEPLOYMENT: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: main, image: host, command: [sleep, '1000']}]
";

/// A certificate that signs itself, as `openssl req -x509` makes it, and its key.
fn certificate() -> (String, String) {
    let names = ["hook.default.svc".to_owned(), "10.96.0.77".to_owned()];
    let mut wanted = rcgen::CertificateParams::new(names).unwrap();
    wanted.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let key = rcgen::KeyPair::generate().unwrap();
    (wanted.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

fn start_webhook(cluster: &Cluster, certificate_and_key: &str) {
    let file = cluster.directory().join("webhook.pem");
    std::fs::write(&file, certificate_and_key).unwrap();
    let command = json!([client_program("python3"), testdata("webhook.py"), file]);
    cluster.apply(&format!(
        "
apiVersion: v1
kind: Service
metadata: {{name: hook}}
spec: {{clusterIP: 10.96.0.77, selector: {{app: hook}}, ports: [{{port: 443, targetPort: 8443}}]}}
---
apiVersion: v1
kind: Pod
metadata: {{name: hook, labels: {{app: hook}}}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: main
    image: host
    command: {command}
    readinessProbe: {{tcpSocket: {{port: 8443}}, periodSeconds: 1, failureThreshold: 60}}
"
    ));
}

fn register(cluster: &Cluster, mut client: Value, certificate: &str, timeout_seconds: u32) {
    client["caBundle"] = json!(ByteString(certificate.into()));
    cluster.apply(&format!(
        "
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {{name: injector}}
webhooks:
- name: inject.example.com
  clientConfig: {client}
  timeoutSeconds: {timeout_seconds}
  admissionReviewVersions: [v1]
  sideEffects: None
  matchConditions: [{{name: not-itself, expression: \"request.?name.orValue('') != 'hook'\"}}]
  rules:
  - apiGroups: ['']
    apiVersions: [v1]
    operations: [CREATE, CONNECT]
    resources: [pods, pods/exec, configmaps]
"
    ));
}

fn kubectl(cluster: &Cluster, words: &str) -> Output {
    cluster.kubectl(words.split(' '))
}

fn says(output: &Output, words: &str) -> Result<(), String> {
    let found = output.stdout.contains(words) || output.stderr.contains(words);
    found
        .then_some(())
        .ok_or_else(|| format!("no {words:?} in {output:?}"))
}

#[test]
fn a_webhook_in_a_pod_mutates_the_pods_of_a_deployment() {
    let cluster = Cluster::start();
    let run = |words: &str| kubectl(&cluster, words);
    let (trusted, key) = certificate();
    let service = json!({"service": {"namespace": "default", "name": "hook"}});
    register(&cluster, service.clone(), &trusted, 30);
    cluster.apply(DEPLOYMENT);
    let advice = "kubectl edit mutatingwebhookconfiguration injector";
    eventually("the ReplicaSet tells why it has no pod", || {
        says(&run("describe replicaset"), advice)
    });

    start_webhook(&cluster, &format!("{trusted}{key}"));
    cluster.wait("condition=Available", "deployment/web");
    let made_by = run("exec deployment/web -- printenv MADE_BY").ok();
    assert_eq!(
        made_by.trim(),
        "system:serviceaccount:kube-system:replicaset-controller"
    );
    let pod = run("get pods -l app=web -o jsonpath={.items[0].metadata.name}").ok();
    says(
        &run("exec deployment/web -- rm --version"),
        "nothing is removed here",
    )
    .unwrap();
    says(
        &cluster.pontoon(["exec", &pod, "--", "rm", "--version"]),
        "nothing is removed here",
    )
    .unwrap();
    says(
        &run("create configmap a --dry-run=server"),
        "Warning: dry run: True, kept: True",
    )
    .unwrap();
    says(&run("create configmap huge"), "length limit exceeded").unwrap();
    says(&run("create configmap broken"), "it answered 503").unwrap();

    register(
        &cluster,
        json!({"url": "https://10.96.0.77/"}),
        &trusted,
        30,
    );
    says(&run("create configmap b"), "Warning: dry run: False").unwrap();
    let address = run("get pod hook -o jsonpath={.status.podIP}").ok();
    register(
        &cluster,
        json!({"url": format!("https://{address}:8443/")}),
        &trusted,
        30,
    );
    says(&run("create configmap c"), "not valid for name").unwrap();
    register(&cluster, service.clone(), &certificate().0, 30);
    says(&run("create configmap c"), "invalid peer certificate").unwrap();
    register(&cluster, service, &trusted, 1);
    says(&run("create configmap slow"), "deadline exceeded").unwrap();
    let _ = run("delete mutatingwebhookconfiguration injector").ok();
    let _ = run("create configmap slow").ok();
}

#[test]
fn a_level_warns_of_pods_and_templates_that_it_would_refuse() {
    let servers = pontoon_tests::Servers::of(1);
    let run = |words: &str| servers.kubectl(1, words.split(' '));
    let label = "label namespace default pod-security.kubernetes.io/enforce";
    let _ = run("run early --image=host").ok();
    says(
        &run(&format!("{label}=basic")),
        "must be one of privileged, baseline",
    )
    .unwrap();
    says(
        &run(&format!("{label}=baseline")),
        "Warning: early: host image",
    )
    .unwrap();
    says(
        &run("create deployment web --image=host"),
        "Warning: would violate PodSecurity",
    )
    .unwrap();
    says(
        &run("run late --image=host"),
        "forbidden: violates PodSecurity \"baseline:latest\"",
    )
    .unwrap();
    let _ = run("label pod early still=editable").ok();
}

#[test]
fn what_a_runtime_cannot_do_is_named_before_a_pod_is_placed() {
    let servers = pontoon_tests::Servers::of(1);
    let path = servers.directory().join("deployment.yaml");
    let profile = "securityContext: {seccompProfile: {type: Localhost, localhostProfile: a.json}}";
    let own_users = "hostUsers: false";
    for (runtime, image, more, field) in [
        ("docker", "host", "", Some("image: host")),
        ("docker", "web:1", own_users, Some("hostUsers: false")),
        ("process", "host", own_users, Some("hostUsers: false")),
        ("process", "web:1", own_users, None),
        ("process", "web:1", profile, None),
        ("containerd", "web:1", profile, None),
        ("process", "host", "", None),
    ] {
        eventually("the class exists", || {
            let found = servers.pontoon(1, ["get", "runtimeclass", runtime]);
            (found.code == 0).then_some(()).ok_or(found.stderr)
        });
        let manifest = DEPLOYMENT.replace("host", image);
        std::fs::write(
            &path,
            format!("{manifest}      runtimeClassName: {runtime}\n      {more}\n"),
        )
        .unwrap();
        let applied = servers.pontoon(1, ["apply", "-f", path.to_str().unwrap()]);
        let named = applied
            .stderr
            .split_once("cannot honour ")
            .and_then(|(_, rest)| rest.split(';').next());
        assert_eq!((applied.code, named), (0, field), "{applied:?}");
    }
}
