//! Places pods before they are stored, so that one write both creates and binds them (ADR 38).

use super::Scheduling;
use k8s_openapi::api::core::v1::{Pod, Volume};
use pontoon_api::decode;
use pontoon_api::name::{NodeName, PodUid};
use pontoon_scheduler::{Decision, PendingPod, is_pending, schedule};
use pontoon_state::{Key, RawJson};
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Deserialize)]
struct NewPod<'a> {
    #[serde(borrow)]
    metadata: Metadata<'a>,
    spec: RawJson<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata<'a> {
    uid: &'a str,
    #[serde(borrow)]
    labels: Option<RawJson<'a>>,
    owner_references: Option<RawJson<'a>>,
}

impl NewPod<'_> {
    fn is_like(&self, other: &Self) -> bool {
        self.spec == other.spec
            && self.metadata.labels == other.metadata.labels
            && self.metadata.owner_references == other.metadata.owner_references
    }
}

impl Scheduling {
    /// Places new pods of one namespace that are like the first. Each placement is assumed until the pod
    /// is observed on that node, or [`Scheduling::withdraw`] takes it back.
    ///
    /// It places none while other pods have their turn, and none that needs a claim. What it leaves
    /// out waits in the queue as usual, once it is stored.
    pub fn prebind(&mut self, pods: &[(&Key, RawJson<'_>)]) -> BTreeMap<Key, (PodUid, NodeName)> {
        let read = (!self.has_work()).then(|| self.read_new(pods)).flatten();
        let Some((template, batch)) = read else {
            return BTreeMap::new();
        };
        let mut placed = BTreeMap::new();
        for decision in schedule(&mut self.cluster, &batch) {
            if let Decision::Bind { pod, uid, node } = decision {
                self.note_priority(pod.to_string(), &template);
                placed.insert(super::key(&pod), (uid, node));
            }
        }
        placed
    }

    /// A pod that [`Scheduling::prebind`] has placed is not stored with that node, and will not be.
    pub fn withdraw(&mut self, key: &Key, uid: &PodUid) {
        let path = key.path();
        let wake = self.cluster.forget(&path, uid);
        self.queue.wake(wake);
        if self.cluster.node_of(&path).is_none() {
            self.forget_priority(&path);
        }
    }

    fn read_new(&self, pods: &[(&Key, RawJson<'_>)]) -> Option<(Pod, Vec<PendingPod>)> {
        let (_, json) = pods.first()?;
        let first: NewPod<'_> = json.decode().ok()?;
        let template = decode::stored(json.as_bytes())
            .ok()
            .filter(needs_only_a_node)?;
        let pending = self.cluster.pending(&template)?;
        let batch = pods.iter().filter_map(|(key, json)| {
            let (path, pod) = (key.path(), json.decode::<NewPod<'_>>().ok()?);
            let is_free = self.cluster.node_of(&path).is_none();
            (is_free && pod.is_like(&first)).then(|| pending.sibling(&path, pod.metadata.uid))
        });
        Some((template, batch.collect()))
    }
}

fn needs_only_a_node(pod: &Pod) -> bool {
    let is_claim = |it: &Volume| it.persistent_volume_claim.is_some() || it.ephemeral.is_some();
    is_pending(pod)
        && pod.spec.as_ref().is_some_and(|spec| {
            !spec.volumes.iter().flatten().any(is_claim) && spec.resource_claims.is_none()
        })
}
