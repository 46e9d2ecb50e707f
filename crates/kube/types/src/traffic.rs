//! The names by which servers and nodes agree on the traffic of Services and pods.

use crate::volume::annotation;
use k8s_openapi::api::core::v1::Service;

/// On a Service: its cluster IP leads to its pods on every port and protocol.
pub const ALL_PORTS: &str = "pontoon/all-ports";

/// On a Service with `publishNotReadyAddresses`: unready pods serve only while none is ready.
pub const PREFER_READY: &str = "pontoon/prefer-ready";

/// On a Service: a node prefers its own pods for clients from outside, and listens at localhost.
pub const EVERY_NODE: &str = "pontoon/every-node";

/// The condition of a Service that may listen at localhost. Its author cannot write it.
pub const LOCALHOST: &str = "pontoon/Localhost";

/// On a pod: the name by which pods of its namespace and node may join its network namespace.
pub const SHARE_NETWORK: &str = "pontoon/share-network";

/// On a pod: it runs in the network namespace that another pod shares by this name.
pub const NETWORK_OF: &str = "pontoon/network-of";

/// Whether an annotation of a Service is `true`.
#[must_use]
pub fn has(service: &Service, name: &str) -> bool {
    annotation(&service.metadata, name) == Some("true")
}

/// The most addresses of nodes that a LoadBalancer Service gets.
pub const NODE_ADDRESSES: usize = 28;

/// The topic of granted external IPs. A key is `NAMESPACE/NAME`, and its value maps addresses to ports.
pub const EXTERNAL_IPS_TOPIC: &str = "external-ips";

/// The condition of a Service with an external IP that is not granted. It only informs.
pub const EXTERNAL_IPS: &str = "pontoon/ExternalIPs";

/// The reason of [`EXTERNAL_IPS`] when the address or a port is in use.
pub const EXTERNAL_IP_CONFLICT: &str = "Conflict";

/// The label of a Service that another proxy serves. Nodes make no rules for it.
pub const PROXY_NAME: &str = "service.kubernetes.io/service-proxy-name";

/// The label of an EndpointSlice that is only for DNS.
pub const HEADLESS: &str = "service.kubernetes.io/headless";

/// The label of the EndpointSlices that are made from a selector, and its value.
pub const SLICE_MANAGER: (&str, &str) = (
    "endpointslice.kubernetes.io/managed-by",
    "endpointslice-controller.k8s.io",
);
