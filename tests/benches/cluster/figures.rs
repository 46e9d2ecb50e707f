//! What is measured, one module for each kind of question.

pub mod backup_pause;
pub mod backups;
pub mod bind;
pub mod console;
pub mod dead_node;
pub mod disk;
pub mod encryption;
pub mod etcd;
pub mod footprint;
pub mod gateway;
pub mod kubernetes;
pub mod layers;
pub mod link;
pub mod moves;
pub mod node;
pub mod pods;
pub mod pull;
pub mod reads;
pub mod rollout;
pub mod rules;
pub mod runtimes;
pub mod scale;
pub mod services;
pub mod sharing;
pub mod start;
pub mod steady;
pub mod volume;
pub mod volume_move;
pub mod wake;
pub mod watch;
pub mod workloads;
pub mod writes;

mod caller;
mod hollow;
mod objects;
mod operations;
mod scenario;
mod watcher;

use caller::Identity::{self, Account, Administrator};
use kubernetes::Side;
use scenario::Scenario;
use std::time::Duration;

/// A group of figures that share a server.
#[derive(Debug, Clone, Copy)]
pub enum Figures {
    Disk,
    /// With so many members.
    Etcd(usize),
    /// Only the writes of many clients, with so many members.
    EtcdWrites(usize),
    EtcdMillion,
    Failover,
    Kubernetes,
    KubernetesSide(Side),
    Layers,
    /// With so many servers.
    Load(Scenario, Identity, usize),
    Moves,
    DeadNode,
    VolumeMove,
    Backups,
    BackupPause,
    Start,
    Writes,
    Rules,
    Reads,
    Sharing,
    Gateway,
    Wake,
    Watch,
    Bind,
    Workloads,
    Daemons,
    Scale,
    Console,
    Rollout,
    Churn,
    Pods,
    Services,
    Link,
    Encryption,
    Pull,
    /// With this runtime.
    Node(&'static str),
    ContainerdAlone,
    Runtimes,
    Volume,
    Footprint,
}

/// The groups of a full run, each with the name that filters match, in the order in which they run: the disk first, so
/// that what follows can be judged by it.
const ALL: &[(&str, Figures)] = &[
    ("disk", Figures::Disk),
    ("etcd-1", Figures::Etcd(1)),
    ("etcd-3", Figures::Etcd(3)),
    ("etcd-million", Figures::EtcdMillion),
    ("etcd-failover", Figures::Failover),
    ("kubernetes", Figures::Kubernetes),
    ("moves", Figures::Moves),
    ("drain", Figures::VolumeMove),
    ("start", Figures::Start),
    ("footprint", Figures::Footprint),
    ("writes", Figures::Writes),
    ("rules", Figures::Rules),
    ("reads", Figures::Reads),
    ("sharing", Figures::Sharing),
    ("gateway", Figures::Gateway),
    ("wake", Figures::Wake),
    ("watch", Figures::Watch),
    ("bind", Figures::Bind),
    ("workloads", Figures::Workloads),
    ("daemons", Figures::Daemons),
    ("scale", Figures::Scale),
    ("console", Figures::Console),
    ("rollout", Figures::Rollout),
    ("pods", Figures::Pods),
    ("services", Figures::Services),
    ("link", Figures::Link),
    ("encryption", Figures::Encryption),
    ("pull", Figures::Pull),
    ("node-process", Figures::Node("process")),
    ("node-containerd", Figures::Node("containerd")),
    ("node-bare", Figures::ContainerdAlone),
    ("runtimes", Figures::Runtimes),
    ("volume", Figures::Volume),
    ("backups", Figures::Backups),
    ("backup-pause", Figures::BackupPause),
    ("dead-node", Figures::DeadNode),
];

/// Groups that run only when a filter is their whole name. So does `load-NAME` for each profiled scenario.
const ON_REQUEST: &[(&str, Figures)] = &[
    ("churn", Figures::Churn),
    ("etcd-writes-1", Figures::EtcdWrites(1)),
    ("etcd-writes-3", Figures::EtcdWrites(3)),
    ("kubernetes-peer", Figures::KubernetesSide(Side::Kubernetes)),
    ("kubernetes-pontoon", Figures::KubernetesSide(Side::Pontoon)),
    ("layers", Figures::Layers),
    (
        "load-grpc-3",
        Figures::Load(Scenario::Grpc, Administrator, 3),
    ),
];

/// The scenarios of `layers` and `load-NAME`. `layers` runs them in this order on one server, so
/// the list comes before further pods are created.
const PROFILED: [(&str, Scenario, Identity); 8] = [
    ("get", Scenario::Get, Administrator),
    ("list", Scenario::List, Administrator),
    ("grpc", Scenario::Grpc, Administrator),
    ("rest", Scenario::ConfigMaps(16), Administrator),
    ("watch", Scenario::Watch, Administrator),
    ("status", Scenario::Status, Administrator),
    ("pod", Scenario::Pods, Administrator),
    ("account", Scenario::ConfigMaps(16), Account),
];

/// The groups that `filters` name, or those of a full run.
pub fn select(filters: &[&String]) -> Vec<(String, Figures)> {
    let owned = |&(name, figures): &(&str, Figures)| (name.to_owned(), figures);
    let usual = ALL.iter().map(owned).filter(|(name, _)| {
        filters.is_empty() || filters.iter().any(|filter| name.contains(filter.as_str()))
    });
    let loads = PROFILED.map(|(name, scenario, identity)| {
        (format!("load-{name}"), Figures::Load(scenario, identity, 1))
    });
    let others = ON_REQUEST.iter().map(owned).chain(loads);
    let requested = others.filter(|(name, _)| {
        filters
            .iter()
            .any(|filter| filter.as_str() == name.as_str())
    });
    usual.chain(requested).collect()
}

/// How long to look. The quick one shows that everything works; its numbers mean little.
#[derive(Debug, Clone, Copy)]
pub struct Effort {
    /// Times a figure that takes seconds is repeated.
    pub repetitions: usize,
    /// Of one repetition under load.
    pub period: Duration,
    /// Before the first one.
    pub warm_up: Duration,
    /// Times a figure that takes milliseconds is repeated.
    pub samples: usize,
    /// A tenth of the objects when quick.
    pub scale: usize,
    /// How long an idle cluster is looked at.
    pub idle: Duration,
    /// How long all cores are overloaded.
    pub overload: Duration,
}

impl Effort {
    pub const FULL: Self = Self {
        repetitions: 3,
        period: Duration::from_secs(4),
        warm_up: Duration::from_secs(2),
        samples: 30,
        scale: 10,
        idle: Duration::from_secs(30),
        overload: Duration::from_secs(300),
    };

    pub const QUICK: Self = Self {
        repetitions: 1,
        period: Duration::from_secs(1),
        warm_up: Duration::from_millis(300),
        samples: 5,
        scale: 1,
        idle: Duration::from_secs(3),
        overload: Duration::from_secs(15),
    };

    /// A number of objects, smaller when quick.
    pub const fn of(self, full: usize) -> usize {
        full * self.scale / 10
    }
}
