//! Two pods write to one volume at once only if the files of both say so.
//!
//! A pod has a label for each place that it writes to, and an anti-affinity to all pods with that
//! label, except those of its file's other writers. So the scheduler also holds a pod back after a
//! rename, an undo or a deletion, which the strategy `Recreate` does not cover.

use super::{Draft, HOSTNAME_LABEL, Renderer, placement::REQUIRED, push};
use crate::budget::{MAP_BYTES, NODE_BYTES};
use crate::{node::Result, units::unique_label};
use serde_json::json;
use std::collections::BTreeMap;

/// Begins the label for a claim, which counts within a namespace.
pub(crate) const WRITES_CLAIM: &str = "claim.compose.pontoon/";
/// Begins the label for a path, which counts within a node.
pub(crate) const WRITES_PATH: &str = "path.compose.pontoon/";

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
        for (draft, (own, writes)) in drafts.iter_mut().zip(&all) {
            for (key, mount) in writes {
                let peers = &writers[key.as_str()];
                self.budget
                    .pay(&mount.at, 2 * MAP_BYTES + peers.len() * NODE_BYTES)?;
                let others = Vec::from_iter(peers.iter().filter(|it| **it != own));
                let mut rivals = vec![json!({"key": key, "operator": "Exists"})];
                if !others.is_empty() {
                    rivals.push(json!({"key": key, "operator": "NotIn", "values": others}));
                }
                let mut term = if key.starts_with(WRITES_PATH) {
                    json!({"topologyKey": HOSTNAME_LABEL, "namespaceSelector": {}})
                } else {
                    // A claim may be a share, so all nodes count as one.
                    json!({"topologyKey": "kubernetes.io/os"})
                };
                term["labelSelector"] = json!({"matchExpressions": rivals});
                push(
                    &mut draft.pod["affinity"]["podAntiAffinity"][REQUIRED],
                    term,
                );
                draft.labels[key] = json!(own);
            }
        }
        Ok(())
    }
}
