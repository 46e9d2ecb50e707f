//! A node is trusted only with its own pods, at the API and in its session, whatever roles it has.

use crate::node::{Agent, node, pod};
use crate::suite::rest::Rest;
use crate::suite::{admin, robot, server_on};
use http::Method;
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::authenticate::{Identity, agent};
use pontoon_fixtures::Store as _;
use pontoon_state::records::{Member, Wish};
use pontoon_state::{Solo, level};
use serde_json::{Value, json};
use std::sync::Arc;

const DEFAULT: &str = "/api/v1/namespaces/default";

const RESERVED: [&str; 6] = [
    "node-restriction.kubernetes.io/team",
    "a.node-restriction.kubernetes.io/team",
    "node-role.kubernetes.io/control-plane",
    "evilnode.kubernetes.io/x",
    "storage.k8s.io/x",
    "pontoon/gateway",
];

/// Each with whose it is.
const FOREIGN: [(&str, &str); 7] = [
    ("192.0.2.11", "that of node n2"),
    ("::ffff:192.0.2.11", "shortest form"),
    ("198.51.100.1", "that of server 1"),
    ("10.244.1.7", "range of pods"),
    ("10.244.200.7", "range of pods"),
    ("10.96.0.10", "range of services"),
    ("203.0.113.9", "that of a service"),
];

/// Nodes n1 and n2 with a pod each, a server, and a service. Roles allow everybody everything.
async fn stage() -> (Arc<ApiServer>, Rest) {
    let store = Solo::new();
    let member = Member {
        wish: Wish::Voter,
        peer_address: "198.51.100.1:6444".into(),
        api_address: "198.51.100.1:6443".into(),
        version: String::new(),
        level: level::LEVEL,
        since: String::new(),
    };
    store.put_record("1", &member);
    let server = server_on(store).await;
    let rest = Rest::new(server.clone(), admin());
    let binding = json!({
        "metadata": {"name": "all"}, "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "Group", "name": "system:authenticated"}],
    });
    let bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
    assert_eq!(rest.post(bindings, &binding).await.code, 201);
    let service = json!({"metadata": {"name": "web"}, "spec": {"ports": [{"port": 8080}], "externalIPs": ["203.0.113.9"]}});
    let claim = json!({"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
    for (plural, object) in [
        ("serviceaccounts", json!({"metadata": {"name": "default"}})),
        ("services", service),
        ("persistentvolumeclaims", claim),
        ("pods", pod("own", "n1")),
        ("pods", pod("other", "n2")),
    ] {
        let made = rest.post(&format!("{DEFAULT}/{plural}"), &object).await;
        assert_eq!(made.code, 201, "{}", made.json());
    }
    for name in ["n1", "n2"] {
        Agent::start(&server, name).await;
    }
    (server, rest)
}

fn at(address: &str) -> Value {
    json!([{"type": "InternalIP", "address": address}])
}

fn restriction(node: &Value) -> &Value {
    let mut all = node["status"]["conditions"].as_array().unwrap().iter();
    all.find(|it| it["type"] == "RegistrationRestricted")
        .unwrap()
}

#[tokio::test]
async fn a_node_changes_only_what_describes_its_machine() {
    let (server, admin) = stage().await;
    let own = Rest::new(server, agent("n1"));
    let patch = async |part: &str, change: Value| {
        let answer = own.merge(&format!("/api/v1/nodes/n1{part}"), &change).await;
        (answer.code, answer.json()["message"].to_string())
    };
    let label = |key: &str, value: Value| json!({"metadata": {"labels": {key: value}}});
    for key in RESERVED {
        let (code, words) = patch("", label(key, json!("true"))).await;
        assert!(code == 403 && words.contains(key), "{key}: {words}");
        patch("/status", label(key, json!("true"))).await;
        let stored = admin.get("/api/v1/nodes/n1").await.json();
        assert_eq!(stored["metadata"]["labels"].get(key), None);
        admin
            .merge("/api/v1/nodes/n1", &label(key, json!("true")))
            .await;
        assert_eq!(patch("", label(key, Value::Null)).await.0, 403, "{key}");
    }
    for key in [
        "disk",
        "example.com/x",
        "a.node.kubernetes.io/x",
        "topology.kubernetes.io/zone",
    ] {
        assert_eq!(patch("", label(key, json!("a"))).await.0, 200, "{key}");
    }
    let owner = json!([{"apiVersion": "v1", "kind": "Namespace", "name": "none", "uid": "1"}]);
    for change in [
        label("kubernetes.io/hostname", json!("n2")),
        json!({"metadata": {"ownerReferences": owner}}),
        json!({"metadata": {"finalizers": ["example.com/stay"]}}),
        json!({"spec": {"taints": [{"key": "a", "effect": "NoSchedule"}]}}),
    ] {
        assert_eq!(patch("", change.clone()).await.0, 403, "{change}");
    }
    for (address, whose) in FOREIGN {
        let (code, words) = patch("/status", json!({"status": {"addresses": at(address)}})).await;
        assert!(code == 403 && words.contains(whose), "{address}: {words}");
    }
    let moved = json!({"status": {"addresses": at("192.0.2.99")}});
    assert_eq!(patch("/status", moved).await.0, 200);
}

#[tokio::test]
async fn a_session_goes_on_without_what_the_node_may_not_have_and_says_so() {
    let (server, admin) = stage().await;
    let registered = async |name: &str, described: &Value| {
        Agent::describing(&server, name, described).await.unwrap();
        admin.get(&format!("/api/v1/nodes/{name}")).await.json()
    };
    // One node has an object already, and the other gets its first.
    for name in ["n1", "n3"] {
        let mut described = node(name);
        described["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "v1", "kind": "Namespace", "name": "none", "uid": "1"}]);
        for key in RESERVED.into_iter().chain(["disk"]) {
            described["metadata"]["labels"][key] = json!("true");
        }
        let stored = registered(name, &described).await;
        let labels = json!({"disk": "true", "kubernetes.io/hostname": name});
        assert_eq!(stored["metadata"]["labels"], labels);
        assert_eq!(stored["metadata"].get("ownerReferences"), None);
        let words = restriction(&stored)["message"].as_str().unwrap();
        assert!(RESERVED.iter().all(|key| words.contains(key)), "{words}");
    }
    let mut described = node("n1");
    for (address, whose) in FOREIGN {
        described["status"]["addresses"] = at(address);
        let stored = registered("n1", &described).await;
        assert!(!stored["status"]["addresses"].to_string().contains(address));
        let words = restriction(&stored)["message"].as_str().unwrap();
        assert!(words.contains(whose), "{address}: {words}");
    }

    // What an administrator gave it stays, also before its first session.
    let mut given = node("n4");
    given["metadata"]["labels"]["pontoon/gateway"] = json!("true");
    assert_eq!(admin.post("/api/v1/nodes", &given).await.code, 201);
    let stored = registered("n4", &given).await;
    assert_eq!(stored["metadata"]["labels"]["pontoon/gateway"], "true");
    assert!(!stored.to_string().contains("RegistrationRestricted"));
    described["status"]["addresses"] = at("198.51.100.1");
    let shared = json!({"status": {"addresses": at("198.51.100.1")}});
    admin.merge("/api/v1/nodes/n1/status", &shared).await;
    let stored = registered("n1", &described).await;
    assert_eq!(stored["status"]["addresses"], at("198.51.100.1"));
    assert_eq!(restriction(&stored)["status"], "False");
}

#[tokio::test]
async fn a_pod_has_only_addresses_that_are_its_nodes_to_give() {
    let (server, admin) = stage().await;
    let path = format!("{DEFAULT}/pods/own");
    let pod = admin.get(&path).await.json();
    let mut session = Agent::start(&server, "n1").await;
    let rest = Rest::new(server, agent("n1"));
    let addresses = FOREIGN.map(|(address, _)| (address, false));
    for (address, is_own) in addresses
        .into_iter()
        .chain([("192.0.2.10", true), ("10.244.0.9", true)])
    {
        for field in ["podIP", "hostIP"] {
            let status = json!({field: address, format!("{field}s"): [{"ip": address}]});
            session.report(&pod, status.clone(), false).await;
            let stored = admin.get(&path).await.json();
            assert_eq!(
                stored["status"][field] == address,
                is_own,
                "{field} {address}"
            );
            let patched = rest
                .merge(&format!("{path}/status"), &json!({"status": status}))
                .await;
            assert_eq!(patched.code == 200, is_own, "{field} {address}");
        }
    }
}

#[tokio::test]
async fn no_role_lets_a_node_touch_what_belongs_to_others() {
    let (server, admin) = stage().await;
    let own = Rest::new(server, agent("n1"));
    let named = |name: &str| json!({"metadata": {"name": name}});
    let token = async |pod: &str, audiences: Value| {
        let stored = admin.get(&format!("{DEFAULT}/pods/{pod}")).await.json();
        let bound = json!({"apiVersion": "v1", "kind": "Pod", "name": pod, "uid": stored["metadata"]["uid"]});
        json!({"spec": {"boundObjectRef": bound, "audiences": audiences, "expirationSeconds": 3607}})
    };
    let eviction = |name: &str| json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}});
    let drivers = |name: &str| json!({"metadata": {"name": name}, "spec": {"drivers": []}});
    let status = |status: Value| json!({"status": status});
    let leases =
        |namespace: &str| format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases");
    let here = |path: &str| format!("{DEFAULT}/{path}");
    let (tokens, claim) = (
        here("serviceaccounts/default/token"),
        here("persistentvolumeclaims/data/status"),
    );
    let csi = "/apis/storage.k8s.io/v1/csinodes".to_owned();
    let label = json!({"metadata": {"labels": {"a": "b"}}});
    let phase = |phase: &str| status(json!({"phase": phase}));
    let (post, patch, delete) = (&Method::POST, &Method::PATCH, &Method::DELETE);
    for (method, path, body, is_allowed) in [
        (patch, "/api/v1/nodes/n2".into(), label.clone(), false),
        (delete, "/api/v1/nodes/n1".into(), json!({}), false),
        (post, here("pods"), pod("new", "n1"), false),
        (patch, here("pods/own"), label, false),
        (patch, here("pods/other/status"), phase("Failed"), false),
        (patch, here("pods/own/status"), phase("Running"), true),
        (post, tokens.clone(), json!({"spec": {}}), false),
        (post, tokens.clone(), token("other", json!([])).await, false),
        (
            post,
            tokens.clone(),
            token("own", json!(["vault"])).await,
            false,
        ),
        (post, tokens, token("own", json!([])).await, true),
        (patch, claim.clone(), phase("Lost"), false),
        (
            patch,
            claim,
            status(json!({"capacity": {"storage": "1Gi"}})),
            true,
        ),
        (post, leases("kube-system"), named("n1"), false),
        (post, leases("kube-node-lease"), named("n2"), false),
        (post, leases("kube-node-lease"), named("n1"), true),
        (post, csi.clone(), drivers("n2"), false),
        (post, csi, drivers("n1"), true),
        (post, here("pods/other/eviction"), eviction("other"), false),
        (delete, here("pods/other"), json!({}), false),
        (post, here("pods/own/eviction"), eviction("own"), true),
    ] {
        let answer = own
            .send_json(method.clone(), &path, &body.to_string())
            .await;
        let expected = if is_allowed { 200..=201 } else { 403..=403 };
        assert!(
            expected.contains(&answer.code),
            "{method} {path} {body}: {}",
            answer.json()
        );
    }
}

#[tokio::test]
async fn nobody_asks_for_the_certificate_of_an_administrator_a_server_or_another_node() {
    let (server, _) = stage().await;
    let ask = async |who: Identity, signer: &str, subject: &str| {
        let mut lines = include_str!("certificate_requests.txt").lines();
        let request = lines.find_map(|line| line.strip_prefix(subject)?.strip_prefix(' '));
        let body = json!({"metadata": {"generateName": "r"}, "spec": {
            "request": request.unwrap(), "signerName": format!("kubernetes.io/{signer}"),
            "usages": ["digital signature", "client auth"],
        }});
        let path = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
        Rest::new(server.clone(), who).post(path, &body).await.code
    };
    let (users, nodes) = ("kube-apiserver-client", "kube-apiserver-client-kubelet");
    let n1 = || agent("n1");
    for (who, signer, subject, code) in [
        (robot(), users, "/O=dev/CN=ann", 201),
        (admin(), users, "/O=dev/O=system:masters/CN=ann", 403),
        (admin(), nodes, "/O=dev/O=system:masters/CN=ann", 403),
        (admin(), users, "/CN=system:apiserver", 403),
        (admin(), users, "/CN=front-proxy-client", 403),
        (robot(), users, "/O=system:nodes/CN=ann", 403),
        (robot(), users, "/O=system:nodes/CN=system:node:new", 403),
        (robot(), nodes, "/O=system:nodes/CN=system:node:new", 201),
        (robot(), nodes, "/O=system:nodes/CN=system:node:n2", 403),
        (n1(), nodes, "/O=system:nodes/CN=system:node:n1", 201),
        (n1(), nodes, "/O=system:nodes/CN=system:node:new", 403),
        (n1(), users, "/O=system:nodes/CN=system:node:n2", 403),
        (
            n1(),
            "kubelet-serving",
            "/O=system:nodes/CN=system:node:n2",
            403,
        ),
    ] {
        assert_eq!(ask(who, signer, subject).await, code, "{signer} {subject}");
    }
}
