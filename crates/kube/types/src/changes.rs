//! What a change did to an object, as the history and findings show it.

use serde::Serialize;
use std::{collections::BTreeMap, fmt};

const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// One field that a change set or removed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize)]
pub struct FieldChange {
    /// The keys that lead to it. An item of a list is `[NAME]` or `[INDEX]`.
    pub path: Vec<String>,
    /// An excerpt of the old value. `None` if it was not set. Both are `None` if they are secret.
    pub before: Option<String>,
    /// The same of the new value.
    pub after: Option<String>,
}

/// What an object applied to before a change. After a deletion, only the history knows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Relations {
    /// Of a workload: the labels of its pods.
    pub pod_labels: BTreeMap<String, String>,
    /// Of a NetworkPolicy: its label selector.
    pub pod_selector: Option<String>,
    /// Of a binding: its ServiceAccounts, as `namespace/name`.
    pub accounts: Vec<String>,
}

impl FieldChange {
    /// The path, for slice patterns.
    #[must_use]
    pub fn keys(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }

    /// Whether it is the mark that `rollout restart` sets.
    #[must_use]
    pub fn is_restart(&self) -> bool {
        self.path == ["spec", "template", "metadata", "annotations", RESTARTED_AT]
    }
}

/// Such as `containers[web].image: web:1 -> web:2`. A pod template's spec has no prefix.
impl fmt::Display for FieldChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = self.keys();
        let short = match keys.as_slice() {
            ["spec", "template", "spec", rest @ ..] if !rest.is_empty() => rest,
            all => all,
        };
        for (at, key) in short.iter().enumerate() {
            let dot = if at == 0 || key.starts_with('[') {
                ""
            } else {
                "."
            };
            write!(f, "{dot}{key}")?;
        }
        if self.before.is_none() && self.after.is_none() {
            return Ok(());
        }
        let [before, after] = [&self.before, &self.after].map(|it| match it.as_deref() {
            None => "<none>",
            Some("") => "\"\"",
            Some(text) => text,
        });
        write!(f, ": {before} -> {after}")
    }
}
