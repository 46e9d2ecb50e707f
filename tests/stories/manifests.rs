//! Objects that stories apply. A story adds what it is about with [`Edit`].
//!
//! They are those of `pontoon_fixtures` without the uid, which the server chooses.

use pontoon_fixtures::Edit;
use serde_json::{Value, json};

/// One YAML document for each object. It can follow other YAML.
pub(crate) fn documents(objects: &[Value]) -> String {
    Vec::from_iter(objects.iter().map(|it| format!("---\n{it}\n"))).concat()
}

pub(crate) fn object(api_version: &str, kind: &str, name: &str) -> Value {
    without_uid(pontoon_fixtures::object(api_version, kind, name))
}

pub(crate) fn config_map(name: &str) -> Value {
    object("v1", "ConfigMap", name)
}

/// The container `main`, which runs a program of the node.
pub(crate) fn host(command: &[&str]) -> Value {
    json!({"name": "main", "image": "host", "command": command})
}

/// The spec of a pod with one container.
pub(crate) fn pod_spec(grace_seconds: u32, container: Value) -> Value {
    json!({"terminationGracePeriodSeconds": grace_seconds, "containers": [container]})
}

pub(crate) fn pod(name: &str, spec: Value) -> Value {
    object("v1", "Pod", name).set("/spec", spec)
}

/// A pod whose label `app` is its name, so that [`service`] selects it.
pub(crate) fn app_pod(name: &str, spec: Value) -> Value {
    pod(name, spec).set("/metadata/labels/app", name)
}

/// Its pods have its name as their label `app`. It leaves `replicas` to others.
pub(crate) fn deployment(name: &str, pod_spec: Value) -> Value {
    without_uid(pontoon_fixtures::deployment(name, 1))
        .with(json!({"spec": {"replicas": null}}))
        .set("/spec/template/spec", pod_spec)
}

/// Port 80 leads to `target_port` of the pods whose label `app` is its name.
pub(crate) fn service(name: &str, target_port: u16) -> Value {
    without_uid(pontoon_fixtures::service(name)).set("/spec/ports/0/targetPort", target_port)
}

/// Every path of `host` leads to port 80 of the Service of the same name.
pub(crate) fn ingress(name: &str, host: &str) -> Value {
    let backend = json!({"service": {"name": name, "port": {"number": 80}}});
    let path = json!({"path": "/", "pathType": "Prefix", "backend": backend});
    let rule = json!({"host": host, "http": {"paths": [path]}});
    object("networking.k8s.io/v1", "Ingress", name).set("/spec/rules", json!([rule]))
}

/// A PVC of 32 MiB.
pub(crate) fn pvc(name: &str) -> Value {
    without_uid(pontoon_fixtures::pvc(name)).set("/spec/resources/requests/storage", "32Mi")
}

fn without_uid(object: Value) -> Value {
    object.with(json!({"metadata": {"uid": null}}))
}
