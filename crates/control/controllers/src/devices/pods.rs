//! Gives a pod the claims of its templates. Each claim is written together with its entry in the
//! pod's status. A pod that got its node from no scheduler also gets its reservations here.

use super::references::{Reference, References, has_claims};
use super::{Claim, Readiness};
use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::limits::CLAIMS_PER_POD;
use crate::ownership::OwnerOf;
use crate::summaries::{May as _, may_differ};
use k8s_openapi::api::core::v1::{Pod, PodResourceClaimStatus};
use k8s_openapi::api::resource::v1::{ResourceClaim, ResourceClaimTemplate};
use pontoon_api::{Part, Resource as _};
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Change, Key, Object, Stored, View};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The annotation of a claim that names the entry of the pod which it was made for.
const ENTRY: &str = "resource.kubernetes.io/pod-claim-name";
const FAILED: &str = "FailedResourceClaimCreation";

/// With a hyphen and eight digits, the name of a claim still fits into a label.
const STEM_BYTES: usize = 54;

pub(crate) struct PodClaims;

impl Controller for PodClaims {
    fn name(&self) -> &'static str {
        "resource-claim-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        let key = &object.key;
        let mut wake_users = |uses: &dyn Fn(&Reference) -> bool| {
            for pod in view
                .of::<Pod>()
                .list(Some(&key.namespace))
                .filter(needs_claims)
            {
                if pod.may(|it: &References| it.0.iter().any(uses)) {
                    wake(pod.key().clone());
                }
            }
        };
        match &*key.resource {
            Pod::RESOURCE if change.after.is_some() && has_claims(view, object) => {
                wake(key.clone())
            }
            ResourceClaimTemplate::RESOURCE if change.before.is_none() => {
                wake_users(&|it| it.template.as_deref() == Some(&*key.name));
            }
            ResourceClaim::RESOURCE => match object.controller().filter(|it| &*it.kind == "Pod") {
                Some(owner) => wake(Key::of::<Pod>(&key.namespace, &owner.name)),
                None if may_differ::<Readiness>(view, change) => {
                    wake_users(&|it| it.claim.as_ref() == Some(key))
                }
                None => {}
            },
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        if view.count(ResourceClaim::RESOURCE, None)
            + view.count(ResourceClaimTemplate::RESOURCE, None)
            == 0
        {
            return Vec::new();
        }
        let pods = view.of::<Pod>().list(None).filter(needs_claims);
        pods.map(|pod| pod.key().clone()).collect()
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let Some(stored) = view.of::<Pod>().get(key).filter(needs_claims) else {
            return Ok(plan);
        };
        let (pod, mut made, mut claims) = (&stored.object(), Vec::new(), BTreeMap::new());
        for entry in stored
            .summary::<References>()?
            .0
            .iter()
            .take(CLAIMS_PER_POD)
        {
            let claim = entry
                .claim
                .as_ref()
                .map_or(Ok(None), |key| Claim::get(view, key))?;
            match claim.filter(|it| entry.template.is_none() || it.is_made_for(pod)) {
                Some(claim) => drop(claims.insert(claim.base.key.clone(), claim)),
                None => made.extend(make(view, pod, entry, &mut plan)?),
            }
        }
        for mut claim in claims.into_values().filter(|_| pod.meta.node.is_some()) {
            let Readiness {
                is_allocated,
                is_full,
            } = Readiness::new(&claim.object);
            if is_allocated && !is_full && !claim.base.meta.deleting && !claim.is_reserved_for(pod)
            {
                claim.reserve(pod);
                plan.writes.push(claim.update(Part::Status)?);
            }
        }
        if !made.is_empty() {
            let mut object: Pod = pod.content()?;
            let status = object.status.get_or_insert_default();
            let all = status.resource_claim_statuses.get_or_insert_default();
            all.retain(|old| made.iter().all(|new| new.name != old.name));
            all.extend(made);
            plan.writes
                .push(Intent::update_status(pod, serde_json::to_value(object)?));
        }
        Ok(plan)
    }

    fn refused(&self, view: &View, key: &Key, _context: &Context<'_>, message: &str) -> Plan {
        let mut plan = Plan::default();
        if let Some(pod) = view.get(key) {
            plan.warn(pod, FAILED, message.into());
        }
        plan
    }
}

fn needs_claims(pod: &Stored<'_, Pod>) -> bool {
    !pod.meta().deleting && pod.may(|it: &PodSummary| it.has_resource_claims && !it.is_terminal())
}

/// Plans the claim of an entry that has a template, and gives the entry's status.
fn make(
    view: &View,
    pod: &Arc<Object>,
    entry: &Reference,
    plan: &mut Plan,
) -> Result<Option<PodResourceClaimStatus>, PlanError> {
    let Some(template) = &entry.template else {
        return Ok(None);
    };
    let (namespace, name) = (&*pod.key.namespace, claim_name(pod, &entry.name));
    let status = PodResourceClaimStatus {
        name: entry.name.clone(),
        resource_claim_name: Some(name.clone()),
    };
    // A writer of the pod's status may have dropped the entry.
    if Claim::get(view, &Key::of::<ResourceClaim>(namespace, &name))?
        .is_some_and(|it| it.is_made_for(pod))
    {
        return Ok(Some(status));
    }
    let Some(stored) = view.of::<ResourceClaimTemplate>().find(namespace, template) else {
        let message = format!("resourceclaimtemplate {template:?} not found");
        plan.warn(pod, FAILED, message);
        return Ok(None);
    };
    let template = stored.content()?.spec;
    let owner = OwnerOf::core("Pod", pod);
    let mut metadata = template.metadata.unwrap_or_default();
    (metadata.name, metadata.namespace) = (Some(name), Some(namespace.into()));
    metadata.owner_references = Some(vec![owner.reference()]);
    metadata
        .annotations
        .get_or_insert_default()
        .insert(ENTRY.into(), entry.name.clone());
    let claim = ResourceClaim {
        metadata,
        spec: template.spec,
        status: None,
    };
    plan.create(claim)?;
    Ok(Some(status))
}

/// It depends on the uid, because the claim of an earlier pod of the same name may still be there.
fn claim_name(pod: &Object, entry: &str) -> String {
    let digest = Sha256::digest(format!("{}/{entry}", pod.meta.uid));
    let suffix = u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]]);
    let stem = format!("{}-{entry}", pod.key.name);
    let stem = stem[..stem.floor_char_boundary(STEM_BYTES)].trim_end_matches('.');
    format!("{stem}-{suffix:08x}")
}
