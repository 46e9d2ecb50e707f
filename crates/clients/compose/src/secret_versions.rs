//! The version of a Secret, which replaces the pods that use it when it changes.
//!
//! Whoever may read a workload sees what is made of these versions. So a version is never a digest
//! of the values alone, against which guesses could be tested. Only the Secret itself records which
//! values its version stands for. Nothing here is random, so a plan names the Jobs of its apply.

use crate::object::{Metadata, annotate};
use crate::{PROJECT_LABEL, units::digest};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// `VERSION:DIGEST`, with the digest of the data that was applied.
const VERSION: &str = "compose.pontoon/version";

/// What the cluster says about a project's Secrets.
#[derive(Debug, Clone)]
pub struct SecretVersions {
    /// Makes the version of a new Secret differ from any that pods have.
    seed: String,
    stored: BTreeMap<String, StoredVersion>,
}

#[derive(Debug, Clone)]
struct StoredVersion {
    version: String,
    data_digest: String,
    salt: String,
}

impl SecretVersions {
    /// For a project with these workloads, and no Secrets yet.
    #[must_use]
    pub fn new(namespace: &str, running: &[Value]) -> Self {
        let templates = running
            .iter()
            .map(|it| digest(&it["spec"]["template"].to_string()));
        Self {
            seed: digest(&format!("{namespace} {}", String::from_iter(templates))),
            stored: BTreeMap::new(),
        }
    }

    /// Notes a Secret as the cluster has it.
    pub fn add(&mut self, secret: &Value) {
        let (metadata, present) = (Metadata::of(secret), digest(&secret["data"].to_string()));
        let noted = metadata.annotations.get(VERSION);
        let (version, data_digest) = match noted.and_then(|it| it.split_once(':')) {
            Some(noted) => noted,
            // Release 0.2.0 used the digest as the version. Another would restart its pods.
            None if metadata.labels.get(PROJECT_LABEL).is_some() => (&*present, &*present),
            None => ("", ""),
        };
        let stored = StoredVersion {
            version: version.to_owned(),
            data_digest: data_digest.to_owned(),
            salt: format!(
                "{} {}",
                json!(metadata.uid),
                json!(metadata.resource_version)
            ),
        };
        self.stored.insert(metadata.name.to_owned(), stored);
    }

    /// Makes the Secrets that were not added count as changed, if `nonce` was not used before.
    pub fn assume_changes(&mut self, nonce: &str) {
        self.seed += nonce;
    }

    /// Gives the version of a Secret with this data, and records it there.
    pub(crate) fn assign(&self, name: &str, data_digest: &str, secret: &mut Value) -> String {
        let version = match self.stored.get(name) {
            Some(stored) if stored.data_digest == data_digest => stored.version.clone(),
            Some(stored) => digest(&format!("{} {data_digest}", stored.salt)),
            None => digest(&format!("{} {name}", self.seed)),
        };
        if version != data_digest {
            annotate(secret, VERSION, &format!("{version}:{data_digest}"));
        }
        version
    }
}
