//! Guards the data on nodes' disks against writes that would strand it or share it.

use crate::limits::NAMED_DATA;
use crate::volumes::inventory::{data_on, disk_of};
use crate::volumes::operation::{self, is_stopped};
use crate::volumes::owner;
use crate::{Operation, Review, Stop};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use pontoon_api::volume::{annotation, local};
use pontoon_replication::internal::{REPLICATE, SWITCH_TO};
use pontoon_state::View;
use serde_json::Value;

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    if review.writes_kind::<Node>() && review.operation == Operation::Delete {
        warn_of_deletion(review);
    } else if review.writes_kind::<Node>() {
        warn_of_cordon(review)?;
    } else if review.writes_kind::<PersistentVolume>() {
        warn_of_bound_volume(review)?;
        warn_of_shared_disk(review)?;
        heed_lock(review)?;
    }
    Ok(())
}

fn warn_of_deletion(review: &Review<'_>) {
    let node = &review.target.name;
    let all = data_on(review.view, node);
    for data in all.iter().take(NAMED_DATA) {
        review.warn(format!("only node {node} has {data}"));
    }
    if all.len() > NAMED_DATA {
        let more = all.len() - NAMED_DATA;
        review.warn(format!(
            "node {node} has the data of {more} more volumes and paths"
        ));
    }
    if !all.is_empty() {
        review.warn(format!(
            "keep the disk of node {node} until that data is restored: the machine has it again when it joins under this name"
        ));
    }
}

fn warn_of_bound_volume(review: &Review<'_>) -> Result<(), Stop> {
    let (view, name) = (review.view, &review.target.name);
    let stored = view.of::<PersistentVolume>().find("", name);
    if let Some(stored) = stored.filter(|_| review.operation == Operation::Delete) {
        let volume = stored.content()?;
        if let Some(claim) = owner(view, &volume).filter(|_| local::takes_data_along(&volume)) {
            review.warn(format!(
                "volume {name} has the data of PVC {}, which is now deleted for good as soon as that PVC goes. Until then, `pontoon undo` keeps it",
                claim.path()
            ));
        }
    }
    Ok(())
}

fn warn_of_shared_disk(review: &Review<'_>) -> Result<(), Stop> {
    let view = review.view;
    let new = review.new_as::<PersistentVolume>()?;
    let new = new.filter(|_| review.operation == Operation::Create);
    let Some((node, path)) = new.and_then(|it| disk_of(view, it)) else {
        return Ok(());
    };
    let stored = view.of::<PersistentVolume>().list(None);
    let stored = stored.filter(|it| !it.meta().labels.contains_key(local::NODE));
    let stored = stored.filter_map(|it| it.content().ok());
    let brought = review.request.brought.iter();
    let brought = brought.filter(|(key, _)| key.is::<PersistentVolume>());
    let brought = brought.filter_map(|(_, it)| pontoon_api::decode::typed(it).ok());
    for other in stored.chain(brought) {
        if let Some((_, theirs)) = disk_of(view, &other).filter(|it| it.0 == node)
            && (theirs.starts_with(path) || path.starts_with(theirs))
            && let Some(name) =
                (other.metadata.name.as_ref()).filter(|it| **it != review.target.name)
        {
            review.warn(format!(
                "PersistentVolume {name} has {} of node {node} too, so the PVCs of both would read and overwrite each other's data",
                path.max(theirs).display()
            ));
        }
    }
    Ok(())
}

/// A conversion or a switchover would stop the pods of a PVC that an operation has locked.
fn heed_lock(review: &Review<'_>) -> Result<(), Stop> {
    let Some([old, new]) = review.update_of::<PersistentVolume>()? else {
        return Ok(());
    };
    let is_requested = |name| {
        annotation(&new.metadata, name)
            .is_some_and(|it| annotation(&old.metadata, name) != Some(it))
    };
    if [REPLICATE, SWITCH_TO].into_iter().any(is_requested)
        && let Some(claim) = owner(review.view, old).map(|it| it.path())
        && let Some(holder) = operation::Operation::holder(review.view, &claim)
    {
        return review.forbid(format!("PVC {claim} {holder}: wait until that has ended"));
    }
    Ok(())
}

/// Of a cordon that closes the node to which stopped pods are moving.
fn warn_of_cordon(review: &Review<'_>) -> Result<(), Stop> {
    let is_cordoned =
        |node: &Node| node.spec.as_ref().and_then(|it| it.unschedulable) == Some(true);
    if review.update_of::<Node>()?.map(|it| it.map(is_cordoned)) != Some([false, true]) {
        return Ok(());
    }
    let (view, node) = (review.view, &review.target.name);
    let volumes = view
        .of::<PersistentVolume>()
        .labelled(None, local::NODE, node);
    for claim in volumes.filter_map(|it| arriving_claim(view, it.content().ok()?)) {
        review.warn(format!(
            "PVC {claim} is moving to node {node}, and its pods are stopped. If no other node suits them, they stay Pending until you uncordon {node}"
        ));
    }
    Ok(())
}

/// The PVC whose final pass fills this volume. Until the hand-over, a copy names it without a uid.
fn arriving_claim(view: &View, volume: PersistentVolume) -> Option<String> {
    let named = volume.spec?.claim_ref.filter(|it| it.uid.is_none())?;
    let (namespace, name) = (named.namespace?, named.name?);
    let claim = view.of::<PersistentVolumeClaim>().find(&namespace, &name)?;
    is_stopped(&claim.content().ok()?).then(|| format!("{namespace}/{name}"))
}
