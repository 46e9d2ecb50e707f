//! What selectors select: pods, and the parts of the agent that count as pods.

use crate::policy::Protocol;
use ipnet::Ipv4Net;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The namespace of the name server and the gateway.
pub const SYSTEM_NAMESPACE: &str = "kube-system";

/// The label of the name server. Policies that were written for CoreDNS use it.
pub const NAME_SERVER_LABEL: (&str, &str) = ("k8s-app", "kube-dns");

/// The label of the HTTP gateway.
pub const GATEWAY_LABEL: (&str, &str) = ("app.kubernetes.io/name", "pontoon-gateway");

/// The labels of a pod or namespace.
pub type Labels = BTreeMap<Arc<str>, Arc<str>>;

/// Which endpoint is meant.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Name {
    /// A pod, by namespace and name.
    Pod(Arc<str>, Arc<str>),
    /// The gateway of this node.
    Gateway(Arc<str>),
    /// The name server. It has the same address on every node.
    NameServer,
}

/// A pod as policies see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// Its uid. Parts of the agent have an empty one.
    pub uid: String,
    /// Its namespace.
    pub namespace: String,
    /// Its labels.
    pub labels: Labels,
    /// Its address, once its node has reported it.
    pub address: Option<Ipv4Addr>,
    ports: Vec<ContainerPort>,
}

/// The few fields of a Pod or Node that matter. The rest is skipped without allocation.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Object {
    metadata: Metadata,
    spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    uid: String,
    namespace: String,
    labels: Labels,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    host_network: bool,
    containers: Vec<Container>,
    init_containers: Vec<Container>,
    #[serde(rename = "podCIDR")]
    pod_cidr: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    ports: Vec<ContainerPort>,
    restart_policy: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerPort {
    name: String,
    protocol: Protocol,
    container_port: u16,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    phase: String,
    #[serde(rename = "podIP")]
    pod_ip: String,
}

impl Name {
    pub(crate) fn namespace(&self) -> &str {
        match self {
            Self::Pod(namespace, _) => namespace,
            Self::Gateway(_) | Self::NameServer => SYSTEM_NAMESPACE,
        }
    }
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Pod(namespace, name) => write!(f, "{namespace}/{name}"),
            Self::Gateway(node) => write!(f, "gateway:{node}"),
            Self::NameServer => f.write_str("dns"),
        }
    }
}

impl Endpoint {
    /// Reads a Pod. One with `hostNetwork` is no endpoint. Nor is one that has ended: its status
    /// shows an address that another pod may have.
    #[must_use]
    pub fn of_pod(json: &[u8]) -> Option<Self> {
        let Object {
            metadata,
            spec,
            status,
        } = serde_json::from_slice(json).ok()?;
        if spec.host_network || matches!(status.phase.as_str(), "Succeeded" | "Failed") {
            return None;
        }
        let sidecars = spec
            .init_containers
            .into_iter()
            .filter(|container| container.restart_policy == "Always");
        let containers = spec.containers.into_iter().chain(sidecars);
        Some(Self {
            uid: metadata.uid,
            namespace: metadata.namespace,
            labels: metadata.labels,
            address: status.pod_ip.parse().ok(),
            ports: containers.flat_map(|container| container.ports).collect(),
        })
    }

    /// The gateway of a Node. Pods see it at the last address of the node's range, which no pod gets.
    #[must_use]
    pub fn gateway_of(node: &[u8]) -> Option<Self> {
        let node: Object = serde_json::from_slice(node).ok()?;
        let pods: Ipv4Net = node.spec.pod_cidr.parse().ok()?;
        Some(Self::gateway(Some(pods.broadcast())))
    }

    /// A gateway.
    #[must_use]
    pub fn gateway(address: Option<Ipv4Addr>) -> Self {
        Self::built_in(GATEWAY_LABEL, address, Vec::new())
    }

    /// The name server, with CoreDNS's names for its ports.
    #[must_use]
    pub fn name_server(address: Option<Ipv4Addr>) -> Self {
        let ports = [("dns", Protocol::Udp), ("dns-tcp", Protocol::Tcp)].map(|(name, protocol)| {
            ContainerPort {
                name: name.to_owned(),
                protocol,
                container_port: 53,
            }
        });
        Self::built_in(NAME_SERVER_LABEL, address, ports.into())
    }

    /// The number of a named port.
    #[must_use]
    pub fn port(&self, protocol: Protocol, name: &str) -> Option<u16> {
        let found = self
            .ports
            .iter()
            .find(|port| port.protocol == protocol && port.name == name);
        found.map(|port| port.container_port)
    }

    /// The ports that its containers declare.
    pub fn ports(&self) -> impl Iterator<Item = (Protocol, u16)> {
        self.ports
            .iter()
            .map(|port| (port.protocol, port.container_port))
    }

    fn built_in(
        (key, value): (&str, &str),
        address: Option<Ipv4Addr>,
        ports: Vec<ContainerPort>,
    ) -> Self {
        Self {
            uid: String::new(),
            namespace: SYSTEM_NAMESPACE.to_owned(),
            labels: Labels::from([(key.into(), value.into())]),
            address,
            ports,
        }
    }
}
