//! What a data plane is told while the cluster encrypts between nodes.

use pontoon_policy::encryption::Member;
use std::collections::BTreeMap;

/// All nodes at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mesh {
    /// What the cluster knows of this node.
    pub own: Option<Member>,
    /// The other nodes by name.
    pub others: BTreeMap<String, Member>,
    /// Seconds since 1970, for the age of keys.
    pub now: i64,
}

impl Mesh {
    /// See the fields.
    #[must_use]
    pub const fn new(own: Option<Member>, others: BTreeMap<String, Member>, now: i64) -> Self {
        Self { own, others, now }
    }
}
