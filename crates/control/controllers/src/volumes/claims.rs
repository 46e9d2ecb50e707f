//! The life of a claim: it finds a volume, grows, and goes when no pod uses it.

use super::stock::Stock;
use super::{
    BIND_COMPLETED, BOUND_BY_CONTROLLER, Claim, Volume, annotate, claim_keys, hold, kept,
    possible_users, provision, with_claims,
};
use crate::controller::EventType::{Normal, Warning};
use crate::controller::{Context, Controller, Plan, PlanError, keys_of};
use crate::summaries::{Binding, May as _, may};
use k8s_openapi::api::core::v1::{
    Node, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimCondition, Pod,
};
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use pontoon_api::volume::{self, local};
use pontoon_api::{Part, Resource as _};
use pontoon_objects::admission::claims::default_class;
use pontoon_objects::internal::label;
use pontoon_objects::internal::operation::is_stopped;
use pontoon_state::{Change, Key, View};
use pontoon_types::internal::conditions::{self, Conditions as _};

/// The condition of a claim whose volume is growing.
const RESIZING: &str = "Resizing";

/// Binds, grows and protects claims.
#[derive(Debug, Clone, Copy)]
pub struct ClaimController;

impl Controller for ClaimController {
    fn name(&self) -> &'static str {
        "persistent-volume-binder"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        let mut helps_any = false;
        match &*object.key.resource {
            PersistentVolumeClaim::RESOURCE => wake(object.key.clone()),
            PersistentVolume::RESOURCE => {
                let versions = [&change.before, &change.after].into_iter().flatten();
                versions
                    .filter_map(|it| Volume::of(it).ok()?.claim_key())
                    .for_each(&mut *wake);
                helps_any =
                    may(view, object, |it: &Binding| !it.is_reserved()) || Volume::was_new(change);
            }
            StorageClass::RESOURCE => helps_any = true,
            Node::RESOURCE => helps_any = change.after.is_none(),
            Pod::RESOURCE if change.after.is_none() || object.meta.deleting => {
                with_claims(view, object)
                    .iter()
                    .flatten()
                    .flat_map(claim_keys)
                    .for_each(&mut *wake);
            }
            _ => {}
        }
        if helps_any
            || (provision::may_allow_replicas(change) && provision::replicates_at_once(view))
        {
            let unbound = view
                .of::<PersistentVolumeClaim>()
                .list(None)
                .filter(|it| it.may(|it: &Binding| !it.is_bound()));
            unbound.for_each(|claim| wake(claim.key().clone()));
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, PersistentVolumeClaim::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let Some(mut claim) = Claim::get(view, key)? else {
            return Ok(Plan::default());
        };
        if claim.base.meta.deleting {
            return release(view, claim);
        }
        if hold(&mut claim.object.metadata, volume::CLAIM_PROTECTION, true) {
            return claim.write(Part::Main);
        }
        let Some(named) = claim.volume_key() else {
            return find_volume(view, claim);
        };
        let was_bound = volume::annotation(&claim.object.metadata, BIND_COMPLETED).is_some();
        let problem = match Volume::get(view, &named)? {
            Some(volume) if volume.is_for(&claim) => {
                return if was_bound && volume.claim_uid().is_some() {
                    follow(claim, volume, context)
                } else if is_stopped(&claim.object) {
                    // It returns to this volume, and pods still have the other.
                    Ok(Plan::default())
                } else {
                    bind(claim, volume)
                };
            }
            Some(volume) if volume.claim_key().is_none() => return bind_named(claim, volume),
            Some(volume) if !kept::was_of_namesake(&volume, &claim) => "belongs to another PVC",
            Some(volume) if kept::is_of_same_namespace(view, &volume, &claim) => {
                return match volume.mismatch(&claim) {
                    Some(why) => Ok(mismatched(&claim, &volume, why)),
                    None => bind(claim, volume),
                };
            }
            Some(_) => {
                "may have data of an earlier namespace with this name; an administrator hands it over by removing its spec.claimRef.uid"
            }
            None => "does not exist",
        };
        let message = format!("volume {:?} {problem}", named.name);
        if !was_bound {
            return Ok(claim.tell(Warning, "FailedBinding", message));
        }
        let mut plan = claim.tell(Warning, "ClaimLost", message);
        let phase = &mut claim.object.status.get_or_insert_default().phase;
        if phase.replace("Lost".to_owned()).as_deref() != Some("Lost") {
            plan.writes.push(claim.update(Part::Status)?);
        }
        Ok(plan)
    }
}

fn find_volume(view: &View, mut claim: Claim) -> Result<Plan, PlanError> {
    let stock = Stock::of(view);
    if let Some(volume) = stock.reserved_for(&claim) {
        return bind(claim, volume.clone());
    }
    if stock.has_pending_for(&claim) {
        return Ok(Plan::default());
    }
    let class = claim.class(view)?;
    if !class.as_ref().is_some_and(provision::waits_for_pod)
        && let Some(&volume) = stock.free_for(&claim).first()
    {
        return bind(claim, volume.clone());
    }
    if volume::class_of_claim(&claim.object).is_none()
        && let Some(default) = default_class(view)
    {
        claim.object.spec.get_or_insert_default().storage_class_name = Some(default);
        return claim.write(Part::Main);
    }
    match (class, claim.class_name()) {
        (Some(class), _) => provision::plan(view, claim, &class),
        (None, "") => {
            let message = "no free volume fits this PVC, and it has no storage class";
            Ok(claim.tell(Normal, "FailedBinding", message))
        }
        (None, name) => {
            let message = format!("storageclass.storage.k8s.io {name:?} not found");
            Ok(claim.tell(Warning, "ProvisioningFailed", message))
        }
    }
}

/// Binds a claim to the free volume that it names, if that fits.
fn bind_named(claim: Claim, volume: Volume) -> Result<Plan, PlanError> {
    let differs = volume::class_of_volume(&volume.object) != claim.class_name();
    let Some(why) = volume
        .mismatch(&claim)
        .or(differs.then_some("storageClassName does not match"))
    else {
        return bind(claim, volume);
    };
    Ok(mismatched(&claim, &volume, why))
}

fn mismatched(claim: &Claim, volume: &Volume, why: &str) -> Plan {
    let message = format!("cannot bind to volume {:?}: {why}", volume.base.key.name);
    claim.tell(Warning, "VolumeMismatch", message)
}

fn bind(mut claim: Claim, mut volume: Volume) -> Result<Plan, PlanError> {
    let name = volume.base.key.name.to_string();
    if local::is_local(&volume.object) && local::confirmed(&volume.object).is_none() {
        let node = label(&volume.base.meta, local::NODE).unwrap_or("");
        let message = format!("waiting for node {node:?} to make volume {name}");
        return Ok(claim.tell(Normal, "Provisioning", message));
    }
    volume.reserve(&claim);
    if claim
        .object
        .spec
        .get_or_insert_default()
        .volume_name
        .replace(name)
        .is_none()
    {
        annotate(&mut claim.object.metadata, BOUND_BY_CONTROLLER, "yes");
    }
    annotate(&mut claim.object.metadata, BIND_COMPLETED, "yes");
    let mut plan = claim.write(Part::Main)?;
    plan.writes.push(volume.update(Part::Main)?);
    Ok(plan)
}

/// Keeps the status of a bound claim true, and passes a larger request on to the volume.
fn follow(mut claim: Claim, mut volume: Volume, context: &Context<'_>) -> Result<Plan, PlanError> {
    let (is_local, is_behind) = (
        local::is_local(&volume.object),
        local::is_behind(&volume.object),
    );
    let (requested, capacity) = (
        volume::requested(&claim.object),
        volume::capacity(&volume.object),
    );
    let is_bound = volume::bound_volume(&claim.object).is_some();
    // As in Kubernetes, whoever sees a claim Bound finds its volume so.
    if !is_bound && volume.phase() != Some("Bound") {
        return Ok(Plan::default());
    }
    let grows = is_bound && requested > volume::granted(&claim.object);
    let spec = volume.object.spec.get_or_insert_default();
    // A request that the node could not meet may have been lowered again.
    if is_local && grows && (requested > capacity || (is_behind && requested < capacity)) {
        let sizes = spec.capacity.get_or_insert_default();
        sizes.entry("storage".to_owned()).or_default().0 = requested.to_string();
        return Ok(volume.write(Part::Main)?.only_while(&claim.base));
    }
    let before = claim.object.status.clone();
    let status = claim.object.status.get_or_insert_default();
    status.phase = Some("Bound".to_owned());
    status.access_modes.clone_from(&spec.access_modes);
    if !is_bound || (is_local && !is_behind) {
        status.capacity.clone_from(&spec.capacity);
        status
            .current_volume_attributes_class_name
            .clone_from(&spec.volume_attributes_class_name);
    }
    if is_local {
        let conditions = status.conditions.get_or_insert_default();
        if !is_behind {
            conditions::remove(conditions, RESIZING);
        } else if conditions.condition(RESIZING).is_none() {
            conditions.push(PersistentVolumeClaimCondition {
                type_: RESIZING.to_owned(),
                status: "True".to_owned(),
                last_transition_time: Some(Time(context.now)),
                ..Default::default()
            });
        }
        status
            .conditions
            .take_if(|conditions| conditions.is_empty());
    }
    if claim.object.status != before {
        return Ok(claim.write(Part::Status)?.only_while(&volume.base));
    }
    if grows && !is_local {
        let message = match &spec.local {
            None => "waiting for the volume's provisioner to make it larger",
            Some(_) if requested > capacity => {
                "enlarge the disk, then raise spec.capacity of its PersistentVolume"
            }
            Some(_) => "the node finishes the resize while a pod uses the volume",
        };
        return Ok(claim.tell(Normal, "ExternalExpanding", message));
    }
    Ok(Plan::default())
}

/// Lets a deleted claim go once no pod uses it. The same transaction dooms its local volume, if
/// the policy says so: a claim that is merely missing is no reason to delete data.
fn release(view: &View, mut claim: Claim) -> Result<Plan, PlanError> {
    if !hold(&mut claim.object.metadata, volume::CLAIM_PROTECTION, false) || is_used(view, &claim)?
    {
        return Ok(Plan::default());
    }
    let mut plan = claim.write(Part::Main)?;
    let key = claim.expected_volume_key();
    if let Some(volume) = Volume::get(view, &key)?
        && volume.claim_uid() == Some(&*claim.base.meta.uid)
        && local::takes_data_along(&volume.object)
    {
        plan.writes.push(kept::doom(volume, &claim)?);
    }
    Ok(plan)
}

fn is_used(view: &View, claim: &Claim) -> Result<bool, PlanError> {
    let key = &claim.base.key;
    Ok(possible_users(view, key)?.into_iter().any(|(_, pod)| {
        // A pod that is deleted in the foreground waits for its ephemeral claims.
        let has_ended = pod.metadata.deletion_grace_period_seconds == Some(0);
        let is_own = !has_ended && volume::is_made_for(&claim.object, &pod);
        volume::claims_of(&pod)
            .any(|(it, name)| *name == *key.name && (it.ephemeral.is_none() || is_own))
    }))
}
