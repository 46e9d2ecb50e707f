//! PersistentVolumes, and why those that exist do not fit a PVC.

use super::bound::storage;
use crate::{
    collection::Key,
    finding::Level,
    limits::{CANDIDATES_COUNT, NAMED_COUNT},
    lookup::Lookup,
    object::{
        Items as _, Kind as _, PersistentVolume, PersistentVolumeClaim as Claim, Text as _, time,
    },
    verdict::Verdict,
    wording::{Evidence, State},
};
use pontoon_api::{quantity::Quantity, selector::LabelSelector};

pub(crate) fn verdict(volume: &PersistentVolume) -> Verdict {
    let (phase, status) = (volume.status.phase.text(), &volume.status);
    let level = match phase {
        "Failed" => Level::AtRisk,
        "Released" if volume.spec.persistent_volume_reclaim_policy.text() == "Retain" => {
            Level::Notice
        }
        _ => return Verdict::unknown(State::in_phase(phase)).quoting(status.message.text()),
    };
    Verdict::at(level, State::in_phase(phase))
        .quoting(status.message.text())
        .because(holder(volume))
        .began(time(&status.last_phase_transition_time))
}

/// The PVC that has a volume, or had it.
pub(crate) fn holder(volume: &PersistentVolume) -> Option<Evidence> {
    let it = volume.spec.claim_ref.as_ref()?;
    let claim = format!("{}/{}", it.namespace.text(), it.name.text());
    Some(match volume.status.phase.text() {
        "Released" | "Failed" => Evidence::volume_released(&volume.name, claim),
        _ => Evidence::volume_taken(&volume.name, claim),
    })
}

/// The verdict on a PVC that no provisioner serves, if there are volumes that were meant for it.
pub(super) fn unfit(look: &Lookup<'_>, claim: &Claim) -> Option<Verdict> {
    let all = look.separate().list(PersistentVolume::NAME, "", "")?;
    let key = match claim.spec.volume_name.text() {
        "" => Key::HandMade(claim.spec.storage_class_name.text().to_owned()),
        name => Key::Name(String::new(), name.to_owned()),
    };
    let volumes = all.by::<PersistentVolume>(&key).take(CANDIDATES_COUNT);
    let reasons = volumes.map(|it| Some((it, mismatch(it, claim)?)));
    let Some(mut reasons) = reasons.collect::<Option<Vec<_>>>() else {
        let fitting = all
            .by::<PersistentVolume>(&key)
            .find(|it| mismatch(it, claim).is_none())?;
        return Some(Verdict::unhealthy(State::volume_pending(&fitting.name)));
    };
    reasons.sort_by_key(|(it, _)| it.status.phase.text() == "Bound");
    let mut verdict =
        Verdict::unhealthy(State::VolumesDoNotFit).next(reasons.first()?.0.verb("describe"));
    for (volume, reason) in reasons.into_iter().take(NAMED_COUNT) {
        verdict = verdict.because(reason).involving(volume.subject());
    }
    Some(verdict)
}

fn mismatch(volume: &PersistentVolume, claim: &Claim) -> Option<Evidence> {
    let (has, asks) = (&volume.spec, &claim.spec);
    if let Some(it) = &has.claim_ref
        && (it.namespace.text() != claim.namespace
            || it.name.text() != claim.name
            || it.uid.as_ref().is_some_and(|it| *it != claim.uid))
    {
        return holder(volume);
    }
    let differs = |field: &str, has: &str, asks: &str| {
        Some(Evidence::volume_differs(&volume.name, field, has, asks))
    };
    let bytes = |text: &str| text.parse::<Quantity>().ok().map(|it| it.nanos());
    let size = asks
        .resources
        .as_ref()
        .map_or("", |it| storage(&it.requests));
    let modes = |all: &Option<Vec<String>>| all.items().as_slice().join(",");
    if bytes(storage(&has.capacity)) < bytes(size) {
        differs("capacity", storage(&has.capacity), size)
    } else if !asks
        .access_modes
        .items()
        .all(|it| has.access_modes.items().as_slice().contains(it))
    {
        differs(
            "accessModes",
            &modes(&has.access_modes),
            &modes(&asks.access_modes),
        )
    } else if has.storage_class_name.text() != asks.storage_class_name.text() {
        differs(
            "storageClassName",
            has.storage_class_name.text(),
            asks.storage_class_name.text(),
        )
    } else if has.volume_mode != asks.volume_mode {
        differs(
            "volumeMode",
            has.volume_mode.text(),
            asks.volume_mode.text(),
        )
    } else {
        let selector = LabelSelector::from_typed(asks.selector.as_ref()?).ok();
        let selector = selector.filter(|it| !it.matches_map(&volume.labels))?;
        differs(
            "labels",
            &LabelSelector::from_map(&volume.labels).to_string(),
            &selector.to_string(),
        )
    }
}
