//! Keeps room for the pods whose volumes a restore or a move brings to a node. The records of these
//! operations name the node and the pods, so a new leader keeps the same room.

use super::{Scheduling, key};
use pontoon_objects::internal::operation::{self, Operation, claim_key, precedence};
use pontoon_scheduler::{Decision, PendingPod, Wake};
use pontoon_state::{Change, Key, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct Arrivals {
    /// Whether a record has changed since they were read.
    pub(super) is_stale: bool,
    /// By their precedence.
    groups: Vec<Arrival>,
    /// The index of the group of each PVC.
    by_claim: BTreeMap<Key, usize>,
    /// The node on which each of their pods has room.
    reserved: BTreeSet<(Arc<str>, String)>,
}

#[derive(Debug)]
struct Arrival {
    node: String,
    claims: Vec<Key>,
    pods: Vec<PendingPod>,
}

impl Arrivals {
    pub(super) fn observe(&mut self, change: &Change) {
        self.is_stale |= operation::RESOURCES.contains(&&*change.object().key.resource);
    }
}

impl Scheduling {
    pub(super) fn read_arrivals(&mut self, view: &View) {
        let mut groups = Operation::groups(view);
        groups.retain(|it| !it[0].1.pods.is_empty() && !it[0].1.destination().is_empty());
        groups.sort_by_cached_key(|it| precedence(view, it));
        let groups = Vec::from_iter(groups.iter().map(|group| {
            let pods = group[0].1.pods.iter();
            Arrival {
                node: group[0].1.destination().to_owned(),
                claims: group.iter().map(|(path, _)| claim_key(path)).collect(),
                pods: pods.filter_map(|it| self.cluster.pending(it)).collect(),
            }
        }));
        let claims = groups.iter().enumerate();
        let claims = claims.flat_map(|(at, it)| it.claims.iter().map(move |it| (it.clone(), at)));
        self.arrivals.by_claim = claims.collect();
        (self.arrivals.groups, self.arrivals.is_stale) = (groups, false);
    }

    /// It comes before each round, so the room of a pod that has left its node is never free.
    pub(super) fn keep_room(&mut self) {
        let before = std::mem::take(&mut self.arrivals.reserved);
        for at in 0..self.arrivals.groups.len() {
            self.reserve_for(at, 0);
        }
        let now = &self.arrivals.reserved;
        let pods = BTreeSet::from_iter(now.iter().map(|(pod, _)| pod));
        for (pod, _) in before.difference(now) {
            if !pods.contains(pod) {
                self.cluster.unreserve(pod);
            }
            self.queue.wake(Wake::POD_REMOVED);
        }
    }

    /// Places pods. One that arrives goes first and alone, so that only it sees the kept room.
    /// It also sees that of later groups, or two that have chosen one node would keep each other out.
    pub(super) fn place_with_arrivals(&mut self, batch: &[PendingPod]) -> Vec<Decision> {
        if self.arrivals.groups.is_empty() {
            return self.place_batch(batch);
        }
        let (mut decisions, mut others) = (Vec::new(), Vec::new());
        for pod in batch {
            let mut claims = self.claimants.claims_of(&key(pod.key())).iter();
            let Some(&at) = claims.find_map(|it| self.arrivals.by_claim.get(it)) else {
                others.push(pod.clone());
                continue;
            };
            let groups = &self.arrivals.groups;
            let later = (at + 1..groups.len()).filter(|it| groups[*it].node == groups[at].node);
            let later = later.map(|it| (it, groups[it].pods.len()));
            let spared = Vec::from_iter(later.chain([(at, 1)]));
            spared
                .iter()
                .for_each(|(it, pods)| self.reserve_for(*it, *pods));
            decisions.extend(self.place_batch(std::slice::from_ref(pod)));
            spared.iter().for_each(|(it, _)| self.reserve_for(*it, 0));
        }
        decisions.extend(self.place_batch(&others));
        decisions
    }

    /// Keeps room for the pods of a group, but not for those that are there, or for `spared` more.
    fn reserve_for(&mut self, group: usize, spared: usize) {
        let Arrival { node, claims, pods } = &self.arrivals.groups[group];
        let present = self.claimants.count_on(claims, node, &self.cluster);
        for (at, pod) in pods.iter().enumerate() {
            if at < present + spared {
                self.cluster.unreserve(pod.key());
            } else {
                self.cluster.reserve(pod, node);
                self.arrivals
                    .reserved
                    .insert((pod.key().clone(), node.clone()));
            }
        }
    }
}
