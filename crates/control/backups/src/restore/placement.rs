//! The node for a restored volume. Pure.
//!
//! Volumes that were on one node stay together, and those of different nodes stay apart while there
//! are enough nodes. So pods with several claims still fit, and replicas do not share a disk.

use crate::limits::JOINS_SETTLE_SECONDS;
use crate::records::{Purpose, Restore};
use crate::schedule::has_passed;
use k8s_openapi::api::core::v1::{Node, Pod, Taint};
use pontoon_api::volume::{VOLUMES, local};
use pontoon_scheduler::suitability::{NodeRules, Suitability};
use pontoon_state::{Object, View};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

struct Candidate {
    object: Arc<Object>,
    taints: Vec<Taint>,
    volumes: usize,
}

pub(super) struct Placement {
    candidates: Vec<Candidate>,
    /// Where the volumes of each former node go.
    heirs: HashMap<String, Vec<String>>,
    /// Whether no node has joined lately.
    is_settled: bool,
}

impl Placement {
    pub(super) fn new(
        view: &View,
        restores: &[(String, Restore)],
        is_heard: &dyn Fn(&str) -> bool,
        now: i64,
    ) -> Self {
        let mut placement = Self {
            candidates: Vec::new(),
            heirs: HashMap::new(),
            is_settled: true,
        };
        for object in view.list("nodes", None) {
            let Ok(node) = object.decode::<Node>() else {
                continue;
            };
            let joined = node
                .metadata
                .creation_timestamp
                .map_or(0, |it| it.0.as_second());
            placement.is_settled &= has_passed(joined, JOINS_SETTLE_SECONDS, now);
            let (name, spec) = (&object.key.name, node.spec.unwrap_or_default());
            if keeps_volumes(object) && spec.unschedulable != Some(true) && is_heard(name) {
                placement.candidates.push(Candidate {
                    object: object.clone(),
                    taints: spec.taints.unwrap_or_default(),
                    volumes: view.labelled(VOLUMES, None, local::NODE, name).count(),
                });
            }
        }
        let moved = restores.iter().filter_map(|(_, restore)| {
            let node = restore.node.as_ref()?;
            restore
                .wished_node
                .is_empty()
                .then_some((&restore.former_node, node))
        });
        for (former, node) in moved.collect::<BTreeSet<_>>() {
            let heirs = placement.heirs.entry(former.clone()).or_default();
            heirs.push(node.clone());
        }
        placement
    }

    /// Chooses a node that suits the pods of the claim, or says what the restore waits for.
    pub(super) fn choose(&mut self, restore: &Restore, pods: &[&Pod]) -> Result<String, String> {
        let rules = pods.iter().map(|pod| {
            let mut pod = (*pod).clone();
            pod.spec.get_or_insert_default().node_name = None;
            NodeRules::of(&pod)
        });
        let rules: Vec<NodeRules> = rules.collect();
        let former = &restore.former_node;
        let heirs = self.heirs.entry(former.clone()).or_default();
        let suited = self.candidates.iter_mut().filter(|it| {
            let (name, labels) = (&it.object.key.name, &it.object.meta.labels);
            // Without a pod, nothing says that a taint is tolerated.
            let is_open = !rules.is_empty() || it.taints.is_empty() || **name == **former;
            let suits =
                |rule: &NodeRules| rule.judge(name, labels, &it.taints) == Suitability::Suited;
            is_open && rules.iter().all(suits)
        });
        let best = suited.min_by_key(|it| {
            let name = &*it.object.key.name;
            let heir = heirs.iter().position(|heir| heir == name);
            (name != former, heir.unwrap_or(usize::MAX), it.volumes)
        });
        let Some(best) = best else {
            return Err("no connected node suits its pods and keeps local volumes".into());
        };
        let name = best.object.key.name.to_string();
        if !heirs.contains(&name) {
            if restore.purpose == Purpose::Recover && best.volumes > 0 && !self.is_settled {
                return Err(format!(
                    "it waits {JOINS_SETTLE_SECONDS} seconds for another node to join in the place of {former}"
                ));
            }
            heirs.push(name.clone());
        }
        best.volumes += 1;
        Ok(name)
    }
}

pub(super) fn keeps_volumes(node: &Object) -> bool {
    let label = node.meta.labels.get(local::NODE_KEEPS);
    label.is_some_and(|value| &**value == "true")
}
