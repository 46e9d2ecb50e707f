//! The nodes to which ports on one address tie their services.

use crate::render::HOSTNAME_LABEL;
use crate::running::{list, service, text};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// What the cluster says about them. Nodes are named by their label `kubernetes.io/hostname`.
#[derive(Debug, Clone, Default)]
pub struct PortNodes {
    pub(crate) by_address: BTreeMap<IpAddr, String>,
    pub(crate) by_service: BTreeMap<String, String>,
}

impl PortNodes {
    /// Notes the addresses of Nodes.
    pub fn note_nodes(&mut self, nodes: &[Value]) {
        for node in nodes {
            let name = node["metadata"]["labels"][HOSTNAME_LABEL].as_str();
            let entry = |it: &Value| {
                Some((
                    text(it, "/address").parse::<IpAddr>().ok()?,
                    name?.to_owned(),
                ))
            };
            let entries = list(node, "/status/addresses").iter().filter_map(entry);
            self.by_address
                .extend(entries.filter(|it| !it.0.is_loopback()));
        }
    }

    /// Notes where the project's workloads are tied.
    pub fn note_workloads(&mut self, running: &[Value]) {
        self.by_service.extend(running.iter().filter_map(|it| {
            let node = it["spec"]["template"]["spec"]["nodeSelector"][HOSTNAME_LABEL].as_str()?;
            Some((service(it)?.to_owned(), node.to_owned()))
        }));
    }
}
