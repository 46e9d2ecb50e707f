//! A pod that fits nowhere displaces pods of lower priority. Its room is kept until they have ended.
//!
//! Pods that are already ending count as gone. So a new leader, which knows no reservations, finds the
//! same room again and evicts nobody else.

use super::{Scheduling, key};
use crate::controller::{Intent, Plan};
use crate::limits::{PREEMPTION_NODES, PREEMPTIONS_PER_ROUND};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_api::Resource as _;
use pontoon_objects::disruption::Budget;
use pontoon_scheduler::{Decision, PendingPod, Wake, is_pending};
use pontoon_state::{Key, Object, View};
use pontoon_types::internal::conditions::disruption;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What preemption remembers.
#[derive(Debug, Default)]
pub(super) struct Preemption {
    /// The priorities that are not zero, by the path of the pod.
    priorities: BTreeMap<String, i32>,
    /// No pod has a lower priority.
    lowest: i32,
    /// The node that each preemptor waits for, and the pods that must end there.
    reserved: BTreeMap<String, (Arc<str>, Vec<String>)>,
    /// Pods that the last round did not place, the most important first.
    unplaced: Vec<PendingPod>,
}

/// A way to make room on one node.
struct Room<'a> {
    /// Budgets that it breaks, its highest victim, and the number of victims. Less is better.
    cost: (usize, Option<i32>, usize),
    node: Arc<str>,
    victims: Vec<&'a Arc<Object>>,
    leaving: Vec<String>,
}

impl Scheduling {
    /// Makes room for pods that the last round did not place. Gives each such pod with its plan. When
    /// a plan is not written, the caller says so by [`Scheduling::preemption_failed`].
    pub fn preempt(&mut self, view: &View, now: Timestamp) -> Vec<(Key, Plan)> {
        let mut plans = Vec::new();
        let mut searches = 0;
        let (mut hopeless, mut allowed) = (Vec::new(), BTreeMap::new());
        for pending in std::mem::take(&mut self.preemption.unplaced) {
            let Some(pod) = view.get(&key(pending.key())) else {
                continue;
            };
            if searches == PREEMPTIONS_PER_ROUND
                || hopeless.iter().any(|other| pending.is_like(other))
            {
                continue;
            }
            let Some(mut object) = pod
                .value()
                .ok()
                .filter(|pod| pod["spec"]["preemptionPolicy"] != "Never")
            else {
                continue;
            };
            searches += 1;
            let (freed, holders) = self.claimants.without_holders(&pending, &self.cluster);
            // Nobody is displaced for a device.
            let possible = self.allocator.nodes(&self.cluster, &freed);
            let rooms = view
                .list(Node::RESOURCE, None)
                .filter(|node| {
                    possible
                        .as_ref()
                        .is_none_or(|it| it.contains(&*node.key.name))
                })
                .filter_map(|node| self.room(view, &freed, &holders, &node.key.name, &mut allowed));
            let Some(mut room) = rooms.take(PREEMPTION_NODES).min_by_key(|room| room.cost) else {
                hopeless.extend(possible.is_none().then_some(pending));
                continue;
            };
            let mut plan = evictions(pod, &room, now);
            object["status"]["nominatedNodeName"] = (*room.node).into();
            plan.writes.push(Intent::update_status(pod, object));
            plans.push((pod.key.clone(), plan));
            for victim in room.victims {
                room.leaving.push(victim.key.path());
                spend(view, victim, &mut allowed);
            }
            self.cluster.reserve(&pending, &room.node);
            self.preemption
                .reserved
                .insert(pod.key.path(), (room.node, room.leaving));
        }
        plans
    }

    /// Frees the room that was kept for a pod, and tries the pod again.
    pub fn preemption_failed(&mut self, pod: &Key) {
        let path = pod.path();
        if self.preemption.reserved.contains_key(&path) {
            self.unreserve(&path);
            // Free room does not wake a pod that waits for a claim.
            self.queue.retry(&path);
        }
    }

    pub(super) fn note_priority(&mut self, path: String, pod: &Pod) {
        if !is_pending(pod) {
            self.unreserve(&path);
        }
        if let Some(priority) = pod
            .spec
            .as_ref()
            .and_then(|spec| spec.priority)
            .filter(|priority| *priority != 0)
        {
            self.preemption.lowest = self.preemption.lowest.min(priority);
            self.preemption.priorities.insert(path, priority);
        }
    }

    pub(super) fn forget_priority(&mut self, path: &str) {
        self.preemption.priorities.remove(path);
        self.unreserve(path);
    }

    /// Places a batch. A pod with a reservation goes alone, so that only it sees the kept room.
    pub(super) fn decide(&mut self, mut batch: Vec<PendingPod>) -> Vec<Decision> {
        let preemptors: Vec<PendingPod> = batch
            .extract_if(.., |pod| {
                self.preemption.reserved.contains_key(&**pod.key())
            })
            .collect();
        let mut decisions = Vec::new();
        for pod in &preemptors {
            self.cluster.unreserve(pod.key());
            decisions.extend(
                self.allocator
                    .schedule(&mut self.cluster, std::slice::from_ref(pod)),
            );
            let (node, leaving) = &self.preemption.reserved[&**pod.key()];
            let (freed, holders) = self.claimants.without_holders(pod, &self.cluster);
            if self.cluster.node_of(pod.key()).is_none()
                && holders.iter().all(|it| leaving.contains(it))
                && self.cluster.victims(&freed, node, leaving, &[]).is_some()
                && self
                    .allocator
                    .nodes(&self.cluster, &freed)
                    .is_none_or(|it| it.contains(&**node))
            {
                self.cluster.reserve(pod, node);
            } else {
                self.unreserve(pod.key());
            }
        }
        decisions.extend(self.place_with_arrivals(&batch));
        let unplaced = preemptors.into_iter().chain(batch).filter(|pod| {
            pod.priority() > self.preemption.lowest
                && !self.allocator.is_deferred(pod)
                && self.cluster.node_of(pod.key()).is_none()
                && !self.preemption.reserved.contains_key(&**pod.key())
        });
        self.preemption.unplaced = unplaced.collect();
        decisions
    }

    pub(super) fn unreserve(&mut self, path: &str) {
        if self.preemption.reserved.remove(path).is_some() {
            self.cluster.unreserve(path);
            self.queue.wake(Wake::POD_REMOVED);
        }
    }

    /// `holders` have the pod's ReadWriteOncePod claims. None of them can be spared.
    fn room<'a>(
        &mut self,
        view: &'a View,
        pod: &PendingPod,
        holders: &[String],
        node: &Arc<str>,
        allowed: &mut BTreeMap<Key, usize>,
    ) -> Option<Room<'a>> {
        let Preemption {
            priorities,
            reserved,
            ..
        } = &self.preemption;
        let priority = |pod: &Key| priorities.get(&pod.path()).copied().unwrap_or(0);
        let chosen: Vec<&String> = reserved
            .values()
            .filter(|(at, _)| at == node)
            .flat_map(|(_, leaving)| leaving)
            .collect();
        let lower = view
            .of::<Pod>()
            .on_node(node)
            .filter(|other| priority(other.key()) < pod.priority())
            .map(|other| other.as_object());
        let (leaving, mut lower): (Vec<_>, Vec<_>) =
            lower.partition(|other| other.meta.deleting || chosen.contains(&&other.key.path()));
        if leaving.is_empty() && lower.is_empty() {
            return None;
        }
        lower.sort_by_cached_key(|other| Reverse(priority(&other.key)));
        for budget in lower.iter().flat_map(|other| Budget::of(view, other)) {
            allowed
                .entry(budget.key.clone())
                .or_insert_with(|| budget.count(view).map_or(0, |balance| balance.allowed()));
        }
        // Pods whose budget has no room are spared first.
        let mut left = allowed.clone();
        let (free, guarded): (Vec<_>, Vec<_>) = lower
            .into_iter()
            .partition(|other| spend(view, other, &mut left));
        let candidates = [guarded.as_slice(), &free].concat();
        let paths = |pods: &[&Arc<Object>]| -> Vec<String> {
            pods.iter().map(|pod| pod.key.path()).collect()
        };
        let leaving = paths(&leaving);
        let found = self.victims(pod, holders, node, &leaving, &paths(&candidates))?;
        let victims: Vec<&Arc<Object>> = found.iter().map(|index| candidates[*index]).collect();
        let broken = found.iter().filter(|index| **index < guarded.len()).count();
        let priority = |pod: &Key| self.preemption.priorities.get(&pod.path()).copied();
        let cost = (
            broken,
            victims
                .iter()
                .map(|it| priority(&it.key).unwrap_or(0))
                .max(),
            victims.len(),
        );
        Some(Room {
            cost,
            node: node.clone(),
            victims,
            leaving,
        })
    }

    /// The indices of the candidates that must go. `None` if the pod does not fit even without them,
    /// or if a holder is neither leaving nor a candidate.
    fn victims(
        &mut self,
        pod: &PendingPod,
        holders: &[String],
        node: &str,
        leaving: &[String],
        candidates: &[String],
    ) -> Option<BTreeSet<usize>> {
        let mut found = BTreeSet::new();
        for holder in holders.iter().filter(|it| !leaving.contains(it)) {
            found.insert(candidates.iter().position(|it| it == holder)?);
        }
        let gone = [leaving, holders].concat();
        found.extend(self.cluster.victims(pod, node, &gone, candidates)?);
        Some(found)
    }
}

/// Takes one disruption from each budget of a pod. False when one of them has none left.
fn spend(view: &View, pod: &Object, allowed: &mut BTreeMap<Key, usize>) -> bool {
    let mut is_allowed = true;
    for budget in Budget::of(view, pod) {
        let left = allowed.entry(budget.key).or_insert(0);
        is_allowed &= *left > 0;
        *left = left.saturating_sub(1);
    }
    is_allowed
}

fn evictions(pod: &Object, room: &Room<'_>, now: Timestamp) -> Plan {
    let mut plan = Plan::default();
    // The uid tells nothing of a pod in another namespace.
    let message = format!("Preempted by pod {} on node {}", pod.meta.uid, room.node);
    for &victim in &room.victims {
        let condition = disruption("PreemptionByScheduler", &message, now);
        plan.writes.push(Intent::evict(victim, condition));
        plan.tell(victim, "Preempted", message.clone());
    }
    plan
}
