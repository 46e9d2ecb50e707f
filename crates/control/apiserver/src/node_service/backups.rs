//! The topic `backups`: the ids of a node's open jobs. The crate `backups` writes their records.

use super::topics::{Entries, Topic};
use bytes::Bytes;
use pontoon_state::records::Record;
use pontoon_state::{ChangeSet, View};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::sync::Arc;

pub(super) const TOPIC: &str = "backups";

/// Of the node with this name.
pub(super) struct Jobs(pub(super) String);

#[derive(Serialize, Deserialize)]
struct Job {
    node: String,
    result: Option<Value>,
}

impl Record for Job {
    const RESOURCE: &'static str = "backupjobs.pontoon";
    const KIND: &'static str = "BackupJob";
}

/// The open jobs of all nodes.
struct Open(Vec<(String, Job)>);

impl Topic for Jobs {
    fn present(&mut self, view: &View) -> Entries {
        let open = view.derived(&[Job::RESOURCE], |view, _| {
            Open(
                Job::all(view)
                    .filter(|(_, job)| job.result.is_none())
                    .collect(),
            )
        });
        let own = open.0.iter().filter(|(_, job)| job.node == self.0);
        own.map(|(id, _)| (id.clone(), Bytes::from_static(b"{}")))
            .collect()
    }

    fn changed(&mut self, view: &View, sets: &[Arc<ChangeSet>]) -> Option<Entries> {
        let mut changes = sets.iter().flat_map(|set| &set.changes);
        let is_touched = changes.any(|change| &*change.object().key.resource == Job::RESOURCE);
        is_touched.then(|| self.present(view))
    }
}
