//! People and programs that are not administrators: how they sign in, and what they may do.

use crate::cli::{Cli, Kubectl};
use crate::expect::{assert_has, until_holds};
use crate::manifests::{host, pod};
use pontoon_fixtures::Edit;
use pontoon_tests::{AgentProcess, Cluster, Servers, client_program, testdata};
use serde_json::{Value, json};

/// The flags with which kubectl reaches a server without the administrator's certificate.
fn stranger(servers: &Servers, via: u8) -> String {
    let authority = servers.data_dir(1).join("server/pki/cluster-ca.crt");
    format!(
        "--kubeconfig=/dev/null --certificate-authority={} -s {}",
        authority.display(),
        Servers::url(via)
    )
}

#[track_caller]
fn create(servers: &Servers, object: &Value) {
    let created = Kubectl(servers).feed("create --validate=false -f -", &object.to_string());
    let _ = created.ok();
}

/// Waits until a field in Base64 is there, and decodes it.
fn filled(servers: &Servers, object: &str, field: &str) -> String {
    let template = format!("go-template={{{{{field}|base64decode}}}}");
    Kubectl(servers).until_ok(&format!("get {object} -o {template}"))
}

/// Makes a key with OpenSSL, asks for a certificate and approves it. Gives the path of the key.
fn request_certificate(servers: &Servers, name: &str, subject: &str) -> String {
    let key = servers.directory().join(name).display().to_string();
    let make = format!(
        "openssl req -new -newkey rsa:2048 -nodes -keyout {key} -subj {subject} | base64 -w0"
    );
    create(
        servers,
        &json!({
            "apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest", "metadata": {"name": name},
            "spec": {
                "request": servers.call(1, "sh", ["-c", &make], "").ok(),
                "signerName": "kubernetes.io/kube-apiserver-client", "usages": ["client auth"],
            },
        }),
    );
    Kubectl(servers).must(&format!("certificate approve {name}"));
    key
}

#[test]
fn a_person_gets_a_certificate_then_a_role_and_is_revoked() {
    let servers = Servers::of(2);
    let key = request_certificate(&servers, "ann", "/O=dev/O=ops/O=qa/CN=ann");
    std::fs::write(
        format!("{key}.crt"),
        filled(&servers, "csr/ann", ".status.certificate"),
    )
    .unwrap();
    let flags = format!(
        "{} --client-key={key} --client-certificate={key}.crt",
        stranger(&servers, 2)
    );
    let ann = |words: &str| Kubectl(&servers).ask(&format!("{flags} {words}"));
    assert_has(
        &ann("auth whoami").ok(),
        "[dev ops qa system:authenticated]",
    );
    assert_eq!(ann("auth can-i list services").stdout, "no\n");
    let can_i = || servers.pontoon(1, "can-i list svc --as ann --as-group qa".split(' '));
    assert_has(
        &can_i().failed(),
        r#"{apiGroups: [""], resources: ["services"], verbs: ["list"]}"#,
    );

    Kubectl(&servers).must("create rolebinding testers --clusterrole=view --group=qa");
    assert_eq!(ann("get services -o name").ok(), "service/kubernetes\n");
    assert_has(&ann("auth can-i --list").ok(), "deployments.apps");
    assert_has(
        &can_i().stderr,
        r#"RoleBinding "testers" of ClusterRole "view""#,
    );

    let _ = servers.pontoon(2, ["cluster", "revoke", "user/ann"]).ok();
    let api = || ann("get --raw /api");
    until_holds("the certificate is refused", api, |it| it.code != 0);
}

#[test]
fn a_node_has_the_address_of_a_server_only_when_it_connects_from_there() {
    let mut servers = Servers::new();
    for address in ["192.0.2.1", "192.0.2.2"] {
        let add = format!("address add {address}/32 dev lo");
        servers.namespace().run("ip", &add);
    }
    servers.start_at(1, "192.0.2.1:6443");
    let (url, token) = ("https://192.0.2.1:6443", servers.token(1, "agent"));
    let flags = ["--server", url, "--token", &token, "--node-ip", "192.0.2.1"];
    let mut agent = AgentProcess::start(&servers, "n1", &flags);
    let addresses = || Kubectl(&servers).field("node n1", "{.status.addresses}");
    assert_has(&addresses(), "192.0.2.1");

    agent.kill();
    Kubectl(&servers).must("delete node n1");
    let reroute = "route replace local 192.0.2.1 dev lo src 192.0.2.2 table local";
    servers.namespace().run("ip", reroute);
    agent.run(&servers, &flags[4..]);
    assert!(!addresses().contains("192.0.2.1"));
    assert_has(
        &servers.pontoon(1, ["why", "node/n1"]).stdout,
        "that of server 1",
    );
}

#[test]
fn tokens_outlive_a_rotation_until_their_key_is_retired() {
    let servers = Servers::of(1);
    Kubectl(&servers).must("create serviceaccount robot");
    create(
        &servers,
        &json!({
            "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
            "metadata": {"name": "lasting", "annotations": {"kubernetes.io/service-account.name": "robot"}},
        }),
    );
    let old = filled(&servers, "secret/lasting", ".data.token");
    let _ = servers.pontoon(1, ["cluster", "rotate-token-key"]).ok();
    let new = Kubectl(&servers).must("create token robot");
    let whoami = |token: &str| {
        let (flags, token) = (stranger(&servers, 1), token.trim());
        Kubectl(&servers).ask(&format!("{flags} --token={token} auth whoami"))
    };
    assert_has(&whoami(&old).ok(), "system:serviceaccount:default:robot");
    servers.must("cluster rotate-token-key --retire");
    assert_has(&whoami(&old).failed(), "Unauthorized");
    assert_has(&whoami(&new).ok(), "system:serviceaccount:default:robot");
    let replace = || {
        Kubectl(&servers).must(r#"patch secret lasting -p {"data":{"token":null}}"#);
        filled(&servers, "secret/lasting", ".data.token")
    };
    let (replaced, current) = (replace(), replace());
    assert_has(&whoami(&replaced).failed(), "Unauthorized");
    assert_has(
        &whoami(&current).ok(),
        "system:serviceaccount:default:robot",
    );
    Kubectl(&servers).must("delete serviceaccount robot");
    Kubectl(&servers).must("wait secret/lasting --for=delete");
}

#[test]
fn people_sign_in_at_a_provider_and_the_audit_log_tells_what_they_did() {
    let mut servers = Servers::new();
    let log = servers.directory().join("audit.log");
    servers.start(
        1,
        &[
            "--oidc-issuer-url=http://127.0.0.1:9400",
            "--oidc-client-id=pontoon",
            "--oidc-username-claim=email",
            "--oidc-groups-claim=groups",
            "--audit-log-path",
            log.to_str().unwrap(),
        ],
    );
    Kubectl(&servers).must("create rolebinding dev --clusterrole=view --group=dev");
    let mut words = vec![testdata("sign_in.py"), client_program("kubectl")];
    words.extend(stranger(&servers, 1).split(' ').map(Into::into));
    assert_has(
        &servers.call(1, client_program("python3"), words, "").ok(),
        "done",
    );
    let _ = Kubectl(&servers)
        .ask("--as=bob delete service kubernetes")
        .failed();
    servers.must("create secret generic last --from-literal=a=hidden");

    let text = || std::fs::read_to_string(&log).unwrap();
    let text = until_holds("the last request is written", text, |text| {
        text.contains("\"last\"") && text.ends_with('\n')
    });
    // Every token begins with the Base64 of `{"`.
    assert!(!text.contains("hidden") && !text.contains("eyJ"), "{text}");
    assert_has(&text, "the token is not for the client");
    let told = |line: &str| {
        let event: Value = serde_json::from_str(line).unwrap();
        let fields = "/user/username /impersonatedUser/username /verb /objectRef/resource /objectRef/name /responseStatus/code";
        let found = fields.split(' ').filter_map(|field| event.pointer(field));
        found
            .map(|value| format!("{value} ").replace('"', ""))
            .collect::<String>()
            + "\n"
    };
    let told: String = text.lines().map(told).collect();
    assert_has(&told, "alice@example.com list services 200");
    assert_has(&told, "alice@example.com list secrets 403");
    assert_has(&told, "pontoon-admin bob delete services kubernetes 403");
    assert_has(&told, "pontoon-admin create secrets last 200");
}

#[test]
fn why_names_the_rule_that_a_failed_pod_lacks() {
    let cluster = Cluster::start();
    let (kubectl, secrets) = (client_program("kubectl"), "/api/v1/namespaces/shop/secrets");
    let container = host(&[kubectl.to_str().unwrap(), "get", "--raw", secrets])
        .set("/env", json!([{"name": "HOME", "value": "/nowhere"}]));
    let spec = json!({"restartPolicy": "Never", "containers": [container]});
    Kubectl(&cluster).submit(pod("operator", spec));
    let rule = r#""shop" to a role with the rule {apiGroups: [""], resources: ["secrets"]"#;
    cluster.until_prints("why operator", rule);
}
