//! The deletion of a PVC that a pod holds up, or of a volume that a PVC does. An undo cancels it: to
//! wait would let a StatefulSet make an empty PVC first.

use super::revive::owner;
use crate::limits::OWNER_LEVELS;
use crate::members::remove_at;
use crate::summaries::PodSummary;
use k8s_openapi::api::core::v1::{Namespace, PersistentVolume, Pod};
use pontoon_api::volume::{CLAIM_PROTECTION, CLAIMS};
use pontoon_state::{Key, Meta, Object, View};
use serde_json::Value;
use std::sync::Arc;

/// Whether it is such an object, and nothing would delete it again.
pub(super) fn can_be_cancelled(view: &View, object: &Object) -> bool {
    let (key, meta) = (&object.key, &object.meta);
    if key.is::<PersistentVolume>() {
        let is_bound = |it: PersistentVolume| {
            let phase = it.status.as_ref().and_then(|it| it.phase.as_deref());
            phase == Some("Bound") && crate::volumes::owner(view, &it).is_some()
        };
        return meta.deleting && object.content().is_ok_and(is_bound);
    }
    let namespace = view.get(&Key::of::<Namespace>("", &key.namespace));
    &*key.resource == CLAIMS
        && meta.deleting
        // The write that removes this finalizer gives the volume up.
        && meta.finalizers.iter().any(|it| **it == *CLAIM_PROTECTION)
        && namespace.is_some_and(|it| !it.meta.deleting)
        && !(meta.owners.iter()).any(|it| matches!(owner(view, key, it), Some(None)))
        && is_held(view, key)
}

/// Whether a pod has it that stays, or that its controller makes again.
fn is_held(view: &View, claim: &Key) -> bool {
    let names = |pod: Arc<PodSummary>| pod.claims.iter().any(|name| **name == *claim.name);
    let mut pods = view.of::<Pod>().list(Some(&claim.namespace));
    pods.any(|pod| {
        pod.meta().node.is_some()
            && pod.summary().is_ok_and(names)
            && (!pod.meta().deleting || pod.controller().is_some())
            && has_living_controllers(view, pod.key(), pod.meta())
    })
}

fn has_living_controllers<'v>(view: &'v View, key: &Key, mut meta: &'v Meta) -> bool {
    for _ in 0..OWNER_LEVELS {
        let controller = meta.owners.iter().find(|it| it.controller);
        match controller.and_then(|it| owner(view, key, it)) {
            Some(Some(next)) => meta = &next.meta,
            Some(None) => return false,
            None => break,
        }
    }
    true
}

/// Removes the marks that a deletion has left on an object.
pub fn cancel_deletion(object: &mut Value) {
    if object["metadata"]["deletionTimestamp"].is_null() {
        return;
    }
    remove_at(
        object,
        "/metadata",
        &["deletionTimestamp", "deletionGracePeriodSeconds"],
    );
    if let Some(Value::Array(all)) = object.pointer_mut("/metadata/finalizers") {
        all.retain(|it| !matches!(it.as_str(), Some("foregroundDeletion" | "orphan")));
    }
}
