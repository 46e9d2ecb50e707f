//! Earlier forms of this crate's interface.

pub(crate) mod server;

use crate::entry::{Address, Entry};
use crate::handler::Dns;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use std::collections::HashSet;

impl Entry {
    /// As [`Entry::read`], with named ports only, and with endpoints only for a headless service.
    #[must_use]
    #[deprecated(note = "use `Entry::read`")]
    pub fn of<'a>(
        service: &Service,
        slices: impl IntoIterator<Item = &'a EndpointSlice>,
    ) -> Option<Self> {
        let mut entry = Self::read(service, slices)?;
        if entry.address != Address::Headless {
            entry.endpoints.clear();
        }
        let of_endpoints = entry.endpoints.iter_mut().map(|it| &mut it.ports);
        for ports in of_endpoints.chain([&mut entry.ports]) {
            ports.retain(|port| !port.name.is_empty());
        }
        Some(entry)
    }
}

impl Dns {
    /// Takes a service as the objects say it is: [`Dns::upsert`] of what can be read from them, or [`Dns::remove`] when that is nothing.
    pub fn observe(&self, service: &Service, slices: &[EndpointSlice]) {
        let metadata = &service.metadata;
        let (Some(namespace), Some(name)) = (&metadata.namespace, &metadata.name) else {
            return;
        };
        let Some(entry) = Entry::read(service, slices) else {
            return self.remove(namespace, name);
        };
        if let Err(error) = self.upsert(&entry) {
            tracing::warn!(namespace, name, %error, "a service has no names");
        }
    }

    /// Makes the zone that of exactly these services. Entries that DNS cannot carry are logged and left out.
    pub fn replace(&self, entries: &[Entry]) {
        let wanted: HashSet<_> = entries
            .iter()
            .map(|entry| (entry.namespace.as_str(), entry.name.as_str()))
            .collect();
        self.retain(&wanted);
        // One at a time: queries are answered in between.
        for entry in entries {
            if let Err(error) = self.upsert(entry) {
                tracing::warn!(namespace = entry.namespace, name = entry.name, %error, "a service has no names");
            }
        }
    }
}
