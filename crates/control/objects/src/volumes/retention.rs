//! The one rule that says whether the data of a local volume may be deleted.

use super::{KEPT, owner};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_api::volume::local;
use pontoon_state::View;

/// What may happen to the data of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retention {
    /// A PVC has it. It stays, even if somebody has deleted the volume.
    Bound,
    /// It stays until somebody deletes the volume.
    Retained,
    /// Its PVC was deleted or moved at this time. It expires a day later, and only a full disk may end
    /// it sooner.
    Kept(Timestamp),
    /// The volume is deleted, so its node erases the data.
    Discarded,
}

impl Retention {
    /// The status lags behind a new binding, and behind the removal of `claimRef`. So it never
    /// decides alone.
    #[must_use]
    pub fn of(view: &View, volume: &PersistentVolume) -> Self {
        if owner(view, volume).is_some() {
            Self::Bound
        } else if local::is_doomed(volume) {
            Self::Discarded
        } else {
            marked_since(volume).map_or(Self::Retained, Self::Kept)
        }
    }
}

fn marked_since(volume: &PersistentVolume) -> Option<Timestamp> {
    let status = volume.status.as_ref()?;
    let is_kept = status.reason.as_deref() == Some(KEPT)
        && status.phase.as_deref() == Some("Released")
        && local::takes_data_along(volume)
        && volume.spec.as_ref()?.claim_ref.as_ref()?.uid.is_some();
    let since = status.last_phase_transition_time.as_ref()?;
    is_kept.then_some(since.0)
}
