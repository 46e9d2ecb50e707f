//! What controllers and the sessions of nodes must agree on about local volumes: which of them are
//! kept after their claim, and which take room on a node's disk.

pub(crate) mod inventory;
pub(crate) mod operation;
#[doc(hidden)]
pub(crate) mod replication;
pub(crate) mod retention;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use pontoon_api::quantity::Quantity;
use pontoon_api::volume::{CLAIMS, VOLUMES, annotation, capacity, local};
use pontoon_state::seeded::{VolumeBug, makes_volume_bug};
use pontoon_state::{Key, Object, Transaction, View, encode};
use replication::ReplicatedVolume;
use retention::Retention;

/// The annotation of a volume that has released its unused disk space for a restore: about what it
/// still takes.
#[doc(hidden)]
pub const USED_BYTES: &str = "pontoon/used-bytes";
/// The `status.reason` of a volume whose claim was deleted, while its data is kept.
pub const KEPT: &str = "Kept";
/// The parameter of a class that, with the value `false`, deletes data together with its claim.
pub const KEEP_DELETED: &str = "keepDeleted";
/// The entry in a node's `status.capacity` with the bytes that its volumes may reserve in all. A
/// node that reserves nothing has none.
pub const SPACE: &str = "pontoon/volume-space";

/// Whether a parameter of the volume's class was on. All are on by default.
#[must_use]
pub fn has_parameter(volume: &PersistentVolume, name: &str) -> bool {
    let source = volume.spec.as_ref().and_then(|spec| spec.csi.as_ref());
    let value = source.and_then(|source| source.volume_attributes.as_ref()?.get(name));
    value.is_none_or(|value| value != "false")
}

/// The key of the claim that names this volume and that the volume names.
#[must_use]
pub fn owner(view: &View, volume: &PersistentVolume) -> Option<Key> {
    let named = volume.spec.as_ref()?.claim_ref.as_ref()?;
    let key = Key::new(CLAIMS, named.namespace.as_ref()?, named.name.as_ref()?);
    let claim: PersistentVolumeClaim = view.get(&key)?.decode().ok()?;
    (claim.metadata.uid == named.uid && claim.spec?.volume_name == volume.metadata.name)
        .then_some(key)
}

/// When the claim went, if the volume is only kept, and may be given up for a full disk.
#[must_use]
pub fn kept_since(view: &View, volume: &PersistentVolume) -> Option<Timestamp> {
    match Retention::of(view, volume) {
        Retention::Kept(since) => Some(since),
        _ => None,
    }
}

/// The writes by which the kept volumes of a restored cluster never expire. Such a volume may have
/// been bound again after the backup, so its data may be the only copy of what people use.
pub fn keep_for_good(view: &View) -> impl Iterator<Item = Transaction> {
    view.list(VOLUMES, None).filter_map(|volume| {
        let mut value = volume.value().ok()?;
        let status = value.get_mut("status")?.as_object_mut()?;
        status.remove("reason").filter(|reason| reason == KEPT)?;
        status.remove("message");
        Some(Transaction::default().put(volume.key.clone(), encode(&value).ok()?))
    })
}

/// The bytes that the volumes of a node may reserve in all. `None` if it reserves nothing.
#[must_use]
pub fn space_of(node: &Object) -> Option<i64> {
    let capacity = node.decode::<Node>().ok()?.status?.capacity?;
    Some(capacity.get(SPACE)?.0.parse::<Quantity>().ok()?.units())
}

/// What the stored volumes leave of [`space_of`] a node. Kept data counts like any other.
#[must_use]
pub fn left_on(view: &View, node: &str) -> Option<i64> {
    let space = space_of(view.get(&Key::of::<Node>("", node))?)?;
    let volumes = view.labelled(VOLUMES, None, local::NODE, node);
    let sizes = volumes
        .filter_map(|volume| volume.decode::<PersistentVolume>().ok())
        .filter(|it| local::is_local(it) && replication::enforces_size(it))
        .filter(|it| !makes_volume_bug(VolumeBug::KeptDataIsFree) || kept_since(view, it).is_none())
        .map(|it| reserved(view, &it));
    let secondaries = ReplicatedVolume::on_node(view, node)
        .into_iter()
        .filter(|(_, it)| it.config().primary != node)
        .map(|(_, it)| i64::try_from(it.bytes).unwrap_or(i64::MAX));
    Some(sizes.chain(secondaries).fold(space, i64::saturating_sub))
}

/// A volume that a PVC takes back reserves its whole size again.
fn reserved(view: &View, volume: &PersistentVolume) -> i64 {
    let used = annotation(&volume.metadata, USED_BYTES).and_then(|it| it.parse::<i64>().ok());
    let used = used.filter(|_| owner(view, volume).is_none());
    used.unwrap_or_else(|| capacity(volume).units())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use futures::executor::block_on;
    use pontoon_state::{Replica as _, Solo};
    use serde_json::json;

    #[test]
    fn a_kept_volume_of_a_restored_cluster_does_not_expire() {
        let (solo, key) = (Solo::new(), Key::new(VOLUMES, "", "v"));
        let volume = json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"},
            "spec": {
                "csi": {"driver": local::DRIVER, "volumeHandle": "v"},
                "persistentVolumeReclaimPolicy": "Delete",
                "claimRef": {"namespace": "a", "name": "data", "uid": "old"},
            },
            "status": {"phase": "Released", "reason": KEPT, "lastPhaseTransitionTime": "2026-01-01T00:00:00Z"},
        });
        let put = Transaction::default().put(key.clone(), encode(&volume).unwrap());
        block_on(solo.propose(put)).unwrap();
        let since = |view: &View| kept_since(view, &view.get(&key).unwrap().decode().unwrap());
        let restored = solo.view();
        assert!(since(&restored).is_some());
        for transaction in keep_for_good(&restored) {
            block_on(solo.propose(transaction)).unwrap();
        }
        assert_eq!(since(&solo.view()), None);
    }
}
