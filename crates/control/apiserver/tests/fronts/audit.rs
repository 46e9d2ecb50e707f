//! The audit log under a policy, through both fronts.

use crate::suite::grpc::apply;
use crate::suite::rest::through_service;
use crate::suite::stage::map;
use crate::suite::{admin, server};
use pontoon_apiserver::audit::{AuditLog, Policy};
use pontoon_fixtures::until;
use serde_json::{Value, json};

const POLICY: &str = "
apiVersion: audit.k8s.io/v1
kind: Policy
omitManagedFields: true
rules:
- {level: None, nonResourceURLs: [/livez]}
- {level: None, verbs: [list]}
- {level: Request, verbs: [patch]}
- {level: RequestResponse}
";

#[tokio::test]
async fn a_policy_chooses_the_requests_and_their_bodies() {
    let (server, directory) = (server().await, tempfile::tempdir().unwrap());
    let path = directory.path().join("audit.log");
    let policy = Policy::parse(POLICY.as_bytes()).unwrap();
    server.audit_to(AuditLog::open(&path).unwrap().with_policy(policy));
    let send = async |method: &str, path: &str, body: Value| {
        let line = format!("{method} {path}").replace('~', "/api/v1/namespaces/default");
        through_service(&server, admin(), &[], &line, body).await;
    };
    let secret = |name| {
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
            "stringData": {"password": "hidden"}})
    };
    send("GET", "/livez?verbose", json!({})).await;
    send("POST", "~/configmaps", map("a")).await;
    send("GET", "~/configmaps", json!({})).await;
    send("PATCH", "~/configmaps/a", json!({"data": {"k": "new"}})).await;
    send("PUT", "~/configmaps/a", map("a")).await;
    send("POST", "~/secrets", secret("s")).await;
    send("GET", "~/secrets/s", json!({})).await;
    let objects = [map("b"), secret("t")];
    apply(&server, admin(), &objects).await.unwrap();
    send("DELETE", "~/configmaps/b", json!({})).await;

    let written = async || {
        let text = std::fs::read_to_string(&path).unwrap();
        (text.contains(r#""verb":"delete""#) && text.ends_with('\n')).then_some(text)
    };
    let text = until("the deletion is in the log", written).await;
    for left_out in ["hidden", "aGlkZGVu", "managedFields"] {
        assert!(!text.contains(left_out), "{text}");
    }
    let summary = |line: &str| {
        let event: Value = serde_json::from_str(line).unwrap();
        let fields = "/verb /objectRef/name /level /requestObject/metadata/name /requestObject/data/k /responseObject/kind";
        let found = fields.split(' ').filter_map(|it| event.pointer(it));
        (found.filter_map(Value::as_str).collect::<Vec<_>>()).join(" ")
    };
    let lines: Vec<_> = text.lines().map(summary).collect();
    let expected = [
        "create a RequestResponse a v ConfigMap",
        "patch a Request new",
        "update a RequestResponse a v ConfigMap",
        "create s Metadata",
        "get s Metadata",
        "create b RequestResponse b v ConfigMap",
        "create t Metadata",
        "delete b RequestResponse ConfigMap",
    ];
    assert_eq!(lines, expected);
}
