//! What gateways, name servers, kernels and API servers have lately seen of workloads.
//!
//! Signals are bounded soft state. Times are ages in seconds, because the clocks of machines are
//! not compared. Whoever holds signals adds the time for which it held them.

mod counter;
mod fairness;

pub use counter::{RecentCounter, RollingCounter};
pub use fairness::truncate_fairly;

use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, net::IpAddr};

/// The window of a recent count.
pub const RECENT_SECONDS: u32 = 60;
/// The window of a total. A signal that is quiet for longer is dropped.
pub const WINDOW_SECONDS: u32 = 600;
/// How long the exits of a container are remembered.
pub const EXITS_SECONDS: u32 = 3600;

/// The signals of one source, or those of all sources that a reader may see.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Signals {
    /// Each route that had requests.
    pub routes: Vec<RouteTraffic>,
    /// Names that pods failed to resolve.
    pub lookups: Vec<FailedLookup>,
    /// Connections that pods failed to open.
    pub connections: Vec<FailedConnection>,
    /// API calls of ServiceAccounts that were denied.
    pub denials: Vec<DeniedCall>,
    /// File systems that are over half full, or that fill fast.
    pub file_systems: Vec<FileSystem>,
    /// Containers that are throttled, near a limit, or were restarted.
    pub containers: Vec<ContainerStrain>,
    /// What is missing.
    pub gaps: Vec<Gap>,
}

/// How often something happened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Tally {
    /// Within [`RECENT_SECONDS`].
    pub recent: u64,
    /// Within [`WINDOW_SECONDS`].
    pub total: u64,
    /// The age of the first one since it was last quiet for a window.
    pub first_ago: u32,
    /// The age of the last one.
    pub last_ago: u32,
}

/// Names a pod.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields are those of its metadata")]
pub struct PodRef {
    pub namespace: String,
    pub name: String,
    pub uid: String,
}

/// The requests of one route to one Service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RouteTraffic {
    /// Such as `Ingress` or `HTTPRoute`.
    pub kind: String,
    /// The route's namespace.
    pub namespace: String,
    /// The route's name.
    pub name: String,
    /// The Service as `namespace/name`. Empty if the gateway chose none.
    pub service: String,
    /// All requests.
    pub requests: Tally,
    /// Those that got a status of 500 or more, or whose client gave up after a long wait.
    pub errors: Tally,
    /// Those that got a status below 400.
    pub successes: Tally,
    /// Those whose response began after more than a second.
    pub slow: Tally,
    /// The recent requests with a status of 400 or more, by status. 499 is a client that gave up.
    pub statuses: BTreeMap<u16, u64>,
    /// The gateway's reason, if it made the latest 502 itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bad_gateway: Option<String>,
    /// The mean time to the start of the response, of recent requests.
    pub latency_millis: u32,
    /// The same before it became slow, if that is known.
    pub usual_latency_millis: Option<u32>,
    /// The requests by pod, while some fail or a pod [rejects most](EndpointTraffic::rejects_most).
    pub endpoints: Vec<EndpointTraffic>,
}

/// The recent requests to one pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointTraffic {
    /// The pod's address.
    pub address: IpAddr,
    /// All of them.
    pub requests: u64,
    /// Those that failed.
    pub errors: u64,
    /// Those that got a 4xx.
    #[serde(default)]
    pub rejections: u64,
}

impl EndpointTraffic {
    /// Whether it answers most requests with a 4xx.
    #[must_use]
    pub const fn rejects_most(&self) -> bool {
        self.rejections > self.requests / 2
    }
}

/// A name that gave no address under any suffix of the search path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct FailedLookup {
    /// Who asked.
    pub pod: PodRef,
    /// As the program gave it, without a suffix of the search path.
    pub name: String,
    /// Upstream name servers failed, so the name may exist.
    pub is_upstream_failure: bool,
    /// How often.
    pub tally: Tally,
}

/// Attempts of one pod to reach one address and port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedConnection {
    /// The caller's address.
    pub source: IpAddr,
    /// The caller, if it is a pod that the reader may see.
    pub from: Option<PodRef>,
    /// The address of a pod, of a Service, or outside the cluster.
    pub destination: IpAddr,
    /// The destination, if it is a pod that the reader may see.
    pub to: Option<PodRef>,
    /// The destination's port.
    pub port: u16,
    /// `TCP`, `UDP` or `SCTP`.
    pub protocol: String,
    /// What became of them.
    pub failure: ConnectionFailure,
    /// How often.
    pub tally: Tally,
}

/// Why a connection was not opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ConnectionFailure {
    /// No network policy of the destination admits it.
    IngressPolicy,
    /// No network policy of the caller lets it out.
    EgressPolicy,
    /// Nothing listens, or the Service has no such port or no endpoint.
    Refused,
    /// Nothing came back.
    Unanswered,
}

/// One kind of call that a ServiceAccount's roles do not allow.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DeniedCall {
    /// The ServiceAccount's namespace.
    pub namespace: String,
    /// Its name.
    pub service_account: String,
    /// The pod to which the token is bound.
    pub pod: Option<PodRef>,
    /// Such as `list`.
    pub verb: String,
    /// The API group.
    pub group: String,
    /// Such as `pods` or `pods/log`.
    pub resource: String,
    /// Where it asked. Empty for the whole cluster.
    pub target_namespace: String,
    /// How often.
    pub tally: Tally,
}

/// How full a file system is, as `df` tells it to the program that writes there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "the fields are the columns of `df`")]
pub struct FileSystem {
    pub mount: Mount,
    pub used_bytes: u64,
    pub available_bytes: u64,
    /// Both counts are zero where inodes have no limit.
    pub used_inodes: u64,
    pub available_inodes: u64,
    /// When it will be full, if it has grown steadily.
    pub full_in_seconds: Option<u32>,
}

/// Whose file system it is.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields name objects")]
pub enum Mount {
    /// The volume of a PVC.
    Claim { namespace: String, name: String },
    /// A volume's name, `/dev/shm`, or `ephemeral-storage` for that limit.
    Pod { pod: PodRef, volume: String },
    /// A disk of a node.
    Node { node: String, path: String },
}

/// How close a container is to its limits.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerStrain {
    /// Its pod.
    pub pod: PodRef,
    /// Its name.
    pub container: String,
    /// The share of the recent time in whose scheduling periods it was throttled.
    pub throttled_percent: u8,
    /// For how long that share has been over a half.
    pub throttled_seconds: u32,
    /// Its working set, as a share of its memory limit.
    pub memory_percent: u8,
    /// When it will reach that limit, if it has grown steadily.
    pub memory_full_in_seconds: Option<u32>,
    /// The ages of OOM kills within [`EXITS_SECONDS`], of child processes too. The latest is first.
    pub oom_kills_ago: Vec<u32>,
    /// The same for restarts.
    pub restarts_ago: Vec<u32>,
}

/// Signals that are missing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Gap {
    /// This node is ready, and has sent none lately.
    Node(String),
    /// The reader may not list this resource, and so does not see its signals.
    Forbidden(String),
    /// This namespace had more signals than are kept.
    Truncated(String),
}
