//! What servers and nodes must agree on about persistent volumes, claims and their classes.

use crate::quantity::Quantity;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod, Volume};
use k8s_openapi::apimachinery::pkg::api::resource;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use std::collections::BTreeMap;

#[doc(hidden)]
pub mod host_paths;
pub mod local;

/// The name that claims are stored under.
pub const CLAIMS: &str = "persistentvolumeclaims";
/// The name that volumes are stored under.
pub const VOLUMES: &str = "persistentvolumes";
/// The name that storage classes are stored under.
pub const CLASSES: &str = "storageclasses.storage.k8s.io";
/// The name that volume attributes classes are stored under.
pub const ATTRIBUTES_CLASSES: &str = "volumeattributesclasses.storage.k8s.io";

/// The finalizer that keeps a claim while pods use it.
pub const CLAIM_PROTECTION: &str = "kubernetes.io/pvc-protection";
/// The finalizer that keeps a volume while it is bound.
pub const VOLUME_PROTECTION: &str = "kubernetes.io/pv-protection";
/// The finalizer that keeps a volume attributes class while a claim or volume names it.
pub const ATTRIBUTES_PROTECTION: &str = "kubernetes.io/vac-protection";

/// The annotation that named the class before the field did. It wins over the field.
pub const CLASS_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-class";
/// The annotation that makes a class the default.
pub const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";
/// The annotation of a claim that names the node of its first pod.
pub const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
/// The annotation of a volume that names its provisioner.
pub const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";

/// The value of an annotation.
#[must_use]
pub fn annotation<'a>(metadata: &'a ObjectMeta, name: &str) -> Option<&'a str> {
    metadata.annotations.as_ref()?.get(name).map(String::as_str)
}

/// Whether the storage class with this metadata is marked as the default.
#[must_use]
pub fn is_default_class(metadata: &ObjectMeta) -> bool {
    [
        DEFAULT_CLASS,
        "storageclass.beta.kubernetes.io/is-default-class",
    ]
    .iter()
    .any(|name| annotation(metadata, name) == Some("true"))
}

/// The class that a claim asks for. `None` means the default class, and the empty text no class.
#[must_use]
pub fn class_of_claim(claim: &PersistentVolumeClaim) -> Option<&str> {
    annotation(&claim.metadata, CLASS_ANNOTATION)
        .or_else(|| claim.spec.as_ref()?.storage_class_name.as_deref())
}

/// The class of a volume, empty if it has none.
#[must_use]
pub fn class_of_volume(volume: &PersistentVolume) -> &str {
    annotation(&volume.metadata, CLASS_ANNOTATION)
        .or_else(|| volume.spec.as_ref()?.storage_class_name.as_deref())
        .unwrap_or("")
}

/// The amount of `storage` in a list of resources, zero if it has none.
#[must_use]
pub fn size(resources: Option<&BTreeMap<String, resource::Quantity>>) -> Quantity {
    resources
        .and_then(|resources| resources.get("storage")?.0.parse().ok())
        .unwrap_or(Quantity::ZERO)
}

/// The size that a claim asks for.
#[must_use]
pub fn requested(claim: &PersistentVolumeClaim) -> Quantity {
    let spec = claim.spec.as_ref();
    size(spec.and_then(|spec| spec.resources.as_ref()?.requests.as_ref()))
}

/// The size that a claim has got.
#[must_use]
pub fn granted(claim: &PersistentVolumeClaim) -> Quantity {
    size(
        claim
            .status
            .as_ref()
            .and_then(|status| status.capacity.as_ref()),
    )
}

/// The size of a volume.
#[must_use]
pub fn capacity(volume: &PersistentVolume) -> Quantity {
    size(volume.spec.as_ref().and_then(|spec| spec.capacity.as_ref()))
}

/// The name of the volume that a claim is bound to.
#[must_use]
pub fn bound_volume(claim: &PersistentVolumeClaim) -> Option<&str> {
    let bound = claim.status.as_ref()?.phase.as_deref() == Some("Bound");
    claim
        .spec
        .as_ref()?
        .volume_name
        .as_deref()
        .filter(|_| bound)
}

/// The name of the claim behind a volume of a pod. That of an ephemeral volume is `POD-VOLUME`.
#[must_use]
pub fn claim_name(pod: &Pod, volume: &Volume) -> Option<String> {
    if volume.ephemeral.is_some() {
        return Some(format!("{}-{}", pod.metadata.name.as_ref()?, volume.name));
    }
    Some(volume.persistent_volume_claim.as_ref()?.claim_name.clone())
}

/// The volumes of a pod that are claims, each with the claim's name.
pub fn claims_of(pod: &Pod) -> impl Iterator<Item = (&Volume, String)> {
    let volumes = pod
        .spec
        .iter()
        .flat_map(|spec| spec.volumes.iter().flatten());
    volumes.filter_map(|volume| Some((volume, claim_name(pod, volume)?)))
}

/// Whether a claim was made for an ephemeral volume of this very pod.
#[must_use]
pub fn is_made_for(claim: &PersistentVolumeClaim, pod: &Pod) -> bool {
    let mut owners = claim.metadata.owner_references.iter().flatten();
    owners.any(|owner| {
        owner.controller == Some(true) && pod.metadata.uid.as_ref() == Some(&owner.uid)
    })
}

/// Adds a finalizer unless the object has it.
pub fn protect(metadata: &mut ObjectMeta, finalizer: &str) {
    let finalizers = metadata.finalizers.get_or_insert_default();
    if !finalizers.iter().any(|name| name == finalizer) {
        finalizers.push(finalizer.to_owned());
    }
}
