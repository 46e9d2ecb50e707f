//! Changes to a restored store before its first server runs. They pass no admission.

use crate::summaries::PodSummary;
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_state::limits::{RESTORE_BYTES, RESTORE_WRITES};
use pontoon_state::{Object, Stored, Transaction, View, Write, encode};
use serde_json::{Value, json};

/// Deletes all Nodes, and takes their pods off them.
pub fn forget_nodes(view: &View) -> impl Iterator<Item = Write> {
    let nodes = view.of::<Node>().list(None);
    let pods = view.of::<Pod>().list(None).filter_map(release);
    nodes.map(|it| Write::Delete(it.key().clone())).chain(pods)
}

/// Transactions that the log takes, with these writes in their order.
pub fn batches(writes: impl IntoIterator<Item = Write>) -> Vec<Transaction> {
    let (mut all, mut batch, mut bytes) = (Vec::new(), Transaction::default(), 0);
    for write in writes {
        if let Write::Put(_, encoded) = &write {
            bytes += encoded.json.len();
        }
        batch.writes.push(write);
        if batch.writes.len() >= RESTORE_WRITES || bytes >= RESTORE_BYTES {
            all.push(std::mem::take(&mut batch));
            bytes = 0;
        }
    }
    all.extend((!batch.writes.is_empty()).then_some(batch));
    all
}

/// Changes an object, unless `change` gives `None`.
pub fn edit(object: &Object, change: impl FnOnce(&mut Value) -> Option<()>) -> Option<Write> {
    let mut value = object.value().ok()?;
    change(&mut value)?;
    Some(Write::Put(object.key.clone(), encode(&value).ok()?))
}

/// Takes a pod off its lost node. Its controller makes another, or else it is placed again.
fn release(pod: Stored<'_, Pod>) -> Option<Write> {
    pod.meta().node.as_ref()?;
    if pod.summary::<PodSummary>().is_ok_and(|it| it.is_terminal()) {
        return None;
    }
    if pod.controller().is_some() || pod.meta().deleting {
        return Some(Write::Delete(pod.key().clone()));
    }
    edit(&pod.object(), |value| {
        value["spec"].as_object_mut()?.remove("nodeName");
        value["status"] = json!({"phase": "Pending", "qosClass": value["status"]["qosClass"]});
        Some(())
    })
}
