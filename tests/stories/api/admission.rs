//! A webhook that runs in the cluster and speaks HTTPS, and Pod Security as kubectl shows it.

use crate::cli::{Cli, Kubectl, both_outputs};
use crate::expect::assert_has;
use crate::manifests::{app_pod, deployment, documents, host, pod_spec, service};
use k8s_openapi::ByteString;
use pontoon_fixtures::Edit;
use pontoon_tests::{Cluster, client_program, testdata};
use serde_json::{Value, json};

fn web(pod_spec: Value) -> Value {
    deployment("web", pod_spec).set("/spec/replicas", 1)
}

fn sleeper(image: &str) -> Value {
    pod_spec(0, host(&["sleep", "1000"]).set("/image", image))
}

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
    let probe = json!({"tcpSocket": {"port": 8443}, "periodSeconds": 1, "failureThreshold": 60});
    let container = host(&[]).with(json!({"command": command, "readinessProbe": probe}));
    let service = service("hook", 8443)
        .set("/spec/ports/0/port", 443)
        .set("/spec/clusterIP", "10.96.0.77");
    cluster.apply(&documents(&[
        service,
        app_pod("hook", pod_spec(0, container)),
    ]));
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

/// Either output of kubectl has these words.
#[track_caller]
fn says(cluster: &impl Cli, line: &str, words: &str) {
    assert_has(&both_outputs(&Kubectl(cluster).ask(line)), words);
}

#[test]
fn a_webhook_in_a_pod_mutates_the_pods_of_a_deployment() {
    let cluster = Cluster::start();
    let kubectl = Kubectl(&cluster);
    let (trusted, key) = certificate();
    let service = json!({"service": {"namespace": "default", "name": "hook"}});
    register(&cluster, service.clone(), &trusted, 30);
    kubectl.submit(web(sleeper("host")));
    let advice = "kubectl edit mutatingwebhookconfiguration injector";
    // The ReplicaSet tells why it has no pod.
    kubectl.until("describe replicaset", advice);

    start_webhook(&cluster, &format!("{trusted}{key}"));
    cluster.wait("condition=Available", "deployment/web");
    let made_by = kubectl.must("exec deployment/web -- printenv MADE_BY");
    assert_eq!(
        made_by.trim(),
        "system:serviceaccount:kube-system:replicaset-controller"
    );
    let pod = kubectl.must("get pods -l app=web -o jsonpath={.items[0].metadata.name}");
    says(
        &cluster,
        "exec deployment/web -- rm --version",
        "nothing is removed here",
    );
    let removal = cluster.exec(&pod, &["rm", "--version"]);
    assert_has(&both_outputs(&removal), "nothing is removed here");
    says(
        &cluster,
        "create configmap a --dry-run=server",
        "Warning: dry run: True, kept: True",
    );
    says(&cluster, "create configmap huge", "length limit exceeded");
    says(&cluster, "create configmap broken", "it answered 503");

    let at = |address: &str| json!({"url": format!("https://{address}/")});
    register(&cluster, at("10.96.0.77"), &trusted, 30);
    says(&cluster, "create configmap b", "Warning: dry run: False");
    let address = kubectl.must("get pod hook -o jsonpath={.status.podIP}");
    register(&cluster, at(&format!("{address}:8443")), &trusted, 30);
    says(&cluster, "create configmap c", "not valid for name");
    register(&cluster, service.clone(), &certificate().0, 30);
    says(&cluster, "create configmap c", "invalid peer certificate");
    register(&cluster, service, &trusted, 1);
    says(&cluster, "create configmap slow", "deadline exceeded");
    kubectl.must("delete mutatingwebhookconfiguration injector");
    kubectl.must("create configmap slow");
}

#[test]
fn a_level_warns_of_pods_and_templates_that_it_would_refuse() {
    let servers = pontoon_tests::Servers::of(1);
    let kubectl = Kubectl(&servers);
    let label = "label namespace default pod-security.kubernetes.io/enforce";
    kubectl.must("run early --image=host");
    says(
        &servers,
        &format!("{label}=basic"),
        "must be one of privileged, baseline",
    );
    says(
        &servers,
        &format!("{label}=baseline"),
        "Warning: early: host image",
    );
    says(
        &servers,
        "create deployment web --image=host",
        "Warning: would violate PodSecurity",
    );
    says(
        &servers,
        "run late --image=host",
        "forbidden: violates PodSecurity \"baseline:latest\"",
    );
    kubectl.must("label pod early still=editable");
}

#[test]
fn what_a_runtime_cannot_do_is_named_before_a_pod_is_placed() {
    let servers = pontoon_tests::Servers::of(1);
    let seccomp = json!({"type": "Localhost", "localhostProfile": "a.json"});
    let profile = &json!({"securityContext": {"seccompProfile": seccomp}});
    let (own_users, nothing) = (&json!({"hostUsers": false}), &json!({}));
    for (runtime, image, more, field) in [
        ("docker", "host", nothing, Some("image: host")),
        ("docker", "web:1", own_users, Some("hostUsers: false")),
        ("process", "host", own_users, Some("hostUsers: false")),
        ("process", "web:1", own_users, None),
        ("process", "web:1", profile, None),
        ("containerd", "web:1", profile, None),
        ("process", "host", nothing, None),
    ] {
        servers.until_ok(&format!("get runtimeclass {runtime}"));
        let spec = sleeper(image).set("/runtimeClassName", runtime);
        let applied = servers.feed("apply -f -", &web(spec.with(more.clone())).to_string());
        let named = applied
            .stderr
            .split_once("cannot honour ")
            .and_then(|(_, rest)| rest.split(';').next());
        assert_eq!((applied.code, named), (0, field), "{applied:?}");
    }
}
