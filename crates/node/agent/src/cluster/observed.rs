//! What the agent's loops have seen of the node, as it goes into the node's conditions.
//!
//! A condition is true while something is wrong. One that nobody has looked at yet is absent, so
//! that "false" always rests on an observation.

use std::collections::BTreeMap;
use tokio::sync::watch;

/// The latest result of one look.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Observation {
    /// Whether something is wrong.
    pub(crate) holds: bool,
    /// Whether the node is not Ready meanwhile.
    pub(crate) unready: bool,
    /// One word in CamelCase.
    pub(crate) reason: &'static str,
    /// What was seen and its likely cause. A cure follows after "Next: ".
    pub(crate) message: String,
}

/// Observations by the type of their condition.
pub(crate) type Observed = watch::Sender<BTreeMap<&'static str, Observation>>;

impl Observation {
    /// One that leaves the node Ready.
    pub(crate) const fn new(holds: bool, reason: &'static str, message: String) -> Self {
        Self {
            holds,
            unready: false,
            reason,
            message,
        }
    }
}

impl super::Cluster {
    /// Notes a result. A change reaches the server at once.
    pub(crate) fn observe(&self, type_: &'static str, seen: Observation) {
        self.observed
            .send_if_modified(|all| all.insert(type_, seen.clone()).as_ref() != Some(&seen));
    }
}
