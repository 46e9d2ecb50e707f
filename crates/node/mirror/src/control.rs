//! What an agent and a mirror process say to each other. The process runs until its machine
//! restarts, so later agents must understand these messages.

use pontoon_replication::internal::{Config, Node, Progress, Report};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// All that a process needs of the cluster.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Orders {
    /// This node.
    pub node: Node,
    /// The name of the volume on all nodes.
    pub volume: String,
    /// The config in Raft. An older one than the disk has is ignored.
    pub config: Config,
    /// Whether a server has sent the config in the agent's present session. Until then no primary
    /// is admitted, because a node with an older disk remembers a deposed one.
    pub is_confirmed: bool,
    /// The port of each replica's agent.
    pub addresses: BTreeMap<Node, SocketAddr>,
    /// For new connections.
    pub keys: Keys,
}

/// A node's identity.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keys {
    /// Its node certificate.
    pub certificate_pem: String,
    /// The key of that.
    pub key_pem: String,
    /// The cluster's CAs, in DER.
    pub authorities: Vec<Vec<u8>>,
}

/// The state of a process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// For the leader.
    pub report: Report,
    /// For people.
    pub progress: Progress,
    /// What to mount, while the node is the primary. When it goes, the process has killed or is
    /// killing the containers that have the volume, and it unmounts the volume itself.
    pub device: Option<Device>,
    /// What resyncs have copied in the present term.
    pub resynced_bytes: u64,
    /// Why the last term on this node ended by force, for people.
    pub fenced: Option<String>,
    /// Why a user of the volume may have survived its last kill.
    pub fence_error: Option<String>,
}

/// The block device of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// Its path, which differs from term to term.
    pub path: PathBuf,
    /// Its size. When that grows, the file system can follow.
    pub bytes: u64,
}

/// How long replicas wait for each other. All nodes must use the same values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// After this time without an answer, a primary proposes to drop a replica.
    pub silence: Duration,
    /// The same for a disk that does not finish a request. If it is the primary's, its term ends.
    pub stall: Duration,
    /// After this time without a required replica, a primary kills the volume's users.
    pub lease: Duration,
    /// After this time without a primary, a replica can be promoted. It exceeds the lease.
    pub expiry: Duration,
    /// From one comparison of all replicas to the next.
    pub scrub: Duration,
}

impl Timing {
    /// Between silence and lease, the servers have time to elect a leader and drop a replica.
    pub const PRODUCTION: Self = Self {
        silence: Duration::from_secs(3),
        stall: Duration::from_secs(20),
        lease: Duration::from_secs(12),
        expiry: Duration::from_secs(14),
        scrub: Duration::from_secs(7 * 24 * 3600),
    };
}

/// Each is answered with a [`Status`].
#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    Order(Box<Orders>),
    Status,
    /// Comes with the socket of another node.
    Connection,
}
