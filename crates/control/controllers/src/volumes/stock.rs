//! Which volumes are free, which are reserved, and which of them fit a claim.

use super::{BOUND_BY_CONTROLLER, Claim, Volume, annotate};
use crate::summaries::{Binding, may};
use k8s_openapi::api::core::v1::{ObjectReference, PersistentVolume, PersistentVolumeClaim};
use pontoon_api::Resource as _;
use pontoon_api::selector::LabelSelector;
use pontoon_api::volume;
use pontoon_objects::internal::label;
use pontoon_scheduler::volumes::Reach;
use pontoon_state::{Change, Key, View};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

/// The volumes of a view that are not bound.
#[derive(Default)]
pub(super) struct Stock {
    by_name: BTreeMap<Arc<str>, Arc<Volume>>,
    free: Vec<Arc<Volume>>,
    /// As in Kubernetes, a new volume is free only once it is Available.
    pending: Vec<Arc<Volume>>,
    reserved: BTreeMap<Key, Vec<Arc<Volume>>>,
}

impl Stock {
    pub(super) fn of(view: &View) -> Arc<Self> {
        view.derived(
            &[PersistentVolume::RESOURCE],
            |view, before: Option<&Self>| {
                let mut stock = Self::default();
                for base in view.list(PersistentVolume::RESOURCE, None) {
                    if base.meta.deleting || may(view, base, Binding::is_bound) {
                        continue;
                    }
                    let known = before.and_then(|before| before.by_name.get(&base.key.name));
                    let known = known
                        .filter(|known| Arc::ptr_eq(&known.base, base))
                        .cloned();
                    let Some(volume) = known.or_else(|| Volume::of(base).ok().map(Arc::new)) else {
                        continue;
                    };
                    stock.by_name.insert(base.key.name.clone(), volume.clone());
                    match volume.claim_key() {
                        Some(claim) => stock.reserved.entry(claim).or_default().push(volume),
                        None if volume.is_new() => stock.pending.push(volume),
                        None => stock.free.push(volume),
                    }
                }
                stock
            },
        )
    }

    /// The volume that waits for this claim.
    pub(super) fn reserved_for(&self, claim: &Claim) -> Option<&Volume> {
        let mut reserved = self.reserved.get(&claim.base.key)?.iter().map(Arc::as_ref);
        reserved.find(|volume| volume.is_for(claim) && volume.mismatch(claim).is_none())
    }

    /// The free volumes that fit a claim, the smallest first.
    pub(super) fn free_for(&self, claim: &Claim) -> Vec<&Volume> {
        Self::fitting(&self.free, claim)
    }

    /// Whether a volume that fits a claim is about to be free. The claim waits for that, or it would
    /// get an empty volume instead of the one that was applied with it.
    pub(super) fn has_pending_for(&self, claim: &Claim) -> bool {
        !Self::fitting(&self.pending, claim).is_empty()
    }

    fn fitting<'a>(volumes: &'a [Arc<Volume>], claim: &Claim) -> Vec<&'a Volume> {
        let selector = claim
            .object
            .spec
            .as_ref()
            .and_then(|spec| spec.selector.clone());
        let Ok(selector) = LabelSelector::from_typed(&selector.unwrap_or_default()) else {
            return Vec::new();
        };
        let fitting = volumes.iter().map(Arc::as_ref).filter(|volume| {
            volume::class_of_volume(&volume.object) == claim.class_name()
                && volume.mismatch(claim).is_none()
                && selector.matches(|name| label(&volume.base.meta, name))
        });
        let mut fitting: Vec<&Volume> = fitting.collect();
        // Each claim has its own order of equal volumes, so that claims seldom race for one.
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        fitting.sort_by_cached_key(|volume| {
            (
                volume::capacity(&volume.object),
                hasher.hash_one((&claim.base.key, &volume.base.key)),
            )
        });
        fitting
    }
}

impl Volume {
    pub(super) fn phase(&self) -> Option<&str> {
        self.object.status.as_ref()?.phase.as_deref()
    }

    /// Whether it names no claim, and is not Available yet.
    fn is_new(&self) -> bool {
        self.claim().is_none() && self.phase() == Some("Pending")
    }

    /// Whether claims may have waited for the volume before this change.
    pub(super) fn was_new(change: &Change) -> bool {
        let before = change.before.as_ref();
        before.is_some_and(|it| Self::of(it).is_ok_and(|volume| volume.is_new()))
    }

    fn claim(&self) -> Option<&ObjectReference> {
        self.object.spec.as_ref()?.claim_ref.as_ref()
    }

    pub(super) fn claim_key(&self) -> Option<Key> {
        let ObjectReference {
            namespace, name, ..
        } = self.claim()?;
        let [namespace, name] = [namespace, name].map(|text| text.as_deref().unwrap_or(""));
        Some(Key::of::<PersistentVolumeClaim>(namespace, name))
    }

    pub(super) fn claim_uid(&self) -> Option<&str> {
        self.claim()?.uid.as_deref()
    }

    /// Whether it names this claim, and not an earlier one of the same name.
    pub(super) fn is_for(&self, claim: &Claim) -> bool {
        self.claim_key().as_ref() == Some(&claim.base.key)
            && self
                .claim_uid()
                .is_none_or(|uid| uid == &*claim.base.meta.uid)
    }

    pub(super) fn reserve(&mut self, claim: &Claim) {
        if self.claim().is_none() {
            annotate(&mut self.object.metadata, BOUND_BY_CONTROLLER, "yes");
        }
        self.object.spec.get_or_insert_default().claim_ref = Some(claim.reference());
    }

    pub(super) fn reach(&self) -> Reach {
        let spec = self.object.spec.as_ref();
        let required = spec.and_then(|spec| spec.node_affinity.as_ref()?.required.as_ref());
        required.map_or_else(Reach::default, |nodes| {
            Reach::of(&nodes.node_selector_terms)
        })
    }

    /// Why it cannot serve a claim. Class and labels count only when a free volume is chosen.
    pub(super) fn mismatch(&self, claim: &Claim) -> Option<&'static str> {
        let (has, wants) = (self.object.spec.as_ref()?, claim.object.spec.as_ref()?);
        let modes = has.access_modes.as_deref().unwrap_or_default();
        let attributes = [
            &has.volume_attributes_class_name,
            &wants.volume_attributes_class_name,
        ]
        .map(|name| name.as_deref().unwrap_or(""));
        if self.base.meta.deleting {
            Some("the volume is being deleted")
        } else if volume::capacity(&self.object) < volume::requested(&claim.object) {
            Some("the volume is too small")
        } else if has.volume_mode != wants.volume_mode {
            Some("volumeMode does not match")
        } else if wants
            .access_modes
            .iter()
            .flatten()
            .any(|mode| !modes.contains(mode))
        {
            Some("the volume lacks one of the accessModes")
        } else {
            (attributes[0] != attributes[1]).then_some("volumeAttributesClassName does not match")
        }
    }
}

impl Claim {
    /// How its volume names it.
    pub(super) fn reference(&self) -> ObjectReference {
        let metadata = &self.object.metadata;
        ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some("PersistentVolumeClaim".to_owned()),
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            uid: metadata.uid.clone(),
            resource_version: metadata.resource_version.clone(),
            field_path: None,
        }
    }
}
