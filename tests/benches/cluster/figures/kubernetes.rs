//! Pontoon beside kube-apiserver and etcd, one after the other, with the same clients and requests.
//!
//! Each identity gets fresh servers. The CPU time of Kubernetes includes that of etcd.

use super::{
    Effort,
    caller::{Caller, Identity},
    objects::{self, NAMESPACE},
    scenario::{self, LISTED_PODS, Scenario},
};
use crate::{
    kubernetes::Kubernetes,
    load::{self, Costly},
    report::{Figure, Report, Unit, number},
    rest::Rest,
    server::{Mode, Server},
};
use anyhow::{Context as _, Result};
use serde_json::json;

/// Each with its aim, in times the speed of Kubernetes. Reads come first, while both sides hold the
/// same objects.
const ROWS: [(Scenario, f64); 7] = [
    (Scenario::Get, 10.0),
    (Scenario::List, 20.0),
    (Scenario::Watch, 4.0),
    (Scenario::ConfigMaps(1), 5.0),
    (Scenario::ConfigMaps(16), 10.0),
    (Scenario::ConfigMaps(128), 10.0),
    (Scenario::Pods, 15.0),
];

const IDENTITIES: [Identity; 2] = [Identity::Administrator, Identity::Account];

#[derive(Debug, Clone, Copy)]
pub enum Side {
    Kubernetes,
    Pontoon,
}

/// One scenario on one side.
struct Row {
    /// A rate or a latency.
    speed: Figure,
    cpu: Figure,
}

pub async fn compare(effort: Effort, report: &mut Report) -> Result<()> {
    for identity in IDENTITIES {
        let theirs = kubernetes(identity, effort).await.context("Kubernetes")?;
        let ours = pontoon(identity, effort).await.context("Pontoon")?;
        for ((ours, theirs), (_, aim)) in ours.into_iter().zip(theirs).zip(ROWS) {
            let (our, their) = (ours.speed.values.median(), theirs.speed.values.median());
            let ratio = if ours.speed.unit == Unit::PerSecond {
                our / their
            } else {
                their / our
            };
            let name = format!("{}: against Kubernetes", ours.speed.name);
            let speed = ours.speed.peer(beside(&theirs.speed));
            report.add(&speed.against("Kubernetes", their));
            report.add(&Figure::one(name, Unit::Speedup, ratio).aim(aim));
            report.add(&ours.cpu.peer(beside(&theirs.cpu)));
        }
    }
    Ok(())
}

/// Measures one side.
pub async fn alone(side: Side, effort: Effort, report: &mut Report) -> Result<()> {
    for identity in IDENTITIES {
        let rows = match side {
            Side::Kubernetes => kubernetes(identity, effort).await?,
            Side::Pontoon => pontoon(identity, effort).await?,
        };
        for mut figure in rows.into_iter().flat_map(|row| [row.speed, row.cpu]) {
            figure.name = format!("{side:?}: {}", figure.name);
            report.add(&figure);
        }
    }
    Ok(())
}

fn beside(peer: &Figure) -> String {
    let median = number(peer.values.median());
    format!(
        "Kubernetes {median} {} ({})",
        peer.unit.name(),
        peer.spread()
    )
}

async fn kubernetes(identity: Identity, effort: Effort) -> Result<Vec<Row>> {
    let cluster = Kubernetes::start().await?;
    let admin = Caller::administrator(vec![cluster.kubeconfig.clone()]);
    create_namespace(&mut admin.rest().await?).await?;
    measure(&admin, &cluster.pids(), identity, effort).await
}

/// Pods need the default ServiceAccount, and no controller runs that would create it.
async fn create_namespace(rest: &mut Rest) -> Result<()> {
    let accounts = objects::path("serviceaccounts");
    for (path, name) in [
        ("/api/v1/namespaces", NAMESPACE),
        (accounts.as_str(), "default"),
    ] {
        let object = json!({"metadata": {"name": name}});
        rest.create(path, &object).await?;
    }
    Ok(())
}

async fn pontoon(identity: Identity, effort: Effort) -> Result<Vec<Row>> {
    let server = Server::start(Mode::Server).await?;
    server.wait_for_backup().await?;
    let admin = Caller::administrator(vec![server.kubeconfig.clone()]);
    objects::namespace(&mut admin.rest().await?).await?;
    let rows = measure(&admin, &[server.pid()], identity, effort).await?;
    server.stop()?;
    Ok(rows)
}

async fn measure(
    admin: &Caller,
    pids: &[u32],
    identity: Identity,
    effort: Effort,
) -> Result<Vec<Row>> {
    // At the full length, the 28 runs of a comparison would take over six minutes.
    let effort = Effort {
        warm_up: effort.warm_up / 2,
        period: effort.period / 2,
        ..effort
    };
    let (scenarios, pods) = (ROWS.map(|row| row.0), effort.of(LISTED_PODS));
    scenario::populate(admin, &scenarios, pods).await?;
    let caller = admin.switch_to(identity).await?;
    let mut rows = Vec::new();
    for scenario in scenarios {
        let name = format!("{}, as {}", scenario.title(pods), identity.title());
        let clients = scenario.clients(&caller).await?;
        let Costly { load, servers, .. } = load::costly(clients, pids, effort).await?;
        let cpu = format!("{name}: CPU time of the servers for each");
        let cpu = Figure::one(cpu, Unit::Microseconds, servers);
        let speed = if matches!(scenario, Scenario::List | Scenario::Watch) {
            Figure::times(name, load.latencies)
        } else {
            Figure::of_load(name, load)
        };
        rows.push(Row { speed, cpu });
    }
    Ok(rows)
}
