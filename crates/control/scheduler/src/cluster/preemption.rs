//! Which pods must leave a node so that a more important one fits, and the room that is kept for it.

use super::{Cluster, PodEntry};
use crate::pending::PendingPod;
use crate::place::fits;
use crate::shape::Shaped;
use crate::wake::Wake;
use std::sync::Arc;

/// A pod that is not counted for a moment.
struct Lifted(Arc<str>, PodEntry, Shaped);

impl Cluster {
    /// Which of `candidates` must go so that `pod` fits on `node` after the pods in `leaving` have
    /// gone. Earlier candidates are spared first, as kube-scheduler reprieves them. `None` when even
    /// all of them are not enough. The cluster stays as it is.
    pub fn victims(
        &mut self,
        pod: &PendingPod,
        node: &str,
        leaving: &[String],
        candidates: &[String],
    ) -> Option<Vec<usize>> {
        let slot = *self
            .by_name
            .get(node)
            .filter(|slot| self.nodes[**slot].live)?;
        let mut away: Vec<Lifted> = leaving.iter().filter_map(|key| self.lift(key)).collect();
        let lifted: Vec<Option<Lifted>> = candidates.iter().map(|key| self.lift(key)).collect();
        let is_enough = fits(self, pod, slot);
        let mut victims = Vec::new();
        for (index, one) in lifted.into_iter().enumerate() {
            let Some(one) = one else { continue };
            self.put_back(one);
            if is_enough && !fits(self, pod, slot) {
                away.extend(self.lift(&candidates[index]));
                victims.push(index);
            }
        }
        away.into_iter().for_each(|one| self.put_back(one));
        is_enough.then_some(victims)
    }

    /// Keeps room for a pod on a node while its victims end, so that no other pod takes it.
    pub fn reserve(&mut self, pod: &PendingPod, node: &str) {
        self.count(
            reservation(&pod.key).into(),
            pod.uid.clone(),
            &pod.shape,
            node,
            false,
            false,
        );
    }

    /// Frees the room that was kept for a pod.
    pub fn unreserve(&mut self, key: &str) -> Wake {
        self.discount(&reservation(key))
    }

    fn lift(&mut self, key: &str) -> Option<Lifted> {
        // The slot of a node that is gone would be given away with its last pod.
        let entry = self
            .pods
            .get(key)
            .filter(|entry| self.nodes[entry.slot].live)?
            .clone();
        let shape = self.shapes.get(entry.shape).shape.clone();
        self.discount(key);
        Some(Lifted(key.into(), entry, shape))
    }

    fn put_back(&mut self, Lifted(key, entry, shape): Lifted) {
        let node = self.nodes[entry.slot].name.clone();
        self.count(
            key,
            entry.uid,
            &shape,
            node.as_str(),
            entry.assumed,
            entry.ending,
        );
    }
}

/// A key that no pod can have.
fn reservation(key: &str) -> String {
    format!("{key}/reserved")
}
