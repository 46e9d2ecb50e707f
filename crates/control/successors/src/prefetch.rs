//! Pulls the images of successors before their predecessors stop.
//!
//! This file makes the requests for pods that leave a node. `order` says what to pull where, and
//! `driver` is the leader's task. The records are those of `objects::internal::prefetch`.
//!
//! Invariants:
//! - a node pulls only for a pod that admission accepts, and gets only its pull secrets;
//! - a node that cannot prefetch, or is not Ready, holds nothing up.

pub(crate) mod driver;
pub(crate) mod order;
#[cfg(test)]
mod tests;

use crate::pods::serving;
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_objects::internal::OwnStore;
use pontoon_objects::internal::prefetch::{Prefetch, State, Subject, has_images, is_possible_on};
use pontoon_objects::internal::readable;
use pontoon_objects::{Draft, VerbError};
use pontoon_state::records::Record as _;
use pontoon_state::{Stored, View};
use pontoon_wire::internal::pontoon::v1::{PrefetchRequest, WaitingPod};

/// Why a pod must not be stopped yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holdup {
    /// The pod's namespace.
    pub namespace: String,
    /// The pod's name.
    pub pod: String,
    /// For people.
    pub message: String,
    /// Whether a pull has failed. It is tried again.
    pub has_failed: bool,
    /// The name of the spare that it waits for. Empty if it has none.
    pub spare: String,
}

impl Holdup {
    pub(crate) fn new(pod: Stored<'_, Pod>, message: String, has_failed: bool) -> Self {
        Self {
            namespace: pod.key().namespace.to_string(),
            pod: pod.key().name.to_string(),
            message,
            has_failed,
            spare: String::new(),
        }
    }
}

impl std::fmt::Display for Holdup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "pod {}/{}: {}", self.namespace, self.pod, self.message)
    }
}

/// Pods that are to leave a node.
pub struct Departure<'a> {
    /// Its name.
    pub node: &'a str,
    /// Their uids.
    pub pods: Vec<String>,
    /// The node to which their volumes move.
    pub to: Option<&'a str>,
}

impl Departure<'_> {
    /// Those that wait for images, whether these are requested yet or not.
    pub fn holdups(&self, view: &View) -> Vec<Holdup> {
        let records = self.records(view).into_iter();
        let holdups = records.filter_map(|(pod, record)| match record.state {
            State::Pulling => Some(Holdup::new(
                pod,
                "the images of its replacement are being pulled".to_owned(),
                false,
            )),
            State::Failed(why) => Some(Holdup::new(pod, why, true)),
            State::Done(_) | State::Waived => None,
        });
        holdups.collect()
    }

    /// Requests what is not requested yet.
    pub fn request(&self, draft: &mut Draft<'_>) -> Vec<Holdup> {
        for (pod, record) in self.records(draft.view) {
            save_changed(draft, &pod.meta().uid, &record);
        }
        self.holdups(draft.view)
    }

    /// Lets the pods go without their images, until the node is uncordoned.
    fn waive(&self, draft: &mut Draft<'_>) {
        for (pod, mut record) in self.records(draft.view) {
            record.state = State::Waived;
            save_changed(draft, &pod.meta().uid, &record);
        }
    }

    fn records<'v>(&self, view: &'v View) -> Vec<(Stored<'v, Pod>, Prefetch)> {
        let mut nodes = view.of::<Node>().list(None).map(|it| &*it.key().name);
        if !nodes.any(|it| it != self.node && is_possible_on(view, it)) {
            return Vec::new();
        }
        serving(view, self.node)
            .into_iter()
            .filter(|pod| self.pods.iter().any(|uid| **uid == *pod.meta().uid))
            .filter_map(|pod| Some((pod, self.record(view, pod)?)))
            .collect()
    }

    /// The record that a pod has or should get, if it needs one.
    fn record(&self, view: &View, pod: Stored<'_, Pod>) -> Option<Prefetch> {
        let owner = pod
            .controller()
            .filter(|it| !matches!(&*it.kind, "DaemonSet" | "Pod"))?;
        let subject = Subject::Pod {
            name: pod.key().name.to_string(),
            to: self.to.map(str::to_owned),
        };
        if let Some((stored, _)) = Prefetch::find(view, &pod.meta().uid)
            && (self.to.is_none() || stored.subject == subject || stored.state == State::Waived)
        {
            return Some(stored);
        }
        has_images(&readable(pod.content())?.spec?).then(|| Prefetch {
            namespace: pod.key().namespace.to_string(),
            owner: owner.uid.to_string(),
            subject,
            state: State::Pulling,
        })
    }
}

fn save_changed(draft: &mut Draft<'_>, name: &str, record: &Prefetch) {
    if Prefetch::find(draft.view, name).is_none_or(|(stored, _)| stored != *record) {
        record.save(draft, name);
    }
}

/// Whether the images for a pod's replacement could not be pulled. A slow pull does not count: the
/// machine that shuts down may never come back.
pub(crate) fn lacks_images(view: &View, pod: Stored<'_, Pod>) -> bool {
    Prefetch::find(view, &pod.meta().uid)
        .is_some_and(|(it, _)| matches!(it.state, State::Failed(_)))
}

/// Requests the images for a drain, and gives the pods that must wait.
pub async fn prefetch_for_drain(
    store: &OwnStore,
    asked: PrefetchRequest,
) -> Result<Vec<WaitingPod>, VerbError> {
    let (node, waives) = (asked.node.as_str(), asked.waive);
    let departure = Departure {
        node,
        pods: asked.pods,
        to: None,
    };
    let written = store.write(|draft| {
        if order::is_open(draft.view, node) {
            return Err(VerbError::BadRequest(format!("node {node} is not cordoned")).into());
        }
        if waives {
            departure.waive(draft);
            return Ok(Vec::new());
        }
        Ok(departure.request(draft))
    });
    let waiting = written.await?.result.into_iter().map(|it| WaitingPod {
        namespace: it.namespace,
        name: it.pod,
        message: it.message,
        has_failed: it.has_failed,
    });
    Ok(waiting.collect())
}
