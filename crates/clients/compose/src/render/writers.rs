//! Two generations of one service never write to a volume at once. All other pods may share it.
//!
//! A pod has a label for each place that it writes to, and anti-affinities to:
//! - the other versions of its service, and the earlier pod of its replica;
//! - the writers of its project, unless the file of one has the other, which a rename rules out;
//! - a writer of the same name and image in another project, as after a renamed project.
//!
//! So the scheduler also holds a pod back after a rename, an undo or a deletion, which the strategy
//! `Recreate` does not cover.

use super::{Draft, HOSTNAME_LABEL, PROJECT_LABEL, Renderer, placement::REQUIRED, push};
use crate::budget::{MAP_BYTES, NODE_BYTES};
use crate::node::Result;
use crate::units::{digest, unique_label};
use pontoon_types::internal::volume_annotations::{REPLICA, REPLICA_VOLUMES};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Begins the label for a claim, which counts within a namespace.
pub(crate) const WRITES_CLAIM: &str = "claim.compose.pontoon/";
/// Begins the label for a path, which counts within a node.
pub(crate) const WRITES_PATH: &str = "path.compose.pontoon/";
/// The label that a writer keeps when its project is renamed. A pod without it shares with no other project.
pub(crate) const WRITER_LABEL: &str = "compose.pontoon/writer";

/// Begins the label for another writer that the pod's file has.
pub(crate) const WRITES_BESIDE: &str = "peer.compose.pontoon/";

/// It lets a pod join a `peer` that was applied without knowing of it.
pub(crate) fn peer_label(place: &str, peer: &str) -> String {
    format!("{WRITES_BESIDE}{}", digest(&format!("{place} {peer}")))
}

/// A claim may be a share, so all nodes count as one.
fn topology(place: &str) -> &'static str {
    if place.starts_with(WRITES_PATH) {
        HOSTNAME_LABEL
    } else {
        "kubernetes.io/os"
    }
}

/// The pods with these labels that write to a place, except the `allowed` ones.
fn other_writers(place: &str, labels: &Value, allowed: &[&String]) -> Value {
    json!({"topologyKey": topology(place), "labelSelector": {
        "matchLabels": labels,
        "matchExpressions": [
            {"key": place, "operator": "Exists"},
            {"key": place, "operator": "NotIn", "values": allowed},
        ],
    }})
}

/// The service's name and that of its image, without registry and version.
fn identity(draft: &Draft<'_>) -> Result<String> {
    let image = draft.service.word("image")?.rsplit('/').next();
    let image = image.and_then(|it| it.split([':', '@']).next());
    Ok(digest(&format!(
        "{}/{}",
        draft.name,
        image.unwrap_or_default()
    )))
}

fn avoid(draft: &mut Draft<'_>, term: Value) {
    push(
        &mut draft.pod["affinity"]["podAntiAffinity"][REQUIRED],
        term,
    );
}

impl Renderer<'_> {
    pub(super) fn keep_writers_apart(&self, drafts: &mut [Draft<'_>]) -> Result<()> {
        let id = |it: &Draft<'_>| {
            unique_label(&format!(
                "{}/{}/{}",
                it.name, self.model.name, self.namespace
            ))
        };
        let all = Vec::from_iter(drafts.iter().map(|it| (id(it), it.writes.clone())));
        let mut writers = BTreeMap::<&str, Vec<&String>>::new();
        for (own, writes) in &all {
            for key in writes.keys() {
                writers.entry(key.as_str()).or_default().push(own);
            }
        }
        let project = json!({PROJECT_LABEL: self.model.name});
        for (draft, (own, writes)) in drafts.iter_mut().zip(&all) {
            // Claims sort before paths.
            let Some(widest) = writes.keys().next() else {
                continue;
            };
            let writer = identity(draft)?;
            let namesakes = json!({WRITER_LABEL: writer});
            for (key, mount) in writes {
                let peers = &writers[key.as_str()];
                self.budget
                    .pay(&mount.at, 5 * MAP_BYTES + 2 * peers.len() * NODE_BYTES)?;
                let mut strangers = other_writers(key, &project, peers);
                push(
                    &mut strangers["labelSelector"]["matchExpressions"],
                    json!({"key": peer_label(key, own), "operator": "DoesNotExist"}),
                );
                avoid(draft, strangers);
                for peer in peers.iter().filter(|it| **it != own) {
                    draft.labels[peer_label(key, peer)] = json!("true");
                }
                if key.starts_with(WRITES_PATH) {
                    let mut term = other_writers(key, &namesakes, &[own]);
                    term["namespaceSelector"] = json!({});
                    avoid(draft, term);
                } else if self.target.namespace.is_some() {
                    avoid(draft, other_writers(key, &namesakes, &[own]));
                }
                draft.labels[key] = json!(own);
            }
            draft.labels[WRITER_LABEL] = json!(writer);
            self.avoid_predecessors(draft, topology(widest));
        }
        Ok(())
    }

    /// A pod that lacks the label of a rule avoids all pods of its service.
    fn avoid_predecessors(&self, draft: &mut Draft<'_>, topology: &str) {
        let rules: &[(&str, &str)] = if self.is_parallel_job(draft) {
            &[("mismatchLabelKeys", "batch.kubernetes.io/controller-uid")]
        } else {
            &[
                ("mismatchLabelKeys", "pod-template-hash"),
                ("matchLabelKeys", REPLICA),
            ]
        };
        for &(field, label) in rules {
            let pods = json!({"matchLabels": self.selector(&draft.name)});
            avoid(
                draft,
                json!({"topologyKey": topology, "labelSelector": pods, field: [label]}),
            );
        }
        if draft.annotations.get(REPLICA_VOLUMES).is_none() {
            draft.annotations[REPLICA_VOLUMES] = json!("");
        }
    }

    pub(super) fn is_parallel_job(&self, draft: &Draft<'_>) -> bool {
        self.must_end(draft) && draft.has_several_replicas()
    }
}

impl Draft<'_> {
    pub(super) fn has_several_replicas(&self) -> bool {
        let count = self
            .service
            .get("deploy.replicas")
            .or(self.service.get("scale"));
        count.is_some_and(|it| matches!(it.number::<u16>(), Ok(2..)))
    }
}
