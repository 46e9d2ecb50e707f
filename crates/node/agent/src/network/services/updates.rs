//! How services come to the node: from the ledger, or as differences.

use super::Services;
use crate::ledger::{Ledger, ServiceEntry};
use pontoon_services::{DifferenceError, Digests, Incoming, LocalEndpoints, Name, Service, Table};
use pontoon_wire::internal::node::v1::Facts;
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Services {
    /// Begins with what the ledger holds: rules and names are the same before the first server is
    /// reached.
    pub(crate) fn restore(&self, entries: &[ServiceEntry]) {
        let mut table = Table::default();
        for entry in entries {
            let slices = entry.slices.iter().map(|slice| slice.get().as_bytes());
            match Service::read(entry.service.get().as_bytes(), slices) {
                Ok(service) => {
                    let metadata = &service.object().metadata;
                    let [namespace, name] = [&metadata.namespace, &metadata.name]
                        .map(|part| part.as_deref().unwrap_or_default());
                    table.set(&Name::new(namespace, name), Some(service));
                }
                Err(error) => tracing::warn!(%error, "a service of the ledger cannot be read"),
            }
        }
        if !entries.is_empty() {
            self.state.lock().replace = true;
            let local = table.local_to(self.node.as_str());
            self.adopt((Arc::new(table), local), None, 0);
        }
        self.names.restored();
    }

    /// What a server needs to send only the services that this node lacks.
    pub(crate) fn digests(&self) -> Digests {
        self.table().digests().clone()
    }

    /// A session began: it will bring the services up to date.
    pub(crate) fn begin_session(&self) {
        let mut state = self.state.lock();
        state.named = Some(BTreeSet::new());
        // This server may know less than the last one.
        state.progress.revision = 0;
    }

    /// Takes a part of a difference.
    pub(crate) fn take_difference(
        &self,
        incoming: &mut Incoming,
        facts: &Facts,
        ledger: &Ledger,
    ) -> Result<(), DifferenceError> {
        self.state.lock().named = None;
        if let Some(table) = incoming.take(&self.table(), facts)? {
            self.adopt((table, incoming.local()), Some(ledger), facts.revision);
        }
        Ok(())
    }

    /// The node has every service that existed at `revision`: others are gone, and so are rules of
    /// services that nobody knows.
    pub(crate) fn synced(&self, ledger: &Ledger, revision: u64) {
        self.remove_unnamed(ledger, revision);
        self.names.synced();
        let mut state = self.state.lock();
        state.replace = !self.is_hollow;
        self.changed(state, revision);
    }

    pub(super) fn table(&self) -> Arc<Table> {
        self.state.lock().table.clone()
    }

    /// Goes on with another table, which is the server's at `revision`.
    pub(super) fn adopt(
        &self,
        (table, local): (Arc<Table>, LocalEndpoints),
        ledger: Option<&Ledger>,
        revision: u64,
    ) {
        let mut state = self.state.lock();
        let before = std::mem::replace(&mut state.table, table.clone());
        let local_before = std::mem::replace(&mut state.endpoints, local.clone());
        state.forget_removed();
        if !self.is_hollow {
            let changed = table
                .changed_since(&before)
                .chain(local.changed_since(&local_before));
            for name in BTreeSet::from_iter(changed) {
                self.pass_on(&mut state, name);
                if let Some(ledger) = ledger {
                    keep(ledger, name, table.get(name), (self.node.as_str(), &local));
                }
            }
        }
        self.changed(state, revision);
    }
}

fn keep(
    ledger: &Ledger,
    name: &Name,
    service: Option<&Arc<Service>>,
    (node, local): (&str, &LocalEndpoints),
) {
    fn raw(object: &impl Serialize) -> Box<RawValue> {
        to_raw_value(object).expect("Kubernetes' types can always be written")
    }
    let Some(service) = service else {
        return ledger.remove_service(name.namespace(), name.name());
    };
    let slices = local.expanded((name, service), node, |_, conditions| conditions);
    let entry = ServiceEntry {
        service: raw(&service.object()),
        slices: slices.iter().map(raw).collect(),
    };
    ledger.put_service(name.namespace(), name.name(), &entry);
}
