//! What nodes have last said of the nodes that they probe. Pure.

use crate::limits::PATHS_KEPT;
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

/// How far a node reaches another one that has answered it before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum PeerPath {
    /// The network of its pods answers.
    Pods,
    /// Only its machine answers.
    Machine,
    /// Nothing has answered for so many milliseconds.
    LostMillis(u64),
}

/// The last note of each witness. Times are monotonic.
#[derive(Debug, Default)]
pub(crate) struct Testimony {
    /// By the probed node, then by witness, with the time of arrival.
    about: HashMap<String, BTreeMap<String, (Duration, PeerPath)>>,
    /// The nodes that each witness has named.
    by: HashMap<String, Vec<String>>,
}

impl Testimony {
    /// Replaces all that a witness has said. What it says of itself does not count.
    pub(crate) fn replace(
        &mut self,
        witness: &str,
        mut paths: BTreeMap<String, PeerPath>,
        now: Duration,
    ) {
        for node in self.by.remove(witness).unwrap_or_default() {
            if let Some(witnesses) = self.about.get_mut(&node) {
                witnesses.remove(witness);
                if witnesses.is_empty() {
                    self.about.remove(&node);
                }
            }
        }
        paths.remove(witness);
        for (node, path) in paths {
            let named = self.by.entry(witness.to_owned()).or_default();
            named.push(node.clone());
            let witnesses = self.about.entry(node).or_default();
            witnesses.insert(witness.to_owned(), (now, path));
        }
    }

    /// What was said of a node lately. A loss has lasted until `now`, because a witness reports its
    /// end at once.
    pub(crate) fn about(&self, node: &str, now: Duration) -> Vec<(String, PeerPath)> {
        let all = self.about.get(node).into_iter().flatten();
        all.filter_map(|(witness, (came, path))| {
            let age = now.saturating_sub(*came);
            let path = match *path {
                PeerPath::LostMillis(lost) => {
                    PeerPath::LostMillis(lost.saturating_add(age.as_millis().try_into().ok()?))
                }
                other => other,
            };
            (age < PATHS_KEPT).then(|| (witness.clone(), path))
        })
        .collect()
    }
}
