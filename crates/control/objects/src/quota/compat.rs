//! The released forms of a quota's rules, which take JSON.

mod untyped;

use super::Count;
use super::rules::Quota;
use super::usage::Consumer;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ResourceQuota;
use pontoon_api::decode;
use pontoon_api::quantity::Quantity;
use pontoon_state::View;
use serde_json::Value;
use std::collections::BTreeMap;

/// Whether a quota counts objects of this resource.
#[must_use]
pub fn concerns(quota: &Value, resource: &str) -> bool {
    read(quota).concerns(resource)
}

/// What an object takes from a quota.
#[must_use]
pub fn taken(quota: &Value, resource: &str, object: &Value) -> BTreeMap<String, Quantity> {
    let typed = decode::typed::<ResourceQuota>(quota);
    if let (Ok(quota), Ok(object)) = (typed, Consumer::written(resource, object)) {
        return Quota::from(quota).taken(resource, &object);
    }
    if !untyped::is_in_scope(quota, resource, object) {
        return BTreeMap::new();
    }
    let mut taken = untyped::of(resource, object);
    taken.retain(|name, amount| !amount.is_zero() && quota["spec"]["hard"].get(name).is_some());
    taken
}

/// Counts what a quota's namespace uses. It decodes the pods, services and claims that the quota
/// concerns; other objects cost nothing.
#[must_use]
pub fn count(view: &View, quota: &Value, now: Timestamp) -> Count {
    read(quota).count(view, now)
}

fn read(quota: &Value) -> Quota {
    Quota::from(decode::typed::<ResourceQuota>(quota).unwrap_or_default())
}

#[cfg(test)]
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
