//! What a data plane finds when it compares the machine with what it has set up there.

use pontoon_types::name::PodUid;

/// What was done since the last call of [`crate::dataplane::Dataplane::keep`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Upkeep {
    /// What another program had changed and is right again, a sentence each.
    pub repaired: Vec<String>,
    /// Pods whose link needs its bound ports and its bandwidth limits again.
    pub relinked: Vec<PodUid>,
    /// Pods whose network namespace is gone. They need a new sandbox.
    pub lost: Vec<PodUid>,
}

/// What cannot be repaired. Each message says what was seen. A cure may follow after "Next: ".
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Faults {
    /// Why the node cannot give pods their network.
    pub unavailable: Option<String>,
    /// Any other difference.
    pub drifted: Option<String>,
    /// For a node without root: whether all its ports are open on the machine, or why one is not.
    pub local_ports: Option<Result<(), String>>,
}
