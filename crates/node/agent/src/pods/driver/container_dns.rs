//! Docker's DNS for the pods that ask for it.

use super::Driver;
use super::sandbox::SandboxError;
use crate::limits::POLICY_WAIT;
use crate::pods::view::PodAddresses;
use k8s_openapi::api::core::v1::Pod;
use pontoon_dns::internal::NetworkPod;
use pontoon_dns::resolv::HostAlias;
use pontoon_types::internal::container_dns::{self, NAMES, NODE_ALIASES, SERVERS};
use pontoon_types::name::PodUid;

impl Driver {
    /// Returns when the pod's first query gets its answer. Call it once the pod is in its final
    /// network namespace.
    pub(super) async fn serve_container_dns(
        &self,
        place: &PodAddresses,
    ) -> Result<(), SandboxError> {
        let (pod, network) = (self.snapshot().pod, &self.node.network);
        let Some(annotations) = &pod.metadata.annotations else {
            return Ok(());
        };
        for (key, text) in annotations {
            container_dns::check(key, text).map_err(|why| SandboxError::DnsAnnotation {
                key: key.clone(),
                why,
            })?;
        }
        if !annotations.contains_key(NAMES) {
            return Ok(());
        }
        if !self.join_networks(place) {
            let message = "127.0.0.11 and the names of the pod's networks do not resolve: the pod has no network namespace, or the node has no DNS server";
            self.warn("ContainerDNSUnavailable", message.to_owned(), None);
            return Ok(());
        }
        let uid = PodUid::new(&self.view.pod.uid);
        let own = container_dns::servers(annotations.get(SERVERS).map_or("", String::as_str))
            .map_err(SandboxError::DnsServers)?;
        let served = network.dataplane.serve_loopback_dns(&uid, &own).await;
        served.map_err(SandboxError::Network)?;
        let confirmed = tokio::time::timeout(POLICY_WAIT, network.names.confirmed()).await;
        confirmed.map_err(|_| SandboxError::DnsSilent)
    }

    /// Tells the DNS server of the pod's networks. Returns whether it serves them.
    pub(super) fn join_networks(&self, place: &PodAddresses) -> bool {
        let ip = place.ips.first().filter(|_| place.netns.is_some());
        let pod = ip.and_then(|ip| NetworkPod::read(&self.snapshot().pod.metadata, *ip));
        pod.is_some()
            && self
                .node
                .network
                .names
                .set_container(&self.view.pod.uid, pod)
    }

    pub(super) fn node_alias(&self, pod: &Pod) -> Option<HostAlias> {
        let text = pod.metadata.annotations.as_ref()?.get(NODE_ALIASES)?;
        let machine = self.node.network.names.machine_address();
        Some(HostAlias {
            ip: machine.unwrap_or_else(|| self.node.network.dataplane.node_address()),
            hostnames: container_dns::node_aliases(text)
                .ok()
                .filter(|it| !it.is_empty())?,
        })
    }
}
