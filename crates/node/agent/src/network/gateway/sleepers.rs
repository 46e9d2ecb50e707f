//! Between the gateway and the servers, for Deployments that may sleep (ADR 40).

use crate::cluster::topics::Known;
use crate::limits::{SLEEP_NOTE_TIMEOUT, SLEEP_NOTES_COUNT};
use crate::network::Network;
use pontoon_gateway::internal::Change;
use pontoon_network::dataplane::ServiceKey;
use pontoon_routes::sleep::{Order, Report, TOPIC};
use pontoon_wire::internal::node::v1::{
    DeploymentActivity, SleepReport, deployment_activity::Activity,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::net::UnixDatagram;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

pub(super) struct Sleepers {
    network: Arc<Network>,
    topic: watch::Receiver<Known>,
    is_stale: bool,
    /// Whether the gateway must be asked for reports.
    is_due: bool,
    /// `None` without any order.
    services: Option<BTreeSet<ServiceKey>>,
    /// Readable when the gateway has begun to hold requests.
    pub(super) bell: Option<UnixDatagram>,
    notes: JoinSet<()>,
}

impl Sleepers {
    pub(super) fn new(network: Arc<Network>) -> Self {
        Self {
            topic: network.cluster.topics.follow(TOPIC),
            network,
            is_stale: true,
            is_due: true,
            services: None,
            bell: None,
            notes: JoinSet::new(),
        }
    }

    /// Returns when a server has sent the orders. An older server never does, so it waits only if the
    /// ledger has some: those may open a gate that the gateway has promised to keep closed.
    pub(super) async fn fresh(&mut self) {
        // The sender lives as long as the network.
        let _ = (self.topic)
            .wait_for(|it| it.revision.is_some() || it.entries.is_empty())
            .await;
    }

    /// All orders, if they have changed. One that cannot be read is never confirmed, so its Deployment
    /// stays awake.
    pub(super) fn new_orders(&mut self) -> Option<BTreeMap<String, Order>> {
        if !std::mem::take(&mut self.is_stale) && !self.topic.has_changed().unwrap_or(false) {
            return None;
        }
        let entries = self.topic.borrow_and_update().entries.clone();
        let orders: BTreeMap<String, Order> = entries
            .iter()
            .filter_map(|(key, json)| Some((key.clone(), serde_json::from_str(json).ok()?)))
            .collect();
        let services = orders.values().flat_map(|order| {
            order.services.iter().map(move |name| ServiceKey {
                namespace: order.namespace.clone(),
                name: name.clone(),
            })
        });
        self.services = (!orders.is_empty()).then(|| services.collect());
        self.is_due = true;
        Some(orders)
    }

    /// Other services fall back on pods that are ending. Here a request waits for the next pod.
    pub(super) fn leave_out_ending_pods(&self, change: &mut Change) {
        let Some(services) = &self.services else {
            return;
        };
        for (target, pods) in &mut change.endpoints {
            let key = ServiceKey {
                namespace: target.namespace.clone(),
                name: target.service.clone(),
            };
            if services.contains(&key) {
                self.network.services.keep_ready(&key, pods);
            }
        }
    }

    /// Has the reports made again, because a note may have been lost.
    pub(super) fn repeat(&mut self) {
        self.is_due |= self.services.is_some();
    }

    pub(super) fn take_due(&mut self) -> bool {
        std::mem::take(&mut self.is_due)
    }

    /// Waits for other orders, or for the bell.
    pub(super) async fn changed(&mut self) {
        let bell = self.bell.as_ref();
        let rung = async move { bell?.recv(&mut [0]).await.ok() };
        tokio::select! {
            Ok(()) = self.topic.changed() => self.is_stale = true,
            Some(_) = rung => self.is_due = true,
            else => std::future::pending::<()>().await,
        }
    }

    /// Does not wait for the server.
    pub(super) fn tell(&mut self, mut reports: Vec<(String, Report)>) {
        while self.notes.try_join_next().is_some() {}
        if reports.is_empty() || self.notes.len() >= SLEEP_NOTES_COUNT {
            return;
        }
        // Held requests come first.
        reports.sort_by_key(|(_, report)| *report);
        let deployments = Vec::from_iter(reports.into_iter().map(|(key, report)| {
            let activity = match report {
                Report::Used(ago) => Some(Activity::UsedSecondsAgo(ago)),
                Report::Idle(round) => Some(Activity::IdleInRound(round)),
                _ => None,
            };
            DeploymentActivity { key, activity }
        }));
        let network = Arc::clone(&self.network);
        self.notes.spawn(async move {
            let told = timeout(
                SLEEP_NOTE_TIMEOUT,
                network.cluster.report_sleep(SleepReport { deployments }),
            )
            .await;
            if !matches!(told, Ok(Ok(_))) {
                tracing::debug!(?told, "no server took the gateway's reports on sleep");
            }
        });
    }
}
