//! Decodes the JSON of stored objects into Kubernetes' types.
//!
//! The decoder of a large type takes many seconds to optimise. rustc compiles a generic function
//! again in each crate that calls it, unless the function is `#[inline(never)]` and a dependency
//! has compiled it for the same type. So this crate compiles [`stored`] for the types in
//! [`COMPILED`], and all other crates link to that code (ADR 24).

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{
    ConfigMap, Endpoints, Event, Namespace, Node, PersistentVolume, PersistentVolumeClaim, Pod,
    PodTemplateSpec, ReplicationController, Secret, Service,
};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::{Ingress, IngressClass};
use k8s_openapi::api::storage::v1::{CSIDriver, StorageClass, VolumeAttachment};
use serde::de::DeserializeOwned;

/// As `serde_json::from_slice`. Use it for Kubernetes' types: it keeps the build short.
///
/// # Errors
/// When the JSON does not fit the type.
#[inline(never)]
pub fn stored<T: DeserializeOwned>(json: &[u8]) -> serde_json::Result<T> {
    serde_json::from_slice(json)
}

/// The types whose decoders this crate compiles. Add a type that several crates decode, or that
/// contains a pod's spec or a volume.
#[used]
static COMPILED: &[fn(&[u8]) -> bool] = &[
    fits::<ConfigMap>,
    fits::<CronJob>,
    fits::<CSIDriver>,
    fits::<DaemonSet>,
    fits::<Deployment>,
    fits::<Endpoints>,
    fits::<EndpointSlice>,
    fits::<Event>,
    fits::<Ingress>,
    fits::<IngressClass>,
    fits::<Job>,
    fits::<Namespace>,
    fits::<Node>,
    fits::<PersistentVolume>,
    fits::<PersistentVolumeClaim>,
    fits::<Pod>,
    fits::<PodTemplateSpec>,
    fits::<ReplicaSet>,
    fits::<ReplicationController>,
    fits::<Secret>,
    fits::<Service>,
    fits::<StatefulSet>,
    fits::<StorageClass>,
    fits::<VolumeAttachment>,
];

fn fits<T: DeserializeOwned>(json: &[u8]) -> bool {
    stored::<T>(json).is_ok()
}
