//! Workloads that roll when a ConfigMap or Secret changes. Their note has a digest of each source,
//! and the controller renews it in the same transaction that starts the rollout.

use crate::{fields, lookup::Look, notes};
use pontoon_api::rollout::{CONFIG, ON_CONFIG_CHANGE};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// The note of a workload that asks for such rollouts.
fn noted(look: &Look<'_>, workload: &Value) -> Option<String> {
    let asks = workload["metadata"]["annotations"][ON_CONFIG_CHANGE] == "true";
    asks.then(|| notes::read(look, workload, notes::CONFIG))??
}

/// The kind, name and digest of each source in a note.
fn entries(noted: &str) -> impl Iterator<Item = (&'static str, &str, &str)> {
    noted.split(',').filter_map(|entry| {
        let (path, digest) = entry.split_once('=')?;
        match path.split_once('/')? {
            ("configmaps", name) => Some(("ConfigMap", name, digest)),
            ("secrets", name) => Some(("Secret", name, digest)),
            _ => None,
        }
    })
}

/// The kind and name of each ConfigMap and Secret whose change rolls a workload's pods.
pub(crate) fn sources(look: &Look<'_>, workload: &Value) -> Vec<(&'static str, String)> {
    let noted = noted(look, workload).unwrap_or_default();
    let named = entries(&noted).map(|(kind, name, _)| (kind, name.to_owned()));
    named.collect()
}

/// A source whose data is not what the controller has seen.
pub(crate) fn pending(look: &Look<'_>, workload: &Value) -> Option<String> {
    let (noted, namespace) = (noted(look, workload)?, fields::namespace(workload));
    let changed = entries(&noted).filter_map(|(kind, name, known)| {
        let source = look.get(("v1", kind), namespace, name)??;
        (digest(source) != known).then(|| format!("{kind} {name}"))
    });
    // All are looked up, so that one round of queries is enough.
    changed.min().or_else(|| {
        let is_apart = workload["metadata"]["annotations"][CONFIG].is_null();
        (is_apart && has_rolled_since(look, workload)).then(|| "its configuration".to_owned())
    })
}

/// Whether a rollout has begun after the caller read the workload, and before its note was read.
fn has_rolled_since(look: &Look<'_>, workload: &Value) -> bool {
    let kind = ("apps/v1", fields::text(workload, "/kind"));
    let present = look.get(kind, fields::namespace(workload), fields::name(workload));
    let stamp = |it: &Value| it["spec"]["template"]["metadata"]["annotations"][CONFIG].clone();
    present
        .flatten()
        .is_some_and(|it| stamp(it) != stamp(workload))
}

/// The form is that of stored notes. Another one would roll every such workload.
fn digest(source: &Value) -> String {
    let salt = (source["kind"] == "Secret").then_some(&source["metadata"]["uid"]);
    let content = json!([salt, source["data"], source["binaryData"]]);
    format!("{:.16x}", Sha256::digest(content.to_string()))
}
