//! Pods with claims on their way through the scheduler.
//!
//! A pod with open claims is placed twice. The first placement is not written: it chooses the
//! node for the volumes, and holds the pod's room there. When all claims are bound, the pod is
//! placed again, and its volumes lead it to that node.

use super::needs::{Stage, Wanted};
use super::slots;
use super::space::{Disks, Shortage};
use super::{Volume, claim_keys, provision};
use crate::controller::Intent;
use crate::scheduling::Placement;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::{CSIDriver, CSINode, CSIStorageCapacity, StorageClass};
use pontoon_api::{NodeName, PodUid, Resource as _};
use pontoon_scheduler::{Cluster, PendingPod, Queue, is_pending};
use pontoon_state::{Change, Key, View};
use std::collections::{BTreeMap, BTreeSet};

/// The pods that have claims.
#[derive(Debug, Default)]
pub(crate) struct Claimants {
    claims: BTreeMap<Key, Vec<Key>>,
    users: BTreeMap<Key, BTreeSet<Key>>,
    waiting: BTreeMap<Key, Waiting>,
    /// Pods whose claims must be read again.
    stale: BTreeSet<Key>,
    /// Claims for one pod that another pod waits for.
    contested: BTreeSet<Key>,
    /// First placements whose volumes are still to be reserved.
    chosen: BTreeMap<Key, NodeName>,
    /// The nodes that have too many volumes for a waiting pod.
    full: BTreeMap<Key, BTreeSet<String>>,
    /// The nodes that have too little disk space for a waiting pod.
    short: BTreeMap<Key, Shortage>,
    /// The view for the coming round, if pods wait.
    view: Option<View>,
}

#[derive(Debug)]
struct Waiting {
    pod: Box<Pod>,
    wanted: Wanted,
    /// Set while it counts on a node and no binding is on its way.
    held: Option<PodUid>,
    /// While another pod has one of its ReadWriteOncePod claims: what it wants afterwards.
    postponed: Option<Wanted>,
}

impl Claimants {
    /// Takes in a pod. If this gives true, [`Claimants::resolve`] puts it into the queue.
    pub(crate) fn set_pod(&mut self, key: &Key, pod: &Pod) -> bool {
        let claims: Vec<Key> = claim_keys(pod).collect();
        if claims.is_empty() {
            return false;
        }
        for claim in &claims {
            self.users
                .entry(claim.clone())
                .or_default()
                .insert(key.clone());
        }
        self.claims.insert(key.clone(), claims);
        let held = self.waiting.remove(key).and_then(|known| known.held);
        if !is_pending(pod) {
            if crate::pod::is_terminal(pod) {
                self.reopen(crate::pod::node(pod).unwrap_or_default());
            }
            self.wake_rivals(key);
            return false;
        }
        let (pod, wanted) = (Box::new(pod.clone()), Wanted::default());
        self.waiting.insert(
            key.clone(),
            Waiting {
                pod,
                wanted,
                held,
                postponed: None,
            },
        );
        self.stale.insert(key.clone());
        true
    }

    pub(crate) fn has_claims(&self, pod: &Key) -> bool {
        self.claims.contains_key(pod)
    }

    /// The claims of a pod.
    pub(crate) fn claims_of(&self, pod: &Key) -> &[Key] {
        self.claims.get(pod).map_or(&[], Vec::as_slice)
    }

    /// How many pods with one of these claims count on a node.
    pub(crate) fn count_on(&self, claims: &[Key], node: &str, cluster: &Cluster) -> usize {
        let users = claims.iter().filter_map(|it| self.users.get(it)).flatten();
        let is_there = |pod: &&Key| {
            cluster
                .node_of(&pod.path())
                .is_some_and(|it| it.as_str() == node)
        };
        BTreeSet::from_iter(users.filter(is_there)).len()
    }

    pub(crate) fn observe(&mut self, change: &Change) {
        let object = change.object();
        if provision::may_allow_replicas(change) {
            self.wake_all();
        }
        if !self.short.is_empty() && Shortage::may_end_with(change) {
            self.stale
                .extend(std::mem::take(&mut self.short).into_keys());
        }
        match &*object.key.resource {
            Pod::RESOURCE if change.after.is_none() => {
                if let Some(node) = &object.meta.node
                    && self.claims.contains_key(&object.key)
                {
                    self.reopen(node);
                }
                self.remove_pod(&object.key);
            }
            CSINode::RESOURCE => self.reopen(&object.key.name),
            Pod::RESOURCE if object.meta.node.is_some() => drop(self.waiting.remove(&object.key)),
            PersistentVolumeClaim::RESOURCE => self.wake_users(&object.key),
            StorageClass::RESOURCE | CSIDriver::RESOURCE | CSIStorageCapacity::RESOURCE => {
                self.wake_all()
            }
            PersistentVolume::RESOURCE if Volume::was_new(change) => self.wake_all(),
            PersistentVolume::RESOURCE => match Volume::of(object)
                .ok()
                .and_then(|volume| volume.claim_key())
            {
                Some(claim) => self.wake_users(&claim),
                None => self.wake_all(),
            },
            _ => {}
        }
    }

    /// Lets the pods try a node again that had too many volumes for them.
    fn reopen(&mut self, node: &str) {
        self.full.retain(|pod, nodes| {
            if nodes.remove(node) {
                self.stale.insert(pod.clone());
            }
            !nodes.is_empty() && self.waiting.contains_key(pod)
        });
    }

    fn remove_pod(&mut self, key: &Key) {
        self.wake_rivals(key);
        self.waiting.remove(key);
        self.short.remove(key);
        for claim in self.claims.remove(key).unwrap_or_default() {
            if self
                .users
                .get_mut(&claim)
                .is_some_and(|users| users.remove(key) && users.is_empty())
            {
                self.users.remove(&claim);
            }
        }
    }

    pub(crate) fn wake(&mut self, pod: &Key) {
        self.stale.insert(pod.clone());
    }

    pub(crate) fn wake_all(&mut self) {
        self.full.clear();
        self.short.clear();
        self.stale.extend(self.waiting.keys().cloned());
    }

    fn wake_users(&mut self, claim: &Key) {
        self.stale
            .extend(self.users.get(claim).into_iter().flatten().cloned());
    }

    /// Wakes the pods that wait for a claim which this pod may have let go.
    pub(crate) fn wake_rivals(&mut self, pod: &Key) {
        for claim in self.claims.get(pod).cloned().unwrap_or_default() {
            if self.contested.remove(&claim) {
                self.wake_users(&claim);
            }
        }
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.stale.is_empty() || !self.chosen.is_empty()
    }

    /// Tells the queue what the pods need whose claims have changed.
    pub(crate) fn resolve(&mut self, view: &View, cluster: &mut Cluster, queue: &mut Queue) {
        self.view = (!self.waiting.is_empty()).then(|| view.clone());
        while let Some(key) = self.stale.pop_first() {
            let Some(mut waiting) = self.waiting.remove(&key) else {
                continue;
            };
            let wanted = Wanted::of(view, &waiting.pod);
            waiting.wanted = wanted.unwrap_or_else(|why| Wanted::blocked(why.to_string()));
            if waiting.postponed.take().is_some() {
                // Even with the same needs, it may now be able to preempt the claim's holder.
                queue.retry(&key.path());
            }
            if let Some(claim) = self.taken(&key, &waiting.wanted, cluster) {
                waiting.postponed = Some(waiting.wanted);
                let name = &claim.name;
                waiting.wanted = Wanted::blocked(format!(
                    "persistentvolumeclaim {name:?} is ReadWriteOncePod and another pod uses it"
                ));
                self.contested.insert(claim);
            }
            if waiting.wanted.stage() != Stage::Open {
                self.short.remove(&key);
            }
            let full = self.full.get(&key);
            let full = full.map(|nodes| slots::elsewhere(nodes, slots::REFUSAL));
            let short = self.short.get(&key).map(Shortage::need);
            waiting.wanted.needs.0.extend(full.into_iter().chain(short));
            queue.set_pod_with(&waiting.pod, waiting.wanted.needs.clone());
            if let Some(uid) = waiting
                .held
                .take_if(|_| waiting.wanted.stage() != Stage::Coming)
            {
                self.chosen.remove(&key);
                queue.wake(cluster.forget(&key.path(), &uid));
                queue.retry(&key.path());
            }
            self.waiting.insert(key, waiting);
        }
    }

    /// A claim for one pod that another pod has.
    fn taken(&self, pod: &Key, wanted: &Wanted, cluster: &Cluster) -> Option<Key> {
        let mut exclusive = wanted.exclusive();
        exclusive
            .find(|claim| self.holders(claim, cluster).any(|other| other != pod))
            .cloned()
    }

    /// The pods that have a claim and a node.
    fn holders<'a>(
        &'a self,
        claim: &Key,
        cluster: &'a Cluster,
    ) -> impl Iterator<Item = &'a Key> + use<'a> {
        self.users
            .get(claim)
            .into_iter()
            .flatten()
            .filter(move |pod| {
                let is_held = self.waiting.get(*pod).is_some_and(|it| it.held.is_some());
                !is_held && cluster.node_of(&pod.path()).is_some()
            })
    }

    /// A pod as it would be placed if its ReadWriteOncePod claims were free, and the paths of the
    /// pods that have them.
    pub(crate) fn without_holders(
        &self,
        pod: &PendingPod,
        cluster: &Cluster,
    ) -> (PendingPod, Vec<String>) {
        let waiting = self.waiting.get(&crate::scheduling::key(pod.key()));
        let freed = waiting.and_then(|waiting| {
            let wanted = waiting.postponed.as_ref()?;
            let holders = wanted.exclusive().flat_map(|it| self.holders(it, cluster));
            let mut queue = Queue::new();
            queue.set_pod_with(&waiting.pod, wanted.needs.clone());
            Some((queue.take(1).pop()?, holders.map(Key::path).collect()))
        });
        freed.unwrap_or_else(|| (pod.clone(), Vec::new()))
    }

    /// Takes the placements out of a round that must not be written.
    pub(crate) fn hold_back(&mut self, placements: &mut Vec<Placement>, cluster: &Cluster) {
        if self.waiting.is_empty() {
            return;
        }
        if let Some(view) = self.view.take() {
            if view.of::<CSINode>().count(None) > 0 {
                self.keep_limits(&view, placements, cluster);
            }
            self.keep_space(&view, placements, cluster);
        }
        // Of the pods that got one exclusive claim in this round, the first keeps it.
        placements.reverse();
        placements.retain(|Placement { key, uid, node, .. }| {
            let (Ok(node), Some(waiting)) = (node, self.waiting.get(key)) else {
                return true;
            };
            match waiting.wanted.stage() {
                Stage::Bound if self.taken(key, &waiting.wanted, cluster).is_none() => return true,
                Stage::Bound => self.wake(key),
                Stage::Coming => {}
                Stage::Open => drop(self.chosen.insert(key.clone(), node.clone())),
            }
            if let Some(waiting) = self.waiting.get_mut(key) {
                waiting.held = Some(uid.clone());
            }
            false
        });
        placements.reverse();
    }

    /// Takes back the placements that give a node more volumes than its drivers allow.
    fn keep_limits(&mut self, view: &View, placements: &mut Vec<Placement>, cluster: &Cluster) {
        let fresh: BTreeSet<&Key> = placements.iter().map(|it| &it.key).collect();
        let mut coming: BTreeMap<NodeName, Vec<Key>> = BTreeMap::new();
        for key in self.waiting.keys().filter(|key| !fresh.contains(key)) {
            if let Some(node) = cluster.node_of(&key.path()) {
                coming.entry(node.clone()).or_default().push(key.clone());
            }
        }
        placements.retain(|Placement { key, uid, node, .. }| {
            let (Ok(node), Some(waiting), Some(wanted)) =
                (node, self.waiting.get_mut(key), self.claims.get(key))
            else {
                return true;
            };
            let coming = coming.entry(node.clone()).or_default();
            let bound = view.of::<Pod>().on_node(node.as_str()).map(|pod| pod.key());
            let pods = bound
                .filter(|pod| cluster.node_of(&pod.path()).is_some())
                .chain(&*coming);
            let present = pods.filter_map(|pod| self.claims.get(pod)).flatten();
            if waiting.wanted.stage() == Stage::Coming
                || !slots::exceeded(view, node.as_str(), present, wanted).unwrap_or(true)
            {
                coming.push(key.clone());
                return true;
            }
            waiting.held = Some(uid.clone());
            self.full
                .entry(key.clone())
                .or_default()
                .insert(node.to_string());
            self.stale.insert(key.clone());
            false
        });
    }

    /// Takes back the first placements whose new volumes do not fit on the node's disk.
    fn keep_space(&mut self, view: &View, placements: &mut Vec<Placement>, cluster: &Cluster) {
        let is_open = |it: &Waiting| it.wanted.stage() == Stage::Open;
        if !placements
            .iter()
            .any(|it| it.node.is_ok() && self.waiting.get(&it.key).is_some_and(is_open))
        {
            return;
        }
        let mut disks = Disks::new(view);
        for (key, waiting) in &self.waiting {
            let is_held = waiting.held.is_some() && !self.stale.contains(key);
            let open_on = cluster.node_of(&key.path()).filter(|_| is_held);
            disks.count(&waiting.wanted, open_on.map(NodeName::as_str));
        }
        placements.retain(|Placement { key, uid, node, .. }| {
            let (Ok(node), Some(waiting)) = (node, self.waiting.get_mut(key)) else {
                return true;
            };
            let Err(mut shortage) = disks.take(&waiting.wanted, node.as_str()) else {
                return true;
            };
            waiting.held = Some(uid.clone());
            shortage.join(self.short.remove(key));
            self.short.insert(key.clone(), shortage);
            self.stale.insert(key.clone());
            false
        });
    }

    pub(crate) fn reservation(&mut self, view: &View) -> Option<(Key, Vec<Intent>)> {
        while let Some((key, node)) = self.chosen.pop_first() {
            let Some(waiting) = self.waiting.get(&key) else {
                continue;
            };
            match Wanted::of(view, &waiting.pod).and_then(|it| it.reserve(view, node.as_str())) {
                Ok(writes) if !writes.is_empty() => return Some((key, writes)),
                _ => self.wake(&key),
            }
        }
        None
    }
}
