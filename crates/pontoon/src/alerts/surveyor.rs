//! Surveys the cluster, and puts what follows into the outbox.

use super::ending::{Aftermath, belongs_to};
use super::message::{Source, Status};
use super::outbox::{Outbox, Stage};
use super::receiver::{Round, Shared};
use super::traffic::{Flow, Route, ingress_services, is_outage, rests_on_requests};
use super::{Alerts, connect};
use crate::limits::ALERT_TIMEOUT;
use k8s_openapi::api::networking::v1::Ingress;
use pontoon_client::Client;
use pontoon_diagnosis::internal::{
    AlertTracker, AlertUpdate, Finding, OpenAlert, Survey, cluster_name, summarize_alerts,
};
use pontoon_diagnosis::{
    Health, Subject,
    alerts::{Key, NAME, NAMESPACE},
};
use pontoon_identity::Kubeconfig;
use pontoon_objects::{Catalogue, Target};
use pontoon_operations::internal::{
    Catalog,
    findings::{diagnose_again, rest_after, survey},
};
use pontoon_state::Replica as _;
use reqwest::Url;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::Instant;

pub(super) struct Surveyor {
    pub(super) server: Alerts,
    pub(super) shared: Arc<Shared>,
    pub(super) after: Duration,
    pub(super) console: Option<Url>,
    pub(super) tracker: AlertTracker,
    /// The alert whose end was checked last. The next round goes on behind it.
    pub(super) checked: Option<Key>,
    /// Since when each alert has waited for its end to be confirmed.
    pub(super) calm_since: BTreeMap<Key, Instant>,
    /// When a notice last showed that the fault of such an alert goes on.
    pub(super) remnant_seen: BTreeMap<Key, Instant>,
}

impl Surveyor {
    /// Also gives how long to rest for what it has cost.
    pub(super) async fn round(&mut self) -> (Round, Duration) {
        let mut source = Source {
            cluster: self.cluster_name(),
            console: self.console.clone(),
            resources: BTreeMap::new(),
        };
        let rest = Box::pin(self.survey(&mut source)).await;
        self.shared
            .edit(|it| it.report(Stage::Survey, rest.as_ref().err()));
        let round = Round {
            test: source.test(),
            is_surveyed: rest.is_ok(),
        };
        (round, rest.unwrap_or_default())
    }

    fn cluster_name(&self) -> String {
        let data = self
            .server
            .config_map(cluster_name::NAMESPACE, cluster_name::NAME);
        if let Some(name) = data
            .get(cluster_name::KEY)
            .and_then(|it| cluster_name::parse(it))
        {
            return name;
        }
        let mut outbox = self.shared.outbox.lock();
        if outbox.host.is_empty()
            && let Ok(kubeconfig) = Kubeconfig::read(&self.server.kubeconfig, None)
            && let Ok(url) = Url::parse(&kubeconfig.server)
        {
            outbox.host.push_str(url.host_str().unwrap_or_default());
        }
        outbox.host.clone()
    }

    async fn survey(&mut self, source: &mut Source) -> anyhow::Result<Duration> {
        let client = connect(self.server.api, &self.server.kubeconfig, "alerts")?;
        let began = Instant::now();
        let mut survey = Box::pin(survey(&client, "")).await?;
        let rest = rest_after(survey.objects, began.elapsed());
        let open = self.shared.outbox.lock().open();
        // Only another receiver can report that one fails.
        if self.shared.outbox.lock().reached.len() < 2 {
            survey.causes.retain(|it| !is_settings(&it.0.subject));
        }
        summarize_alerts(&mut survey, &open.keys().cloned().collect());
        if let Ok(Catalog(kinds)) = Catalog::served(&client).await {
            // Of two kinds with one name, the first counts.
            source.resources.extend(
                kinds
                    .iter()
                    .rev()
                    .map(|it| (it.kind.clone(), it.qualified_plural())),
            );
        }
        let (mut calm, mut silent) = (Vec::new(), open.clone());
        for (key, update) in
            self.tracker
                .observe(&survey, &open, self.after, self.server.world.now())
        {
            match update {
                AlertUpdate::Firing {
                    alert,
                    faults,
                    is_news,
                } => {
                    let message = source.firing(&key, &alert, &faults);
                    let findings = faults.iter().flat_map(|it| it.1.iter().chain([&it.0]));
                    let mut outbox = self.shared.outbox.lock();
                    outbox.fire(key.clone(), alert, message, is_news);
                    outbox.add_flows(&key, findings.filter_map(Flow::of));
                    silent.remove(&key);
                }
                AlertUpdate::Acknowledged => {
                    let known = acknowledged_faults(&survey, &key.subject());
                    let is_other_fault =
                        !known.is_empty() && !known.iter().any(|it| rests_on_requests(&it.state));
                    if is_other_fault && open.get(&key).is_some_and(is_outage) {
                        calm.push(key);
                    } else {
                        self.acknowledge(source, &key, &known);
                        silent.remove(&key);
                    }
                }
                AlertUpdate::Calm => calm.push(key),
            }
        }
        // Every cluster has the Service of its API.
        anyhow::ensure!(survey.objects > 0, "no objects can be listed");
        let (before, now) = (std::mem::take(&mut self.calm_since), Instant::now());
        for key in calm {
            let since = before.get(&key).copied().unwrap_or(now);
            self.calm_since.insert(key, since);
        }
        self.remnant_seen
            .retain(|key, _| self.calm_since.contains_key(key));
        if !silent.is_empty() {
            Box::pin(self.review(&client, source, &survey, &silent)).await;
        }
        self.shared.edit(Outbox::sweep);
        Ok(rest)
    }

    /// Looks at the open alerts that do not fire.
    async fn review(
        &mut self,
        client: &Client,
        source: &Source,
        survey: &Survey,
        silent: &BTreeMap<Key, OpenAlert>,
    ) {
        let fetch = Box::pin(pontoon_client::internal::signals(client, ""));
        let signals = tokio::time::timeout(ALERT_TIMEOUT, fetch).await;
        let signals = signals.ok().and_then(Result::ok).flatten();
        let mut silent = Vec::from_iter(silent);
        silent.sort_by_key(|it| Some(it.0) <= self.checked.as_ref());
        // Confirming an end may wait for nodes.
        let began = Instant::now();
        for (key, alert) in silent {
            let since = self.calm_since.get(key).copied();
            let aftermath = Aftermath {
                subject: key.subject(),
                causes: &alert.causes,
                flows: self.flows(key),
                survey,
                signals: signals.as_ref(),
                calm: since.map_or(Duration::ZERO, |it| it.elapsed().saturating_add(self.after)),
            };
            let remnants = aftermath.remnants();
            if remnants.iter().any(|it| it.acknowledged.is_none()) {
                self.remnant_seen.insert(key.clone(), began);
            } else if !remnants.is_empty() {
                self.acknowledge(source, key, &remnants);
            } else if let Some(since) = since
                && began.elapsed() < ALERT_TIMEOUT
            {
                let waited = self.remnant_seen.get(key).unwrap_or(&since).elapsed();
                Box::pin(self.confirm_end(client, source, key, &aftermath, waited)).await;
                self.checked = Some(key.clone());
            }
        }
    }

    /// A backend that its route has dropped gets no more requests, so the others stand for it.
    fn flows(&self, key: &Key) -> Vec<Flow> {
        let mut flows = self.shared.outbox.lock().flows(key);
        for flow in &mut flows {
            if self
                .backends(flow)
                .is_some_and(|it| !it.contains(&flow.service))
            {
                flow.service.clear();
            }
        }
        flows
    }

    fn backends(&self, flow: &Flow) -> Option<Vec<String>> {
        let key = |version: &str| {
            let kind = Catalogue::of(&self.server.replica.view()).by_kind(version, &flow.kind)?;
            Some(Target::new(kind, &flow.namespace, &flow.name).key())
        };
        if flow.kind == "Ingress" {
            let ingress: Ingress = self.server.stored(&key("networking.k8s.io/v1")?)?;
            return Some(ingress_services(ingress.spec?, &flow.namespace));
        }
        let route: Route = self.server.stored(&key("gateway.networking.k8s.io/v1")?)?;
        Some(route.services(&flow.namespace))
    }

    /// A fault may seem to have ended only because something could not be looked at.
    async fn confirm_end(
        &self,
        client: &Client,
        source: &Source,
        key: &Key,
        aftermath: &Aftermath<'_>,
        waited: Duration,
    ) {
        if is_settings(&key.subject()) {
            self.close(
                source,
                key,
                Status::Resolved,
                "has no failing receiver any more.",
            );
            return;
        }
        match diagnose_again(client, &key.subject()).await {
            Ok(Some(now)) => {
                let is_known = now.health == Health::Ill && now.acknowledged.is_some();
                if is_known && (aftermath.flows.is_empty() || rests_on_requests(&now.state)) {
                    self.acknowledge(source, key, &[&now]);
                } else if let Some((status, summary)) = aftermath.ending(&now, waited, self.after) {
                    self.close(source, key, status, &summary);
                }
            }
            Ok(None) => self.close(
                source,
                key,
                Status::Resolved,
                "has no fault any more, or is gone.",
            ),
            Err(error) => tracing::warn!(%error, "the end of an alert cannot be confirmed"),
        }
    }

    /// It names the findings, because they need not be those that raised the alert.
    fn acknowledge(&self, source: &Source, key: &Key, known: &[&Finding]) {
        let mut lines =
            vec!["raises no alert while the fault that remains is acknowledged.".to_owned()];
        lines.extend(known.iter().map(|it| it.title()));
        self.close(source, key, Status::Acknowledged, &lines.join("\n  - "));
    }

    fn close(&self, source: &Source, key: &Key, status: Status, summary: &str) {
        let message = source.message(status, Some(key), &format!("{} {summary}", key.subject()));
        self.shared.outbox.lock().close(key, message);
    }
}

fn is_settings(it: &Subject) -> bool {
    it.kind == "Secret" && it.namespace == NAMESPACE && it.name == NAME
}

fn acknowledged_faults<'a>(survey: &'a Survey, subject: &Subject) -> Vec<&'a Finding> {
    let all = survey.acknowledged.iter();
    all.filter(|it| it.health == Health::Ill && belongs_to(it, subject))
        .collect()
}
