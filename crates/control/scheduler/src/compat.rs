//! Released functions that have no use here.

use k8s_openapi::api::core::v1::Pod;

/// The fields of a pod that placement does not honour. There are none.
#[must_use]
pub fn unsupported(_pod: &Pod) -> Vec<String> {
    Vec::new()
}
