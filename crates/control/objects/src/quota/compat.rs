//! The released forms of a quota's rules, which take JSON. What does not fit its kind reads as empty.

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
    let object = Consumer::written(resource, object).unwrap_or(Consumer::Other);
    read(quota).taken(resource, &object)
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
