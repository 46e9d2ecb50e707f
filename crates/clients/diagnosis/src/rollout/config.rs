//! Workloads that roll when a ConfigMap or Secret changes. Their annotation has a digest of each
//! source, and the controller renews it in the same write that starts the rollout.

use crate::{fields, look::Look};
use pontoon_api::rollout::{CONFIG, ON_CONFIG_CHANGE};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// The kind, name and digest of each source that the controller has noted.
fn sources(workload: &Value) -> impl Iterator<Item = (&str, &str, &str)> {
    let annotations = &workload["metadata"]["annotations"];
    let noted = annotations[CONFIG].as_str();
    let noted = noted.filter(|_| annotations[ON_CONFIG_CHANGE] == "true");
    noted.unwrap_or_default().split(',').filter_map(|entry| {
        let (path, digest) = entry.split_once('=')?;
        match path.split_once('/')? {
            ("configmaps", name) => Some(("ConfigMap", name, digest)),
            ("secrets", name) => Some(("Secret", name, digest)),
            _ => None,
        }
    })
}

/// The kind and name of each ConfigMap and Secret whose change rolls a workload's pods.
pub fn config_sources(workload: &Value) -> impl Iterator<Item = (&str, &str)> {
    sources(workload).map(|(kind, name, _)| (kind, name))
}

/// A source whose data is not what the controller has seen.
pub(crate) fn pending(look: &Look<'_>, workload: &Value) -> Option<String> {
    let changed = sources(workload).filter_map(|(kind, name, known)| {
        let source = look.get(("v1", kind), fields::namespace(workload), name)??;
        (digest(source) != known).then(|| format!("{kind} {name}"))
    });
    // All are looked up, so that one round of queries is enough.
    changed.min()
}

/// The form is that of stored annotations. Another one would roll every such workload.
fn digest(source: &Value) -> String {
    let salt = (source["kind"] == "Secret").then_some(&source["metadata"]["uid"]);
    let content = json!([salt, source["data"], source["binaryData"]]);
    format!("{:.16x}", Sha256::digest(content.to_string()))
}
