//! The nodes on which published ports answer.

use crate::Manifests;
use crate::node::Remark;
use crate::object::{NodeAddress, Object};
use crate::render::HOSTNAME_LABEL;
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
        for node in nodes.iter().map(Object::of) {
            let name = node.metadata.labels.get(HOSTNAME_LABEL);
            let entry =
                |it: &NodeAddress<'_>| Some((it.address.parse::<IpAddr>().ok()?, name?.to_owned()));
            let entries = node.status.addresses.iter().filter_map(entry);
            self.by_address
                .extend(entries.filter(|it| !it.0.is_loopback()));
        }
    }

    /// Notes where the project's workloads are tied.
    pub fn note_workloads(&mut self, running: &[Value]) {
        self.by_service.extend(running.iter().filter_map(|it| {
            let pod = Object::of(it).spec.template;
            Some((pod.service()?.to_owned(), pod.node()?.to_owned()))
        }));
    }
}

impl Manifests {
    /// Warns of ports that open on more nodes than before, or on fewer than all.
    pub(crate) fn port_warnings(&self, cluster: &[Object<'_>]) -> Vec<Remark> {
        let local = cluster
            .iter()
            .filter(|it| it.spec.external_traffic_policy == "Local");
        let local = BTreeSet::from_iter(local.map(Object::named));
        // Zero for a user who may not list them.
        let nodes = cluster
            .iter()
            .filter(|it| !it.status.addresses.is_empty())
            .count();
        let mut warnings = Vec::new();
        let objects = self.objects.iter().map(|(new, at)| (Object::of(new), at));
        for (new, at) in objects.filter(|it| it.0.spec.external_traffic_policy == "Cluster") {
            let name = new.metadata.name;
            if nodes != 1 && local.contains(&new.named()) {
                warnings.push(at.says(format!(
                    "the ports of service/{name} now open on all nodes, and a client through another node has a private address; \
                     mode: host keeps a port on the service's own node"
                )));
            }
            if nodes > NODE_ADDRESSES && new.spec.r#type == "LoadBalancer" {
                warnings.push(at.says(format!(
                    "without an address pool, the ports of service/{name} open on only {NODE_ADDRESSES} of {nodes} nodes; its status lists them"
                )));
            }
        }
        warnings
    }
}
