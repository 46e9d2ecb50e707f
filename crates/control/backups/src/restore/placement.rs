//! The node for a restored volume. Pure.
//!
//! Volumes that were on one node stay together, and those of different nodes stay apart while there
//! are enough nodes. So pods with several claims still fit, and replicas do not share a disk.
//! The first volume of a node goes where all of that node's volumes have room, or lack the least.

use crate::claims;
use crate::error::readable;
use crate::limits::JOINS_SETTLE_SECONDS;
use crate::records::{Purpose, Restore};
use crate::schedule::has_passed;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod, Taint};
use pontoon_api::Resource as _;
use pontoon_api::volume::local;
use pontoon_objects::volumes::left_on;
use pontoon_scheduler::suitability::{NodeRules, Suitability};
use pontoon_state::{Object, View};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

struct Candidate {
    object: Arc<Object>,
    taints: Vec<Taint>,
    volumes: usize,
    /// The bytes that further volumes may reserve. `None` if the node reserves nothing.
    room: Option<i64>,
}

pub(super) struct Placement {
    candidates: Vec<Candidate>,
    /// Where the volumes of each former node go.
    heirs: HashMap<String, Vec<String>>,
    /// The bytes that the volumes of each former node will reserve, of those without a place.
    homeless: HashMap<String, i64>,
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
            homeless: HashMap::new(),
            is_settled: true,
        };
        for object in view.list(Node::RESOURCE, None) {
            let Some(node) = readable(object.content::<Node>()) else {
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
                    volumes: view
                        .of::<PersistentVolume>()
                        .labelled(None, local::NODE, name)
                        .count(),
                    room: left_on(view, name),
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
        for (_, restore) in restores {
            let node = restore.node.as_ref();
            if node.is_none_or(|node| view.get(&claims::node_key(node)).is_none()) {
                let bytes = placement.homeless.entry(restore.former_node.clone());
                let bytes = bytes.or_default();
                *bytes = bytes.saturating_add(reserved(restore));
            }
        }
        placement
    }

    /// Chooses a node that suits the pods of the claim, or says what the restore waits for.
    pub(super) fn choose(&mut self, restore: &Restore, pods: &[&Pod]) -> Result<String, String> {
        let rules: Vec<NodeRules> = pods.iter().copied().map(rules_of).collect();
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
        let wanted = self.homeless.get(former).copied().unwrap_or(0);
        let best = suited.min_by_key(|it| {
            let name = &*it.object.key.name;
            let heir = heirs.iter().position(|heir| heir == name);
            let lack = (it.room).map_or(0, |room| wanted.saturating_sub(room.max(0)).max(0));
            (name != former, heir.unwrap_or(usize::MAX), lack, it.volumes)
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
        let wanted = self.homeless.remove(former).unwrap_or(0);
        best.room = best.room.map(|room| room.saturating_sub(wanted));
        Ok(name)
    }
}

/// Where the successor of a pod may run.
fn rules_of(pod: &Pod) -> NodeRules {
    let mut pod = pod.clone();
    pod.spec.get_or_insert_default().node_name = None;
    NodeRules::of(&pod)
}

pub(super) fn suits(node: &Object, pod: &Pod) -> bool {
    let Some(Node { spec, .. }) = readable(node.content()) else {
        return false;
    };
    let taints = spec.and_then(|it| it.taints).unwrap_or_default();
    rules_of(pod).judge(&node.key.name, &node.meta.labels, &taints) == Suitability::Suited
}

fn reserved(restore: &Restore) -> i64 {
    let source = &restore.source;
    let enforces = source.attributes.get(local::ENFORCE_SIZE);
    match enforces.is_none_or(|it| it != "false") {
        true => source.capacity,
        false => 0,
    }
}

pub(super) fn keeps_volumes(node: &Object) -> bool {
    let label = node.meta.labels.get(local::NODE_KEEPS);
    label.is_some_and(|value| &**value == "true")
}
