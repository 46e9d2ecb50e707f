//! When each node was last heard of. Soft state of one server: it is not in the log, and after a change of
//! leader every node gets its full grace period again.

use super::testimony::{PeerPath, Testimony};
use crate::limits::DELETED_NODE_KEPT;
use parking_lot::RwLock;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// When each node was last heard of, in the world's monotonic time. A clone shares it.
#[derive(Debug, Clone, Default)]
pub struct NodeLiveness {
    heard: Arc<RwLock<HashMap<String, Duration>>>,
    testimony: Arc<RwLock<Testimony>>,
}

impl NodeLiveness {
    /// The node was heard of at `now` (monotonic).
    pub fn beat(&self, node: &str, now: Duration) {
        let mut heard = self.heard.write();
        match heard.get_mut(node) {
            Some(last) => *last = now.max(*last),
            None => {
                heard.insert(node.to_owned(), now);
            }
        }
    }

    /// When it was last heard of; `None` when this server never did.
    #[must_use]
    pub fn last(&self, node: &str) -> Option<Duration> {
        self.heard.read().get(node).copied()
    }

    /// The nodes that probe this one, each with its last result. Only the leader knows any.
    #[must_use]
    pub fn testimony(&self, node: &str, now: Duration) -> Vec<(String, PeerPath)> {
        self.testimony.read().about(node, now)
    }

    pub(crate) fn testify(&self, witness: &str, paths: BTreeMap<String, PeerPath>, now: Duration) {
        self.testimony.write().replace(witness, paths, now);
    }

    pub(crate) fn forget_deleted(&self, now: Duration, exists: impl Fn(&str) -> bool) {
        let heard = self.heard.read().clone();
        for (node, last) in heard {
            if now >= last + DELETED_NODE_KEPT && !exists(&node) {
                self.forget(&node);
            }
        }
    }

    /// Forgets a node whose object is gone.
    pub fn forget(&self, node: &str) {
        self.heard.write().remove(node);
        self.testify(node, BTreeMap::new(), Duration::ZERO);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_silent_node_without_an_object_is_forgotten() {
        let liveness = NodeLiveness::default();
        liveness.beat("deleted", Duration::ZERO);
        liveness.beat("off", Duration::ZERO);
        liveness.beat("joining", DELETED_NODE_KEPT);
        liveness.forget_deleted(DELETED_NODE_KEPT, |node| node == "off");
        let known = ["deleted", "off", "joining"].map(|node| liveness.last(node).is_some());
        assert_eq!(known, [false, true, true]);
    }
}
