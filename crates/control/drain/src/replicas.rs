//! The replicated volumes whose primary is on a drained node. The leader switches them over once their
//! pods are gone, so a drain only waits: for a successor before the evictions, and for the switch.
//! It is pure.

use crate::check::is_open;
use crate::data::{claims, tie};
use k8s_openapi::api::core::v1::{PersistentVolume, Pod};
use pontoon_api::volume::{annotation, local};
use pontoon_objects::internal::operation::volume_name;
use pontoon_objects::internal::{Data, find_readable, readable};
use pontoon_objects::volumes::owner;
use pontoon_replication::internal::{ReplicaSummary, SUMMARY, Summary};
use pontoon_state::{Key, Stored, View};
use pontoon_successors::internal::pods::is_active;
use pontoon_wire::internal::pontoon::v1::{DrainProgress, DrainRequest, DrainedReplica};

fn summary(volume: &PersistentVolume) -> Option<Summary> {
    let summary: Summary = serde_json::from_str(annotation(&volume.metadata, SUMMARY)?).ok()?;
    (!summary.replicas.is_empty()).then_some(summary)
}

fn summary_of_claim(view: &View, claim: &Key) -> Option<Summary> {
    summary(&find_readable(view, "", &volume_name(view.get(claim)?)?)?)
}

/// Also while its other replicas are not current.
pub(crate) fn is_replicated(view: &View, claim: &Key) -> bool {
    summary_of_claim(view, claim).is_some()
}

/// Whether a node that takes pods has such a replica of the volume, and of each other that its pods on
/// the drained node have.
fn has_successor(
    view: &View,
    asked: &DrainRequest,
    (claim, summary): (&str, &Summary),
    counts: fn(&ReplicaSummary) -> bool,
) -> bool {
    let pods = view.of::<Pod>().on_node(&asked.node).filter(is_active);
    let groups = pods
        .map(claims)
        .filter(|it| it.iter().any(|it| it.path() == claim));
    let others = Vec::from_iter(
        groups
            .flatten()
            .filter_map(|it| summary_of_claim(view, &it)),
    );
    summary.replicas.keys().any(|node| {
        let mut all = others.iter().chain([summary]);
        is_open(view, asked, node) && all.all(|it| it.replicas.get(node).is_some_and(counts))
    })
}

/// Lists those that can leave the node.
pub(crate) fn check(
    view: &View,
    asked: &DrainRequest,
    data: &[Data],
    progress: &mut DrainProgress,
) {
    let node = &asked.node;
    for stored in view
        .of::<PersistentVolume>()
        .labelled(None, local::NODE, node)
    {
        let volume = readable(stored.content());
        let Some((summary, claim)) = volume.and_then(|it| summary(&it).zip(owner(view, &it)))
        else {
            continue;
        };
        let pods = view.of::<Pod>().on_node(node).filter(is_active);
        let users = Vec::from_iter(pods.filter(|it| claims(*it).contains(&claim)));
        let stays = |pod: &&Stored<'_, Pod>| {
            let selector = readable(pod.content()).and_then(|it| it.spec?.node_selector);
            selector.is_some_and(|it| it.contains_key("kubernetes.io/hostname"))
                || (!asked.move_volumes && tie(view, data, **pod).is_some())
                || progress.pods.iter().all(|it| *it.uid != *pod.meta().uid)
        };
        let path = claim.path();
        if let Some(pod) = users.iter().find(stays) {
            progress.warnings.push(format!(
                "no switchover of PVC {path} is awaited: pod {} does not move to another node",
                pod.key().name
            ));
        } else if has_successor(view, asked, (&path, &summary), |_| true) {
            progress.replicas.push(DrainedReplica {
                volume: stored.key().name.to_string(),
                claim: path,
                primary: String::new(),
            });
        } else if users.is_empty() {
            progress.warnings.push(format!(
                "the unused PVC {path} keeps its primary on node {node}"
            ));
        } else {
            progress.failures.push(format!(
                "PVC {path} has no replica on a node that takes pods and has their other volumes: uncordon or start such a node, or leave its pods out with --pod-selector"
            ));
        }
    }
}

/// Notes the new primaries. False while a volume has no successor.
pub(crate) fn follow(view: &View, asked: &DrainRequest, progress: &mut DrainProgress) -> bool {
    let (mut have_successors, waiting) = (true, &mut progress.waiting);
    let is_emptied = progress.pods.iter().all(crate::step::is_gone);
    progress.replicas.retain_mut(|it| {
        let Some(summary) = find_readable(view, "", &it.volume).and_then(|it| summary(&it)) else {
            return false;
        };
        if let Some(primary) = summary.primary.as_ref().filter(|it| **it != asked.node) {
            it.primary.clone_from(primary);
        } else if !has_successor(view, asked, (&it.claim, &summary), |it| it.is_current) {
            waiting.push(format!(
                "PVC {} waits for a current replica on another node",
                it.claim
            ));
            have_successors = false;
        } else if is_emptied {
            waiting.push(format!("PVC {} waits for its switchover", it.claim));
        }
        true
    });
    have_successors
}
