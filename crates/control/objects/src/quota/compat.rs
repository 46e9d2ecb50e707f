//! The released forms of a quota's rules, which take JSON.

use super::Count;
use super::rules::Quota;
use super::usage::Consumer;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ResourceQuota;
use pontoon_api::decode;
use pontoon_api::internal::{lenient, without_mistyped};
use pontoon_api::quantity::Quantity;
use pontoon_state::View;
use serde_json::Value;
use std::collections::BTreeMap;

/// Whether a quota counts objects of this resource.
#[must_use]
#[deprecated(note = "read the quota's `status`, which the cluster keeps")]
pub fn concerns(quota: &Value, resource: &str) -> bool {
    read(quota).concerns(resource)
}

/// What an object takes from a quota.
#[must_use]
#[deprecated(note = "read the quota's `status`, which the cluster keeps")]
pub fn taken(quota: &Value, resource: &str, object: &Value) -> BTreeMap<String, Quantity> {
    let read = |object: &Value| Consumer::written(resource, object).ok();
    let object = without_mistyped(object, &|it| read(&it).is_some());
    let object = object.as_ref().and_then(read).unwrap_or(Consumer::Other);
    Quota::from(lenient::<ResourceQuota>(quota)).taken(resource, &object)
}

/// Counts what a quota's namespace uses. It decodes the pods, services and claims that the quota
/// concerns; other objects cost nothing.
#[must_use]
#[deprecated(note = "read the quota's `status`, which the cluster keeps")]
pub fn count(view: &View, quota: &Value, now: Timestamp) -> Count {
    read(quota).count(view, now)
}

fn read(quota: &Value) -> Quota {
    Quota::from(decode::typed::<ResourceQuota>(quota).unwrap_or_default())
}

#[cfg(test)]
#[allow(deprecated)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_pod_with_a_mistyped_field_takes_its_cpu() {
        let quota = json!({"spec": {"hard": {"cpu": "4"}}});
        let container = json!({"name": "web", "resources": {"requests": {"cpu": "2"}}});
        let pod = json!({"spec": {"activeDeadlineSeconds": "soon", "containers": [container]}});
        assert_eq!(taken(&quota, "pods", &pod)["cpu"], Quantity::from_units(2));
    }
}
