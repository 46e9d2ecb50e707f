//! The topic `backups`: the ids of a node's open jobs. The crate `backups` writes their records.

use super::{Entries, Kind, Topic};
use bytes::Bytes;
use pontoon_state::View;
use pontoon_state::records::Record;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) const KIND: Kind = Kind {
    name: "backups",
    open: |node| Box::new(Jobs(node.to_owned())),
    concerns: |change, _| &*change.object().key.resource == Job::RESOURCE,
};

/// Of the node with this name.
struct Jobs(String);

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
}
