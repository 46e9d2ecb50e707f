//! What can be wrong with a claim that has its volume.

use super::replicas::{Replicated, with_refusal};
use crate::{
    backups,
    batch::is_trial_restore,
    collection::Key,
    command::Command,
    finding::Level,
    limits::{NAMED_COUNT, REPAIR_TOLD_SECONDS},
    lookup::Lookup,
    node::Harm,
    object::{
        Items as _, Kind as _, Node, PersistentVolume, PersistentVolumeClaim as Claim, Text as _,
        time,
    },
    reports::split_advice,
    verdict::Verdict,
    wording::{Evidence, State},
};
use k8s_openapi::{api::core::v1::NodeSelectorRequirement, apimachinery::pkg::api::resource};
use pontoon_api::{quantity::Quantity, volume::local};
use pontoon_types::internal::suggest;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The conditions that a node gives a claim.
pub(super) const FAULTS: [(&str, State); 4] = [
    ("DataMissing", State::DataMissing),
    ("FileSystemError", State::FileSystemError),
    ("SpaceNotReserved", State::SpaceNotReserved),
    ("SizeNotEnforced", State::SizeNotEnforced),
];

const HOST: &str = "kubernetes.io/hostname";

pub(super) fn verdict(look: &Lookup<'_>, claim: &Claim) -> Verdict {
    let size = storage(&claim.status.capacity);
    let mut verdict = Verdict::healthy(State::bound(claim.spec.volume_name.text(), size));
    for fault in FAULTS {
        verdict = with_fault(verdict, claim, fault);
    }
    verdict = with_found_volume(look, with_move(verdict, claim), claim);
    verdict = with_former_volumes(look, verdict, claim);
    let resources = claim.spec.resources.as_ref();
    let requested = resources.map_or("", |it| storage(&it.requests));
    let bytes = |text: &str| text.parse::<Quantity>().ok().map(|it| it.nanos());
    if bytes(size).is_some() && bytes(requested) > bytes(size) {
        verdict = verdict.raise(Level::AtRisk, State::resize_pending(size, requested));
    }
    for it in claim.conditions.iter().filter(|it| it.is_true()) {
        if it.r#type.ends_with("Error") {
            verdict = verdict.raise(Level::AtRisk, State::claim_degraded(&it.r#type));
        }
        if FAULTS.iter().all(|fault| fault.0 != it.r#type) {
            verdict = verdict.because(Evidence::condition(&it.r#type, it.explanation()));
        }
    }
    // A volume that was made or moved without a limit has no condition for it.
    if verdict.level.is_none()
        && let Some(event) = look
            .events(claim)
            .find(|it| it.has_reason("SizeNotEnforced"))
    {
        verdict = verdict
            .raise(Level::Notice, State::SizeNotEnforced)
            .because(event.evidence(look.now));
    }
    verdict = with_node(look, verdict, claim);
    verdict = match Replicated::of(look, claim) {
        Some(volume) => volume.with_redundancy(look, verdict),
        None => with_refusal(verdict, claim),
    };
    verdict.because(repair(look, claim))
}

pub(super) fn storage(amounts: &Option<BTreeMap<String, resource::Quantity>>) -> &str {
    let amount = amounts.as_ref().and_then(|it| it.get("storage"));
    amount.map_or("", |it| &it.0)
}

pub(super) fn with_fault(verdict: Verdict, claim: &Claim, (kind, state): (&str, State)) -> Verdict {
    let Some(condition) = claim.holds(kind) else {
        return verdict;
    };
    let (message, advice) = split_advice(condition.explanation());
    let evidence = Evidence::condition(kind, message);
    let level = match state {
        State::FileSystemError | State::DataMissing => Level::Failing,
        _ => Level::AtRisk,
    };
    verdict
        .raise(level, state)
        .began(condition.since)
        .because(evidence)
        .advising(advice)
}

/// A move that copies does no harm. One that has stopped the pods, waits or has failed does.
pub(super) fn with_move(verdict: Verdict, claim: &Claim) -> Verdict {
    let (state, it) = match (claim.condition("Moving"), claim.condition("MoveError")) {
        (None, Some(error)) => (State::MoveFailed, error),
        (Some(_), Some(error)) => (State::MoveStuck, error),
        (Some(moving), None) if moving.reason.text() == "Stopped" => (State::MoveFinishing, moving),
        _ => return verdict,
    };
    let verdict = verdict.because(Evidence::condition(&it.r#type, it.explanation()));
    let level = match state {
        State::MoveFailed => Level::AtRisk,
        _ => Level::Failing,
    };
    verdict
        .raise(level, state)
        .began(it.since)
        .because(Evidence::EndOrRetryMove)
}

/// A restored cluster does not know that the claim got another volume after the backup.
pub(super) fn with_found_volume(look: &Lookup<'_>, verdict: Verdict, claim: &Claim) -> Verdict {
    let found = look.labelled::<PersistentVolume>("", local::FOUND, "true");
    let Some(volume) = found.items().find(|volume| {
        volume.spec.claim_ref.as_ref().is_some_and(|it| {
            it.namespace.text() == claim.namespace
                && it.name.text() == claim.name
                && it.uid.text() != claim.uid
        })
    }) else {
        return verdict;
    };
    let node = volume.label(local::NODE).unwrap_or_default();
    let forget = suggest!("pontoon label pv {} {}-", volume.name, local::FOUND);
    verdict
        .raise(Level::AtRisk, State::newer_volume_found(&volume.name))
        .because(Evidence::forgotten_volume(node))
        .because(Evidence::use_found_volume(take_back(volume)))
        .because(Evidence::keep_present_volume(forget))
}

/// The local volumes that a PVC of this name has had, the newest first, without those of deleted nodes.
fn former_volumes<'a>(look: &Lookup<'a>, claim: &Claim) -> Vec<&'a PersistentVolume> {
    let key = Key::FormerOf(claim.namespace.clone(), claim.name.clone());
    let all = look.separate().list(PersistentVolume::NAME, "", "");
    let mut all = Vec::from_iter(
        all.into_iter()
            .flat_map(|it| it.by::<PersistentVolume>(&key)),
    );
    all.retain(|it| {
        let is_there = |node| !matches!(look.separate().get::<Node>("", node), Some(None));
        !it.is_deleted()
            && it.label(local::NODE).is_some_and(is_there)
            && it.label(local::FOUND).is_none()
    });
    all.sort_by_key(|it| Reverse(it.status.last_phase_transition_time.clone()));
    all
}

fn take_back(volume: &PersistentVolume) -> Command {
    suggest!("pontoon restore pv/{}", volume.name)
}

/// People also restore or replace a PVC on purpose, so its former data is no fault.
pub(super) fn with_former_volumes(
    look: &Lookup<'_>,
    mut verdict: Verdict,
    claim: &Claim,
) -> Verdict {
    let expires = |it: &PersistentVolume| it.status.reason.text() == "Kept";
    let mut all = former_volumes(look, claim);
    // The source of a move has older data. It has this PVC's uid, unless that was made again since.
    all.retain(|it| !expires(it) || it.annotation(local::MOVED_TO).is_none());
    all.retain(|it| it.name != claim.spec.volume_name.text());
    all.retain(|it| {
        !expires(it)
            || it
                .spec
                .claim_ref
                .as_ref()
                .is_some_and(|it| it.uid.text() != claim.uid)
    });
    all.sort_by_key(|it| !expires(it));
    for volume in all.into_iter().take(NAMED_COUNT) {
        let (name, node) = (&volume.name, volume.label(local::NODE).unwrap_or_default());
        let until = time(&volume.status.last_phase_transition_time);
        let until = until.map_or_else(|| "an unknown time".to_owned(), |it| it.to_string());
        let retain = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;
        let keep = suggest!("pontoon patch pv {} -p {}", name, retain);
        let (state, evidence) = match expires(volume) {
            true => (
                State::newer_volume_found(name),
                Evidence::kept_volume(name, node, volume.status.message.text(), keep),
            ),
            false => (
                State::has_former_volume(name),
                Evidence::former_volume(name, node, until, suggest!("pontoon delete pv {}", name)),
            ),
        };
        verdict = verdict
            .raise(Level::Notice, state)
            .because(evidence)
            .because(Evidence::use_found_volume(take_back(volume)));
    }
    verdict
}

/// The recent repair of a claim's volume.
pub(super) fn repair(look: &Lookup<'_>, claim: &Claim) -> Option<Evidence> {
    look.events(claim)
        .find(|it| it.has_reason("VolumeRepaired"))
        .filter(|it| look.is_recent(it.times().last(), REPAIR_TOLD_SECONDS))
        .map(|it| it.evidence(look.now))
}

/// A volume that only one node reaches is as healthy as that node.
pub(super) fn with_node(look: &Lookup<'_>, verdict: Verdict, claim: &Claim) -> Verdict {
    if let Some(volume) = Replicated::of(look, claim) {
        return volume.with_access(look, verdict);
    }
    match only_node(look, claim) {
        None => verdict,
        Some((name, Some(None))) => verdict
            .but(State::data_node_gone(name))
            .because(match is_trial_restore(look) {
                true => Evidence::JoinOnlySpares,
                false => Evidence::rejoin_node(name),
            })
            .because(older_volume(look, claim))
            .because(backups::lacks_target(look, &claim.namespace).then_some(Evidence::StartEmpty)),
        Some((name, Some(Some(node))))
            if let Some(fault) = node.health().faults().first()
                && fault.harm == Harm::Down =>
        {
            let verdict = verdict.but(State::data_node_down(name)).caused_by(node);
            verdict
                .because(Evidence::node_fault(fault.on(node)))
                .see(node)
        }
        Some((name, _)) => verdict.because(Evidence::data_node(name)),
    }
}

/// The newest former volume that is still on a node.
fn older_volume(look: &Lookup<'_>, claim: &Claim) -> Option<Evidence> {
    former_volumes(look, claim).into_iter().find_map(|it| {
        let node = look.separate().get::<Node>("", it.label(local::NODE)?)??;
        Some(Evidence::older_volume(&it.name, &node.name, take_back(it)))
    })
}

/// The node to which a claim ties its pods.
pub(super) fn tie(look: &Lookup<'_>, claim: &Claim) -> Option<Evidence> {
    if claim.status.phase.text() != "Bound" || Replicated::of(look, claim).is_some() {
        return None;
    }
    let node = only_node(look, claim)?.1??;
    Some(match node.spec.unschedulable {
        Some(true) => Evidence::claim_node_cordoned(&claim.name, &node.name),
        _ => Evidence::claim_node(&claim.name, &node.name),
    })
}

/// The command that brings a claim back from a backup, if its node does not exist.
pub(super) fn restore(look: &Lookup<'_>, claim: &Claim) -> Option<Command> {
    if Replicated::of(look, claim).is_some() {
        return None;
    }
    let (node, found) = only_node(look, claim)?;
    match found? {
        None => backups::node_restore(look, &claim.namespace, node),
        Some(_) => None,
    }
}

/// The name of the one node that reaches a claim's volume, and the lookup of that node.
fn only_node<'a>(look: &Lookup<'a>, claim: &Claim) -> Option<(&'a str, Option<Option<&'a Node>>)> {
    let volume: &PersistentVolume = look.get("", claim.spec.volume_name.text())??;
    let required = volume.spec.node_affinity.as_ref()?.required.as_ref()?;
    let [term] = &required.node_selector_terms[..] else {
        return None;
    };
    let only = |rules: &'a Option<Vec<NodeSelectorRequirement>>, key: &str| {
        let rule = rules.items().find(|it| it.key == key)?;
        match rule.values.as_deref()? {
            [name] if rule.operator == "In" => Some(name.as_str()),
            _ => None,
        }
    };
    if let Some(name) = only(&term.match_fields, "metadata.name") {
        return Some((name, look.get("", name)));
    }
    let name = only(&term.match_expressions, HOST)?;
    let key = Key::Label(String::new(), HOST.into(), name.into());
    let nodes = look.list(Node::NAME, "", "");
    Some((name, nodes.map(|all| all.by(&key).next())))
}
