//! An older server sends whole services instead of differences.

use super::Services;
use crate::ledger::Ledger;
use pontoon_services::{Name, Service};
use pontoon_wire::node::v1::ServiceUpdate;
use std::sync::Arc;

impl Services {
    /// Takes a whole service.
    pub(crate) fn take_update(&self, update: &ServiceUpdate, ledger: &Ledger) {
        let name = Name::new(&update.namespace, &update.name);
        let slices = update.slices.iter().map(|slice| &**slice);
        let service = (!update.deleted).then(|| Service::read(&update.service, slices));
        let Ok(service) = service.transpose().inspect_err(|error| {
            tracing::error!(?name, %error, "a service cannot be read and is passed over");
        }) else {
            return;
        };
        let mut table = self.table();
        Arc::make_mut(&mut table).set(&name, service);
        let mut local = self.state.lock().endpoints.clone();
        local.replace(&name, &table.local_to(self.node.as_str()));
        if let Some(named) = &mut self.state.lock().named {
            named.insert(name);
        }
        self.adopt((table, local), Some(ledger), update.revision);
    }

    /// Removes the services that such a server has not named in this session.
    pub(super) fn remove_unnamed(&self, ledger: &Ledger, revision: u64) {
        let named = self.state.lock().named.take();
        if let Some(named) = named {
            let (known, mut table) = (self.table(), self.table());
            for (name, _) in known.iter().filter(|(name, _)| !named.contains(name)) {
                Arc::make_mut(&mut table).set(name, None);
            }
            let local = table.local_to(self.node.as_str());
            self.adopt((table, local), Some(ledger), revision);
        }
    }
}
