//! What nodes and servers say about the volumes of the built-in provisioner, beside its orders.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The topic of these notes, and the topic that has an [`Entry`] for each volume of a node.
pub const TOPIC: &str = "volumes";
/// What comes before the name of a forgotten volume that cannot have its own.
pub const FOUND_PREFIX: &str = "found-";
/// The condition of a claim whose space is not reserved on its node's disk.
pub const UNRESERVED: &str = "SpaceNotReserved";
/// The condition of a claim whose file system has errors.
pub const DAMAGED: &str = "FileSystemError";
/// The condition of a claim whose plain directory did not get the size that it asks for.
#[doc(hidden)]
pub const UNSIZED: &str = "SizeNotEnforced";
/// The condition of a claim whose volume is not on its node's disk, as after a new installation.
#[doc(hidden)]
pub const MISSING: &str = "DataMissing";

/// What a volume is for. Its node keeps this beside the data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Names {
    /// The namespace of its claim. Empty without a claim.
    pub namespace: String,
    /// The uid of that namespace. Empty if it is not known.
    #[doc(hidden)]
    pub namespace_uid: String,
    /// The name of its claim.
    pub claim: String,
    /// The uid of its claim.
    pub claim_uid: String,
    /// Its storage class.
    pub class: String,
    /// Its access modes.
    pub access_modes: Vec<String>,
    /// Its capacity.
    pub bytes: u64,
}

/// What the cluster knows of a volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Entry {
    /// What it is for.
    pub names: Names,
    /// Whether its node has confirmed it.
    pub is_made: bool,
    /// When its claim was deleted, in seconds since 1970, if the node may ask for its room.
    pub kept_since: Option<i64>,
}

/// The message of each condition, for each volume that has one.
pub type Faults = BTreeMap<String, BTreeMap<String, String>>;

/// A note of a node.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Note {
    /// The state of the node's disk and of all its volumes.
    Report {
        /// The bytes that its volumes may reserve in all. `None` if it reserves nothing.
        space: Option<u64>,
        /// What is wrong.
        faults: Faults,
    },
    /// The node has a volume that the topic lacks. The answer is an [`Adoption`].
    Found {
        /// Its name.
        name: String,
        /// What lies beside its data.
        names: Names,
        /// Where its files are.
        directory: String,
        /// Whether it has a size of its own.
        is_enforced: bool,
    },
    /// The node needs the room of a kept volume. The answer says whether its deletion is ordered.
    GiveUp {
        /// Its name.
        name: String,
        /// What the room is for.
        why: String,
    },
}

/// What became of a volume that a node has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Adoption {
    /// The cluster has it, or is about to.
    Known,
    /// The cluster has made a PersistentVolume for it.
    Adopted,
    /// Its name is not free for it. The node puts [`FOUND_PREFIX`] before it, and asks again.
    Rename,
}
