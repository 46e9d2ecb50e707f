//! A pod's quality-of-service class.

use k8s_openapi::api::core::v1::Pod;
use pontoon_types::pod::qos_class;

/// Kubernetes' `qosClass`: the status' own if set, else computed.
#[must_use]
pub fn class(pod: &Pod) -> String {
    let stored = pod.status.as_ref().and_then(|s| s.qos_class.as_deref());
    let class = stored.or_else(|| pod.spec.as_ref().map(qos_class));
    class.unwrap_or("BestEffort").to_owned()
}
