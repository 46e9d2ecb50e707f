//! What the gateway has been told, and so what it must be told next.

use super::external::Lookup;
use crate::limits::EXTERNAL_NAME_FIRST_MAX;
use crate::network::Network;
use crate::network::services::follower::Destination;
use imbl::{OrdMap, ordmap::DiffItem};
use pontoon_gateway::internal::Change;
use pontoon_network::dataplane::ServiceKey;
use pontoon_routes::{Target, internal::Entry};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::Instant;

type Table = OrdMap<String, Arc<str>>;

pub(super) struct Told {
    network: Arc<Network>,
    table: Table,
    /// By the key of their site.
    targets: BTreeMap<String, BTreeSet<Target>>,
    /// The number of sites that name each target.
    used: BTreeMap<Target, usize>,
    external: BTreeMap<Target, Lookup>,
    /// The keys of entries that a newer server has written.
    unreadable: BTreeSet<String>,
}

impl Told {
    pub(super) fn new(network: Arc<Network>) -> Self {
        Self {
            network,
            table: Table::new(),
            targets: BTreeMap::new(),
            used: BTreeMap::new(),
            external: BTreeMap::new(),
            unreadable: BTreeSet::new(),
        }
    }

    /// The change that leads to `table` and to the present endpoints of the `dirty` services.
    pub(super) async fn change(
        &mut self,
        table: Table,
        dirty: BTreeSet<ServiceKey>,
    ) -> Option<Change> {
        let mut change = Change {
            all: self.table.is_empty(),
            entries: self.entries(table),
            endpoints: Vec::new(),
        };
        let mut stale = BTreeSet::new();
        for (key, entry) in &change.entries {
            self.count_targets(key, entry.as_ref(), &mut stale);
        }
        for key in dirty {
            let first = Target {
                namespace: key.namespace,
                service: key.name,
                port: String::new(),
            };
            let ports = self.used.range(&first..).map(|(target, _)| target);
            stale.extend(
                ports
                    .take_while(|it| it.namespace == first.namespace && it.service == first.service)
                    .cloned(),
            );
        }
        for target in stale {
            let key = ServiceKey {
                namespace: target.namespace.clone(),
                name: target.service.clone(),
            };
            self.external.remove(&target);
            let destination = match target.host() {
                Some((name, port)) => Some(Destination::Name(name.to_owned(), port)),
                None => self.network.services.destination(&key, &target.port),
            };
            match destination {
                None => change.endpoints.push((target, Vec::new())),
                Some(Destination::Pods(pods)) => change.endpoints.push((target, pods)),
                Some(Destination::Name(name, port)) => {
                    let lookup = Lookup::start(Arc::clone(&self.network), &target, name, port);
                    self.external.insert(target, lookup);
                }
            }
        }
        let due = Instant::now() + EXTERNAL_NAME_FIRST_MAX;
        for (target, lookup) in &mut self.external {
            change
                .endpoints
                .extend(lookup.news(due).await.map(|found| (target.clone(), found)));
        }
        (change.all || !change.entries.is_empty() || !change.endpoints.is_empty()).then_some(change)
    }

    pub(super) fn problems(&self) -> impl Iterator<Item = super::Problem> {
        let names = self.external.iter().filter_map(|(target, lookup)| {
            let (namespace, problem) = (&target.namespace, lookup.problem()?);
            let part = super::GatewayPart::ExternalName(namespace, &target.service);
            let message = match target.host() {
                Some(_) => format!("in namespace {namespace}, the authentication server {problem}"),
                None => format!(
                    "Service {namespace}/{}: externalName {problem}",
                    target.service
                ),
            };
            let path = format!("{part}={}", lookup.name);
            Some((message, target.host().is_none().then_some(path)))
        });
        names.chain(
            self.unreadable
                .iter()
                .map(|key| (format!("{key} is not used: it needs a newer agent"), None)),
        )
    }

    fn entries(&mut self, table: Table) -> Vec<(String, Option<Entry>)> {
        let mut entries = Vec::new();
        for difference in self.table.diff(&table) {
            let (key, entry) = match difference {
                DiffItem::Add(key, json)
                | DiffItem::Update {
                    new: (key, json), ..
                } => (key, serde_json::from_str(json)),
                DiffItem::Remove(key, _) => (key, Ok(None)),
            };
            if let Ok(entry) = entry {
                self.unreadable.remove(key);
                entries.push((key.clone(), entry));
            } else {
                self.unreadable.insert(key.clone());
            }
        }
        self.table = table;
        entries
    }

    /// Adds the targets that no site has named so far to `fresh`.
    fn count_targets(&mut self, key: &str, entry: Option<&Entry>, fresh: &mut BTreeSet<Target>) {
        let before = self.targets.remove(key);
        if let Some(entry) = entry {
            let targets: BTreeSet<Target> = entry.targets().into_iter().cloned().collect();
            for target in &targets {
                let count = self.used.entry(target.clone()).or_default();
                *count += 1;
                fresh.extend((*count == 1).then(|| target.clone()));
            }
            self.targets.insert(key.to_owned(), targets);
        }
        for target in before.into_iter().flatten() {
            if let Some(count @ 2..) = self.used.remove(&target) {
                self.used.insert(target, count - 1);
            } else {
                self.external.remove(&target);
            }
        }
    }
}
