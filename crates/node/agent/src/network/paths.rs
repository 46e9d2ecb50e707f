//! Tests the paths that pods use, for as long as the agent runs: to a few other nodes, to a service
//! and to DNS. Results become conditions of the node. What it sees of other nodes also goes to the
//! leader, which may then suspect one of them (ADR 26).

mod local;
mod peers;

use crate::cluster::{Cluster, clock};
use crate::limits::{PATHS_REPEAT, PROBE_ROUND, SERVER_CHECK_TIMEOUT};
use crate::network::Network;
use peers::{PeerPath, Peers};
use pontoon_network::probing::Prober;
use pontoon_wire::internal::node::v1::{self as wire, peer_path::Answers, peer_path::Reach};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

/// By the name of the other node.
pub(crate) type Report = BTreeMap<String, PeerPath>;

/// Gives the reports as they change. Does nothing on a node whose pods have no network of their own.
pub(crate) fn start(network: &Arc<Network>, tasks: &mut JoinSet<()>) -> watch::Receiver<Report> {
    let (report, reports) = watch::channel(Report::new());
    let Some(prober) = network.dataplane.prober() else {
        return reports;
    };
    tasks.spawn(local::services(Arc::clone(network)));
    tasks.spawn(local::names(Arc::clone(network)));
    match prober {
        Ok(prober) => {
            tasks.spawn(probe(Arc::clone(network), prober, report));
            tasks.spawn(testify(Arc::clone(&network.cluster), reports.clone()));
        }
        Err(error) => tracing::warn!(%error, "the paths to other nodes cannot be tested"),
    }
    reports
}

async fn probe(network: Arc<Network>, prober: Box<dyn Prober>, report: watch::Sender<Report>) {
    let mut peers = Peers::new(network.cluster.node.as_str());
    let mut changes = network.nodes.changes();
    let mut rounds = tokio::time::interval(PROBE_ROUND);
    // Rounds that follow each other at once would count as misses.
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        rounds.tick().await;
        if changes.has_changed().unwrap_or(false) {
            changes.mark_unchanged();
            peers.choose(network.nodes.all(), &*prober);
        }
        let now = network.cluster.world.clock().monotonic();
        peers.round(&*prober, now);
        if let Some(seen) = peers.observation(&*prober) {
            *network.cluster.unreachable.write() = peers.unreachable();
            network.cluster.observe("PodsUnreachable", seen);
        }
        let present = peers.report(now);
        report.send_if_modified(|last| {
            let differs = !kinds(last).eq(kinds(&present));
            *last = present;
            differs
        });
    }
}

/// A report without its times, which change in each round.
fn kinds(report: &Report) -> impl Iterator<Item = (&String, std::mem::Discriminant<PeerPath>)> {
    let all = report.iter();
    all.map(|(node, path)| (node, std::mem::discriminant(path)))
}

fn message(report: &Report) -> wire::PathReport {
    let paths = report.iter().map(|(node, path)| {
        let reach = Some(match *path {
            PeerPath::Pods => Reach::Pods(Answers {}),
            PeerPath::Machine => Reach::Machine(Answers {}),
            PeerPath::LostMillis(millis) => Reach::LostMillis(millis),
        });
        (node.clone(), wire::PeerPath { reach })
    });
    wire::PathReport {
        paths: paths.collect(),
    }
}

/// Sends each change at once, and the whole again in a new session. It repeats the report for a new
/// leader, and after a failure.
async fn testify(cluster: Arc<Cluster>, mut reports: watch::Receiver<Report>) {
    let mut line = cluster.line.subscribe();
    let mut is_news = false;
    loop {
        let report = reports.borrow_and_update().clone();
        let telling = async {
            if is_news || !report.is_empty() {
                let told = cluster.report_paths(message(&report));
                if let Ok(Err(status)) = tokio::time::timeout(PATHS_REPEAT, told).await {
                    tracing::debug!(%status, "no server takes the paths to other nodes");
                }
            }
            tokio::time::timeout(PATHS_REPEAT, reports.changed()).await
        };
        is_news = tokio::select! {
            _ = line.changed() => true,
            changed = telling => match changed {
                Ok(Err(_)) => return,
                changed => changed.is_ok(),
            },
        };
    }
}

/// Returns when another node has just been lost and the session's server does not answer either.
/// Both were probably on one machine, and the connection itself would notice that much later.
pub(crate) async fn server_is_lost(cluster: &Cluster, mut reports: watch::Receiver<Report>) {
    let lost = |report: &Report| -> BTreeSet<String> {
        let all = report.iter();
        let lost = all.filter(|(_, path)| matches!(path, PeerPath::LostMillis(_)));
        lost.map(|(node, _)| node.clone()).collect()
    };
    let mut before = lost(&reports.borrow_and_update());
    while reports.changed().await.is_ok() {
        let present = lost(&reports.borrow_and_update());
        // Each server tells the time by itself, with or without a leader.
        let asking = tokio::time::timeout(SERVER_CHECK_TIMEOUT, clock::ahead(cluster));
        if !present.is_subset(&before) && asking.await.is_err() {
            return;
        }
        before = present;
    }
    std::future::pending().await
}
