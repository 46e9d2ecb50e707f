//! What a node tells a server about drivers and volumes, as JSON, and what the server answers.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The topic of these notes.
pub const TOPIC: &str = "csi";

/// Attributes, secrets or labels.
pub type Pairs = BTreeMap<String, String>;

/// A note of a node.
#[derive(Debug, Serialize, Deserialize)]
pub enum Note {
    /// All that the node has. The answer is [`Pairs`]: each refused driver with the reason.
    Report {
        /// The drivers that run.
        drivers: Vec<Registration>,
        /// The [`unique_name`] of each attached volume that may be mounted.
        in_use: BTreeSet<String>,
    },
    /// The node wants to mount a volume. The answer is a [`Grant`]. The volume then stays attached
    /// until a report leaves it out.
    Use(PodVolume),
    /// The node has tried to grow the file system of a volume.
    Expanded(PodVolume, Expansion),
}

/// What a driver says of a node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Registration {
    /// The driver's name.
    pub name: String,
    /// Its name for the node.
    pub node_id: String,
    /// How many of its volumes the node can have.
    pub max_volumes: Option<i32>,
    /// Labels for the node.
    pub topology: Pairs,
}

/// A volume of a pod on the node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PodVolume {
    /// The pod's namespace.
    pub namespace: String,
    /// Its name.
    pub pod: String,
    /// Its uid.
    pub uid: String,
    /// The name in its `spec.volumes`.
    pub volume: String,
}

/// How an expansion has ended.
#[derive(Debug, Serialize, Deserialize)]
pub enum Expansion {
    /// The volume has so many bytes.
    Done(i64),
    /// The node will try again.
    Failed(String),
    /// The driver refuses this size.
    Infeasible(String),
}

/// What a driver is told about a volume. It holds secrets, so it is neither logged nor stored.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Grant {
    /// What the attacher has noted. `None` for a volume that needs no attaching.
    pub attachment: Option<Pairs>,
    /// The volume's attributes.
    pub attributes: Pairs,
    /// Further attributes for publishing, which describe the pod.
    pub pod_attributes: Pairs,
    /// The volume's first access mode.
    pub access_mode: String,
    /// The type of file system, or nothing.
    pub fs_type: String,
    /// The volume's `mountOptions`.
    pub mount_options: Vec<String>,
    /// The secret for staging.
    pub stage_secrets: Pairs,
    /// The secret for publishing.
    pub publish_secrets: Pairs,
    /// The secret for expanding, if it exists.
    pub expand_secrets: Pairs,
    /// Whether the driver's policy lets the node give the files to the pod's `fsGroup`.
    pub changes_group: bool,
    /// Whether the driver wants to publish the volume again and again.
    pub republishes: bool,
}

/// A volume's name in `status.volumesInUse` of a Node.
#[must_use]
pub fn unique_name(driver: &str, handle: &str) -> String {
    format!("kubernetes.io/csi/{driver}^{handle}")
}
