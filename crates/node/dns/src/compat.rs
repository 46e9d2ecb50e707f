//! Earlier forms of this crate's interface.

use crate::entry::{Address, Entry};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;

impl Entry {
    /// As [`Entry::read`], with named ports only, and with endpoints only for a headless service.
    #[must_use]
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
