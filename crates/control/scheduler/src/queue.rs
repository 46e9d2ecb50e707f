//! Which pods wait, in which order to try them, and what a parked one waits for.
//!
//! Knows of each pod what placement looks at, as the last [`Queue::set_pod`] told it.

use crate::cluster::pod_key;
use crate::pending::{PendingPod, is_pending};
use crate::place::Decision;
use crate::shape::{Shape, Shaped};
use crate::slots::TextMap;
use crate::volumes::Needs;
use crate::wake::Wake;
use k8s_openapi::api::core::v1::Pod;
use pontoon_types::PodUid;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Higher priority first, then the one that waits longest.
type Turn = (Reverse<i32>, u64);

#[derive(Debug)]
struct Waiting {
    turn: Turn,
    uid: PodUid,
    /// What placement looks at.
    shape: Shaped,
    stage: Stage,
}

/// How far a waiting pod has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// It is to be tried.
    Due,
    /// It was taken when so many events had happened, and is not answered for yet.
    Taken(u64),
    /// It was taken, and changed since: whatever the answer, it is to be tried again.
    Outdated,
    /// No node took it; it waits for one of these events.
    Parked(Wake),
}

/// Pods that wait for a node.
#[derive(Debug, Default)]
pub struct Queue {
    due: BTreeMap<Turn, Arc<str>>,
    /// Parked pods by what they wait for: of many pods, most wait for the same.
    parked: BTreeMap<Wake, BTreeMap<Turn, Arc<str>>>,
    pods: TextMap<Arc<str>, Waiting>,
    next: u64,
    /// How many events happened, and how many had when each kind last did.
    events: u64,
    last: [u64; Wake::KINDS],
}

impl Queue {
    /// Empty.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes in a pod that was created or changed. One that does not wait for this scheduler leaves
    /// the queue; one that does is due if it is new or changed in what placement looks at, which
    /// its status is not.
    pub fn set_pod(&mut self, pod: &Pod) {
        self.set_pod_with(pod, Needs::default());
    }

    /// Like [`Queue::set_pod`], for a pod whose claims limit its nodes.
    pub fn set_pod_with(&mut self, pod: &Pod, volumes: Needs) {
        let Some(key) = pod_key(pod) else {
            return;
        };
        if !is_pending(pod) {
            self.remove(&key);
            return;
        }
        let priority = Reverse(
            pod.spec
                .as_ref()
                .and_then(|spec| spec.priority)
                .unwrap_or(0),
        );
        let uid = PodUid::new(pod.metadata.uid.as_deref().unwrap_or_default());
        // Runtime classes are looked up when it is placed.
        let mut shape = Shape::of(pod, None);
        Arc::make_mut(&mut shape.constraint).volumes = volumes;
        let shape = Shaped::new(shape);
        let known = self.pods.get(&key);
        if known.is_some_and(|known| {
            (&known.uid, &known.shape, known.turn.0) == (&uid, &shape, priority)
        }) {
            return;
        }
        let mut turn = (priority, self.next);
        let mut stage = Stage::Due;
        if let Some(known) = self.leave(&key) {
            turn.1 = known.turn.1;
            if matches!(known.stage, Stage::Taken(_) | Stage::Outdated) {
                stage = Stage::Outdated;
            }
        } else {
            self.next += 1;
        }
        if stage == Stage::Due {
            self.due.insert(turn, Arc::clone(&key));
        }
        self.pods.insert(
            key,
            Waiting {
                turn,
                uid,
                shape,
                stage,
            },
        );
    }

    /// A pod is gone, or was bound.
    pub fn remove(&mut self, key: &str) {
        self.leave(key);
    }

    fn leave(&mut self, key: &str) -> Option<Waiting> {
        let waiting = self.pods.remove(key)?;
        self.due.remove(&waiting.turn);
        if let Stage::Parked(wake) = waiting.stage
            && let Some(group) = self.parked.get_mut(&wake)
        {
            group.remove(&waiting.turn);
            if group.is_empty() {
                self.parked.remove(&wake);
            }
        }
        Some(waiting)
    }

    /// At most `most` pods whose turn it is. Each is then answered for by [`Queue::answer`],
    /// [`Queue::remove`] or [`Queue::retry`].
    pub fn take(&mut self, most: usize) -> Vec<PendingPod> {
        let mut taken = Vec::new();
        while taken.len() < most {
            let Some((turn, key)) = self.due.pop_first() else {
                break;
            };
            let waiting = self
                .pods
                .get_mut(&key)
                .expect("a pod that is due is in the queue");
            waiting.stage = Stage::Taken(self.events);
            taken.push(PendingPod {
                uid: waiting.uid.clone(),
                priority: turn.0.0,
                shape: waiting.shape.clone(),
                key,
            });
        }
        taken
    }

    /// What became of pods that were taken. Refused ones are parked; what was bound wakes pods that
    /// wait for others to be placed, and stays taken until it is seen assigned
    /// ([`Queue::set_pod`]), or its binding is refused ([`Queue::retry`]).
    pub fn answer(&mut self, decisions: &[Decision]) {
        let mut bound = false;
        for decision in decisions {
            match decision {
                Decision::Bind { .. } => bound = true,
                Decision::Unschedulable { pod, why, .. } => self.park(pod, why.wake()),
                Decision::AlreadyPlaced { .. } => {}
            }
        }
        if bound {
            self.wake(Wake::POD_ADDED);
        }
    }

    /// A pod that was taken found no node: it is due again after one of the events in `wake`.
    /// Events since it was taken count.
    fn park(&mut self, key: &str, wake: Wake) {
        let Some((key, waiting)) = self.pods.get_key_value(key) else {
            return;
        };
        let (key, turn) = (Arc::clone(key), waiting.turn);
        let missed = match waiting.stage {
            Stage::Taken(then) => wake.kinds().any(|kind| self.last[kind] > then),
            Stage::Outdated => true,
            Stage::Due | Stage::Parked(_) => return,
        };
        let (stage, line) = if missed {
            (Stage::Due, &mut self.due)
        } else {
            (Stage::Parked(wake), self.parked.entry(wake).or_default())
        };
        line.insert(turn, Arc::clone(&key));
        if let Some(waiting) = self.pods.get_mut(&key) {
            waiting.stage = stage;
        }
    }

    /// A pod that was taken is due again: its binding was refused.
    pub fn retry(&mut self, key: &str) {
        if let Some(mut waiting) = self.leave(key) {
            let key: Arc<str> = Arc::from(key);
            waiting.stage = Stage::Due;
            self.due.insert(waiting.turn, Arc::clone(&key));
            self.pods.insert(key, waiting);
        }
    }

    /// Events happened: parked pods that wait for one are due. Costs those pods.
    pub fn wake(&mut self, events: Wake) {
        if events.is_empty() {
            return;
        }
        self.events += 1;
        for kind in events.kinds() {
            self.last[kind] = self.events;
        }
        let woken: Vec<Wake> = self
            .parked
            .keys()
            .copied()
            .filter(|wake| wake.intersects(events))
            .collect();
        for (turn, key) in woken
            .into_iter()
            .filter_map(|wake| self.parked.remove(&wake))
            .flatten()
        {
            if let Some(waiting) = self.pods.get_mut(&key) {
                waiting.stage = Stage::Due;
            }
            self.due.insert(turn, key);
        }
    }

    /// How many pods are due.
    #[must_use]
    pub fn due(&self) -> usize {
        self.due.len()
    }

    /// How many pods wait, parked and taken ones included.
    #[must_use]
    pub fn len(&self) -> usize {
        self.pods.len()
    }

    /// Whether no pod waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pods.is_empty()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::{Cluster, schedule};
    use k8s_openapi::api::core::v1::Node;
    use serde_json::json;

    fn pod(name: &str, priority: i32, cpu: &str) -> Pod {
        serde_json::from_value(json!({
            "metadata": {"namespace": "ns", "name": name, "uid": name},
            "spec": {"priority": priority, "containers": [{"name": "c", "resources": {"requests": {"cpu": cpu}}}]},
        }))
        .unwrap()
    }

    fn node(cpu: &str) -> Node {
        serde_json::from_value(json!({
            "metadata": {"name": "n"},
            "status": {
                "allocatable": {"cpu": cpu, "pods": "9"},
                "conditions": [{"type": "Ready", "status": "True"}],
            },
        }))
        .unwrap()
    }

    fn keys(queue: &mut Queue) -> Vec<String> {
        let taken = queue.take(9);
        taken.iter().map(|pod| pod.key().to_string()).collect()
    }

    #[test]
    fn higher_priority_goes_first_and_then_the_longest_wait() {
        let mut queue = Queue::new();
        for (name, priority) in [("a", 0), ("b", 5), ("c", 0), ("d", 5)] {
            queue.set_pod(&pod(name, priority, "1"));
        }
        assert_eq!(queue.take(3).len(), 3);
        assert_eq!(keys(&mut queue), ["ns/c"]);
        queue.retry("ns/d");
        queue.retry("ns/a");
        assert_eq!(keys(&mut queue), ["ns/d", "ns/a"]);
        assert_eq!(queue.len(), 4);
    }

    #[test]
    fn a_refused_pod_waits_for_what_can_help_it() {
        let mut queue = Queue::new();
        let mut cluster = Cluster::new(0);
        queue.wake(cluster.set_node(&node("1")));
        queue.set_pod(&pod("big", 0, "2"));
        assert_eq!(keys(&mut queue), ["ns/big"]);
        let pending = cluster.pending(&pod("big", 0, "2")).unwrap();
        queue.answer(&schedule(&mut cluster, &[pending]));
        queue.wake(Wake::NODE_TAINTS | Wake::POD_ADDED);
        assert_eq!(queue.due(), 0);
        queue.wake(cluster.set_node(&node("2")));
        assert_eq!(keys(&mut queue), ["ns/big"]);
    }

    #[test]
    fn an_event_between_take_and_answer_is_not_lost() {
        let mut queue = Queue::new();
        let mut cluster = Cluster::new(0);
        queue.set_pod(&pod("big", 0, "2"));
        queue.take(1);
        let pending = cluster.pending(&pod("big", 0, "2")).unwrap();
        let decisions = schedule(&mut cluster, &[pending]);
        queue.wake(cluster.set_node(&node("2")));
        queue.answer(&decisions);
        assert_eq!(keys(&mut queue), ["ns/big"]);
    }

    #[test]
    fn a_pod_that_is_bound_ended_deleted_or_gated_leaves_the_queue() {
        let mut queue = Queue::new();
        let mut bound = pod("a", 0, "1");
        bound.spec.as_mut().unwrap().node_name = Some("n".to_owned());
        let mut gated = pod("a", 0, "1");
        gated.spec.as_mut().unwrap().scheduling_gates = Some(vec![Default::default()]);
        let mut other = pod("a", 0, "1");
        other.spec.as_mut().unwrap().scheduler_name = Some("mine".to_owned());
        let mut ended = pod("a", 0, "1");
        ended.status = Some(serde_json::from_value(json!({"phase": "Failed"})).unwrap());
        let mut deleted = pod("a", 0, "1");
        deleted.metadata.deletion_timestamp =
            Some(serde_json::from_value(json!("2026-01-01T00:00:00Z")).unwrap());
        for gone in [bound, gated, other, ended, deleted] {
            queue.set_pod(&pod("a", 0, "1"));
            assert_eq!((queue.due(), queue.len()), (1, 1));
            queue.set_pod(&gone);
            assert!(queue.is_empty() && queue.due() == 0, "{gone:?}");
        }
    }

    #[test]
    fn a_parked_pod_is_tried_again_when_it_changes_but_not_for_its_status() {
        let mut queue = Queue::new();
        let mut cluster = Cluster::new(0);
        let mut big = pod("big", 0, "2");
        queue.set_pod(&big);
        queue.take(1);
        let pending = cluster.pending(&big).unwrap();
        queue.answer(&schedule(&mut cluster, &[pending]));
        big.status = Some(
            serde_json::from_value(json!({"phase": "Pending", "message": "no nodes"})).unwrap(),
        );
        queue.set_pod(&big);
        assert_eq!(queue.due(), 0);
        big.metadata.labels = Some([("a".to_owned(), "b".to_owned())].into());
        queue.set_pod(&big);
        assert_eq!(queue.due(), 1);
    }

    #[test]
    fn a_pod_that_changed_while_it_was_placed_is_tried_again_whatever_the_answer() {
        let mut queue = Queue::new();
        let mut cluster = Cluster::new(0);
        queue.wake(cluster.set_node(&node("1")));
        queue.set_pod(&pod("p", 0, "2"));
        let taken = queue.take(1);
        queue.set_pod(&pod("p", 0, "1"));
        assert_eq!(queue.due(), 0, "it has one answer to come");
        queue.answer(&schedule(&mut cluster, &taken));
        let again = queue.take(1);
        let decisions = schedule(&mut cluster, &again);
        assert!(matches!(decisions[..], [Decision::Bind { .. }]));
    }

    #[test]
    fn a_changed_priority_moves_a_pod() {
        let mut queue = Queue::new();
        queue.set_pod(&pod("a", 0, "1"));
        queue.set_pod(&pod("b", 1, "1"));
        queue.set_pod(&pod("a", 2, "1"));
        assert_eq!(keys(&mut queue), ["ns/a", "ns/b"]);
    }
}
