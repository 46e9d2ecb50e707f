//! Requests to pull the images of pods that do not exist yet, before their predecessors stop.
//!
//! A rollout, drain, move or shutdown writes the record and waits. A task of the leader chooses
//! nodes, has them pull, writes the result, and later removes the record. The scheduler sends the
//! owner's next pods to those nodes.

use crate::notes::Edit;
use crate::{Draft, Stop, Target, VerbError};
use k8s_openapi::api::core::v1::{Node, PodSpec};
use pontoon_api::pod::all_containers;
use pontoon_state::records::Record;
use pontoon_state::{Key, View, level};
use pontoon_types::internal::NODE_PREFETCHES;
use pontoon_types::internal::conditions::Conditions as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A leader below this level would answer no request.
const LEVEL: u32 = level::REPLICATED_VOLUMES;

/// Its name is the uid of the new ReplicaSet, or of the pod that leaves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prefetch {
    pub namespace: String,
    /// The uid of the controller that will create the successors.
    pub owner: String,
    pub subject: Subject,
    pub state: State,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    /// All pods of the new ReplicaSet of a `Recreate` Deployment.
    Rollout {
        deployment: String,
        generation: i64,
        set: String,
    },
    /// The replacement of a pod. A move of its volumes dictates the node.
    Pod { name: String, to: Option<String> },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    Pulling,
    /// Why the last attempt failed. More follow.
    Failed(String),
    /// The node of each successor. A successor has no entry if no node that prefetches takes it.
    Done(Vec<String>),
    /// Nobody is to wait for the images.
    Waived,
}

impl Record for Prefetch {
    const RESOURCE: &'static str = "prefetches.pontoon";
    const KIND: &'static str = "Prefetch";
}

impl Prefetch {
    /// The write of a controller.
    #[must_use]
    pub fn edit(&self, view: &View, name: &str) -> Edit {
        Edit {
            before: view.get(&Self::key(name)).cloned(),
            after: Some(
                json!({"apiVersion": "pontoon/v1", "kind": Self::KIND, "metadata": {"name": name}, "record": self}),
            ),
        }
    }

    /// Stores it in place of the record that the draft's view has.
    pub fn save(&self, draft: &mut Draft<'_>, name: &str) {
        draft.put(&Self::key(name), self.encoded(name));
    }
}

/// Whether a planned object is such a record.
#[must_use]
pub fn is_record(object: &Value) -> bool {
    object["apiVersion"] == "pontoon/v1" && object["kind"] == Prefetch::KIND
}

/// Stores a planned record.
pub fn put(draft: &mut Draft<'_>, record: &Value) -> Result<Key, VerbError> {
    draft.put_record(
        Prefetch::key(crate::json::meta_text(record, "name")),
        record,
    )
}

/// Whether a node is Ready and takes such orders.
#[must_use]
pub fn is_possible_on(view: &View, node: &str) -> bool {
    let node = view.of::<Node>().find("", node);
    let status = node
        .and_then(|it| it.content().ok()?.status)
        .unwrap_or_default();

    level::of(view) >= LEVEL
        && status
            .declared_features
            .iter()
            .flatten()
            .any(|it| it == NODE_PREFETCHES)
        && status.conditions.is_true("Ready")
}

/// Whether a pod needs more than the programs of its node.
#[must_use]
pub fn has_images(spec: &PodSpec) -> bool {
    all_containers(spec).any(|it| it.image.as_deref() != Some("host"))
        || spec.volumes.iter().flatten().any(|it| it.image.is_some())
}

/// A successor as admission would store it. Quotas do not count, because its predecessor still has
/// its share. The request must be a dry run.
pub fn admit(draft: &mut Draft<'_>, target: &Target, pod: Value) -> Result<Value, Stop> {
    draft.ignores_quotas = draft.request.dry_run;
    Ok(draft.create(target, pod)?.object)
}
