//! Chooses the pods that a survey of a large cluster reads, so that its memory grows with the
//! workloads and not with their pods.

use crate::{
    finding::Unchecked,
    limits::{SAMPLE_FROM_COUNT, SAMPLE_TROUBLED_COUNT},
    wording::{Scope, Unavailable},
};
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};

/// Takes all pods up to a limit. After that it takes one calm pod of each owner, and some of those
/// that are not.
#[derive(Debug, Default)]
pub struct Sample {
    seen: usize,
    left_out: usize,
    taken: HashMap<(Family, State), usize>,
}

/// Pods that are made alike.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Family {
    /// With the namespace, because anybody can name any owner.
    Owner(String, String),
    Labels(String, BTreeMap<String, String>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum State {
    Calm,
    Restarted,
    Ended,
    Troubled,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Pod {
    metadata: Metadata,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    namespace: String,
    labels: BTreeMap<String, String>,
    owner_references: Vec<Owner>,
    deletion_timestamp: Option<String>,
}

#[derive(Deserialize)]
struct Owner {
    uid: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    phase: String,
    conditions: Vec<Condition>,
    container_statuses: Vec<Container>,
}

#[derive(Deserialize)]
struct Condition {
    r#type: String,
    status: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    restart_count: u64,
}

impl Pod {
    fn state(&self) -> State {
        let is_ready = |it: &Condition| it.r#type == "Ready" && it.status == "True";
        let mut containers = self.status.container_statuses.iter();
        match self.status.phase.as_str() {
            _ if self.metadata.deletion_timestamp.is_some() => State::Troubled,
            "Succeeded" => State::Ended,
            _ if !self.status.conditions.iter().any(is_ready) => State::Troubled,
            _ if containers.any(|it| it.restart_count > 0) => State::Restarted,
            _ => State::Calm,
        }
    }
}

impl Sample {
    /// Whether the next pod of a list is to be read. It is given as JSON.
    pub fn takes(&mut self, pod: &[u8]) -> bool {
        self.seen += 1;
        if self.seen <= SAMPLE_FROM_COUNT {
            return true;
        }
        let Ok(pod) = serde_json::from_slice::<Pod>(pod) else {
            return true;
        };
        let state = pod.state();
        let family = match pod.metadata.owner_references.into_iter().next() {
            Some(owner) => Family::Owner(pod.metadata.namespace, owner.uid),
            None => Family::Labels(pod.metadata.namespace, pod.metadata.labels),
        };
        let most = match state {
            State::Calm | State::Ended => 1,
            State::Restarted | State::Troubled => SAMPLE_TROUBLED_COUNT,
        };
        let taken = self.taken.entry((family, state)).or_default();
        *taken += 1;
        self.left_out += usize::from(*taken > most);
        *taken <= most
    }

    /// What was left out, if anything was.
    #[must_use]
    #[doc(hidden)]
    pub fn skipped(&self) -> Option<Unchecked> {
        (self.left_out > 0).then(|| Unchecked {
            what: Scope::some_pods(self.left_out, self.seen),
            why: Unavailable::Sampled,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    #[allow(deprecated)]
    fn the_one_pod_that_differs_is_read_among_thousands() {
        let pod = |owner: &str, ready: &str, restarts: u8| {
            let status = json!({
                "conditions": [{"type": "Ready", "status": ready}],
                "containerStatuses": [{"restartCount": restarts}],
            });
            json!({"metadata": {"ownerReferences": [{"uid": owner}]}, "status": status}).to_string()
        };
        let (mut sample, calm) = (Sample::default(), pod("a", "True", 0));
        assert!((0..=SAMPLE_FROM_COUNT).all(|_| sample.takes(calm.as_bytes())));
        assert_eq!(sample.unchecked(), None);
        assert!(!sample.takes(calm.as_bytes()));
        for other in [
            pod("b", "True", 0),
            pod("a", "False", 0),
            pod("a", "True", 4),
            calm.replace(r#""ownerR"#, r#""namespace":"other","ownerR"#),
        ] {
            assert!(sample.takes(other.as_bytes()), "{other}");
        }
        assert!(
            sample
                .unchecked()
                .is_some_and(|it| it.what.starts_with("1 of "))
        );
    }
}
