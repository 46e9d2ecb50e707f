//! PVCs and volumes that were Terminating at the backup. Only their pods held the deletion up, so
//! a restored cluster would finish it, and a StatefulSet would get empty volumes. Pure.

use crate::claims;
use crate::restore::own_volume;
use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_objects::Catalogue;
use pontoon_objects::internal::{cancel_deletion, restored};
use pontoon_objects::json::namespace_key;
use pontoon_state::{Key, Object, Owner, View, Write};
use pontoon_types::internal::suggest;
use serde::Deserialize as _;
use serde_json::Value;

/// The writes that keep a PVC and its volume.
pub(super) fn cancel(view: &View, claim: &Object) -> Vec<Write> {
    if claims::subject(view, claim).is_none() || goes_with_namespace(view, claim) {
        return Vec::new();
    }
    let volume = own_volume(view, claim)
        .filter(|it| it.spec.as_ref().is_some_and(|it| it.claim_ref.is_some()))
        .and_then(|it| view.get(&Key::of::<PersistentVolume>("", &it.metadata.name?)));
    let both = std::iter::once(claim).chain(volume.map(|it| &**it));
    let writes = both.filter(|it| it.meta.deleting).filter_map(|object| {
        restored::edit(object, |value| {
            cancel_deletion(value);
            // The garbage collector would delete it again.
            if let Some(Value::Array(owners)) = value.pointer_mut("/metadata/ownerReferences") {
                owners.retain(|it| owner(view, object, it).is_some_and(|it| !it.meta.deleting));
            }
            Some(())
        })
    });
    writes.collect()
}

pub(super) fn warning(view: &View, claim: &Object, backup: &str) -> Option<String> {
    let (path, namespace) = (claims::subject(view, claim)?.path, &claim.key.namespace);
    if goes_with_namespace(view, claim) {
        return Some(format!(
            "PVC {path} is not restored, because its namespace was Terminating. When that is gone, `{command}` restores it.",
            command = suggest!(
                "pontoon restore namespace/{} --backup {}",
                namespace,
                backup
            )
        ));
    }
    (!cancel(view, claim).is_empty()).then(|| {
        format!("PVC {path} or its volume was Terminating. The restored cluster keeps both.")
    })
}

fn goes_with_namespace(view: &View, claim: &Object) -> bool {
    view.get(&namespace_key(&claim.key.namespace))
        .is_some_and(|it| it.meta.deleting)
}

fn owner<'a>(view: &'a View, object: &Object, reference: &Value) -> Option<&'a Object> {
    let owner = Owner::deserialize(reference).ok()?;
    let kind = Catalogue::of(view).by_reference(&owner.api_version, &owner.kind)?;
    [&*object.key.namespace, ""]
        .into_iter()
        .filter_map(|namespace| view.get(&Key::new(&kind.storage(), namespace, &owner.name)))
        .find(|it| it.meta.uid == owner.uid)
        .map(|it| &**it)
}
