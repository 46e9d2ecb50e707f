//! The data of a deleted claim is kept for a day, in a volume that is `Released`.
//!
//! The transaction that lets the claim go marks the volume's status. A volume without that mark
//! never expires. Its node gives it up sooner only when its disk is full.

use super::{Claim, Volume, annotate, provision};
use crate::controller::{EventType, Intent, Plan, PlanError};
use crate::limits::DELETED_DATA_KEPT_SECONDS;
use jiff::{SignedDuration, Timestamp};
use pontoon_api::Part;
use pontoon_api::volume::local;
use pontoon_objects::internal::namespaces::{NAMESPACE_UID, is_of_present_namespace};
use pontoon_objects::json::{namespace_key, timestamp};
use pontoon_objects::volumes::{KEEP_DELETED, KEPT, has_parameter};
use pontoon_state::View;

/// The write for a volume with the policy `Delete` whose claim goes.
pub(super) fn doom(mut volume: Volume, claim: &Claim) -> Result<Intent, PlanError> {
    let is_kept = local::confirmed(&volume.object).is_some()
        && has_parameter(&volume.object, KEEP_DELETED)
        && !is_ephemeral(claim)
        && !volume.base.meta.deleting;
    if !is_kept {
        return Ok(Intent::delete(&volume.base));
    }
    let status = volume.object.status.get_or_insert_default();
    status.reason = Some(KEPT.to_owned());
    // A claim that came back and went at once must not inherit the time of the earlier one.
    status.phase = Some("Bound".to_owned());
    volume.update(Part::Status)
}

/// A pod also owns the claims that a StatefulSet deletes after it. Those end with its name.
fn is_ephemeral(claim: &Claim) -> bool {
    claim.base.controller().is_some_and(|owner| {
        let rest = claim.base.key.name.strip_prefix(&*owner.name);
        &*owner.kind == "Pod" && rest.is_some_and(|rest| rest.starts_with('-'))
    })
}

/// The status message of a volume that is kept from this time on.
pub(super) fn message(since: Timestamp) -> String {
    let until = since.checked_add(SignedDuration::from_secs(DELETED_DATA_KEPT_SECONDS));
    format!(
        "its PVC was deleted; the data stays until {}, unless the node's disk is full",
        timestamp(until.unwrap_or(Timestamp::MAX))
    )
}

/// Deletes a kept volume when its time is over.
pub(super) fn expire(volume: Volume, since: Timestamp, now: Timestamp) -> Plan {
    let mut plan = Plan::default();
    if plan.has_waited(since, DELETED_DATA_KEPT_SECONDS, now) {
        let message = "its PVC was deleted a day ago, and its data is deleted now";
        plan = volume.tell(EventType::Normal, "VolumeExpired", message);
        plan.writes.push(Intent::delete(&volume.base));
    }
    plan
}

/// Whether a local volume belonged to an earlier claim with this claim's namespace and name.
pub(super) fn was_of_namesake(volume: &Volume, claim: &Claim) -> bool {
    local::is_local(&volume.object) && volume.claim_key().as_ref() == Some(&claim.base.key)
}

/// Whether the volume of a namesake has data of this claim's own namespace.
pub(super) fn is_of_same_namespace(view: &View, volume: &Volume, claim: &Claim) -> bool {
    volume.base.key == provision::volume_key(claim) || is_of_present_namespace(view, &volume.object)
}

/// Gives a local volume whose claim exists the uid of that claim's namespace. Tells whether that is
/// a change.
pub(super) fn note_namespace(view: &View, volume: &mut Volume) -> bool {
    let claim = volume
        .claim_key()
        .filter(|_| local::is_local(&volume.object));
    let namespace = claim.and_then(|it| view.get(&namespace_key(&it.namespace)));
    namespace.is_some_and(|it| annotate(&mut volume.object.metadata, NAMESPACE_UID, &it.meta.uid))
}
