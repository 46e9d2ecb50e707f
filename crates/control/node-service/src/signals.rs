//! The signals of all nodes and servers (ADR 55).
//!
//! The store keeps what each source said last. A read checks that against a view, so it follows
//! deletions and roles at once.

mod addresses;
mod connections;
mod denials;
mod reader;
mod resources;
mod routes;
pub(crate) mod sources;
#[cfg(test)]
mod tests;

pub use reader::Reader;

use crate::limits::{SIGNALS_PER_KIND, USAGE_KEPT};
use bytes::Bytes;
use denials::{DenialLog, DenialReport};
use jiff::Timestamp;
use parking_lot::{Mutex, RwLock};
use pontoon_identity::Identity;
use pontoon_objects::rbac::Request;
use pontoon_state::View;
use pontoon_types::internal::signals::{
    Gap, RouteTraffic, Signals, Tally, WINDOW_SECONDS, truncate_fairly,
};
use reader::Scope;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// See the module. All its `now` are monotonic times.
#[derive(Default)]
pub struct SignalStore {
    nodes: RwLock<BTreeMap<Arc<str>, Received<Signals>>>,
    servers: RwLock<BTreeMap<u64, Received<DenialReport>>>,
    denied: Mutex<DenialLog>,
}

struct Received<T> {
    at: Duration,
    content: Arc<T>,
}

/// The last signals of one node.
struct NodeReport {
    node: Arc<str>,
    held_seconds: u32,
    signals: Arc<Signals>,
}

impl SignalStore {
    /// Counts a call that authorization has denied, if a ServiceAccount made it.
    pub fn record_denial(&self, identity: &Identity, request: &Request<'_>, now: Duration) {
        self.denied.lock().record(identity, request, now);
    }

    /// What a reader may see.
    pub fn read(&self, reader: Reader<'_>, now: Duration) -> Signals {
        let (scope, reports) = (Scope::new(reader), self.reports(now));
        let mut denied = vec![(0, Arc::new(self.denied.lock().report(now)))];
        for server in self.servers.read().values() {
            denied.push((server.held_seconds(now), server.content.clone()));
        }
        let mut signals = Signals {
            routes: routes::merge(&scope, &reports),
            lookups: resources::lookups(&scope, &reports),
            connections: connections::merge(&scope, &reports),
            denials: denials::merge(&scope, &denied),
            file_systems: resources::file_systems(&scope, &reports),
            containers: resources::containers(&scope, &reports),
            gaps: scope.gaps(&reports),
        };
        signals.gaps.extend(denials::gaps(&scope, &denied));
        truncate(&mut signals);
        signals.gaps.sort();
        signals.gaps.dedup();
        signals
    }

    /// What each gateway has sent to the Services of a namespace. No role is checked.
    pub fn traffic_to(
        &self,
        view: &View,
        namespace: &str,
        time: Timestamp,
        now: Duration,
    ) -> Vec<RouteTraffic> {
        let (prefix, mut found) = (format!("{namespace}/"), Vec::new());
        for report in self.reports(now) {
            for route in &report.signals.routes {
                if route.service.starts_with(&prefix) {
                    found.extend(routes::current(view, time, route, report.held_seconds));
                }
            }
        }
        found
    }

    /// Takes the signals out of a usage report. Those of older agents have none.
    pub(crate) fn keep_report(&self, node: &str, json: &[u8], now: Duration) {
        #[derive(Deserialize)]
        struct Report {
            signals: Option<Arc<Signals>>,
        }
        match serde_json::from_slice::<Report>(json).map(|it| it.signals) {
            Ok(Some(content)) => {
                let received = Received { at: now, content };
                self.nodes.write().insert(node.into(), received);
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(node, %error, "the signals of a node are malformed"),
        }
    }

    /// What the other servers get, unless nothing was denied.
    pub(crate) fn own_denials(&self, now: Duration) -> Option<Bytes> {
        let report = self.denied.lock().report(now);
        let report = (!report.is_empty()).then_some(report)?;
        serde_json::to_vec(&report).ok().map(Bytes::from)
    }

    pub(crate) fn keep_denials(&self, member: u64, json: &[u8], now: Duration) {
        match serde_json::from_slice(json) {
            Ok(content) => {
                let received = Received { at: now, content };
                self.servers.write().insert(member, received);
            }
            Err(error) => tracing::warn!(member, %error, "the denials of a server are malformed"),
        }
    }

    pub(crate) fn expire(&self, now: Duration) {
        self.nodes.write().retain(|_, it| now < it.at + USAGE_KEPT);
        let mut servers = self.servers.write();
        servers.retain(|_, it| it.held_seconds(now) < WINDOW_SECONDS);
    }

    fn reports(&self, now: Duration) -> Vec<NodeReport> {
        let nodes = self.nodes.read();
        let fresh = nodes.iter().filter(|(_, it)| now < it.at + USAGE_KEPT);
        fresh
            .map(|(node, it)| NodeReport {
                node: node.clone(),
                held_seconds: it.held_seconds(now),
                signals: it.content.clone(),
            })
            .collect()
    }
}

impl<T> Received<T> {
    fn held_seconds(&self, now: Duration) -> u32 {
        u32::try_from(now.saturating_sub(self.at).as_secs()).unwrap_or(u32::MAX)
    }
}

/// The tally so many seconds later, unless it has left the window.
fn aged(mut tally: Tally, seconds: u32) -> Option<Tally> {
    tally.age(seconds);
    (!tally.is_empty()).then_some(tally)
}

/// Cuts each list to its limit. The most urgent signals of each namespace stay.
fn truncate(all: &mut Signals) {
    all.lookups.sort_by_key(|it| it.tally.recent == 0);
    all.connections.sort_by_key(|it| it.tally.recent == 0);
    all.denials.sort_by_key(|it| it.tally.recent == 0);
    all.file_systems.sort_by_key(|it| it.available_bytes);
    all.containers.sort_by_key(|it| it.oom_kills_ago.is_empty());
    let max = SIGNALS_PER_KIND;
    let truncated = [
        truncate_fairly(&mut all.routes, max, |it| it.namespace.as_str()),
        truncate_fairly(&mut all.lookups, max, |it| it.pod.namespace.as_str()),
        truncate_fairly(&mut all.connections, max, connections::namespace),
        truncate_fairly(&mut all.denials, max, |it| it.namespace.as_str()),
        truncate_fairly(&mut all.file_systems, max, resources::namespace),
        truncate_fairly(&mut all.containers, max, |it| it.pod.namespace.as_str()),
    ];
    all.gaps
        .extend(truncated.into_iter().flatten().map(Gap::Truncated));
}
