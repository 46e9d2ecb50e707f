//! Persistent storage: claims get volumes, both are kept while they are in use, and volumes are
//! released after their claims. The protocol is that of Kubernetes' volume controller, so
//! provisioners of others work with it.
//!
//! Invariants:
//! - a claim and its volume name each other from one transaction on;
//! - data is deleted only after somebody deleted its claim or its volume.

mod attachments;
mod capacity;
mod claims;
mod classes;
mod ephemeral;
mod kept;
mod needs;
mod phases;
pub(crate) mod placing;
mod provision;
mod slots;
mod space;
mod stock;

pub use attachments::AttachController;
pub use claims::ClaimController;
pub use classes::{AttributesProtection, LocalClass};
pub use ephemeral::EphemeralClaims;
pub use phases::VolumeController;

use crate::controller::{EventType, Intent, Plan, PlanError};
use crate::summaries::may;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::{Part, volume};
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Key, Object, View};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

const DRIVERS: &str = "csidrivers.storage.k8s.io";

/// The annotation of a claim that has had its volume.
const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";
/// The annotation of a claim or volume whose partner was not chosen by its author.
const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";

/// A stored object, and a decoded copy that a plan may change.
#[derive(Debug, Clone)]
struct Stored<T> {
    base: Arc<Object>,
    object: T,
}

type Claim = Stored<PersistentVolumeClaim>;
type Volume = Stored<PersistentVolume>;

impl<T: DeserializeOwned + Serialize> Stored<T> {
    fn of(base: &Arc<Object>) -> Result<Self, PlanError> {
        Ok(Self {
            base: base.clone(),
            object: base.decode()?,
        })
    }

    fn get(view: &View, key: &Key) -> Result<Option<Self>, PlanError> {
        view.get(key).map(Self::of).transpose()
    }

    fn update(&self, part: Part) -> Result<Intent, PlanError> {
        let (base, object) = (self.base.clone(), serde_json::to_value(&self.object)?);
        Ok(Intent::Update { base, object, part })
    }

    /// The plan that writes a part of the copy.
    fn write(&self, part: Part) -> Result<Plan, PlanError> {
        Ok(Plan {
            writes: vec![self.update(part)?],
            ..Plan::default()
        })
    }

    /// The plan that only tells of the object.
    fn tell(&self, kind: EventType, reason: &str, message: impl Into<String>) -> Plan {
        let mut plan = Plan::default();
        plan.note(&self.base, kind, reason, message.into());
        plan
    }
}

impl Claim {
    fn class_name(&self) -> &str {
        volume::class_of_claim(&self.object).unwrap_or("")
    }

    fn class(&self, view: &View) -> Result<Option<StorageClass>, PlanError> {
        let found = view.get(&Key::new(volume::CLASSES, "", self.class_name()));
        Ok(found.map(|class| class.decode()).transpose()?)
    }

    fn volume_key(&self) -> Option<Key> {
        let name = self.object.spec.as_ref()?.volume_name.as_ref()?;
        Some(Key::new(volume::VOLUMES, "", name))
    }

    fn selected_node(&self) -> Option<&str> {
        volume::annotation(&self.object.metadata, volume::SELECTED_NODE)
    }
}

/// Adds or removes a finalizer. Tells whether that is a change.
fn hold(metadata: &mut ObjectMeta, finalizer: &str, wanted: bool) -> bool {
    let finalizers = metadata.finalizers.get_or_insert_default();
    let before = finalizers.len();
    if !wanted {
        finalizers.retain(|name| name != finalizer);
    } else if metadata.deletion_timestamp.is_none()
        && finalizers.iter().all(|name| name != finalizer)
    {
        finalizers.push(finalizer.to_owned());
    }
    finalizers.len() != before
}

/// Sets an annotation. Tells whether that is a change.
fn annotate(metadata: &mut ObjectMeta, name: &str, value: &str) -> bool {
    let annotations = metadata.annotations.get_or_insert_default();
    annotations
        .insert(name.to_owned(), value.to_owned())
        .as_deref()
        != Some(value)
}

fn claim_keys(pod: &Pod) -> impl Iterator<Item = Key> {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or("");
    volume::claims_of(pod).map(move |(_, name)| Key::new(volume::CLAIMS, namespace, &name))
}

/// Decodes a pod if it has claims. Most have none.
fn with_claims(view: &View, pod: &Arc<Object>) -> Result<Option<Pod>, PlanError> {
    let has_claims = !view.summary::<PodSummary>(pod)?.claims.is_empty();
    Ok(has_claims.then(|| pod.content()).transpose()?)
}

/// The pods on nodes that name this claim.
fn possible_users<'a>(
    view: &'a View,
    claim: &Key,
) -> Result<Vec<(&'a Arc<Object>, Pod)>, PlanError> {
    let names = |pod: &PodSummary| pod.claims.iter().any(|name| **name == *claim.name);
    view.list("pods", Some(&claim.namespace))
        .filter(|pod| pod.meta.node.is_some() && may(view, pod, names))
        .map(|pod| Ok((pod, pod.content()?)))
        .collect()
}

fn keys_of(view: &View, resource: &str) -> Vec<Key> {
    view.list(resource, None)
        .map(|object| object.key.clone())
        .collect()
}
