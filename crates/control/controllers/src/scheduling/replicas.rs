//! The scheduler decodes the pods of one template once. They come one after the other, both in a
//! transaction and in the order of keys.

use k8s_openapi::api::core::v1::Pod;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Key, Meta};
use std::sync::Arc;

/// The pod that was decoded last.
#[derive(Debug)]
pub(super) struct Replica {
    namespace: Arc<str>,
    meta: Meta,
    template: u64,
    pub(super) pod: Pod,
}

impl Replica {
    /// `None` for a pod that cannot stand for others.
    pub(super) fn new(key: &Key, meta: &Meta, summary: &PodSummary, pod: Pod) -> Option<Self> {
        is_plain(meta, summary).then(|| Self {
            namespace: key.namespace.clone(),
            meta: meta.clone(),
            template: summary.template,
            pod,
        })
    }

    /// With the name, uid and node of another pod, if placement sees no other difference.
    pub(super) fn renamed(
        mut self: Box<Self>,
        key: &Key,
        meta: &Meta,
        summary: &PodSummary,
    ) -> Option<Box<Self>> {
        let is_alike = is_plain(meta, summary)
            && self.template == summary.template
            && self.namespace == key.namespace
            && self.meta.labels == meta.labels
            && self.meta.owners == meta.owners;
        let spec = self.pod.spec.as_mut().filter(|_| is_alike)?;
        spec.node_name = meta.node.as_deref().map(str::to_owned);
        self.pod.metadata.name = Some(key.name.to_string());
        self.pod.metadata.uid = Some(meta.uid.to_string());
        Some(self)
    }
}

/// Whether placement reads nothing of a pod's status, and keeps no copy of the pod.
fn is_plain(meta: &Meta, summary: &PodSummary) -> bool {
    !meta.deleting
        && !summary.is_terminal()
        && !summary.is_resizing
        && summary.claims.is_empty()
        && !summary.has_resource_claims
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_state::{Object, Summary as _};
    use serde_json::{Value, json};

    fn stored(pod: &Value) -> (Object, PodSummary) {
        let [namespace, name] =
            ["namespace", "name"].map(|it| pod["metadata"][it].as_str().unwrap());
        let json = pod.to_string();
        let object = Object {
            key: Key::of::<Pod>(namespace, name),
            revision: pontoon_api::Revision(1),
            meta: Meta::read("pods", json.as_bytes()).unwrap(),
            json: json.into(),
        };
        let summary = PodSummary::of(&object).unwrap();
        (object, summary)
    }

    #[test]
    fn a_pod_stands_only_for_those_that_differ_in_name_uid_and_node() {
        let first = json!({
            "metadata": {"namespace": "n", "name": "a", "uid": "1", "labels": {"a": "b"}, "ownerReferences": [], "deletionTimestamp": null},
            "spec": {"containers": [{"name": "c"}], "nodeName": "one", "priority": 1},
            "status": {"phase": "Running"},
        });
        for (place, value, is_alike) in [
            ("/metadata/name", json!("b"), true),
            ("/metadata/uid", json!("2"), true),
            ("/spec/nodeName", json!("another"), true),
            ("/spec/priority", json!(2), false),
            ("/spec/containers/0/name", json!("d"), false),
            ("/metadata/namespace", json!("m"), false),
            ("/metadata/labels/a", json!("c"), false),
            ("/metadata/ownerReferences", json!([{"uid": "o"}]), false),
            (
                "/metadata/deletionTimestamp",
                json!("2026-01-01T00:00:00Z"),
                false,
            ),
            ("/status/phase", json!("Failed"), false),
        ] {
            let mut other = first.clone();
            *other.pointer_mut(place).unwrap() = value;
            let [(one, its), (other, others)] = [&first, &other].map(stored);
            let replica =
                Box::new(Replica::new(&one.key, &one.meta, &its, one.decode().unwrap()).unwrap());
            let renamed = replica
                .renamed(&other.key, &other.meta, &others)
                .map(|it| it.pod);
            assert_eq!(
                renamed,
                is_alike.then(|| other.decode().unwrap()),
                "{place}"
            );
        }
    }
}
