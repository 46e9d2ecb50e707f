//! What the tests of moves and of replicas share: a store in memory with the namespace `n`.

#![allow(clippy::unwrap_used)]

use pontoon_fixtures::{Edit as _, Store as _, node, object};
use pontoon_state::{Replica as _, Solo};
use serde_json::{Value, json};
use std::sync::Arc;

/// Names have one letter, so `"abc"` are three nodes. `more` gives a merge patch for each.
pub(crate) fn store_with(nodes: &str, more: impl Fn(&str) -> Value) -> Arc<Solo> {
    let store = Solo::new();
    store.put(object("v1", "Namespace", "n"));
    for name in nodes.chars().map(String::from) {
        let room = json!({"status": {"allocatable": {"pods": "9", "cpu": "1", "memory": null}, "capacity": null}});
        store.put(node(&name).with(room).with(more(&name)));
    }
    store
}

/// An object of the namespace or of the cluster. Null if there is none.
pub(crate) fn get(store: &Solo, resource: &str, name: &str) -> Value {
    let view = store.view();
    let found = ["n", ""]
        .into_iter()
        .find_map(|it| view.find(resource, it, name));
    found.map_or(Value::Null, |it| it.value().unwrap())
}

/// A claim and its local volume of 1 GiB on node `a`.
pub(crate) fn bound(claim: &str, volume: &str) -> [Value; 2] {
    let spec = json!({
        "capacity": {"storage": "1Gi"}, "persistentVolumeReclaimPolicy": "Delete",
        "claimRef": {"namespace": "n", "name": claim, "uid": claim},
        "csi": {"driver": "local.pontoon", "volumeHandle": volume},
    });
    let local = json!({"metadata": {"labels": {"pontoon/node": "a"}}, "spec": spec});
    [
        object("v1", "PersistentVolumeClaim", &format!("n/{claim}"))
            .set("/spec/volumeName", volume),
        object("v1", "PersistentVolume", volume).with(local),
    ]
}
