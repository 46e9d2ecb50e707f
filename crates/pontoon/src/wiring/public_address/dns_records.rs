//! Keeps DNS records on the healthy gateways.
//!
//! An address is stored as the cluster's own before it is published. So the next leader, or a
//! restored cluster, removes it even when its node is gone.

use super::dns_caches::DnsCaches;
use super::{gateways, request, target};
use crate::limits::{
    DNS_FIRST_RETRY, DNS_PROBLEMS_COUNT, DNS_RECORDS_PERIOD, GATEWAYS_CHECK_PERIOD,
};
use k8s_openapi::api::core::v1::ConfigMap;
use pontoon_acme::internal::{
    AddressSelector, Fence, GatewayHealth, PublishError, Publisher, RecordPlan,
};
use pontoon_acme::{SettingsError, StoreError};
use pontoon_api::{Part, Revision};
use pontoon_diagnosis::internal::DnsPresence;
use pontoon_leader::internal::{Fenced, Next, StepError, Task, async_trait};
use pontoon_objects::Start;
use pontoon_objects::internal::trial::is_trial;
use pontoon_state::{Key, Object, Replica as _, View};
use pontoon_types::internal::public_address::{DNS_RECORDS, PROBLEMS, PUBLIC_ADDRESSES};
use pontoon_types::internal::suggest;
use pontoon_world::World;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

const OWNED: &str = "owned-addresses";
const PROBLEMS_GAUGE: &str = "pontoon_leader_public_dns_problems";

pub(super) struct DnsRecords {
    store: Fenced,
    world: World,
    selector: AddressSelector,
    caches: DnsCaches,
    last: Option<Attempt>,
}

/// One update at the provider.
struct Attempt {
    settings: Revision,
    plan: RecordPlan,
    failures: Vec<Arc<PublishError>>,
    backoff: Duration,
    repeat_at: Duration,
}

/// What keeps the records from following the healthy gateways.
#[derive(Debug, thiserror::Error)]
pub(super) enum Problem {
    #[error(transparent)]
    Settings(SettingsError),
    #[error("{0}")]
    Update(Arc<PublishError>),
    #[error(
        "Node {node}: {key} must list routable IP addresses, with commas. Correct it with `{command}`.",
        key = PUBLIC_ADDRESSES,
        command = suggest!("pontoon edit node/{}", node)
    )]
    Annotation { node: String },
    #[error("No gateway has a public address. Give the nodes the annotation {key}.", key = PUBLIC_ADDRESSES)]
    NoAddress,
    #[error("All gateways for the {kind} records are down, so the last records stay.")]
    AllDown { kind: &'static str },
    #[error(
        "Node {node} is cordoned or its gateway is unavailable, but it is in the records, because no healthy gateway can replace it. Keep it running."
    )]
    LastResort { node: String },
}

/// The content of the ConfigMap.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RecordStatus {
    owned: BTreeSet<IpAddr>,
    problems: String,
    pub(super) nodes: BTreeMap<String, DnsPresence>,
}

impl RecordStatus {
    pub(super) fn of(view: &View) -> Self {
        let stored = view.get(&Key::new("configmaps", DNS_RECORDS.0, DNS_RECORDS.1));
        let map = stored
            .and_then(|it| it.content::<ConfigMap>().ok())
            .unwrap_or_default();
        let nodes = DnsPresence::of(&map);
        let mut data = map.data.unwrap_or_default();
        let [owned, problems] = [OWNED, PROBLEMS].map(|key| data.remove(key).unwrap_or_default());
        Self {
            owned: owned.split(',').filter_map(|it| it.parse().ok()).collect(),
            problems,
            nodes,
        }
    }
}

#[async_trait]
impl Task for DnsRecords {
    async fn step(&mut self) -> Result<Next, StepError> {
        let view = self.store.view();
        let mut status = RecordStatus::of(&view);
        let mut problems = match view.get(&Key::new("secrets", DNS_RECORDS.0, DNS_RECORDS.1)) {
            // The names of a trial are the original's.
            Some(secret) if !is_trial(&view) => self.follow(&view, secret, &mut status).await?,
            _ => {
                status.nodes.clear();
                Vec::new()
            }
        };
        metrics::gauge!(PROBLEMS_GAUGE).set(problems.len() as f64);
        problems.truncate(DNS_PROBLEMS_COUNT);
        status.problems = Vec::from_iter(problems.iter().map(ToString::to_string)).join("\n");
        self.save(&status).await?;
        Ok(Next::within(GATEWAYS_CHECK_PERIOD))
    }
}

impl DnsRecords {
    pub(super) fn new(store: Fenced, world: World) -> Self {
        metrics::describe_gauge!(
            PROBLEMS_GAUGE,
            "Problems that keep DNS records from following the healthy gateways."
        );
        let mut caches = DnsCaches::default();
        let stored = RecordStatus::of(&store.view()).nodes;
        for ttl in stored.into_values().filter_map(DnsPresence::wait_seconds) {
            caches.note_ttl(ttl);
        }
        Self {
            store,
            world,
            selector: AddressSelector::default(),
            caches,
            last: None,
        }
    }

    /// Updates the records if that is due, and gives all present problems.
    async fn follow(
        &mut self,
        view: &View,
        secret: &Object,
        status: &mut RecordStatus,
    ) -> Result<Vec<Problem>, StepError> {
        let publisher = match Publisher::of(&secret.value()?) {
            Ok(publisher) => publisher,
            Err(error) => return Ok(vec![Problem::Settings(error)]),
        };
        let (addresses, mut problems) = addresses(view);
        let gateways = gateways::of(view);
        let now = self.world.clock().monotonic();
        let plan = self.selector.plan(&addresses, &status.owned, now);
        problems.extend(last_resorts(&gateways, &addresses, &plan));
        let same = self
            .last
            .take()
            .filter(|it| it.settings == secret.revision && it.plan == plan);
        let attempt = match same {
            Some(last) if now < last.repeat_at => last,
            last => {
                status.owned.extend(&plan.present);
                self.caches.note_ttl(publisher.ttl());
                status.nodes = self.caches.nodes(&gateways, &status.owned, &plan, now);
                self.save(status).await?;
                let failures = self.publish(&publisher, &plan).await;
                if !failures.is_empty() {
                    tracing::warn!(?failures, "DNS records cannot be updated");
                } else if last.is_none() && !plan.present.is_empty() {
                    tracing::info!(addresses = ?plan.present, "DNS records are updated");
                }
                let backoff = match last {
                    _ if failures.is_empty() => DNS_RECORDS_PERIOD,
                    Some(last) if !last.failures.is_empty() => {
                        DNS_RECORDS_PERIOD.min(last.backoff * 2)
                    }
                    _ => DNS_FIRST_RETRY,
                };
                Attempt {
                    settings: secret.revision,
                    plan,
                    failures,
                    backoff,
                    repeat_at: now + backoff,
                }
            }
        };
        if attempt.failures.is_empty() {
            // Somebody else may get the address of a node that has left.
            status
                .owned
                .retain(|it| addresses.contains_key(it) || !attempt.plan.absent.contains(it));
        }
        status.nodes = self
            .caches
            .nodes(&gateways, &status.owned, &attempt.plan, now);
        let failures = attempt.failures.iter().cloned().map(Problem::Update);
        let problems = failures.chain(problems).collect();
        self.last = Some(attempt);
        Ok(problems)
    }

    async fn publish(
        &mut self,
        publisher: &Publisher,
        plan: &RecordPlan,
    ) -> Vec<Arc<PublishError>> {
        let results = publisher.publish(plan, &*self, self.world.now()).await;
        match results.iter().flatten().max() {
            Some(&ttl) if results.iter().all(Result::is_ok) => {
                self.caches
                    .note_update(plan, ttl, self.world.clock().monotonic());
            }
            Some(&ttl) => self.caches.note_ttl(ttl),
            None => {}
        }
        results
            .into_iter()
            .filter_map(Result::err)
            .map(Arc::new)
            .collect()
    }

    async fn save(&self, status: &RecordStatus) -> Result<(), StepError> {
        if RecordStatus::of(&self.store.view()) == *status {
            return Ok(());
        }
        let (namespace, name) = DNS_RECORDS;
        let owned = Vec::from_iter(status.owned.iter().map(ToString::to_string)).join(",");
        let nodes = json!(status.nodes).to_string();
        let data = json!({OWNED: owned, PROBLEMS: status.problems, (DnsPresence::KEY): nodes});
        let written = self.store.write(request(&self.world), Start::Local, |draft| {
            let target = target(draft.view, "ConfigMap", namespace, name);
            if draft.view.get(&target.key()).is_none() {
                let metadata = json!({"namespace": namespace, "name": name});
                let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
                return draft.create(&target, map).map(drop);
            }
            let current = draft.current(&target)?;
            let mut map = current.value.clone();
            map["data"] = data.clone();
            draft.update(&target, &current, map, Part::Main).map(drop)
        });
        written.await?;
        Ok(())
    }
}

#[async_trait]
impl Fence for DnsRecords {
    async fn confirm(&self) -> Result<(), StoreError> {
        let read = self.store.read().await;
        read.map(drop)
            .map_err(|error| StoreError(error.to_string()))
    }
}

impl Drop for DnsRecords {
    fn drop(&mut self) {
        metrics::gauge!(PROBLEMS_GAUGE).set(0);
    }
}

/// The public addresses with the health of their best gateway, and what is wrong with them.
pub(super) fn addresses(view: &View) -> (BTreeMap<IpAddr, GatewayHealth>, Vec<Problem>) {
    let (mut all, mut problems) = (BTreeMap::<IpAddr, GatewayHealth>::new(), Vec::new());
    for gateway in gateways::of(view) {
        if gateway.addresses.is_none() {
            problems.push(Problem::Annotation {
                node: gateway.name.clone(),
            });
        }
        for address in gateway.addresses.iter().flatten() {
            let best = all.entry(*address).or_insert(gateway.health);
            *best = gateway.health.min(*best);
        }
    }
    if all.is_empty() {
        problems.push(Problem::NoAddress);
    }
    for (is_ipv6, kind) in [(false, "A"), (true, "AAAA")] {
        let family = all.iter().filter(|it| it.0.is_ipv6() == is_ipv6);
        if family.map(|it| *it.1).min() == Some(GatewayHealth::Down) {
            problems.push(Problem::AllDown { kind });
        }
    }
    (all, problems)
}

/// The nodes that get visitors although somebody may be about to switch them off.
pub(super) fn last_resorts(
    all: &[Arc<gateways::Gateway>],
    addresses: &BTreeMap<IpAddr, GatewayHealth>,
    plan: &RecordPlan,
) -> Vec<Problem> {
    let is_needed = |address: &IpAddr| {
        plan.present.contains(address) && addresses.get(address) == Some(&GatewayHealth::Standby)
    };
    all.iter()
        .filter(|it| it.health == GatewayHealth::Standby)
        .filter(|it| it.addresses.iter().flatten().any(is_needed))
        .map(|it| Problem::LastResort {
            node: it.name.clone(),
        })
        .collect()
}
