//! Where each node's pods are, for the agents of the others.

use pontoon_state::{Change, Object, View};
use pontoon_wire::node::v1 as wire;
use std::net::Ipv4Addr;

pub(super) const NODES: &str = "nodes";

/// Every other node.
pub(super) fn all(view: &View, own: &str) -> wire::NodeRoutes {
    wire::NodeRoutes {
        all: true,
        nodes: view
            .list(NODES, None)
            .filter(|node| *node.key.name != *own)
            .filter_map(|node| of(node))
            .collect(),
        gone: Vec::new(),
    }
}

/// What a change of a node means to another one; `None` when it moves nobody's pods.
pub(super) fn changed(change: &Change, own: &str) -> Option<wire::NodeRoutes> {
    let name = &change.object().key.name;
    if **name == *own {
        return None;
    }
    let route = |object: &Option<_>| object.as_deref().and_then(of);
    let (before, after) = (route(&change.before), route(&change.after));
    if before == after {
        return None;
    }
    Some(wire::NodeRoutes {
        all: false,
        gone: match after {
            None => vec![name.to_string()],
            Some(_) => Vec::new(),
        },
        nodes: after.into_iter().collect(),
    })
}

/// A node's route; `None` until it has both an address and a range for its pods.
pub(super) fn of(node: &Object) -> Option<wire::NodeRoute> {
    let value = node.value().ok()?;
    let addresses = value["status"]["addresses"].as_array()?;
    let mut internal = addresses
        .iter()
        .filter(|address| address["type"] == "InternalIP")
        .filter_map(|address| address["address"].as_str());
    let address = internal.find(|address| address.parse::<Ipv4Addr>().is_ok())?;
    Some(wire::NodeRoute {
        name: node.key.name.to_string(),
        address: address.to_owned(),
        pod_cidr: value["spec"]["podCIDR"].as_str()?.to_owned(),
    })
}
