//! What the claims of one pod ask for, with their classes looked up.

use super::references::{Reference, References};
use super::{Claim, Readiness, taints};
use crate::controller::PlanError;
use crate::limits::CLAIMS_PER_POD;
use k8s_openapi::api::resource::v1::{
    DeviceClass, DeviceConstraint, ExactDeviceRequest, ResourceClaim, ResourceClaimTemplate,
};
use pontoon_api::device_claim::{allocation, alternatives, requests, results};
use pontoon_api::limits::{CLAIM_CONSUMERS, CLAIM_DEVICES};
use pontoon_objects::devices::{ADMIN_ACCESS, Inventory, allows_admin_access};
use pontoon_scheduler::volumes::Reach;
use pontoon_state::{Key, Object, View};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct Demand {
    pub(super) claims: Vec<Claim>,
    /// Where the claims work that are allocated already.
    pub(super) reaches: Vec<Reach>,
    /// The alternatives for each request of the other claims, the best first.
    pub(super) requests: Vec<Vec<Alternative>>,
}

/// One way to serve a request.
#[derive(Debug, PartialEq)]
pub(super) struct Alternative {
    /// Its place in [`Demand::claims`].
    pub(super) claim: usize,
    /// `request` or `request/subrequest`.
    pub(super) name: String,
    pub(super) request: ExactDeviceRequest,
    pub(super) class: Arc<DeviceClass>,
    /// Those that apply to it, by their place in the claim.
    pub(super) constraints: BTreeMap<usize, Arc<DeviceConstraint>>,
}

impl Demand {
    /// `planned` has the claims that the round has changed. The error says why no node can take the
    /// pod at present.
    pub(super) fn of(
        view: &View,
        pod: &Object,
        references: &References,
        planned: &BTreeMap<Key, Claim>,
    ) -> Result<Self, PlanError> {
        if references.0.len() > CLAIMS_PER_POD {
            let why = format!("a pod may have at most {CLAIMS_PER_POD} resource claims");
            return Err(PlanError::Impossible(why));
        }
        let mut demand = Self::default();
        for entry in &references.0 {
            let key = entry
                .claim
                .as_ref()
                .ok_or_else(|| unmade(view, pod, entry))?;
            let claim = match planned.get(key) {
                Some(claim) => claim.clone(),
                None => Claim::get(view, key)?.ok_or_else(|| unusable(key, "not found"))?,
            };
            if entry.template.is_some() && !claim.is_made_for(pod) {
                return Err(unusable(key, "was not made for this pod"));
            }
            if let Some(why) = objection(view, &claim, pod) {
                return Err(unusable(key, &why));
            }
            if demand.claims.iter().any(|it| it.base.key == *key) {
                continue;
            }
            match allocation(&claim.object).map(|it| &it.node_selector) {
                Some(nodes) => demand
                    .reaches
                    .extend(nodes.iter().map(|it| Reach::of(&it.node_selector_terms))),
                None => demand.add_requests(view, &claim)?,
            }
            demand.claims.push(claim);
        }
        Ok(demand)
    }

    /// Whether every node gives both the same answer.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.reaches == other.reaches && self.requests == other.requests
    }

    fn add_requests(&mut self, view: &View, claim: &Claim) -> Result<(), PlanError> {
        let (key, spec, mut least) = (&claim.base.key, &claim.object.spec, 0_usize);
        let constraints = spec
            .devices
            .iter()
            .flat_map(|it| it.constraints.iter().flatten());
        let constraints: Vec<_> = constraints.cloned().map(Arc::new).enumerate().collect();
        for request in requests(spec) {
            let mut all = Vec::new();
            for (name, request) in alternatives(request) {
                if request.admin_access == Some(true) && !allows_admin_access(view, &key.namespace)
                {
                    return Err(unusable(
                        key,
                        &format!("needs the label {ADMIN_ACCESS}=true on its namespace"),
                    ));
                }
                let class = &request.device_class_name;
                let missing = || PlanError::Impossible(format!("deviceclass {class:?} not found"));
                let class = view
                    .of::<DeviceClass>()
                    .find("", class)
                    .ok_or_else(missing)?
                    .shared()?;
                let own = constraints
                    .iter()
                    .filter(|(_, it)| is_meant(it.requests.as_deref(), &name));
                all.push(Alternative {
                    claim: self.claims.len(),
                    constraints: own.cloned().collect(),
                    name,
                    request,
                    class,
                });
            }
            let counts = all.iter().map(|it| it.count().unwrap_or(1));
            least = least.saturating_add(counts.min().unwrap_or(0));
            self.requests.push(all);
        }
        if least > CLAIM_DEVICES {
            return Err(unusable(
                key,
                &format!("asks for more than {CLAIM_DEVICES} devices"),
            ));
        }
        Ok(())
    }
}

impl Alternative {
    /// `None` for all devices that match.
    pub(super) fn count(&self) -> Option<usize> {
        self.request
            .count
            .map(|it| usize::try_from(it).unwrap_or(usize::MAX))
    }

    pub(super) fn is_admin(&self) -> bool {
        self.request.admin_access == Some(true)
    }

    /// Those of the class come first: they keep the request's from devices of other drivers.
    pub(super) fn selectors(&self) -> impl Iterator<Item = &str> {
        let all = self
            .class
            .spec
            .selectors
            .iter()
            .chain(&self.request.selectors)
            .flatten();
        all.map(|it| it.cel.as_ref().map_or("false", |cel| &cel.expression))
    }
}

/// Whether the `requests` of a constraint or a configuration include an alternative.
pub(super) fn is_meant(requests: Option<&[String]>, name: &str) -> bool {
    let parent = name.split_once('/').map_or(name, |it| it.0);
    requests.is_none_or(|all| all.iter().any(|it| it == name || it == parent))
}

/// Why a claim takes no further pod.
fn objection(view: &View, claim: &Claim, pod: &Object) -> Option<String> {
    if claim.base.meta.deleting {
        Some("is being deleted".into())
    } else if Readiness::new(&claim.object).is_full && !claim.is_reserved_for(pod) {
        Some(format!(
            "is in use by {CLAIM_CONSUMERS} pods, which is the limit"
        ))
    } else if let Some(condition) = unmet_condition(&claim.object) {
        Some(format!("waits for the binding condition {condition}"))
    } else {
        let deadline = taints::deadlines(&Inventory::of(view), allocation(&claim.object)).pop()?;
        Some(format!("takes no new pods: {}", deadline.cause))
    }
}

/// Another scheduler may have allocated devices that must be attached first.
fn unmet_condition(claim: &ResourceClaim) -> Option<&String> {
    let reports = claim
        .status
        .as_ref()?
        .devices
        .as_deref()
        .unwrap_or_default();
    results(allocation(claim)).iter().find_map(|result| {
        let meant = (&result.driver, &result.pool, &result.device);
        let own = reports
            .iter()
            .filter(|it| (&it.driver, &it.pool, &it.device) == meant);
        let conditions = own.flat_map(|it| it.conditions.iter().flatten());
        let is_met = |name: &str| {
            conditions
                .clone()
                .any(|it| it.type_ == name && it.status == "True")
        };
        result
            .binding_conditions
            .iter()
            .flatten()
            .find(|name| !is_met(name))
    })
}

fn unmade(view: &View, pod: &Object, entry: &Reference) -> PlanError {
    let name = entry.template.as_deref().unwrap_or("");
    PlanError::Impossible(
        match view
            .of::<ResourceClaimTemplate>()
            .find(&pod.key.namespace, name)
        {
            Some(_) => format!("the claim from resourceclaimtemplate {name:?} is not created yet"),
            None => format!("resourceclaimtemplate {name:?} not found"),
        },
    )
}

fn unusable(claim: &Key, why: &str) -> PlanError {
    PlanError::Impossible(format!("resourceclaim {:?} {why}", claim.name))
}
