//! What a node is told about its replicas. It is pure.

use k8s_openapi::api::core::v1::Node;
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::internal::trial::is_trial;
use pontoon_objects::summaries::NodeSummary;
use pontoon_replication::internal::{Assignment, Phase};
use pontoon_state::records::Record as _;
use pontoon_state::{Change, Key, Object, View};
use std::net::IpAddr;
use std::sync::Arc;

/// `None` if the node has no replica of this volume.
pub fn assignment(view: &View, node: &str, name: &str) -> Option<Assignment> {
    let record = ReplicatedVolume::get(view, name)?;
    // A node must not make a replica again that it has deleted on order.
    if !record.has_image_on(node) || record.is_released() || is_trial(view) {
        return None;
    }
    let config = record.config();
    let addresses = config.replicas.iter().filter_map(|it| {
        Some((
            it.clone(),
            address(view, view.get(&Key::of::<Node>("", it)))?,
        ))
    });
    // A replica that has recovered must report, even if it has the same to say as before.
    let report = record
        .protocol
        .reports
        .get(node)
        .filter(|_| !record.failures.contains_key(node));
    // Without a primary, an old image may be the last one.
    let is_served = record.protocol.is_verified && config.phase != Phase::Sealed;
    Some(Assignment {
        config: config.clone(),
        bytes: record.bytes,
        addresses: addresses.collect(),
        report: report.cloned(),
        is_retired: record.retired.contains(node) && (is_served || record.is_deleting),
    })
}

/// Whether a change can touch the assignments of any node.
pub fn concerns(change: &Change, view: &View) -> bool {
    let key = &change.object().key;
    &*key.resource == ReplicatedVolume::RESOURCE
        || (key.is::<Node>()
            && address(view, change.before.as_ref()) != address(view, change.after.as_ref())
            && !ReplicatedVolume::on_node(view, &key.name).is_empty())
}

fn address(view: &View, node: Option<&Arc<Object>>) -> Option<IpAddr> {
    view.summary::<NodeSummary>(node?)
        .ok()?
        .address
        .map(IpAddr::V4)
}
