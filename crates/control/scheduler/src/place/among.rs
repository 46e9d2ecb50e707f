//! The filters and the scores for one pod and some nodes. Nothing is placed.

use super::{Round, admits, resolved};
use crate::cluster::Cluster;
use crate::pending::PendingPod;
use crate::slots::Slot;

/// Keeps the nodes that take the pod, and gives the best of them, the first of equals.
pub(crate) fn best(cluster: &mut Cluster, pod: &PendingPod, slots: &mut Vec<Slot>) -> Option<Slot> {
    let pods = [resolved(cluster, pod)];
    let mut round = Round::new(cluster, &pods);
    let class = &mut round.classes[0];
    for hard in &mut class.hard {
        hard.refresh(&round.counters);
    }
    slots.retain(|slot| admits(round.cluster, class, &round.counters, *slot));
    let best = round
        .scores
        .best(round.cluster, class, &round.counters, slots);
    round.finish();
    best
}
