//! Workloads that roll when a ConfigMap or Secret changes. Their note has a digest of each source,
//! and the controller renews it in the same transaction that starts the rollout.

use crate::{
    lookup::Lookup,
    notes,
    object::{Body, Head, Object},
    wording::Wait,
};
use pontoon_api::rollout::{CONFIG, ON_CONFIG_CHANGE};
use serde_json::json;
use sha2::{Digest as _, Sha256};

/// The note of a workload that asks for such rollouts.
fn noted(look: &Lookup<'_>, workload: &Head) -> Option<String> {
    let asks = workload.annotation(ON_CONFIG_CHANGE) == Some("true");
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
pub(crate) fn sources(look: &Lookup<'_>, workload: &Head) -> Vec<(&'static str, String)> {
    let noted = noted(look, workload).unwrap_or_default();
    let named = entries(&noted).map(|(kind, name, _)| (kind, name.to_owned()));
    named.collect()
}

/// A source whose data is not what the controller has seen.
pub(crate) fn pending(look: &Lookup<'_>, workload: &Object) -> Option<Wait> {
    let head = workload.head();
    let noted = noted(look, head)?;
    let changed = entries(&noted).filter_map(|(kind, name, known)| {
        let source = look.object(("v1", kind), &head.namespace, name)??;
        (digest(source)? != known).then_some((kind, name))
    });
    // All are looked up, so that one round of queries is enough.
    match changed.min() {
        Some((kind, name)) => Some(Wait::config_source(kind, name)),
        None if head.annotation(CONFIG).is_some() => None,
        None => {
            // A rollout may have begun after the caller read the workload, and before its note was read.
            let present = look.object(("apps/v1", &head.kind), &head.namespace, &head.name)??;
            (stamp(present) != stamp(workload)).then_some(Wait::AnyConfig)
        }
    }
}

fn stamp(workload: &Object) -> Option<&String> {
    let metadata = workload.template()?.metadata.as_ref()?;
    metadata.annotations.as_ref()?.get(CONFIG)
}

/// The form is that of stored notes. Another one would roll every such workload.
fn digest(source: &Object) -> Option<String> {
    let content = match &source.0 {
        Body::ConfigMap(it) => json!([null, it.spec.data, it.spec.binary_data]),
        Body::Secret(it) => json!([it.uid, it.spec.data, null]),
        _ => return None,
    };
    Some(hex::encode(&Sha256::digest(content.to_string())[..8]))
}
