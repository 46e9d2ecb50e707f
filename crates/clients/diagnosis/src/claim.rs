//! PersistentVolumeClaims: whether they have their volume, and whether a pod can get at it.

mod bound;
pub(crate) mod replicas;
pub(crate) mod volumes;

use crate::{
    Subject,
    collection::Key,
    finding::Level,
    lookup::Lookup,
    object::{Items as _, Kind as _, PersistentVolumeClaim as Claim, Pod, StorageClass, Text as _},
    upstream,
    verdict::Verdict,
    wording::{Evidence, State},
};
use pontoon_api::volume::{SELECTED_NODE, local};
use pontoon_types::internal::suggest;

/// The annotation by which the controller asks an external provisioner for a volume.
const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";

pub(crate) fn verdict(look: &Lookup<'_>, claim: &Claim) -> Verdict {
    match claim.status.phase.text() {
        "Bound" => bound::verdict(look, claim),
        "Lost" => Verdict::unhealthy(State::volume_lost(claim.spec.volume_name.text()))
            .next(suggest!("pontoon get persistentvolumes")),
        _ => bound::with_former_volumes(look, unbound(look, claim), claim),
    }
}

/// Volumes that are made by hand need no StorageClass, so they explain more than its absence.
fn unbound(look: &Lookup<'_>, claim: &Claim) -> Verdict {
    let own = pending(look, claim);
    let is_static = matches!(
        own.state,
        State::NoVolumeFits | State::VolumePending { .. } | State::StorageClassMissing { .. }
    ) || look
        .get::<StorageClass>("", claim.spec.storage_class_name.text())
        .flatten()
        .is_some_and(|it| it.spec.provisioner == "kubernetes.io/no-provisioner");
    match is_static.then(|| volumes::unfit(look, claim)).flatten() {
        Some(unfit) if own.is_unhealthy() => unfit.began(claim.created),
        Some(unfit) if unfit.state == State::VolumesDoNotFit => unfit.capped(Level::Notice),
        _ if own.is_unhealthy() => own.began(claim.created),
        _ => own,
    }
}

/// A claim without a volume. It is not unhealthy while it only waits for its first pod.
fn pending(look: &Lookup<'_>, claim: &Claim) -> Verdict {
    let class = claim.spec.storage_class_name.text();
    let latest = look.events(claim).next();
    let message = latest.map_or("", |it| it.message());
    let waits = |state| Verdict::unhealthy(state).quoting(message);
    let volumes = suggest!("pontoon get persistentvolumes");
    match claim.spec.volume_name.text() {
        volume if let Some(it) = claim.condition("Moving") => {
            return Verdict::unhealthy(State::volume_pending(volume))
                .because(Evidence::condition(&it.r#type, it.explanation()));
        }
        "" if class.is_empty() => return waits(State::NoVolumeFits).next(volumes),
        "" => {}
        volume => return waits(State::volume_pending(volume)).next(volumes),
    }
    if let Some(verdict) = replicas::lacking_nodes(look, claim) {
        return verdict;
    }
    let is_due = |class: &StorageClass| {
        claim.annotation(SELECTED_NODE).is_some()
            || (class.spec.provisioner != local::DRIVER
                && class.spec.volume_binding_mode.text() != "WaitForFirstConsumer")
    };
    match look.get::<StorageClass>("", class) {
        Some(None) => Verdict::unhealthy(State::storage_class_missing(class))
            .involving(Subject::new("StorageClass", "", class))
            .because(Evidence::ClassIsImmutable)
            .next(suggest!("pontoon get storageclasses")),
        _ if latest.is_some_and(|it| it.is_warning()) => waits(State::provisioning_failed(class)),
        Some(Some(class)) if is_due(class) => waits(State::provisioning(&class.spec.provisioner)),
        Some(_) if let Some(refusal) = too_large(look, claim) => {
            Verdict::unhealthy(State::NoDiskSpace)
                .because(Evidence::scheduler_refusal(refusal))
                .because(Evidence::ClaimCannotShrink)
        }
        Some(_) => Verdict::unknown(State::AwaitsFirstPod),
        None if let Some(name) = claim.annotation(PROVISIONER) => waits(State::provisioning(name)),
        None => Verdict::unknown(State::Unbound).quoting(message),
    }
}

/// What the scheduler says of a pod with this claim, if that is about disk space.
fn too_large<'a>(look: &Lookup<'a>, claim: &Claim) -> Option<&'a str> {
    let pods = look.list(Pod::NAME, &claim.namespace, "status.phase=Pending")?;
    let mut pods = pods.by::<Pod>(&Key::Within(claim.namespace.clone()));
    pods.find_map(|pod| {
        let refusal = pod.condition("PodScheduled")?.explanation();
        let is_about = upstream::lacks_storage(refusal) && names(pod).any(|it| it == claim.name);
        is_about.then_some(refusal)
    })
}

/// Adds to the verdict on a placed pod what is wrong with its volumes.
pub(crate) fn under(look: &Lookup<'_>, mut verdict: Verdict, pod: &Pod) -> Verdict {
    for claim in names(pod).filter_map(|name| look.get::<Claim>(&pod.namespace, &name)?) {
        let faults = bound::FAULTS.map(|it| bound::with_fault(Verdict::open(), claim, it));
        let outdated = bound::with_found_volume(look, Verdict::open(), claim);
        let all = faults.into_iter().chain([outdated]);
        for own in all.filter_map(Verdict::fault) {
            verdict = verdict.citing(claim, &own).see(claim);
            // Without a reservation it works, as long as the disk has space.
            if matches!(own.state, State::FileSystemError | State::DataMissing) {
                let state = State::pod_claim_damaged(&claim.name);
                verdict = verdict.but(state).caused_by(claim);
            }
        }
        verdict = verdict.because(bound::repair(look, claim));
    }
    replicas::with_wait(look, verdict, pod)
}

/// The verdict on a pod that a claim keeps from starting.
pub(crate) fn blocking(look: &Lookup<'_>, pod: &Pod) -> Option<Verdict> {
    let fault = names(pod).find_map(|name| {
        let Some(claim) = look.get::<Claim>(&pod.namespace, &name)? else {
            let verdict = Verdict::unhealthy(State::pod_claim_missing(&name))
                .involving(Subject::new(Claim::NAME.1, &pod.namespace, &name));
            return Some(verdict.next(pod.command(suggest!("pontoon get persistentvolumeclaims"))));
        };
        let own = match claim.status.phase.text() {
            _ if claim.is_deleted() => Verdict::unhealthy(State::Deleting),
            // A claim that has not grown yet can be used.
            "Bound" => bound::with_node(look, bound::with_move(Verdict::open(), claim), claim),
            _ => verdict(look, claim),
        };
        let verdict = Verdict::unhealthy(State::pod_claim_pending(name)).caused_by(claim);
        let verdict = verdict.citing(claim, &own.fault()?).see(claim);
        let is_bound = claim.status.phase.text() == "Bound";
        Some(verdict.next(is_bound.then(|| bound::restore(look, claim)).flatten()))
    });
    fault.or_else(|| replicas::awaiting_primary(look, pod))
}

/// The nodes to which its claims tie a pod.
pub(crate) fn ties(look: &Lookup<'_>, pod: &Pod) -> Vec<Evidence> {
    let claims = names(pod).filter_map(|name| look.get::<Claim>(&pod.namespace, &name)?);
    claims.filter_map(|it| bound::tie(look, it)).collect()
}

/// The claims of a pod.
pub(crate) fn names(pod: &Pod) -> impl Iterator<Item = String> {
    let volumes = pod.spec.volumes.items();
    volumes.filter_map(|it| match (&it.persistent_volume_claim, &it.ephemeral) {
        (Some(source), _) => Some(source.claim_name.clone()),
        (None, Some(_)) => Some(format!("{}-{}", pod.name, it.name)),
        (None, None) => None,
    })
}
