//! Where each node's pods are, for the agents of the others.

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use k8s_openapi::api::core::v1::Node;
use pontoon_api::Resource as _;
use pontoon_objects::summaries::NodeSummary;
use pontoon_state::{Object, View};
use pontoon_wire::node::v1 as wire;
use std::sync::Arc;

pub(super) const NODES: &str = Node::RESOURCE;

/// By the name of the node.
pub(super) type Routes = OrdMap<Arc<str>, wire::NodeRoute>;

/// How the other nodes differ from what was sent, if they do. Without `sent`, all of them.
pub(super) fn update(sent: Option<&Routes>, now: &Routes, own: &str) -> Option<wire::NodeRoutes> {
    let mut update = wire::NodeRoutes {
        all: sent.is_none(),
        ..wire::NodeRoutes::default()
    };
    for difference in sent.unwrap_or(&Routes::new()).diff(now) {
        match difference {
            DiffItem::Add(_, route)
            | DiffItem::Update {
                new: (_, route), ..
            } => update.nodes.push(route.clone()),
            DiffItem::Remove(name, _) => update.gone.push(name.to_string()),
        }
    }
    update.nodes.retain(|route| route.name != own);
    update.gone.retain(|name| name != own);
    (update != wire::NodeRoutes::default()).then_some(update)
}

/// A node's route; `None` until it has both an address and a range for its pods.
pub(super) fn of(view: &View, node: &Arc<Object>) -> Option<wire::NodeRoute> {
    let summary = view.summary::<NodeSummary>(node).ok()?;
    Some(wire::NodeRoute {
        name: node.key.name.to_string(),
        address: summary.address?.to_string(),
        pod_cidr: summary.pod_cidr.clone()?,
    })
}
