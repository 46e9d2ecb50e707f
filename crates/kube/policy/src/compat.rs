//! Earlier forms of this crate's interface: the facts of a single node, kept up to date.
#![allow(deprecated)]

use crate::cluster::{Cluster, Touched};
use crate::evaluator::Evaluator;
use crate::fact::Fact;
use crate::snapshot::Snapshot;
use bytes::Bytes;
use std::collections::BTreeMap;

/// Follows a cluster for one node. An [`Evaluator`] does it for all at once.
#[derive(Debug, Default)]
#[deprecated(note = "use `Evaluator` and `Snapshot::changes_since`")]
pub struct Tracker {
    node: String,
    evaluator: Evaluator,
    told: Snapshot,
}

impl Tracker {
    /// One that has told nothing yet.
    #[must_use]
    pub fn new(node: &str) -> Self {
        Self {
            node: node.to_owned(),
            ..Self::default()
        }
    }

    /// Whether the cluster had a policy at the last update. If not, only a new policy needs one.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.evaluator.is_active()
    }

    /// The facts that changed, by key. `None` removes one.
    pub fn update(
        &mut self,
        cluster: &dyn Cluster,
        touched: &Touched,
    ) -> BTreeMap<String, Option<Fact>> {
        let (node, pods) = (Some(&*self.node), || cluster.pods_on(&self.node));
        let Some(newest) = self.evaluator.update_for(node, cluster, touched, pods) else {
            return BTreeMap::new();
        };
        let changes = newest.changes_since(&self.told, &self.node);
        self.told = newest;
        let read = |json: Bytes| serde_json::from_slice(&json).expect("a snapshot holds facts");
        changes
            .into_iter()
            .map(|(key, json)| (key, json.map(read)))
            .collect()
    }
}
