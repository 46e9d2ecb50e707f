//! The objects of a run with storage.

use super::Keep;
use super::facts::{revision, text};
use crate::member::CLUSTER;
use pontoon_api::Revision;
use pontoon_state::{Key, Precondition, Transaction, encode};
use serde_json::{Value, json};

pub const NAMESPACE: &str = "stored";
pub const NODES: [&str; 3] = ["s0", "s1", "s2"];
/// Each PVC with its first node. Its first volume and its uid are its name.
pub const CLAIMS: [(&str, &str); 4] = [("a", "s0"), ("b", "s1"), ("c", "s1"), (UNUSED, "s0")];
/// The PVC that has no pod, and that the operator may delete.
pub const UNUSED: &str = "unused";
/// Each pod with its PVCs.
pub const PODS: [(&str, &[&str]); 2] = [("single", &["a"]), ("double", &["b", "c"])];

fn key(resource: &str, object: &Value) -> Key {
    let [namespace, name] = ["namespace", "name"].map(|it| text(&object["metadata"][it]));
    Key::new(resource, namespace, name)
}

fn create(all: Transaction, resource: &str, object: &Value) -> Transaction {
    let (key, object) = (key(resource, object), encode(object));
    let all = all.require(Precondition::Absent(key.clone()));
    all.put(key, object.expect("it has a name"))
}

fn unchanged(resource: &str, object: &Value) -> Transaction {
    let known = Precondition::Revision(key(resource, object), Revision(revision(object)));
    Transaction::default().require(known)
}

pub fn delete(resource: &str, object: &Value) -> Transaction {
    unchanged(resource, object).delete(key(resource, object))
}

pub fn cordon(node: &Value, unschedulable: bool) -> Transaction {
    let mut node = node.clone();
    node["spec"]["unschedulable"] = json!(unschedulable);
    unchanged("nodes", &node).put(key("nodes", &node), encode(&node).expect("it has a name"))
}

pub fn pod((name, claims): (&str, &[&str]), node: &str, uid: u64) -> Transaction {
    let volume = |it| json!({"name": it, "persistentVolumeClaim": {"claimName": it}});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "status": {"phase": "Running"},
        "metadata": {"namespace": NAMESPACE, "name": name, "uid": uid.to_string()},
        "spec": {
            "nodeName": node, "containers": [{"name": "c", "image": "host"}],
            "volumes": claims.iter().map(volume).collect::<Value>(),
            "tolerations": [{"key": "storage", "operator": "Exists"}],
            "terminationGracePeriodSeconds": 30,
        },
    });
    create(Transaction::default(), "pods", &pod)
}

/// Makes the nodes, the PVCs and the backup target.
pub fn first(keep: Keep) -> Transaction {
    let namespace = json!({
        "apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "uid": NAMESPACE},
    });
    let mut all = create(Transaction::default(), "namespaces", &namespace);
    for name in NODES {
        all = create(all, "nodes", &node(name));
    }
    for (name, node) in CLAIMS {
        all = create(all, "persistentvolumeclaims", &claim(name));
        all = create(all, "persistentvolumes", &volume(name, node));
    }
    target_record(all, keep)
}

/// Adds the backup target.
pub fn target_record(all: Transaction, keep: Keep) -> Transaction {
    let target = json!({
        "apiVersion": "pontoon/v1", "kind": "BackupTarget", "metadata": {"name": "target"},
        "record": {
            "target": {"location": "/simulated"}, "passphrase": "secret", "masterKey": "first",
            "keep": {"last": keep.last, "daily": keep.daily, "weekly": 0, "monthly": 0},
            "everySeconds": 3_600, "cluster": CLUSTER, "epoch": 1, "isImporting": false,
            "since": crate::machine::EPOCH_SECONDS,
        },
    });
    create(all, "backuptargets.pontoon", &target)
}

/// Its taint keeps the pods of ReplicaSets away.
fn node(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"name": name, "uid": name, "labels": {"pontoon/local-volumes": "true"}},
        "spec": {"taints": [{"key": "storage", "effect": "NoSchedule"}]},
        "status": {
            "allocatable": {"pods": "7", "cpu": "1"},
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    })
}

fn claim(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "status": {"phase": "Bound"},
        "metadata": {"namespace": NAMESPACE, "name": name, "uid": name},
        "spec": {
            "volumeName": name, "accessModes": ["ReadWriteOnce"], "volumeMode": "Filesystem",
            "resources": {"requests": {"storage": "1Mi"}},
        },
    })
}

/// A move keeps the source of `b`, and deletes the others.
fn volume(name: &str, node: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "status": {"phase": "Bound"},
        "metadata": {
            "name": name, "uid": format!("volume-{name}"), "labels": {"pontoon/node": node},
            "annotations": {"pontoon/bytes": "1048576"}, "finalizers": ["pontoon/local-data"],
        },
        "spec": {
            "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Mi"},
            "claimRef": {"namespace": NAMESPACE, "name": name, "uid": name},
            "persistentVolumeReclaimPolicy": "Delete", "volumeMode": "Filesystem",
            "csi": {
                "driver": "local.pontoon", "volumeHandle": name,
                "volumeAttributes": {"keepDeleted": (name == "b").to_string()},
            },
        },
    })
}
