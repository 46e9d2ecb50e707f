//! Warns of a replicated volume in a cluster that is too small for it to help.

use crate::unreadable::find_readable;
use crate::volumes::replication::{capable_nodes, requested};
use crate::{Operation, Review, Stop};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::StorageClass;
use pontoon_api::volume::{class_of_claim, local};
use pontoon_replication::internal::{CLASS, REPLICAS};
use pontoon_state::View;
use pontoon_state::records::{Member, Record as _, Wish};
use serde_json::Value;

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    let view = review.view;
    let is_requested = if review.writes_kind::<PersistentVolumeClaim>() {
        let claim = review.new_as::<PersistentVolumeClaim>()?;
        review.operation == Operation::Create
            && (claim.and_then(class_of_claim)).is_some_and(|it| is_replicated(view, it))
    } else if review.writes_kind::<PersistentVolume>() {
        let update = review.update_of::<PersistentVolume>()?;
        update.is_some_and(|[old, new]| requested(old).is_none() && requested(new).is_some())
    } else {
        false
    };
    if let Some(warning) = is_requested.then(|| shortage(view)).flatten() {
        review.warn(warning);
    }
    Ok(())
}

/// The built-in class exists only while the cluster has two nodes for it.
fn is_replicated(view: &View, class: &str) -> bool {
    let has_replicas = |it: StorageClass| {
        it.provisioner == local::DRIVER && it.parameters.is_some_and(|it| it.contains_key(REPLICAS))
    };
    find_readable(view, "", class).map_or(class == CLASS, has_replicas)
}

fn shortage(view: &View) -> Option<String> {
    let voters = Member::all(view).filter(|it| it.1.wish == Wish::Voter);
    match (capable_nodes(view).count(), voters.count()) {
        (nodes @ ..2, _) => Some(format!(
            "a replicated volume needs two nodes that can keep replicas, and this cluster has {nodes}"
        )),
        (_, servers @ ..3) => Some(format!(
            "a replicated volume needs three servers to fail over, and this cluster has {servers}. If a server's machine fails while it has a replica, the volume stops on all nodes until that machine is back"
        )),
        _ => None,
    }
}
