//! The undo of a change after which a PVC has another volume: a restore, or the deletion of a PVC
//! that was made again.

use super::subjects::Subject;
use super::{Deed, Step};
use crate::unreadable::find_readable;
use crate::volumes::operation::volume_name;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use pontoon_api::volume::local;
use pontoon_state::{Object, View};

/// Lets the present PVC return to the volume that it had before the change, if that is what it takes.
pub(super) fn take_back_switch(step: &mut Step, view: &View, subject: &Subject, present: &Object) {
    let before = subject.before.as_ref();
    let Some(before) = before.filter(|it| it.key.is::<PersistentVolumeClaim>()) else {
        return;
    };
    let Some(former) = volume_name(before) else {
        return;
    };
    let is_switch = subject.edits.last().is_some_and(|(_, after)| {
        let after = serde_json::from_slice::<PersistentVolumeClaim>(after).ok();
        after.and_then(|it| it.spec?.volume_name).as_ref() != Some(&former)
    });
    if !is_switch && present.meta.uid == before.meta.uid {
        return;
    }
    if is_switch && volume_name(present).as_ref() == Some(&former) {
        return step.keep("it has that volume again");
    }
    // Anybody can name a volume in a PVC, and delete that PVC.
    let was_its_own = find_readable(view, "", &former).is_some_and(|it: PersistentVolume| {
        let is_usable = local::is_local(&it) && it.metadata.deletion_timestamp.is_none();
        let uid = it.spec.and_then(|it| it.claim_ref?.uid);
        is_usable && uid.is_some_and(|uid| subject.had_uid(&uid))
    });
    if was_its_own && (is_switch || step.deed == Deed::Replace) {
        step.notes.push(format!(
            "it gets the data of volume {former} back, and its pods are replaced"
        ));
        let kept = volume_name(present).map(|it| format!("its present data stays in volume {it}"));
        step.notes.extend(kept);
        (step.deed, step.conflict, step.returns_to) = (Deed::Change, None, Some(former));
    } else if is_switch {
        step.deed = Deed::Keep;
        step.conflict = Some(format!(
            "its former volume {former} is deleted, or belongs to another PVC"
        ));
    }
}
