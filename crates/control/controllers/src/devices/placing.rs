//! Pods with resource claims on their way through the scheduler.
//!
//! The bindings of a round, their allocations and their reservations are one transaction. Further
//! pods with claims wait for its outcome, so each round finds all earlier allocations in its view.

use super::Readiness;
use super::offers::Offers;
use super::references::References;
use super::round::{Choice, Round};
use crate::controller::{Intent, PlanError};
use crate::limits::ALLOCATIONS_PER_ROUND;
use crate::scheduling::{Placement, key};
use k8s_openapi::api::core::v1::{Namespace, Pod};
use k8s_openapi::api::resource::v1::{
    DeviceClass, ResourceClaim, ResourceClaimTemplate, ResourceSlice,
};
use pontoon_api::{NodeName, Part, PodUid, Resource as _, device_claim};
use pontoon_objects::devices::Holding;
use pontoon_scheduler::{
    Cluster, Decision, PendingPod, Queue, is_pending, schedule, schedule_judged,
};
use pontoon_state::{Change, Key, Object, Summary as _, View};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::Arc;

/// The waiting pods that have resource claims.
#[derive(Debug, Default)]
pub(crate) struct Allocator {
    waiting: BTreeMap<Key, References>,
    /// Pods that found no node.
    parked: BTreeSet<Key>,
    /// Parked pods by their claims. It may also have pods that were woken since.
    users: BTreeMap<Key, BTreeSet<Key>>,
    /// Pods that were taken from the queue while no allocation could be made.
    deferred: BTreeSet<Key>,
    /// The devices of pods that keep their room on a node while volumes are made there.
    kept: BTreeMap<Key, Vec<Holding>>,
    /// The view for the coming round, if it may allocate.
    view: Option<View>,
    /// It begins with the first pod that needs it.
    round: Option<Round>,
    offers: Option<Offers>,
    chosen: Vec<(Choice, NodeName)>,
    in_flight: Vec<(Key, PodUid)>,
    /// So many rounds place one pod, to find the one that kept a transaction from being built.
    singly: usize,
    /// Such pods, with the reason. The full pass tries them again.
    unwritable: BTreeMap<Key, String>,
}

impl Allocator {
    pub(crate) fn set_pod(&mut self, key: &Key, pod: &Pod, queue: &mut Queue) {
        if pod
            .spec
            .as_ref()
            .is_none_or(|it| it.resource_claims.is_none())
        {
            return;
        }
        if !is_pending(pod) {
            return self.remove_pod(key, queue);
        }
        let references = References::new(pod);
        if self.waiting.get(key) != Some(&references) {
            self.waiting.insert(key.clone(), references);
            self.wake(key, queue);
        }
    }

    pub(crate) fn observe(&mut self, change: &Change, queue: &mut Queue) {
        if self.waiting.is_empty() {
            return;
        }
        let object = change.object();
        let holds = |claim: &Option<Arc<Object>>| {
            claim
                .as_ref()
                .is_some_and(|it| Readiness::of(it).is_ok_and(|it| it.is_allocated))
        };
        match &*object.key.resource {
            Pod::RESOURCE if change.after.is_none() || object.meta.node.is_some() => {
                self.remove_pod(&object.key, queue)
            }
            _ if self.parked.is_empty() => {}
            ResourceClaim::RESOURCE if holds(&change.before) && !holds(&change.after) => {
                self.wake_all(queue)
            }
            ResourceClaim::RESOURCE => {
                for pod in self.users.remove(&object.key).unwrap_or_default() {
                    self.wake(&pod, queue);
                }
            }
            ResourceSlice::RESOURCE
            | DeviceClass::RESOURCE
            | ResourceClaimTemplate::RESOURCE
            | Namespace::RESOURCE => self.wake_all(queue),
            _ => {}
        }
    }

    pub(crate) fn retry_all(&mut self, queue: &mut Queue) {
        self.unwritable.clear();
        self.wake_all(queue);
    }

    pub(crate) fn wake_all(&mut self, queue: &mut Queue) {
        self.users.clear();
        take(&mut self.parked)
            .iter()
            .for_each(|pod| queue.retry(&pod.path()));
    }

    /// Comes before each round.
    pub(crate) fn begin(&mut self, view: &View, cluster: &Cluster, queue: &mut Queue) {
        if self
            .kept
            .extract_if(.., |pod, _| cluster.node_of(&pod.path()).is_none())
            .count()
            > 0
        {
            self.wake_all(queue);
        }
        self.view = (self.in_flight.is_empty() && !self.waiting.is_empty()).then(|| view.clone());
    }

    /// As [`schedule`], for pods in the order of their turns. A deferred pod gets no decision.
    pub(crate) fn schedule(
        &mut self,
        cluster: &mut Cluster,
        batch: &[PendingPod],
    ) -> Vec<Decision> {
        if self.waiting.is_empty() {
            return schedule(cluster, batch);
        }
        let (mut decisions, mut plain) = (Vec::new(), Vec::new());
        for pod in batch {
            let key = key(pod.key());
            self.parked.remove(&key);
            if !self.waiting.contains_key(&key) || cluster.node_of(pod.key()).is_some() {
                plain.push(pod.clone());
            } else if self.has_room() {
                decisions.extend(schedule(cluster, &take(&mut plain)));
                decisions.push(self.place(cluster, key, pod));
            } else {
                self.deferred.insert(key);
            }
        }
        decisions.extend(schedule(cluster, &plain));
        decisions
    }

    pub(crate) fn is_deferred(&self, pod: &PendingPod) -> bool {
        !self.deferred.is_empty() && self.deferred.contains(&key(pod.key()))
    }

    /// The nodes on which it is worth making room for a pod. `None` for all.
    pub(crate) fn nodes(
        &mut self,
        cluster: &Cluster,
        pod: &PendingPod,
    ) -> Option<BTreeSet<String>> {
        let key = key(pod.key());
        let references = self
            .waiting
            .get(&key)
            .filter(|_| !self.deferred.contains(&key))?;
        let round = self
            .round
            .as_mut()
            .filter(|_| !self.unwritable.contains_key(&key));
        Some(round.map_or_else(BTreeSet::new, |it| it.nodes(cluster, &key, pod, references)))
    }

    /// Takes the bindings out of a round that need their claims written with them.
    pub(crate) fn hold_back(&mut self, placements: &mut Vec<Placement>) {
        let Some(round) = &mut self.round else { return };
        placements.retain(|placement| {
            let chosen = round
                .choices
                .remove(&placement.key)
                .zip(placement.node.clone().ok());
            let stays = chosen.is_none();
            self.chosen.extend(chosen);
            stays
        });
        // The others wait for their volumes.
        self.kept.extend(
            take(&mut round.choices)
                .into_iter()
                .map(|(pod, it)| (pod, it.holdings)),
        );
    }

    /// Ends the round, and gives its writes.
    pub(crate) fn finish(&mut self, queue: &mut Queue) -> Option<Result<Vec<Intent>, PlanError>> {
        self.view = None;
        if let Some(round) = self.round.take() {
            self.offers = Some(round.offers);
        }
        let chosen = take(&mut self.chosen);
        let pods = chosen
            .iter()
            .map(|(it, _)| (it.pod.key.clone(), PodUid::new(&it.pod.meta.uid)));
        self.in_flight.extend(pods);
        self.resume(queue);
        (!chosen.is_empty()).then(|| writes(chosen))
    }

    /// The outcome of the writes is known. Gives their pods.
    pub(crate) fn ended(
        &mut self,
        unwritable: Option<&str>,
        queue: &mut Queue,
    ) -> Vec<(Key, PodUid)> {
        let pods = take(&mut self.in_flight);
        self.singly = self.singly.saturating_sub(1);
        match (unwritable, &pods[..]) {
            (Some(why), [(pod, _)]) => {
                self.unwritable.insert(
                    pod.clone(),
                    format!("the allocation cannot be written ({why})"),
                );
            }
            (Some(_), _) => self.singly = pods.len(),
            (None, _) => {}
        }
        self.resume(queue);
        pods
    }

    fn has_room(&self) -> bool {
        let most = if self.singly > 0 {
            1
        } else {
            ALLOCATIONS_PER_ROUND
        };
        self.view.is_some()
            && self
                .round
                .as_ref()
                .is_none_or(|it| it.has_time() && it.choices.len() < most)
    }

    fn place(&mut self, cluster: &mut Cluster, key: Key, pod: &PendingPod) -> Decision {
        let decision = self.try_to_place(cluster, &key, pod);
        let decision = decision
            .unwrap_or_else(|why| schedule_judged(cluster, pod, &mut |_, _| Err(why.clone())));
        if matches!(decision, Decision::Unschedulable { .. }) {
            for claim in self.waiting[&key].claims() {
                self.users
                    .entry(claim.clone())
                    .or_default()
                    .insert(key.clone());
            }
            self.parked.insert(key);
        }
        decision
    }

    fn try_to_place(
        &mut self,
        cluster: &mut Cluster,
        key: &Key,
        pod: &PendingPod,
    ) -> Result<Decision, String> {
        if let Some(why) = self.unwritable.get(key) {
            return Err(why.clone());
        }
        let round = match &mut self.round {
            Some(round) => round,
            none => {
                let view = self.view.as_ref().expect("a round with room has a view");
                let kept = self.kept.values().flatten().cloned();
                none.insert(Round::new(view, self.offers.take(), kept)?)
            }
        };
        round.place(cluster, key, pod, &self.waiting[key])
    }

    fn resume(&mut self, queue: &mut Queue) {
        if self.in_flight.is_empty() {
            take(&mut self.deferred)
                .iter()
                .for_each(|pod| queue.retry(&pod.path()));
        }
    }

    fn wake(&mut self, pod: &Key, queue: &mut Queue) {
        if self.parked.remove(pod) {
            queue.retry(&pod.path());
        }
    }

    fn remove_pod(&mut self, key: &Key, queue: &mut Queue) {
        self.waiting.remove(key);
        self.parked.remove(key);
        self.deferred.remove(key);
        self.unwritable.remove(key);
        if self.kept.remove(key).is_some() {
            self.wake_all(queue);
        }
    }
}

fn writes(chosen: Vec<(Choice, NodeName)>) -> Result<Vec<Intent>, PlanError> {
    let (mut writes, mut claims) = (Vec::new(), BTreeMap::new());
    for (choice, node) in chosen {
        for mut claim in choice.claims {
            // The round has also reserved it for pods that wait for their volumes.
            let stored = device_claim::consumers(&claim.base.content()?).to_vec();
            claim.object.status.get_or_insert_default().reserved_for = Some(stored);
            claims
                .entry(claim.base.key.clone())
                .or_insert(claim)
                .reserve(&choice.pod);
        }
        writes.push(Intent::Bind {
            base: choice.pod,
            node: node.to_string(),
        });
    }
    for claim in claims.into_values() {
        writes.push(claim.update(Part::Status)?);
    }
    Ok(writes)
}
