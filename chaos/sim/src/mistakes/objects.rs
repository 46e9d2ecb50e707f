//! The objects of a run with mistakes.

use serde_json::{Value, json};

pub const NODES: [&str; 4] = ["m0", "m1", "m2", "m3"];
/// Each namespace has one database, with these volumes.
pub const DATABASES: [(&str, &[&str]); 3] = [
    ("shop", &["data"]),
    ("blog", &["data"]),
    ("bank", &["data", "wal"]),
];
/// The namespace of the pods that take whatever CPU is free.
pub const FILLER: &str = "filler";

pub fn node(name: &str, space: u64) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Node", "spec": {},
        "metadata": {"name": name, "labels": {"pontoon/local-volumes": "true"}},
        "status": status(space),
    })
}

pub fn status(space: u64) -> Value {
    json!({
        "allocatable": {"pods": "7", "cpu": "1"},
        "capacity": {"pontoon/volume-space": space.to_string()},
        "conditions": [{"type": "Ready", "status": "True"}],
    })
}

fn namespace(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
}

fn template(millicores: u64, volumes: &[&str]) -> Value {
    let mounts = volumes
        .iter()
        .map(|it| json!({"name": it, "mountPath": format!("/{it}")}));
    json!({
        "metadata": {"labels": {"app": "it"}},
        "spec": {"containers": [{
            "name": "c", "image": "app", "volumeMounts": mounts.collect::<Value>(),
            "resources": {"requests": {"cpu": format!("{millicores}m")}},
        }]},
    })
}

pub fn database(name: &str, millicores: u64) -> Vec<Value> {
    let volumes = DATABASES
        .iter()
        .find(|it| it.0 == name)
        .map_or(&[][..], |it| it.1);
    let spec = json!({
        "storageClassName": "pontoon-local", "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Mi"}},
    });
    let claims = volumes
        .iter()
        .map(|it| json!({"metadata": {"name": it}, "spec": spec}));
    let set = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"},
        "spec": {
            "selector": {"matchLabels": {"app": "it"}}, "template": template(millicores, volumes),
            "volumeClaimTemplates": claims.collect::<Value>(),
        },
    });
    vec![namespace(name), set]
}

pub fn filler(replicas: u64) -> Vec<Value> {
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": FILLER},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": "it"}}, "template": template(450, &[])},
    });
    vec![namespace(FILLER), deployment]
}
