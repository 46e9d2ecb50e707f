//! No controller depends on an Event.

use pontoon_tests::{AgentProcess, Servers, binary, eventually};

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

pub(crate) const APPLICATION: &str = r#"
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {COLOUR: red}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, annotations: {rollout.pontoon/on-config-change: "true"}}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - {name: main, image: host, command: [sh, -c, "echo $COLOUR; exec sleep 600"], envFrom: [{configMapRef: {name: web}}]}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: 2
  maxReplicas: 2
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  rules:
  - host: web.test
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
"#;

#[test]
fn controllers_work_while_a_policy_refuses_every_event() {
    let servers = Servers::of(1);
    let joining = [
        "--server",
        &Servers::url(1),
        "--token",
        &servers.token(1, "agent"),
    ];
    let _agent = AgentProcess::start(&servers, "one", &joining);
    let apply = |manifest: &str| servers.call(1, binary(), ["apply", "-f", "-"], manifest);
    let kubectl = |line: &str| servers.kubectl(1, line.split(' '));
    let shows = |line: &str, wanted: &str| {
        eventually(line, || {
            let shown = kubectl(line).stdout;
            shown.contains(wanted).then_some(()).ok_or(shown)
        })
    };
    let refusal = |name: &str| {
        let event = "apiVersion: v1\nkind: Event\ninvolvedObject: {namespace: default}";
        apply(&format!(
            "{event}\nreason: Forged\nmetadata: {{name: {name}}}"
        ))
        .failed()
    };
    let _ = apply(POLICY).ok();
    assert!(refusal("any").contains("denied request"));

    let _ = apply(APPLICATION).ok();
    shows("logs -l app=web", "red\nred\n");
    shows("get ingress web -o=jsonpath={.status}", "\"ip\"");
    shows("get events", "ConfigWatched");

    let uid = kubectl("get deployment web -o=jsonpath={.metadata.uid}").ok();
    assert!(refusal(&format!("{}.config", uid.trim())).contains("only the cluster writes"));
    let _ = kubectl("delete events --all --wait=false").ok();
    let _ = kubectl(r#"patch configmap web -p {"data":{"COLOUR":"blue"}}"#).ok();
    shows("logs -l app=web", "blue\nblue\n");
    assert_eq!(kubectl("get replicasets -o=name").ok().lines().count(), 2);
}
