//! No controller depends on an Event.

use crate::cli::{Cli, Kubectl};
use crate::manifests::{
    config_map, deployment, documents, host, ingress, object, pod_spec, service,
};
use crate::membership::join_node;
use pontoon_fixtures::Edit;
use pontoon_tests::Servers;
use serde_json::json;

const POLICY: &str = r#"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: no-events}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [events]}]
  validations: [{expression: "false"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: no-events}
spec: {policyName: no-events, validationActions: [Deny]}
"#;

/// Two pods print the colour in their ConfigMap, and follow its changes.
pub(crate) fn application() -> String {
    let container = host(&["sh", "-c", "echo $COLOUR; exec sleep 600"])
        .set("/envFrom", json!([{"configMapRef": {"name": "web"}}]));
    let follows = json!({"rollout.pontoon/on-config-change": "true"});
    let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"});
    let two = json!({"scaleTargetRef": target, "minReplicas": 2, "maxReplicas": 2});
    documents(&[
        config_map("web").set("/data/COLOUR", "red"),
        deployment("web", pod_spec(1, container)).set("/metadata/annotations", follows),
        object("autoscaling/v2", "HorizontalPodAutoscaler", "web").set("/spec", two),
        service("web", 80),
        ingress("web", "web.test"),
    ])
}

#[test]
fn controllers_work_while_a_policy_refuses_every_event() {
    let servers = Servers::of(1);
    let _agent = join_node(&servers, "one", &[]);
    let kubectl = Kubectl(&servers);
    let refusal = |name: &str| {
        let event = "apiVersion: v1\nkind: Event\ninvolvedObject: {namespace: default}";
        let event = format!("{event}\nreason: Forged\nmetadata: {{name: {name}}}");
        servers.feed("apply -f -", &event).failed()
    };
    servers.submit(POLICY);
    assert!(refusal("any").contains("denied request"));

    servers.submit(application());
    kubectl.until_prints("logs -l app=web", "red\nred\n");
    kubectl.until_prints("get ingress web -o=jsonpath={.status}", "\"ip\"");
    kubectl.until_prints("get events", "ConfigWatched");

    let uid = kubectl.must("get deployment web -o=jsonpath={.metadata.uid}");
    assert!(refusal(&format!("{}.config", uid.trim())).contains("only the cluster writes"));
    kubectl.must("delete events --all --wait=false");
    kubectl.must(r#"patch configmap web -p {"data":{"COLOUR":"blue"}}"#);
    kubectl.until_prints("logs -l app=web", "blue\nblue\n");
    assert_eq!(kubectl.must("get replicasets -o=name").lines().count(), 2);
}
