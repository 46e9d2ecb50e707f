//! Whether a PVC is left without data while no restore of it is under way. Pure.

use super::Circumstances;
use crate::claims;
use crate::records::{Purpose, Restore, Series};
use crate::restore::{is_lost, own_volume};
use pontoon_objects::internal::trial::is_trial;
use pontoon_state::{Object, View};
use pontoon_wire::internal::pontoon::v1::MissingData;

pub(super) fn of(
    view: &View,
    claim: &Object,
    series: &Series,
    given_up: Option<&Restore>,
    all: &Circumstances<'_>,
) -> Option<MissingData> {
    let Some(volume) = own_volume(view, claim) else {
        return given_up.map(|it| MissingData {
            reason: format!("its restore has ended: {}", it.error),
            is_certain: true,
        });
    };
    let (node, uid) = (claims::place(&volume)?.node, &*claim.meta.uid);
    let has_copy = series.newest_copy(uid).is_some();
    let cause = match has_copy {
        true => "no restore of it is under way",
        false => "no backup has a copy of it",
    };
    if is_lost(view, &node) {
        return Some(MissingData {
            reason: format!("its node {node} is deleted or unreachable, and {cause}"),
            is_certain: true,
        });
    }
    // A PVC that was created after the restore is in no backup's list.
    let is_inherited = all.is_read_only && series.entries.iter().any(|it| it.claim_uid == uid);
    let is_unfilled = !has_copy || given_up.is_some_and(|it| it.purpose == Purpose::Recover);
    (is_inherited && is_unfilled).then(|| MissingData {
        reason: format!("{cause}, so only the former disk of node {node} has its data"),
        // A node with the old name may have the old disk, but not in a trial.
        is_certain: is_trial(view),
    })
}
