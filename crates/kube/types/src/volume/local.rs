//! Volumes of the built-in provisioner. The PersistentVolume is the order for its node: the
//! capacity says how large the volume must be, and the node's answer goes into annotations.

use super::{annotation, capacity};
use k8s_openapi::api::core::v1::PersistentVolume;

/// The provisioner in a class, and the driver in a volume.
pub const DRIVER: &str = "local.pontoon";
/// The label, with the value `true`, of nodes that keep such volumes.
pub const NODE_KEEPS: &str = "pontoon/local-volumes";
/// The label of a volume that names its node.
pub const NODE: &str = "pontoon/node";
/// The label of a volume that a node had and the cluster did not know.
pub const FOUND: &str = "pontoon/found";
/// The annotation that lets a claim of a restored cluster use a volume which was moved away later.
pub const USE_OLDER_DATA: &str = "pontoon/use-older-data";
/// The annotation of a volume with the size in bytes that its node has confirmed.
pub const BYTES: &str = "pontoon/bytes";
/// The annotation of a volume with its directory on the node.
pub const DIRECTORY: &str = "pontoon/directory";
/// The annotation of a move's source, whose data is out of date. It names the copy.
#[doc(hidden)]
pub const MOVED_TO: &str = "pontoon/moved-to";
/// The finalizer that keeps a volume until its node has deleted the data.
pub const FINALIZER: &str = "pontoon/local-data";
/// The parameter of a class that, with the value `false`, asks for plain directories.
pub const ENFORCE_SIZE: &str = "enforceSize";
/// The attribute of a volume that says where its first data comes from: `backup` or `move`.
pub const SOURCE: &str = "source";

/// Whether it is such a volume. Its handle must be its name, so no two objects share their data.
#[must_use]
pub fn is_local(volume: &PersistentVolume) -> bool {
    let source = volume.spec.as_ref().and_then(|spec| spec.csi.as_ref());
    source.is_some_and(|source| {
        source.driver == DRIVER && volume.metadata.name.as_ref() == Some(&source.volume_handle)
    })
}

/// The size in bytes that the node has confirmed. `None` until it has made the volume.
#[must_use]
pub fn confirmed(volume: &PersistentVolume) -> Option<i64> {
    annotation(&volume.metadata, BYTES)?.parse().ok()
}

/// Whether the volume must be filled from its [`SOURCE`]. Its node must not make it empty.
#[must_use]
pub fn awaits_data(volume: &PersistentVolume) -> bool {
    let source = volume.spec.as_ref().and_then(|spec| spec.csi.as_ref());
    let attributes = source.and_then(|source| source.volume_attributes.as_ref());
    confirmed(volume).is_none() && attributes.is_some_and(|all| all.contains_key(SOURCE))
}

/// Whether the node has still to make the volume, or to make it larger.
#[must_use]
pub fn is_behind(volume: &PersistentVolume) -> bool {
    is_local(volume) && confirmed(volume) < Some(capacity(volume).units())
}

/// Whether the data goes when the object goes.
#[must_use]
pub fn takes_data_along(volume: &PersistentVolume) -> bool {
    let spec = volume.spec.as_ref();
    is_local(volume)
        && spec.and_then(|spec| spec.persistent_volume_reclaim_policy.as_deref()) == Some("Delete")
}

/// Whether the node must delete the data: the object is being deleted, its policy says so, and
/// no claim has it.
#[must_use]
pub fn is_doomed(volume: &PersistentVolume) -> bool {
    let phase = volume
        .status
        .as_ref()
        .and_then(|status| status.phase.as_deref());
    let claim = volume
        .spec
        .as_ref()
        .and_then(|spec| spec.claim_ref.as_ref()?.uid.as_ref());
    takes_data_along(volume)
        && volume.metadata.deletion_timestamp.is_some()
        && matches!(
            (phase, claim),
            (Some("Released"), _) | (Some("Available"), None)
        )
}
