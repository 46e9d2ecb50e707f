//! The topic of a node's replicas.

use super::{Entries, Kind, Topic};
use bytes::Bytes;
use k8s_openapi::api::core::v1::Node;
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_replication::internal::TOPIC;
use pontoon_state::{ChangeSet, View};
use pontoon_volume_control::internal::assignment::{assignment, concerns};
use std::sync::Arc;

pub(crate) const KIND: Kind = Kind {
    name: TOPIC,
    open: |node| {
        Box::new(Replicas {
            node: node.to_owned(),
            entries: Entries::new(),
        })
    },
    concerns,
};

struct Replicas {
    node: String,
    entries: Entries,
}

impl Replicas {
    fn read(&mut self, view: &View, name: &str) {
        match assignment(view, &self.node, name).and_then(|it| serde_json::to_vec(&it).ok()) {
            Some(json) => self
                .entries
                .insert(name.to_owned(), Bytes::copy_from_slice(&json)),
            None => self.entries.remove(name),
        };
    }

    fn read_all_on(&mut self, view: &View, node: &str) {
        for (name, _) in ReplicatedVolume::on_node(view, node) {
            self.read(view, &name);
        }
    }
}

impl Topic for Replicas {
    fn present(&mut self, view: &View) -> Entries {
        let node = self.node.clone();
        self.read_all_on(view, &node);
        self.entries.clone()
    }

    fn changed(&mut self, view: &View, sets: &[Arc<ChangeSet>]) -> Option<Entries> {
        for change in sets.iter().flat_map(|set| &set.changes) {
            let key = &change.object().key;
            if key.is::<Node>() {
                self.read_all_on(view, &key.name);
            } else {
                self.read(view, &key.name);
            }
        }
        Some(self.entries.clone())
    }
}
