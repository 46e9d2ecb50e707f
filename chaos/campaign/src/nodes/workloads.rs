//! What runs in the cluster: a web server behind a service and an Ingress, a client on each node,
//! and two workloads that must have only one process.

use crate::limits::NODES;
use serde_json::{Value, json};
use std::path::Path;

/// A StatefulSet, and a Deployment with the strategy `Recreate`.
pub(crate) const SINGLETONS: [&str; 2] = ["stateful", "recreate"];

/// All objects, as a list. `program` is this one.
pub(crate) fn manifest(program: &Path, journal: &Path) -> Value {
    let field = |name, path| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
    let workload = |kind: &str, name: &str, arguments: &[&str]| {
        let container = json!({
            "name": name, "image": "host", "command": [program, "pod"], "args": arguments,
            "env": [
                field("NODE", "spec.nodeName"), field("POD", "metadata.name"),
                {"name": "JOURNAL", "value": journal},
            ],
        });
        let pod = json!({
            "containers": [container],
            "automountServiceAccountToken": false,
            "terminationGracePeriodSeconds": 2,
            "dnsConfig": {"options": [{"name": "timeout", "value": "1"}]},
        });
        json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": {
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}}, "spec": pod},
        }})
    };
    let mut web = workload("Deployment", "web", &["serve"]);
    web["spec"]["replicas"] = json!(NODES);
    let pod = &mut web["spec"]["template"]["spec"];
    pod["containers"][0]["readinessProbe"] = json!({"tcpSocket": {"port": 8080}});
    pod["topologySpreadConstraints"] = json!([{
        "maxSkew": 1, "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": {"matchLabels": {"app": "web"}},
    }]);
    let [mut stateful, mut recreate] = [("StatefulSet", 0), ("Deployment", 1)]
        .map(|(kind, at)| workload(kind, SINGLETONS[at], &["beat", SINGLETONS[at]]));
    stateful["spec"]["serviceName"] = json!(SINGLETONS[0]);
    recreate["spec"]["strategy"] = json!({"type": "Recreate"});
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
        "spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]},
    });
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let paths = json!([{"path": "/", "pathType": "Prefix", "backend": backend}]);
    let ingress = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "web"},
        "spec": {"rules": [{"host": "web.test", "http": {"paths": paths}}]},
    });
    let client = workload("DaemonSet", "client", &["ask"]);
    let items = [service, web, ingress, client, stateful, recreate];
    json!({"apiVersion": "v1", "kind": "List", "items": items})
}
