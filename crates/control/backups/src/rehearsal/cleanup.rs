//! Removes a scratch namespace and its volumes. It goes by the namespace's uid. Pure.

use super::MADE_FOR;
use crate::claims;
use crate::error::readable;
use crate::limits::OBJECTS_PER_WRITE;
use crate::records::Restore;
use k8s_openapi::api::core::v1::{PersistentVolume, Pod};
use pontoon_api::Resource as _;
use pontoon_api::deletion::Options;
use pontoon_api::volume::local;
use pontoon_objects::json::namespace_key;
use pontoon_objects::{Draft, Stop};
use pontoon_state::Object;
use pontoon_state::records::Record as _;

/// Drafts the next step. True when nothing is left.
pub(super) fn step(draft: &mut Draft<'_>, name: &str, uid: &str) -> Result<bool, Stop> {
    let view = draft.view;
    if let Some(namespace) = view
        .get(&namespace_key(name))
        .filter(|it| *it.meta.uid == *uid)
    {
        delete(draft, namespace)?;
        // An older agent was never sent its pod, so it never reports the end.
        let unsent = view.list(Pod::RESOURCE, Some(name)).filter(|it| {
            it.meta.deleting
                && readable(it.content::<Pod>())
                    .and_then(|pod| pod.status?.start_time)
                    .is_none()
        });
        unsent
            .take(OBJECTS_PER_WRITE.0)
            .for_each(|it| draft.remove(it));
        return Ok(false);
    }
    let mut is_done = true;
    let restores = view
        .list(Restore::RESOURCE, None)
        .filter(|it| claims::split(&it.key.name).0 == name);
    for record in restores.take(OBJECTS_PER_WRITE.0) {
        match Restore::read(record).is_none_or(|it| it.is_over()) {
            true => draft.remove(record),
            false => is_done = false,
        }
    }
    let volumes = view
        .list(PersistentVolume::RESOURCE, None)
        .filter(|it| is_made_for(it, name, uid) == Some(true));
    for volume in volumes.take(OBJECTS_PER_WRITE.0) {
        is_done = false;
        let node = volume.meta.labels.get(local::NODE);
        match node.is_some_and(|it| view.get(&claims::node_key(it)).is_none()) {
            true => draft.remove(volume),
            false => delete(draft, volume)?,
        }
    }
    Ok(is_done)
}

/// A volume that an administrator has retained, or given to another PVC, is theirs.
fn is_made_for(volume: &Object, name: &str, uid: &str) -> Option<bool> {
    let volume: PersistentVolume = readable(volume.content())?;
    let spec = Some(volume).filter(local::takes_data_along)?.spec?;
    Some(spec.claim_ref?.namespace? == name && spec.csi?.volume_attributes?.get(MADE_FOR)? == uid)
}

fn delete(draft: &mut Draft<'_>, object: &Object) -> Result<(), Stop> {
    if !object.meta.deleting {
        let target = claims::target(&object.key);
        let current = draft.current(&target)?;
        draft.delete(&target, &current, Options::default(), None)?;
    }
    Ok(())
}
