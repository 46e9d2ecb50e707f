//! Lists of ConfigMaps, Secrets and ServiceAccounts for surveys, which need no values.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_wire::internal::pontoon::v1 as wire;
use serde::{Deserialize, de::IgnoredAny};
use serde_json::json;
use std::collections::BTreeMap;

#[derive(Deserialize)]
struct Keyed {
    metadata: ObjectMeta,
    data: Option<BTreeMap<String, Skipped>>,
}

/// A value that is not copied.
type Skipped = Option<IgnoredAny>;

/// Keeps the metadata and the keys of `data`. An object of another shape stays whole.
pub(super) fn strip(object: &mut wire::Object) {
    let Ok(Keyed { mut metadata, data }) = serde_json::from_slice(&object.json) else {
        return;
    };
    metadata.managed_fields = None;
    if let Some(annotations) = &mut metadata.annotations {
        // It repeats the values.
        annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
    }
    let data = BTreeMap::from_iter(data.unwrap_or_default().into_keys().map(|key| (key, "")));
    let short = json!({
        "apiVersion": object.api_version, "kind": object.kind, "metadata": metadata, "data": data,
    });
    object.json = short.to_string().into();
}
