//! Ends the reservations of pods that are done, and frees the devices with the last one.
//!
//! An allocation without the finalizer was not made by a scheduler, and stays.

use super::Claim;
use super::references::{References, has_claims, living};
use crate::controller::{Context, Controller, Intent, Plan, PlanError, keys_of};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::resource::v1::ResourceClaim;
use pontoon_api::Part;
use pontoon_api::Resource as _;
use pontoon_api::device_claim::{FINALIZER, is_pod};
use pontoon_state::{Change, Key, View};

pub(crate) struct ClaimRelease;

impl Controller for ClaimRelease {
    fn name(&self) -> &'static str {
        "resource-claim-release-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        let key = &object.key;
        if key.is::<ResourceClaim>() {
            wake(key.clone());
        } else if key.is::<Pod>()
            && change.before.is_some()
            && has_claims(view, object)
            && living(view, &key.namespace, &key.name, &object.meta.uid).is_none()
            && let Ok(references) = view.summary::<References>(object)
        {
            references.claims().cloned().for_each(wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, ResourceClaim::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(mut claim) = Claim::get(view, key)? else {
            return Ok(plan);
        };
        let is_done = |name: &str, uid: &str| living(view, &key.namespace, name, uid).is_none();
        let base = claim.base.clone();
        let status = claim.object.status.get_or_insert_default();
        let consumers = status.reserved_for.get_or_insert_default();
        let has_lost = consumers
            .extract_if(.., |it| is_pod(it) && is_done(&it.name, &it.uid))
            .count()
            > 0;
        let is_unused = status.reserved_for.take_if(|it| it.is_empty()).is_some();
        let is_freed = is_unused
            && (has_lost || base.meta.deleting)
            && base.meta.finalizers.iter().any(|it| &**it == FINALIZER);
        let owner = base
            .controller()
            .filter(|it| (&*it.api_version, &*it.kind) == ("v1", "Pod"));
        if status.allocation.take_if(|_| is_freed).is_some() || has_lost {
            plan.writes.push(claim.update(Part::Status)?);
        } else if is_freed {
            let finalizers = claim.object.metadata.finalizers.get_or_insert_default();
            finalizers.retain(|it| it != FINALIZER);
            plan.writes.push(claim.update(Part::Main)?);
        } else if is_unused
            && !base.meta.deleting
            && owner.is_some_and(|it| is_done(&it.name, &it.uid))
        {
            plan.writes.push(Intent::delete(&base));
        }
        Ok(plan)
    }
}
