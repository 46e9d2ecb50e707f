//! Restores of PVCs, namespaces and lost nodes into a running cluster.
//!
//! A [`request::Restorer`] plans, looks for obstacles, and creates the objects, with a record for
//! each PVC that needs data. The leader then has a node fill a new volume, switches the PVC to it,
//! ends the pods that have the old one, and lets the PVC bind.
//!
//! Invariants:
//! - a plan with an obstacle writes nothing;
//! - the PVCs of one pod are a group, which is placed, switched and given up in one transaction;
//! - an object names only owners that exist, or that the same transaction creates.

mod completed_jobs;
mod contents;
mod copies;
pub(crate) mod host_paths;
mod items;
mod lineage;
mod lost_node;
mod objects;
mod owners;
mod pass;
mod placement;
pub(crate) mod plan;
mod preflight;
mod replicas;
pub(crate) mod request;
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

use crate::claims;
use crate::error::readable;
use crate::records::{Method, Purpose, Restore, Source, Stage};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use pontoon_api::volume::{self, local};
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Object, View};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// The level from which on every leader knows groups, lost nodes and each [`Method`].
const LEVEL: u32 = pontoon_state::level::REPLICATED_VOLUMES;

/// The pods that have not ended, by the names of their claims.
type Users = HashMap<String, Vec<(Arc<Object>, Arc<Pod>)>>;

/// A restore, with its `NAMESPACE/CLAIM`.
pub(crate) type Member = (String, Restore);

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
            host_path: None,
            stage: Stage::Open,
            waiting: String::new(),
            error: String::new(),
            failures: 0,
            failed: 0,
            group: String::new(),
            planned_node: String::new(),
            former_volume: String::new(),
            method: Method::Beside,
            stopped_pods: None,
        }
    }

    fn enforces_size(&self) -> bool {
        let attribute = self.source.attributes.get(local::ENFORCE_SIZE);
        attribute.is_none_or(|it| it != "false")
    }

    /// The bytes that its volume reserves.
    fn reserved(&self) -> i64 {
        match self.enforces_size() {
            true => self.source.capacity,
            false => 0,
        }
    }

    fn stops_pods_first(&self) -> bool {
        self.purpose == Purpose::Replace && self.method != Method::Beside
    }

    /// Whether the PVC names the new volume. Until that is confirmed, no pod can start with it.
    fn holds_claim(&self, view: &View, path: &str) -> bool {
        view.get(&claims::key(path)).is_some_and(|claim| {
            *claim.meta.uid == *self.claim_uid && volume_name(claim).as_ref() == Some(&self.volume)
        })
    }

    /// Whether it has stopped pods, so that another restore cannot take its place.
    fn has_stopped_pods(&self, view: &View, path: &str) -> bool {
        match self.stage {
            Stage::Switched { .. } => true,
            Stage::GivenUp => false,
            _ => self.stops_pods_first() && self.holds_claim(view, path),
        }
    }
}

/// The restores that take their steps together. No group is empty.
pub(crate) fn groups(restores: impl IntoIterator<Item = Member>) -> Vec<Vec<Member>> {
    let mut groups = BTreeMap::<String, Vec<Member>>::new();
    for (path, restore) in restores {
        let is_alone = restore.group.is_empty() || restore.stage == Stage::GivenUp;
        let id = if is_alone { &path } else { &restore.group }.clone();
        groups.entry(id).or_default().push((path, restore));
    }
    groups.into_values().collect()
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

fn volume_name(claim: &Object) -> Option<String> {
    let claim: PersistentVolumeClaim = readable(claim.content())?;
    claim.spec?.volume_name
}

/// A PVC can name any volume, so only the volume's word counts.
pub(crate) fn belongs_to(volume: &PersistentVolume, claim: &Object) -> bool {
    let named = volume.spec.as_ref().and_then(|it| it.claim_ref.as_ref());
    named.is_none_or(|it| {
        it.namespace.as_deref() == Some(&*claim.key.namespace)
            && it.name.as_deref() == Some(&*claim.key.name)
            && it.uid.as_deref().is_none_or(|uid| uid == &*claim.meta.uid)
    })
}

pub(crate) fn own_volume(view: &View, claim: &Object) -> Option<PersistentVolume> {
    claims::volume_named(view, &volume_name(claim)?).filter(|it| belongs_to(it, claim))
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
