//! What agents, servers and clients tell each other about replicated volumes.

use crate::config::{Config, Epoch, Node};
use crate::leader::Wait;
use crate::progress::{Progress, Scrub};
use crate::report::Report;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The class whose volumes are replicated.
pub const CLASS: &str = "pontoon-replicated";
/// The parameter of a class, and the attribute of its volumes, with the number of replicas: 2 or 3.
pub const REPLICAS: &str = "replicas";
/// The label, with the value `true`, of nodes that can keep a replica.
pub const NODE_REPLICATES: &str = "pontoon/replicated-volumes";
/// What such a node declares among its features. The server sets the label, because an older one
/// would refuse it from the agent with a warning.
pub const NODE_FEATURE: &str = "ReplicatedVolumes";
/// The annotation of a node that cannot keep a replica. Its value is the reason, for people.
pub const NO_REPLICAS: &str = "pontoon/no-replicas";
/// The annotation of a PersistentVolume with its [`Summary`]. It is for display only.
pub const SUMMARY: &str = "pontoon/replication";
/// The annotation of a PersistentVolume by which an administrator asks for a number of replicas.
pub const REPLICATE: &str = "pontoon/replicas";
/// The annotation of a PersistentVolume by which an administrator asks for another primary. Its
/// value is a node. The leader removes it when the switchover is done or refused.
pub const SWITCH_TO: &str = "pontoon/switch-to";
/// The same for a promotion that may lose data.
pub const FORCE_PRIMARY: &str = "pontoon/force-primary";
/// The topic that has an [`Assignment`] for each replica of a node, and the topic of [`Note`]s.
pub const TOPIC: &str = "replicas";

/// What a node must do about one volume. A missing entry never deletes anything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Assignment {
    /// The config in Raft.
    pub config: Config,
    /// The size that the node's image should have.
    pub bytes: u64,
    /// Where the replicas are.
    pub addresses: BTreeMap<Node, IpAddr>,
    /// This node's report as the store has it. The node reports whatever is news beside it.
    pub report: Option<Report>,
    /// Whether the node must delete its replica.
    pub is_retired: bool,
}

/// What a node says about one volume. The answer is `null`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// The name of the PersistentVolume.
    pub volume: String,
    /// The state of the node's replica.
    pub replica: ReplicaNote,
}

/// The state of a node's replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaNote {
    /// Its process runs. Only a primary has progress.
    Running(Box<Report>, Progress),
    /// It cannot be made or started, for this reason.
    Failed(String),
    /// The node is the primary in this epoch, but has no data and knows no newer config.
    Missing(Epoch),
    /// It is the source of a conversion, and a pod still has its image.
    InUse,
    /// It is the source of a conversion, and has no image. Nothing on its disk was changed.
    NoImage,
    /// It was retired, and is gone.
    Deleted,
}

/// A volume as `get`, `why` and the console show it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// How many replicas it should have.
    pub copies: u8,
    /// The node that serves it, if one does.
    pub primary: Option<Node>,
    /// Its replicas.
    pub replicas: BTreeMap<Node, ReplicaSummary>,
    /// What it waits for.
    pub wait: Option<Wait>,
    /// The last comparison of all replicas.
    pub scrub: Option<Scrub>,
    /// Since when it has lacked a primary or a current replica, in seconds since 1970.
    pub degraded_since: Option<i64>,
    /// Why the last request of an administrator was refused or has no effect yet, for people.
    pub refusal: Option<String>,
}

/// One replica of a [`Summary`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ReplicaSummary {
    /// Whether it has every acknowledged write.
    pub is_current: bool,
    /// Whether it is new or a resync has begun, so that its file system may be damaged.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_inconsistent: bool,
    /// How far its resync has come, in percent.
    pub resync: Option<u8>,
    /// What is wrong with it, for people.
    pub error: Option<String>,
}
