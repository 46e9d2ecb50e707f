//! The host name of a service. Programs such as RabbitMQ name their data after it.

use super::{Draft, Renderer};
use crate::budget::NODE_BYTES;
use crate::node::Result;
use crate::resume::HOST_NAME;
use crate::units::label;
use std::collections::BTreeMap;

impl Renderer<'_> {
    /// Pods that run side by side keep their own names, because programs tell peers apart by them.
    pub(super) fn host_name(
        &mut self,
        draft: &mut Draft<'_>,
        annotations: &mut BTreeMap<&str, String>,
        is_single: bool,
    ) -> Result<()> {
        let service = draft.service;
        match service.word("hostname")? {
            _ if service.word("network_mode")? == "host" => {
                if let Some(name) = service.get("hostname") {
                    self.warn(name, "hostname is ignored with network_mode: host");
                }
            }
            "" if is_single => {
                draft.pod.hostname = Some(draft.name.clone());
                annotations.insert(HOST_NAME, draft.name.clone());
            }
            "" => {}
            name if name == label(name) => draft.pod.hostname = Some(name.to_owned()),
            name => {
                self.budget.pay(&service.at, name.len() * NODE_BYTES)?;
                let labels = Vec::from_iter(name.split('.').map(label));
                draft.pod.hostname_override = Some(labels.join("."));
            }
        }
        Ok(())
    }
}
