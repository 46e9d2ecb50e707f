//! The writes to the volumes of an operation: the new one, and the former.

use super::{has_node, own_volume, refusal};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use pontoon_api::deletion::Options;
use pontoon_api::internal::conditions::Conditions as _;
use pontoon_api::quantity::Quantity;
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::operation::{Member, Method, Operation, Purpose, claim_key, split};
use pontoon_objects::internal::replication::{self, REPLICAS, ReplicatedVolume, Unsupported};
use pontoon_objects::internal::scratch::is_scratch;
use pontoon_objects::internal::trial::is_trial;
use pontoon_objects::internal::{USED_BYTES, find_readable, key_target, members};
use pontoon_objects::json::timestamp;
use pontoon_objects::volumes::{KEEP_DELETED, KEPT, has_parameter};
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Request, Stop};
use pontoon_scheduler::volumes::only_node;
use pontoon_state::{Key, Object, View};
use serde_json::{Value, json};

/// The key of a PersistentVolume.
#[must_use]
pub fn volume_key(name: &str) -> Key {
    Key::of::<PersistentVolume>("", name)
}

/// A name for the volume of a restore.
#[must_use]
pub fn new_volume_name(request: &Request) -> String {
    format!("pvc-{}", request.entropy().uuid())
}

/// Why a group cannot go on, if one of its new volumes was deleted.
#[must_use]
pub fn deleted_volume(view: &View, group: &[Member]) -> Option<String> {
    let (_, operation) = group.iter().find(|(_, it)| !exists(view, &it.volume))?;
    Some(format!("volume {} was deleted", operation.volume))
}

/// Why a PVC must not leave its volume for other data, if that is being deleted.
pub(super) fn doomed_volume(view: &View, claim: &Object) -> Option<String> {
    let volume = own_volume(view, claim)
        .filter(local::takes_data_along)?
        .metadata;
    let name = volume.deletion_timestamp.and(volume.name)?;
    Some(format!(
        "its volume {name} is being deleted, and would take the present data along: `pontoon undo` of that deletion keeps it"
    ))
}

pub(super) fn exists(view: &View, volume: &str) -> bool {
    let volume = find_readable::<PersistentVolume>(view, "", volume);
    volume.is_some_and(|it| local::is_local(&it) && it.metadata.deletion_timestamp.is_none())
}

/// A trial and a rehearsal only test the data.
fn wants_replicas(view: &View, path: &str, operation: &Operation) -> bool {
    operation.source.attributes.contains_key(REPLICAS)
        && !is_trial(view)
        && !is_scratch(split(path).0)
}

/// Whether a volume that should have replicas would have none on this node.
#[must_use]
pub fn drops_replicas(view: &View, path: &str, operation: &Operation, node: &str) -> bool {
    let node = view.get(&Key::of::<Node>("", node));
    wants_replicas(view, path, operation)
        && (replication::check_cluster(view) == Err(Unsupported::OldServer)
            || node.is_none_or(|it| !replication::is_capable(it)))
}

/// Reads what a volume is like into the operation that moves it.
pub(crate) fn describe(operation: &mut Operation, former: &PersistentVolume) {
    let spec = former.spec.as_ref();
    let policy = spec.and_then(|it| it.persistent_volume_reclaim_policy.clone());
    operation.source.reclaim_policy = policy.unwrap_or_else(|| "Retain".to_owned());
    operation.source.attributes = replication::attributes(former);
    operation.source.capacity = volume::capacity(former).units();
}

/// Until it is confirmed, the volume names the PVC without its uid and takes its data along. So it
/// binds to nothing else, and its node does not make it empty.
pub(super) fn create(
    draft: &mut Draft<'_>,
    (path, operation): &Member,
    node: &str,
) -> Result<(), Stop> {
    let view = draft.view;
    let claim = draft.current(&key_target(&claim_key(path)))?;
    let claim: PersistentVolumeClaim = claim.object.decode()?;
    let mut attributes = operation.source.attributes.clone();
    let is_dropped = drops_replicas(view, path, operation, node);
    if is_dropped {
        tracing::warn!(claim = path, node, "a volume is restored without replicas");
    }
    if is_dropped || !wants_replicas(view, path, operation) {
        attributes.remove(REPLICAS);
    }
    let (source, least) = match operation.purpose {
        Purpose::Move => ("move", 0),
        _ => ("backup", volume::requested(&claim).units()),
    };
    attributes.insert(local::SOURCE.into(), source.into());
    let former = find_readable::<PersistentVolume>(view, "", &operation.former_volume);
    let former = former
        .filter(|_| !operation.is_restore())
        .unwrap_or_default();
    let mut labels = former.metadata.labels.unwrap_or_default();
    labels.insert(local::NODE.into(), node.into());
    let volume = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {
            "name": operation.volume,
            "labels": labels,
            "annotations": {volume::PROVISIONED_BY: local::DRIVER},
            "finalizers": [local::FINALIZER],
        },
        "spec": {
            "accessModes": claim.spec.as_ref().map(|spec| &spec.access_modes),
            "capacity": {"storage": Quantity::from_bytes(operation.source.capacity.max(least)).to_string()},
            "claimRef": {
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "namespace": claim.metadata.namespace, "name": claim.metadata.name,
            },
            "csi": {"driver": local::DRIVER, "volumeHandle": operation.volume, "volumeAttributes": attributes},
            "mountOptions": former.spec.and_then(|it| it.mount_options),
            "nodeAffinity": {"required": {"nodeSelectorTerms": [only_node(node)]}},
            "persistentVolumeReclaimPolicy": "Delete",
            "storageClassName": volume::class_of_claim(&claim),
        },
    });
    draft.create(&key_target(&volume_key(&operation.volume)), volume)?;
    Ok(())
}

/// Gives the new volume to its PVC.
pub(super) fn confirm(
    draft: &mut Draft<'_>,
    operation: &Operation,
    directory: &str,
) -> Result<(), Stop> {
    edit(draft, &operation.volume, |known, volume, now| {
        if !directory.is_empty() {
            members::annotate(volume, local::DIRECTORY, Some(directory));
        }
        if local::awaits_data(known) {
            let bytes = volume::capacity(known).units().to_string();
            members::annotate(volume, local::BYTES, Some(&bytes));
            let policy = operation.source.reclaim_policy.as_str();
            volume["spec"]["persistentVolumeReclaimPolicy"] = policy.into();
            volume["spec"]["claimRef"]["uid"] = operation.claim_uid.as_str().into();
        }
        // Its PVC stays Bound.
        if operation.purpose == Purpose::Move {
            volume["status"] = json!({"phase": "Bound", "lastPhaseTransitionTime": now});
        }
    })
}

/// Takes a former volume for the PVC. It no longer expires, even if the return is given up.
pub(super) fn take_back(draft: &mut Draft<'_>, operation: &Operation) -> Result<(), Stop> {
    edit(draft, &operation.volume, |_, volume, _| {
        volume["spec"]["claimRef"]["uid"] = operation.claim_uid.as_str().into();
        members::remove_at(volume, "/spec/claimRef", &["resourceVersion"]);
        members::remove_at(volume, "/metadata/labels", &[local::FOUND]);
        members::remove_at(volume, "/status", &["reason"]);
        members::annotate(volume, USED_BYTES, None);
        members::annotate(volume, local::MOVED_TO, None);
    })
}

/// The former volume stays until somebody deletes it. Only the source of a move, whose data is out of
/// date, goes the way of a deleted PVC's.
pub(super) fn keep_former(draft: &mut Draft<'_>, operation: &Operation) -> Result<(), Stop> {
    let name = &operation.former_volume;
    let Some(former) = find_readable::<PersistentVolume>(draft.view, "", name) else {
        return Ok(());
    };
    let goes = local::takes_data_along(&former);
    match (operation.purpose, operation.method) {
        (Purpose::Move, _) if goes && !has_parameter(&former, KEEP_DELETED) => discard(draft, name),
        (Purpose::Move, _) => edit(draft, name, |_, volume, now| {
            volume["status"] = json!({
                "phase": "Released",
                "lastPhaseTransitionTime": now,
                "message": format!("its PVC has moved to volume {}; this data is out of date", operation.volume),
            });
            members::annotate(volume, local::MOVED_TO, Some(&operation.volume));
            if goes {
                volume["status"]["reason"] = json!(KEPT);
            }
        }),
        (_, Method::InPlace { used }) => edit(draft, name, |_, volume, _| {
            members::annotate(volume, USED_BYTES, Some(&used.to_string()));
        }),
        _ => Ok(()),
    }
}

/// Deletes a volume with its data.
pub(super) fn discard(draft: &mut Draft<'_>, name: &str) -> Result<(), Stop> {
    let target = key_target(&volume_key(name));
    if let Ok(mut current) = draft.current(&target) {
        current.value["spec"]["persistentVolumeReclaimPolicy"] = "Delete".into();
        draft.delete(&target, &current, Options::default(), None)?;
    }
    Ok(())
}

/// Deletes the volume that was made for an operation. One that a PVC has had stays.
///
/// A move orders no deletion, because a restored record may name a copy that is in use. Its node
/// removes an unfinished copy by itself.
pub fn drop_volume(draft: &mut Draft<'_>, operation: &Operation) -> Result<(), Stop> {
    let Some(object) = draft.view.get(&volume_key(&operation.volume)) else {
        return Ok(());
    };
    if !local::awaits_data(&object.content()?) {
        return Ok(());
    }
    if operation.purpose == Purpose::Move || is_abandoned(draft.view, object) {
        draft.remove(object);
        return Ok(());
    }
    discard(draft, &operation.volume)
}

/// Removes a former volume whose node was deleted or lacks it, unless another may have a replica with
/// data. A disk that returns shows it as a forgotten volume.
pub(super) fn forget_if_lost(draft: &mut Draft<'_>, claim: &Object, name: &str) {
    let view = draft.view;
    let is_missing = claim
        .content::<PersistentVolumeClaim>()
        .is_ok_and(|it| it.is_true("DataMissing"));
    let has_replica =
        ReplicatedVolume::get(view, name).is_some_and(|it| !it.possible_sources(view).is_empty());
    if let Some(former) = view
        .get(&volume_key(name))
        .filter(|it| (is_missing || is_abandoned(view, it)) && !has_replica)
    {
        draft.remove(former);
    }
}

/// Whether a volume is on a node that was deleted, so that nobody would release its finalizer.
fn is_abandoned(view: &View, volume: &Object) -> bool {
    let node = volume.meta.labels.get(local::NODE);
    node.is_some_and(|node| !has_node(view, node))
}

fn edit(
    draft: &mut Draft<'_>,
    name: &str,
    change: impl FnOnce(&PersistentVolume, &mut Value, String),
) -> Result<(), Stop> {
    let object = draft.view.get(&volume_key(name));
    let current =
        Current::of(object.ok_or_else(|| refusal(format!("volume {name} was deleted")))?)?;
    let mut volume = current.value.clone();
    change(
        &current.object.content()?,
        &mut volume,
        timestamp(draft.request.now),
    );
    draft.amend(&key_target(&current.object.key), &current, volume)?;
    Ok(())
}
