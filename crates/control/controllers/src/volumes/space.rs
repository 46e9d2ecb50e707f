//! How much of a node's disk is left for new local volumes.
//!
//! A node reports what its volumes may reserve in all. That figure does not change when it makes a
//! volume, so the cluster subtracts the volumes, and the claims that are about to get one.
//!
//! Few placements fail here. So a placement is checked afterwards, and a pod that does not fit is
//! placed again without all nodes that lack the room.

use super::classes::DIRECTORY_CLASS;
use super::needs::{Stage, Wanted};
use super::{Claim, provision, slots};
use crate::summaries::Binding;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use pontoon_api::Resource as _;
use pontoon_api::quantity::Quantity;
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::volumes::{left_on, space_of};
use pontoon_scheduler::volumes::Need;
use pontoon_state::records::Record as _;
use pontoon_state::{Change, Key, Summary as _, View};
use std::collections::{BTreeMap, BTreeSet};

/// The disks of the nodes during one round.
pub(super) struct Disks<'a> {
    view: &'a View,
    /// What the stored volumes leave of each node that was asked for. `None` if it reserves nothing.
    left: BTreeMap<String, Option<i64>>,
    /// The bytes of each claim that gets a volume on a node and has none yet.
    promised: BTreeMap<String, BTreeMap<Key, i64>>,
    /// Whether each class that was asked for reserves.
    classes: BTreeMap<String, bool>,
}

/// The nodes that cannot take the claims of a pod.
#[derive(Debug, Default)]
pub(super) struct Shortage {
    nodes: BTreeSet<String>,
    wanted: i64,
    most_free: i64,
}

impl<'a> Disks<'a> {
    pub(super) fn new(view: &'a View) -> Self {
        Self {
            view,
            left: BTreeMap::new(),
            promised: BTreeMap::new(),
            classes: BTreeMap::new(),
        }
    }

    /// Counts the claims of a pod of an earlier round. Its open claims are on their way to `open_on`.
    pub(super) fn count(&mut self, wanted: &Wanted, open_on: Option<&str>) {
        for (claim, node) in wanted.selected() {
            let demand = self.demand(claim);
            self.promise(node, demand);
        }
        if let Some(node) = open_on {
            let demands = self.demands(wanted, node);
            self.promise(node, demands);
        }
    }

    /// Takes room on a node for the open claims of a pod.
    pub(super) fn take(&mut self, wanted: &Wanted, node: &str) -> Result<(), Shortage> {
        if self.lack(wanted, node).is_none() {
            let demands = self.demands(wanted, node);
            self.promise(node, demands);
            return Ok(());
        }
        let (view, mut shortage) = (self.view, Shortage::default());
        for node in view.of::<Node>().list(None) {
            if let Some((wanted, most_free)) = self.lack(wanted, &node.key().name) {
                shortage.join(Some(Shortage {
                    nodes: BTreeSet::from([node.key().name.to_string()]),
                    wanted,
                    most_free,
                }));
            }
        }
        Err(shortage)
    }

    /// What a pod needs of a node and what is free there, if that is too little.
    fn lack(&mut self, wanted: &Wanted, node: &str) -> Option<(i64, i64)> {
        let demands = self.demands(wanted, node);
        let needed = sum(demands.values().copied());
        if needed == 0 {
            return None;
        }
        let view = self.view;
        let left = self.left.entry(node.to_owned());
        let left = (*left.or_insert_with(|| left_on(view, node)))?;
        let others = self.promised.get(node).into_iter().flatten();
        let others = others.filter(|(claim, _)| !demands.contains_key(claim));
        let free = left.saturating_sub(sum(others.map(|(_, bytes)| *bytes)));
        (needed > free).then_some((needed, free.max(0)))
    }

    fn demands(&mut self, wanted: &Wanted, node: &str) -> BTreeMap<Key, i64> {
        let found = self.view.of::<Node>().find("", node);
        let Some(found) = found.filter(|_| wanted.stage() == Stage::Open) else {
            return BTreeMap::new();
        };
        let labels = found.meta().labels.iter();
        let labels = labels.map(|(key, value)| (key.to_string(), value.to_string()));
        let claims = wanted.to_make(node, &labels.collect()).into_iter();
        claims.filter_map(|claim| self.demand(claim)).collect()
    }

    fn demand(&mut self, claim: &Claim) -> Option<(Key, i64)> {
        let view = self.view;
        let class = self.classes.entry(claim.class_name().to_owned());
        let reserves = *class.or_insert_with(|| reserves(view, claim));
        let has_volume =
            claim.volume_key().is_some() || view.get(&provision::volume_key(claim)).is_some();
        let bytes = volume::requested(&claim.object).units();
        (reserves && !has_volume).then(|| (claim.base.key.clone(), bytes))
    }

    fn promise(&mut self, node: &str, claims: impl IntoIterator<Item = (Key, i64)>) {
        let promised = self.promised.entry(node.to_owned()).or_default();
        promised.extend(claims);
    }
}

impl Shortage {
    /// Whether a change may have made room.
    pub(super) fn may_end_with(change: &Change) -> bool {
        let Some(before) = &change.before else {
            return false;
        };
        match (&*before.key.resource, &change.after) {
            (PersistentVolumeClaim::RESOURCE | PersistentVolume::RESOURCE, None) => true,
            (PersistentVolume::RESOURCE, Some(after)) => {
                Binding::of(after).map_or(true, |it| it.is_released())
            }
            (Node::RESOURCE, Some(after)) => space_of(before) != space_of(after),
            (ReplicatedVolume::RESOURCE, after) => after
                .as_ref()
                .is_none_or(|it| it.meta.labels != before.meta.labels),
            _ => false,
        }
    }

    pub(super) fn join(&mut self, other: Option<Self>) {
        let other = other.unwrap_or_default();
        self.nodes.extend(other.nodes);
        self.wanted = self.wanted.max(other.wanted);
        self.most_free = self.most_free.max(other.most_free);
    }

    pub(super) fn need(&self) -> Need {
        let wanted = Quantity::from_bytes(self.wanted);
        let free = Quantity::from_bytes(self.most_free >> 20 << 20);
        let refusal = format!(
            "node(s) did not have enough free storage (the PVCs reserve {wanted}, and at most {free} is free; ask for less, delete Released volumes, or use the class {DIRECTORY_CLASS}, which reserves nothing)"
        );
        slots::elsewhere(&self.nodes, &refusal)
    }
}

fn sum(bytes: impl Iterator<Item = i64>) -> i64 {
    bytes.fold(0, i64::saturating_add)
}

/// A class that cannot be read counts as one that reserves.
fn reserves(view: &View, claim: &Claim) -> bool {
    let Ok(class) = claim.class(view) else {
        return true;
    };
    class.is_some_and(|class| {
        let parameters = class.parameters.unwrap_or_default();
        let enforces = parameters.get(local::ENFORCE_SIZE);
        class.provisioner == local::DRIVER && enforces.is_none_or(|value| value != "false")
    })
}
