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

/// A key as it stands in compact JSON. `serde_json::Value` reads its value as JSON text, in place of the map.
pub const RESERVED_KEY: &str = r#""$serde_json::private::RawValue":"#;

/// As `serde_json::from_slice`. Use it for Kubernetes' types: it keeps the build short.
///
/// # Errors
/// When the JSON does not fit the type.
#[inline(never)]
pub fn stored<T: DeserializeOwned>(json: &[u8]) -> serde_json::Result<T> {
    serde_json::from_slice(json).or_else(|error| stored(&without_reserved_key(json).ok_or(error)?))
}

/// Earlier versions stored such objects. With the key renamed, they can be listed and deleted.
fn without_reserved_key(json: &[u8]) -> Option<Vec<u8>> {
    let text = str::from_utf8(json).ok()?;
    text.contains(RESERVED_KEY).then(|| {
        text.replace(RESERVED_KEY, r#""serde_json::private::RawValue":"#)
            .into()
    })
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    #[test]
    fn an_object_with_the_reserved_key_can_be_read() {
        let json = format!(r#"{{"a":{{{RESERVED_KEY}"x","b":1}}}}"#);
        assert!(serde_json::from_str::<Value>(&json).is_err());
        assert_eq!(
            stored::<Value>(json.as_bytes()).unwrap(),
            json!({"a": {"serde_json::private::RawValue": "x", "b": 1}})
        );
        assert!(stored::<u8>(json.as_bytes()).is_err());
    }

    proptest! {
        #[test]
        fn a_float_is_read_as_it_was_written(number in prop::num::f64::NORMAL) {
            let text = json!(number).to_string();
            prop_assert_eq!(stored::<Value>(text.as_bytes()).unwrap(), json!(number));
        }
    }
}
