//! The labels that a node may give itself. Administrators single out nodes by the others, for pods
//! and for the keys of the gateway.

use k8s_openapi::api::core::v1::Node;
use pontoon_state::View;
use serde_json::Value;

const HOSTNAME: &str = "kubernetes.io/hostname";

/// Labels of reserved domains by which a node describes its machine. All but the last three are
/// those of kubelet (`k8s.io/kubelet/pkg/apis/well_known_labels.go`).
const OWN: [&str; 14] = [
    HOSTNAME,
    "kubernetes.io/arch",
    "kubernetes.io/os",
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/instance-type",
    "beta.kubernetes.io/os",
    "failure-domain.beta.kubernetes.io/region",
    "failure-domain.beta.kubernetes.io/zone",
    "node.kubernetes.io/instance-type",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
    pontoon_api::volume::local::NODE_KEEPS,
    crate::volumes::replication::NODE_REPLICATES,
    "pontoon/runs-host-image",
];

/// Domains, with those below them, whose labels are an administrator's.
const RESERVED: [&str; 3] = ["kubernetes.io", "k8s.io", "pontoon"];

/// Domains below those that are left to nodes.
const OPEN: [&str; 2] = ["kubelet.kubernetes.io", "node.kubernetes.io"];

/// Whether a node may set its label to this value, or remove it.
#[must_use]
pub fn may_set(view: &View, node: &str, key: &str, value: &Value) -> bool {
    if key == HOSTNAME {
        // Pods and local volumes choose their node by it.
        return value
            .as_str()
            .is_none_or(|name| !is_other_node(view, node, name));
    }
    let domain = key.split_once('/').map_or("", |(domain, _)| domain);
    let is_in = |parent: &&str| {
        let below = domain.strip_suffix(*parent);
        below.is_some_and(|below| below.is_empty() || below.ends_with('.'))
    };
    OWN.contains(&key) || OPEN.iter().any(is_in) || !RESERVED.iter().any(is_in)
}

pub(super) fn is_other_node(view: &View, node: &str, name: &str) -> bool {
    name != node && view.of::<Node>().find("", name).is_some()
}
