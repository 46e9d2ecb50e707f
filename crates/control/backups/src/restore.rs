//! Restores of PVCs, namespaces and lost nodes into a running cluster.
//!
//! A [`request::Restorer`] plans, looks for obstacles, and creates the objects, with a record for
//! each PVC that needs data. That is an operation of `volume-control`, whose volume a node fills in a
//! job.
//!
//! Invariants:
//! - a plan with an obstacle writes nothing;
//! - the PVCs of one pod are a group, which is placed, switched and given up in one transaction;
//! - an object names only owners that exist, or that the same transaction creates.

mod completed_jobs;
mod contents;
pub(crate) mod copies;
pub(crate) mod host_paths;
mod items;
mod lineage;
mod lost_node;
mod objects;
mod owners;
mod pass;
pub(crate) mod plan;
mod preflight;
mod replicas;
pub(crate) mod request;
mod rolled_back;
pub(crate) mod scratch;
mod space;
mod step;
mod stopped;
mod volumes;
mod write;

pub(crate) use lineage::hide_foreign;
pub(crate) use lost_node::{advice, is_lost, sign_of_life};
pub(crate) use pass::Pass;
pub(crate) use request::{begin, cancel};
pub(crate) use step::Step;

pub(crate) use pontoon_objects::internal::operation::{Member, groups, volume_name};
pub(crate) use pontoon_volume_control::internal::operations::{belongs_to, own_volume};

use crate::error::readable;
use crate::records::{Purpose, Restore, Source};
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::volume;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Object, View};
use std::collections::HashMap;
use std::sync::Arc;

/// The level from which on every leader knows groups, lost nodes and each [`Method`].
const LEVEL: u32 = pontoon_state::level::REPLICATED_VOLUMES;

/// The pods that have not ended, by the names of their claims.
type Users = HashMap<String, Vec<(Arc<Object>, Arc<Pod>)>>;

/// One that has not begun. `volume` is the name of the volume to fill.
pub(crate) fn new_restore(
    purpose: Purpose,
    source: Source,
    former_node: &str,
    volume: String,
) -> Restore {
    Restore {
        purpose,
        source,
        former_node: former_node.to_owned(),
        volume,
        ..Restore::default()
    }
}

/// For each of `count` vertices, the lowest vertex that edges connect it with (union-find).
fn components(count: usize, edges: impl IntoIterator<Item = [usize; 2]>) -> Vec<usize> {
    fn root(parents: &mut [usize], mut at: usize) -> usize {
        while parents[at] != at {
            parents[at] = parents[parents[at]];
            at = parents[at];
        }
        at
    }
    let mut parents: Vec<usize> = (0..count).collect();
    for edge in edges {
        let [a, b] = edge.map(|it| root(&mut parents, it));
        parents[a.max(b)] = a.min(b);
    }
    (0..count).map(|it| root(&mut parents, it)).collect()
}

fn is_ephemeral(object: &Object) -> bool {
    object.controller().is_some_and(|it| &*it.kind == "Pod")
}

fn is_user(pod: &PodSummary) -> bool {
    !pod.claims.is_empty() && !pod.is_terminal()
}

fn users(view: &View, namespace: &str) -> Users {
    let pods = view.of::<Pod>().list(Some(namespace));
    let pods =
        pods.filter(|pod| readable(pod.summary::<PodSummary>()).is_some_and(|it| is_user(&it)));
    by_claim(pods.map(|pod| pod.object()))
}

fn by_claim(pods: impl Iterator<Item = Arc<Object>>) -> Users {
    let mut users = Users::new();
    for object in pods {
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
