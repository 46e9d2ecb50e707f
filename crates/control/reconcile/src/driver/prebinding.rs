//! In a flood, the new pods of a ReplicaSet are stored with their nodes (ADR 38).
//!
//! Invariant: the room of such a pod is given back only when its transaction can no longer commit.

use super::{Leading, Purpose};
use crate::placing::{self, SCHEDULER};
use crate::queue::Work;
use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::name::PodUid;
use pontoon_state::{Key, Outcome, Precondition, ProposeError, RawJson, Transaction, Write};
use std::collections::BTreeSet;

/// The pods of one transaction that have a node.
pub(super) type Prebound = Vec<(Key, PodUid)>;

impl Leading<'_> {
    /// Binds the pods that a transaction creates, as far as the scheduler places them at once.
    pub(super) fn prebind(&mut self, work: &Work, transaction: &mut Transaction) -> Prebound {
        if !work.1.is::<ReplicaSet>() || !self.pacing.is_flood(self.now()) {
            return Vec::new();
        }
        let began = std::time::Instant::now();
        let mut placed = self.scheduling.prebind(&new_pods(transaction));
        if placed.is_empty() {
            return Vec::new();
        }
        crate::metrics::scheduled(placed.len(), 0, began.elapsed());
        let (now, mut prebound) = (self.owner.world.now(), Vec::new());
        for write in &mut transaction.writes {
            if let Write::Put(key, pod) = write
                && let Some((uid, node)) = placed.remove(key)
            {
                match pontoon_objects::write::bound(pod, node.as_str(), now) {
                    Some(bound) => {
                        *pod = bound;
                        prebound.push((key.clone(), uid));
                    }
                    None => self.scheduling.withdraw(key, &uid),
                }
            }
        }
        prebound
    }

    pub(super) fn prebound_ended(
        &mut self,
        pods: Prebound,
        result: &Result<Outcome, ProposeError>,
    ) {
        match result {
            _ if pods.is_empty() => {}
            Ok(Outcome::Committed { objects, .. }) => {
                for pod in objects.iter().flatten() {
                    if let Some(node) = &pod.meta.node {
                        self.events.note(SCHEDULER, placing::scheduled(pod, node));
                    }
                }
            }
            Err(ProposeError::Indeterminate(_)) => self.settle(pods),
            Ok(Outcome::Refused(_)) | Err(_) => self.withdraw(pods),
        }
    }

    /// Proposes an empty transaction. Once the log has that, it has the earlier one or never will.
    pub(super) fn settle(&mut self, pods: Prebound) {
        let nothing = Transaction::default().fenced(self.term);
        self.propose(Purpose::Settle(pods), nothing);
    }

    /// It leaves those alone that the scheduler has seen stored.
    pub(super) fn withdraw(&mut self, pods: Prebound) {
        for (key, uid) in pods {
            self.scheduling.withdraw(&key, &uid);
        }
    }
}

fn new_pods(transaction: &Transaction) -> Vec<(&Key, RawJson<'_>)> {
    let absent =
        (transaction.preconditions.iter()).filter(|it| matches!(it, Precondition::Absent(_)));
    let absent: BTreeSet<&Key> = absent.map(Precondition::key).collect();
    let pods = transaction.writes.iter().filter_map(|write| match write {
        Write::Put(key, pod) if key.is::<Pod>() && absent.contains(key) => {
            Some((key, RawJson::new(&pod.json)))
        }
        _ => None,
    });
    pods.collect()
}
