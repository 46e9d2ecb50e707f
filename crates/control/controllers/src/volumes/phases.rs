//! The life of a volume: available, bound, released, gone.

use super::{BOUND_BY_CONTROLLER, Claim, Volume, hold, kept};
use crate::controller::{Context, Controller, EventType, Plan, PlanError, keys_of};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use pontoon_api::volume::{self, local};
use pontoon_api::{Part, Resource as _};
use pontoon_objects::internal::Retention;
use pontoon_objects::volumes::KEPT;
use pontoon_state::{Change, Key, View};
use std::time::Duration;

/// When a volume that is reserved for a claim is looked at again. The claim does not name the
/// volume yet, so its deletion wakes nothing.
const RESERVED_PERIOD: Duration = Duration::from_secs(15);

/// Keeps the phases and finalizers of volumes.
#[derive(Debug, Clone, Copy)]
pub struct VolumeController;

impl Controller for VolumeController {
    fn name(&self) -> &'static str {
        "persistentvolume-controller"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        match &*object.key.resource {
            PersistentVolume::RESOURCE => wake(object.key.clone()),
            PersistentVolumeClaim::RESOURCE => {
                // A restore gives a claim another volume, which releases the former one.
                let versions = [&change.before, &change.after].into_iter().flatten();
                for claim in versions.filter_map(|it| Claim::of(it).ok()) {
                    wake(claim.expected_volume_key());
                }
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, PersistentVolume::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let Some(mut volume) = Volume::get(view, key)? else {
            return Ok(Plan::default());
        };
        let claim = volume.claim_key().and_then(|key| view.get(&key));
        let claim = claim.filter(|claim| volume.claim_uid() == Some(&*claim.meta.uid));
        let named = claim
            .map(Claim::of)
            .transpose()?
            .map(|claim| claim.volume_key());
        let is_reserved = matches!(named, Some(None));
        let phase = match named {
            None if volume.claim_uid().is_none() => "Available",
            // As in Kubernetes, a reservation does not change the phase of a free volume.
            Some(None) if volume.phase() == Some("Available") => "Available",
            Some(None) => "Pending",
            Some(Some(named)) if named == *key => "Bound",
            // The claim took another volume, so this one was never used.
            Some(Some(_)) if !is_provisioned(&volume) => return unreserve(volume),
            _ if is_provisioned(&volume) || policy(&volume) == Some("Retain") => "Released",
            _ => "Failed",
        };
        // A claim that has moved to another volume has left this one.
        let is_claimed = phase != "Released" && claim.is_some_and(|claim| !claim.meta.deleting);
        if set_status(&mut volume, phase, is_claimed, context.now) {
            return volume.write(Part::Status);
        }
        let stays = !volume.base.meta.deleting || phase == "Bound";
        let has_data =
            local::is_local(&volume.object) && (stays || local::takes_data_along(&volume.object));
        let is_noted = is_claimed && kept::note_namespace(view, &mut volume);
        let metadata = &mut volume.object.metadata;
        if hold(metadata, volume::VOLUME_PROTECTION, stays)
            | hold(metadata, local::FINALIZER, has_data)
            | is_noted
        {
            return volume.write(Part::Main);
        }
        if stays && let Retention::Kept(since) = Retention::of(view, &volume.object) {
            // Only time that this leader saw pass counts, so a wrong clock deletes nothing.
            let since = since.max(context.liveness.clock_steady_since());
            return Ok(kept::expire(volume, since, context.now));
        }
        let is_orphaned = phase == "Released" && claim.is_none();
        if is_orphaned && stays && local::takes_data_along(&volume.object) {
            let message =
                "the PVC is missing and the data is kept; delete this volume to delete the data";
            return Ok(volume.tell(EventType::Warning, "VolumeKept", message));
        }
        let mut plan = Plan::default();
        if is_reserved {
            plan.look_again(RESERVED_PERIOD);
        }
        Ok(plan)
    }
}

/// Tells whether that is a change.
fn set_status(volume: &mut Volume, phase: &str, is_claimed: bool, now: Timestamp) -> bool {
    let may_be_kept =
        !is_claimed && phase != "Available" && local::takes_data_along(&volume.object);
    let status = volume.object.status.get_or_insert_default();
    let ended = status.reason.take_if(|it| it == KEPT && !may_be_kept);
    let is_new = status.phase.as_deref() != Some(phase);
    if is_new {
        status.phase = Some(phase.to_owned());
        status.last_phase_transition_time = Some(Time(now));
    } else if ended.is_none() {
        return false;
    }
    status.message = match phase {
        "Failed" => Some(
            "no provisioner made this volume, so none deletes its data; do that by hand".to_owned(),
        ),
        "Released" if status.reason.as_deref() == Some(KEPT) => Some(kept::message(now)),
        _ => None,
    };
    true
}

fn policy(volume: &Volume) -> Option<&str> {
    volume
        .object
        .spec
        .as_ref()?
        .persistent_volume_reclaim_policy
        .as_deref()
}

fn is_provisioned(volume: &Volume) -> bool {
    local::is_local(&volume.object)
        || volume::annotation(&volume.object.metadata, volume::PROVISIONED_BY).is_some()
}

fn unreserve(mut volume: Volume) -> Result<Plan, PlanError> {
    let annotations = volume.object.metadata.annotations.get_or_insert_default();
    let claim = &mut volume.object.spec.get_or_insert_default().claim_ref;
    if annotations.remove(BOUND_BY_CONTROLLER).is_some() {
        *claim = None;
    } else if let Some(claim) = claim {
        claim.uid = None;
    }
    volume.write(Part::Main)
}
