//! Persistent storage: claims get volumes, both are kept while they are in use, and volumes are
//! released after their claims. The protocol is that of Kubernetes' volume controller, so
//! provisioners of others work with it.
//!
//! Invariants:
//! - a claim and its volume name each other from one transaction on;
//! - a released volume reaches a namespace with another uid only through an administrator;
//! - data is deleted only after somebody deleted its claim or its volume.

mod attachments;
mod capacity;
mod claims;
mod classes;
mod ephemeral;
mod group;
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
use crate::summaries::May as _;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::{Part, Resource, volume};
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Key, Object, ObjectRef, Stored, View};
use serde::Serialize;
use std::sync::Arc;

/// The annotation of a claim that has had its volume.
const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";
/// The annotation of a claim or volume whose partner was not chosen by its author.
const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";

/// A stored object, and a decoded copy that a plan may change.
#[derive(Debug, Clone)]
struct Editable<T> {
    base: Arc<Object>,
    object: T,
}

type Claim = Editable<PersistentVolumeClaim>;
type Volume = Editable<PersistentVolume>;

impl<T: Resource + Serialize> Editable<T> {
    fn of(base: &Arc<Object>) -> Result<Self, PlanError> {
        Ok(Self {
            base: base.clone(),
            object: base.decode()?,
        })
    }

    fn get(view: &View, key: &Key) -> Result<Option<Self>, PlanError> {
        let found = view.of::<T>().get(key);
        found.map(|it| Self::of(&it.object())).transpose()
    }

    fn update(&self, part: Part) -> Result<Intent, PlanError> {
        let (base, object) = (self.base.clone(), serde_json::to_value(&self.object)?);
        Ok(Intent::Update { base, object, part })
    }

    /// The plan that writes a part of the copy.
    fn write(&self, part: Part) -> Result<Plan, PlanError> {
        Ok(Plan::of([self.update(part)?]))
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
        Ok(view.read(&ObjectRef::new("", self.class_name()))?)
    }

    fn volume_key(&self) -> Option<Key> {
        let name = self.object.spec.as_ref()?.volume_name.as_ref()?;
        Some(Key::of::<PersistentVolume>("", name))
    }

    /// The volume that it names, or else the one that would be made for it.
    fn expected_volume_key(&self) -> Key {
        self.volume_key()
            .unwrap_or_else(|| provision::volume_key(self))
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
    volume::claims_of(pod).map(move |(_, name)| Key::of::<PersistentVolumeClaim>(namespace, &name))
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
) -> Result<Vec<(Stored<'a, Pod>, Pod)>, PlanError> {
    let names = |pod: &PodSummary| pod.claims.iter().any(|name| **name == *claim.name);
    view.of::<Pod>()
        .list(Some(&claim.namespace))
        .filter(|pod| pod.meta().node.is_some() && pod.may(names))
        .map(|pod| Ok((pod, pod.content()?)))
        .collect()
}
