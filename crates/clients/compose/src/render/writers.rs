//! Two generations of one service never write to a volume at once. All other pods may share it.
//!
//! A pod has a label for each place that it writes to, and anti-affinities to:
//! - the other versions of its service, and the earlier pod of its replica;
//! - the writers of its project, unless the file of one has the other, which a rename rules out;
//! - a writer of the same name and image in another project, as after a renamed project.
//!
//! So the scheduler also holds a pod back after a rename, an undo or a deletion, which the strategy
//! `Recreate` does not cover.

use super::{
    Draft, HOSTNAME_LABEL, PROJECT_LABEL, Renderer, SERVICE_LABEL, placement::pods_with, push,
};
use crate::budget::{MAP_BYTES, NODE_BYTES};
use crate::node::Result;
use crate::units::{digest, unique_label};
use k8s_openapi::api::core::v1::PodAffinityTerm;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use pontoon_types::internal::volume_annotations::{REPLICA, REPLICA_VOLUMES};
use serde_json::json;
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

/// The pods with this label that write to a place, except the `allowed` ones.
fn other_writers(place: &str, label: (&str, &str), allowed: &[&String]) -> PodAffinityTerm {
    let mut term = pods_with(&[label], topology(place));
    let allowed = allowed.iter().copied().cloned().collect();
    require(&mut term, place, "Exists", None);
    require(&mut term, place, "NotIn", Some(allowed));
    term
}

fn require(term: &mut PodAffinityTerm, key: &str, operator: &str, values: Option<Vec<String>>) {
    let requirement = LabelSelectorRequirement {
        key: key.into(),
        operator: operator.into(),
        values,
    };
    let selector = term.label_selector.get_or_insert_default();
    push(&mut selector.match_expressions, requirement);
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

fn avoid(draft: &mut Draft<'_>, term: PodAffinityTerm) {
    let affinity = draft.pod.affinity.get_or_insert_default();
    let anti = affinity.pod_anti_affinity.get_or_insert_default();
    push(
        &mut anti.required_during_scheduling_ignored_during_execution,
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
        let project = (PROJECT_LABEL, &*self.model.name);
        for (draft, (own, writes)) in drafts.iter_mut().zip(&all) {
            // Claims sort before paths.
            let Some(widest) = writes.keys().next() else {
                continue;
            };
            let writer = identity(draft)?;
            let namesakes = (WRITER_LABEL, &*writer);
            for (key, mount) in writes {
                let peers = &writers[key.as_str()];
                self.budget
                    .pay(&mount.at, 5 * MAP_BYTES + 2 * peers.len() * NODE_BYTES)?;
                let mut strangers = other_writers(key, project, peers);
                require(&mut strangers, &peer_label(key, own), "DoesNotExist", None);
                avoid(draft, strangers);
                for peer in peers.iter().filter(|it| **it != own) {
                    draft.labels[peer_label(key, peer)] = json!("true");
                }
                if key.starts_with(WRITES_PATH) {
                    let mut term = other_writers(key, namesakes, &[own]);
                    term.namespace_selector = Some(LabelSelector::default());
                    avoid(draft, term);
                } else if self.is_guest {
                    avoid(draft, other_writers(key, namesakes, &[own]));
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
        let own = [
            (PROJECT_LABEL, &*self.model.name),
            (SERVICE_LABEL, &draft.name),
        ];
        let (mut versions, mut replica) = (pods_with(&own, topology), pods_with(&own, topology));
        if self.is_parallel_job(draft) {
            versions.mismatch_label_keys = Some(vec!["batch.kubernetes.io/controller-uid".into()]);
            avoid(draft, versions);
        } else {
            versions.mismatch_label_keys = Some(vec!["pod-template-hash".into()]);
            replica.match_label_keys = Some(vec![REPLICA.into()]);
            avoid(draft, versions);
            avoid(draft, replica);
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
