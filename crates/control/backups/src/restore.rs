//! Restores of claims and namespaces into a running cluster.
//!
//! A request creates the objects, and a record for each claim that needs data. The leader then has
//! a node fill a new volume, switches the claim to it, ends the pods that have the old one, and lets
//! the claim bind.

mod items;
mod objects;
mod pass;
mod placement;
mod request;
mod step;

pub(crate) use pass::Pass;
pub(crate) use request::{begin, cancel};
pub(crate) use step::Step;

use crate::error::readable;
use crate::records::{Purpose, Restore, Source, Stage};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::volume;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Object, View};
use std::collections::HashMap;
use std::sync::Arc;

/// The pods that have not ended, by the names of their claims.
type Users = HashMap<String, Vec<(Arc<Object>, Arc<Pod>)>>;

impl Restore {
    /// One that has not begun. `volume` is the name of the volume to fill.
    pub(crate) fn new(purpose: Purpose, source: Source, former_node: &str, volume: String) -> Self {
        Self {
            purpose,
            claim_uid: String::new(),
            source,
            former_node: former_node.to_owned(),
            wished_node: String::new(),
            volume,
            node: None,
            stage: Stage::Open,
            waiting: String::new(),
            error: String::new(),
            failures: 0,
            failed: 0,
        }
    }
}

fn users(view: &View, namespace: &str) -> Users {
    let mut users = Users::new();
    let is_user = |it: Arc<PodSummary>| !it.claims.is_empty() && !it.is_terminal();
    let pods = view.of::<Pod>().list(Some(namespace));
    for stored in pods.filter(|pod| readable(pod.summary()).is_some_and(is_user)) {
        let object = stored.object();
        let Some(pod) = readable(object.content::<Pod>()) else {
            continue;
        };
        let pod = Arc::new(pod);
        for (_, claim) in volume::claims_of(&pod) {
            let pods = users.entry(claim).or_default();
            // A pod may name a claim twice.
            if pods.last().is_none_or(|(last, _)| last.key != object.key) {
                pods.push((object.clone(), pod.clone()));
            }
        }
    }
    users
}
