//! The nodes on which published ports answer.

use crate::Manifests;
use crate::node::Remark;
use crate::render::HOSTNAME_LABEL;
use crate::running::{list, service, text};
use crate::stored::named;
use pontoon_types::internal::traffic::NODE_ADDRESSES;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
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

impl Manifests {
    /// Warns of ports that open on more nodes than before, or on fewer than all.
    pub(crate) fn port_warnings(&self, cluster: &[Value]) -> Vec<Remark> {
        let has_policy =
            |it: &Value, policy: &str| text(it, "/spec/externalTrafficPolicy") == policy;
        let local = BTreeSet::from_iter(
            cluster
                .iter()
                .filter(|it| has_policy(it, "Local"))
                .map(named),
        );
        // Zero for a user who may not list them.
        let nodes = cluster
            .iter()
            .filter(|it| !list(it, "/status/addresses").is_empty())
            .count();
        let mut warnings = Vec::new();
        for (new, at) in self
            .objects
            .iter()
            .filter(|it| has_policy(&it.0, "Cluster"))
        {
            let name = text(new, "/metadata/name");
            if nodes != 1 && local.contains(&named(new)) {
                warnings.push(at.says(format!(
                    "the ports of service/{name} now open on all nodes, and a client through another node has a private address; \
                     mode: host keeps a port on the service's own node"
                )));
            }
            if nodes > NODE_ADDRESSES && text(new, "/spec/type") == "LoadBalancer" {
                warnings.push(at.says(format!(
                    "without an address pool, the ports of service/{name} open on only {NODE_ADDRESSES} of {nodes} nodes; its status lists them"
                )));
            }
        }
        warnings
    }
}
