//! What a node has left to do about its local volumes. It is pure.

use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_api::deletion::Options;
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::internal::{Retention, has_label, key_target, readable};
use pontoon_objects::volumes::has_parameter;
use pontoon_objects::{Draft, Stop};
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
        _ if has_data && Retention::of(view, &volume) == Retention::Discarded => {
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

/// Takes in a node's answer to an order. `directory` is `None` if it has failed. Gives the volume if
/// the order still stands.
pub fn report(
    draft: &mut Draft<'_>,
    node: &str,
    done: &VolumeOrder,
    directory: Option<&str>,
) -> Result<Option<PersistentVolume>, Stop> {
    let key = Key::of::<PersistentVolume>("", &done.name);
    let standing = order(draft.view, node, &key).filter(|(order, _)| order.wish == done.wish);
    if let Some(directory) = directory.filter(|_| standing.is_some()) {
        let target = key_target(&key);
        let current = draft.current(&target)?;
        let mut object = current.value.clone();
        let metadata = &mut object["metadata"];
        if done.wish() != Wish::Delete {
            metadata["annotations"][local::BYTES] = done.bytes.to_string().into();
            metadata["annotations"][local::DIRECTORY] = directory.into();
        } else if let Some(finalizers) = metadata["finalizers"].as_array_mut() {
            finalizers.retain(|name| name != local::FINALIZER);
        }
        draft.amend(&target, &current, object)?;
    }
    Ok(standing.map(|(_, volume)| volume))
}

/// Deletes a volume that is only kept, because the disk of its node is full. Gives it if its deletion
/// is ordered.
pub fn give_up(
    draft: &mut Draft<'_>,
    node: &str,
    key: &Key,
    why: &str,
) -> Result<Option<PersistentVolume>, Stop> {
    let object = draft.view.get(key).filter(|it| is_on(it, node));
    let Some(volume) = object.and_then(|it| readable(it.content())) else {
        return Ok(None);
    };
    match Retention::of(draft.view, &volume) {
        Retention::Kept(_) if crate::compat::is_for_full_disk(why) => {
            let target = key_target(key);
            draft.delete(&target, &draft.current(&target)?, Options::default(), None)?;
            Ok(Some(volume))
        }
        Retention::Discarded => Ok(Some(volume)),
        _ => Ok(None),
    }
}

/// A new primary is asked only when the volume has healed, so that the order delays no pod.
fn lacks_directory(view: &View, key: &Key, volume: &PersistentVolume) -> bool {
    volume::annotation(&volume.metadata, local::DIRECTORY).is_none()
        && ReplicatedVolume::get(view, &key.name)
            .is_some_and(|it| it.degraded_since.is_none() && it.switchover.is_none())
}
