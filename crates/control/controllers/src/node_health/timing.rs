//! How long the leader waits before it acts on a silent node.

use super::GRACE;
use std::time::Duration;

/// The times of a node's failure. Begin with [`Timing::STANDARD`] and change fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Timing {
    /// Silence after which a node is Unknown.
    pub grace: Duration,
    /// How long neither servers nor witnesses must have reached a node before it is suspected. With
    /// `None`, no node is.
    pub suspect: Option<Duration>,
    /// How long a node is suspected before ReplicaSets make spare pods.
    pub spare: Duration,
}

impl Timing {
    /// What holds unless a server's settings say otherwise.
    pub const STANDARD: Self = Self {
        grace: GRACE,
        suspect: Some(Duration::from_secs(2)),
        spare: Duration::from_secs(5),
    };
}
