//! The placement of one pod with a last filter that the caller brings, such as a search for devices.

use super::{Decision, Round, admits, refusal, resolved};
use crate::cluster::Cluster;
use crate::explain::Explanation;
use crate::filter::{Refusal, Rule};
use crate::pending::PendingPod;
use crate::wake::Wake;
use pontoon_types::NodeName;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Gives a node with this name and these labels a rank, or says what is wrong with it.
pub type Judge<'a> = dyn FnMut(&NodeName, &BTreeMap<String, String>) -> Result<usize, String> + 'a;

/// As [`schedule`](crate::schedule). `judge` sees only nodes that all other rules admit, each at most
/// once. Scores choose among those of the lowest rank.
pub fn schedule_judged(cluster: &mut Cluster, pod: &PendingPod, judge: &mut Judge<'_>) -> Decision {
    let pods = [resolved(cluster, pod)];
    cluster.topologies.trim();
    cluster.verdicts.trim();
    let is_placed = cluster
        .pods
        .get(&pod.key)
        .is_some_and(|it| it.uid == pod.uid);
    let mut round = Round::new(cluster, &pods);
    let decision = if is_placed {
        round.decide(&pods[0])
    } else {
        round.decide_judged(&pods[0], judge)
    };
    round.finish();
    decision
}

impl Round<'_> {
    fn decide_judged(&mut self, pending: &PendingPod, judge: &mut Judge<'_>) -> Decision {
        let class = &mut self.classes[0];
        for hard in &mut class.hard {
            hard.refresh(&self.counters);
        }
        let (mut why, mut ranked) = (Explanation::new(), Vec::new());
        let slots = self.cluster.nodes.len();
        for _ in 0..slots {
            let slot = self.cluster.cursor % slots;
            self.cluster.cursor = (slot + self.stride) % slots;
            if admits(self.cluster, class, &self.counters, slot) {
                let node = &self.cluster.nodes[slot];
                match judge(&node.name, &node.description.labels) {
                    Ok(rank) => ranked.push((rank, slot)),
                    Err(words) => why.count(Refusal::new(Rule::Devices, words)),
                }
            }
            if ranked.len() == self.sample {
                break;
            }
        }
        let lowest = ranked.iter().map(|it| it.0).min();
        ranked.retain(|it| Some(it.0) == lowest);
        let best: Vec<_> = ranked.into_iter().map(|it| it.1).collect();
        let (pod, uid) = (Arc::clone(&pending.key), pending.uid.clone());
        if let Some(slot) = self.scores.best(self.cluster, class, &self.counters, &best) {
            self.assume(pending, 0, slot);
            let node = self.cluster.nodes[slot].name.clone();
            return Decision::Bind { pod, uid, node };
        }
        let live = (0..slots).filter(|slot| self.cluster.nodes[*slot].live);
        for refused in live.filter_map(|slot| refusal(self.cluster, class, &self.counters, slot)) {
            why.count(refused);
        }
        why.wait_for(Wake::RUNTIME_CLASS);
        let why = Arc::new(why);
        Decision::Unschedulable { pod, uid, why }
    }
}
