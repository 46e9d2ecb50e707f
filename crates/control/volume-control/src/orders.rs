//! What a node has left to do about its local volumes. It is pure.

use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::internal::{has_label, readable};
use pontoon_objects::volumes::{has_parameter, owner};
use pontoon_state::{Key, Object, View};
use pontoon_wire::internal::node::v1::{VolumeOrder, volume_order::Wish};

/// Whether a PersistentVolume is a local one of this node.
pub fn is_on(volume: &Object, node: &str) -> bool {
    has_label(&volume.meta, local::NODE, node)
}

/// The order for one volume of a node, and that volume.
pub fn order(view: &View, node: &str, key: &Key) -> Option<(VolumeOrder, PersistentVolume)> {
    let object = view.get(key).filter(|volume| is_on(volume, node))?;
    let volume: PersistentVolume = readable(object.content())?;
    let has_data = object
        .meta
        .finalizers
        .iter()
        .any(|name| &**name == local::FINALIZER);
    let wish = match local::confirmed(&volume) {
        // The phase lags behind a claim that has come back.
        _ if has_data && local::is_doomed(&volume) && owner(view, &volume).is_none() => {
            // The secondaries go first, because the record goes with the volume.
            if ReplicatedVolume::get(view, &key.name).is_some_and(|it| !it.is_released()) {
                return None;
            }
            Wish::Delete
        }
        // Growth to the present size changes nothing, and its report has the directory.
        Some(_) if !object.meta.deleting && lacks_directory(view, key, &volume) => Wish::Grow,
        _ if object.meta.deleting || !local::is_behind(&volume) => return None,
        None if local::awaits_data(&volume) => return None,
        None => Wish::Make,
        Some(_) => Wish::Grow,
    };
    let order = VolumeOrder {
        name: key.name.to_string(),
        wish: wish.into(),
        bytes: volume::capacity(&volume).units().unsigned_abs(),
        enforce_size: has_parameter(&volume, local::ENFORCE_SIZE),
    };
    Some((order, volume))
}

/// A new primary is asked only when the volume has healed, so that the order delays no pod.
fn lacks_directory(view: &View, key: &Key, volume: &PersistentVolume) -> bool {
    volume::annotation(&volume.metadata, local::DIRECTORY).is_none()
        && ReplicatedVolume::get(view, &key.name)
            .is_some_and(|it| it.degraded_since.is_none() && it.switchover.is_none())
}
