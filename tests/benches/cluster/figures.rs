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

use crate::{isolation::apart, report::Report};
use anyhow::Result;
use caller::Identity::{self, Account, Administrator};
use kubernetes::Side;
use scenario::Scenario;
use std::time::Duration;

/// What a group of figures is measured with.
pub struct Run<'a> {
    pub runtime: &'a tokio::runtime::Runtime,
    pub effort: Effort,
    pub report: &'a mut Report,
}

/// Measures a group of figures that share a server.
type Group = fn(Run<'_>) -> Result<()>;

/// A group, or a load with its scenario.
type Selected = Box<dyn Fn(Run<'_>) -> Result<()>>;

impl Run<'_> {
    fn call(self, group: fn(Effort, &mut Report) -> Result<()>) -> Result<()> {
        group(self.effort, self.report)
    }

    fn apart(
        self,
        group: impl AsyncFnOnce(Effort, &mut Report) -> Result<()> + Send,
    ) -> Result<()> {
        apart(async |_| group(self.effort, self.report).await)
    }

    fn block_on(self, group: impl AsyncFnOnce(Effort, &mut Report) -> Result<()>) -> Result<()> {
        self.runtime.block_on(group(self.effort, self.report))
    }

    fn block_on_with<T>(
        self,
        group: impl AsyncFnOnce(T, Effort, &mut Report) -> Result<()>,
        setting: T,
    ) -> Result<()> {
        self.runtime
            .block_on(group(setting, self.effort, self.report))
    }

    fn load(self, scenario: Scenario, identity: Identity, servers: usize) -> Result<()> {
        let load = steady::measure(scenario, identity, servers, self.effort, self.report);
        self.runtime.block_on(load)
    }
}

/// The groups of a full run, each with the name that filters match, in the order in which they run: the disk first, so
/// that what follows can be judged by it.
const ALL: &[(&str, Group)] = &[
    ("disk", |run| run.call(disk::measure)),
    ("etcd-1", |run| run.block_on_with(etcd::measure, 1)),
    ("etcd-3", |run| run.block_on_with(etcd::measure, 3)),
    ("etcd-million", |run| run.block_on(etcd::million::measure)),
    ("etcd-failover", |run| run.block_on(etcd::fail_over)),
    ("kubernetes", |run| run.block_on(kubernetes::compare)),
    ("moves", |run| run.call(moves::measure)),
    ("drain", |run| {
        volume_move::measure(1, run.effort, run.report)
    }),
    ("start", |run| run.block_on(start::measure)),
    ("footprint", |run| run.block_on(footprint::measure)),
    ("writes", |run| run.block_on(writes::measure)),
    ("rules", |run| run.block_on(rules::measure)),
    ("reads", |run| run.block_on(reads::measure)),
    ("sharing", |run| run.block_on(sharing::measure)),
    ("gateway", |run| run.block_on(gateway::measure)),
    ("wake", |run| run.block_on(wake::measure)),
    ("watch", |run| run.block_on(watch::measure)),
    ("bind", |run| run.block_on(bind::measure)),
    ("workloads", |run| run.block_on(workloads::measure)),
    ("daemons", |run| run.block_on(workloads::daemons)),
    ("scale", |run| run.block_on(scale::measure)),
    ("console", |run| run.block_on(console::measure)),
    ("rollout", |run| run.block_on(rollout::fail_over)),
    ("pods", |run| run.block_on(pods::measure)),
    ("services", |run| {
        apart(async |network| services::measure(network, run.effort, run.report).await)
    }),
    ("link", |run| run.call(link::measure)),
    ("encryption", |run| run.call(encryption::measure)),
    ("pull", |run| run.apart(pull::measure)),
    ("node-process", |run| {
        apart(async |_| node::measure("process", run.effort, run.report).await)
    }),
    ("node-containerd", |run| {
        apart(async |_| node::measure("containerd", run.effort, run.report).await)
    }),
    ("node-bare", |run| run.apart(node::containerd_alone)),
    ("runtimes", |run| run.block_on(runtimes::measure)),
    ("volume", |run| run.apart(volume::measure)),
    ("backups", |run| run.call(backups::measure)),
    ("backup-pause", |run| run.call(backup_pause::measure)),
    ("dead-node", |run| run.call(dead_node::measure)),
];

/// Groups that run only when a filter is their whole name. So does `load-NAME` for each profiled scenario.
const ON_REQUEST: &[(&str, Group)] = &[
    ("churn", |run| run.block_on(rollout::churn)),
    ("console-overview", |run| run.block_on(console::overview)),
    ("large-move", |run| {
        volume_move::measure(10, run.effort, run.report)
    }),
    ("etcd-writes-1", |run| {
        run.block_on_with(etcd::measure_writes, 1)
    }),
    ("etcd-writes-3", |run| {
        run.block_on_with(etcd::measure_writes, 3)
    }),
    ("kubernetes-peer", |run| {
        run.block_on_with(kubernetes::alone, Side::Kubernetes)
    }),
    ("kubernetes-pontoon", |run| {
        run.block_on_with(kubernetes::alone, Side::Pontoon)
    }),
    ("layers", |run| run.block_on(layers::measure)),
    ("load-grpc-3", |run| {
        run.load(Scenario::Grpc, Administrator, 3)
    }),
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
pub fn select(filters: &[&String]) -> Vec<(String, Selected)> {
    let owned = |&(name, group): &(&str, Group)| (name.to_owned(), Box::new(group) as Selected);
    let usual = ALL.iter().map(owned).filter(|(name, _)| {
        filters.is_empty() || filters.iter().any(|filter| name.contains(filter.as_str()))
    });
    let loads = PROFILED.map(|(name, scenario, identity)| {
        let load: Selected = Box::new(move |run| run.load(scenario, identity, 1));
        (format!("load-{name}"), load)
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
