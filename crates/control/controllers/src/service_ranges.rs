//! ServiceCIDR and IPAddress objects. The cluster's own range has a ServiceCIDR, and a range stays
//! while a service needs it. The claim on a service's address is shown as an IPAddress.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::{IPAddress, ParentReference, ServiceCIDR};
use pontoon_api::{Resource as _, claim};
use pontoon_objects::services::ranges::{self, MANAGED};
use pontoon_state::records::{Member, Record as _};
use pontoon_state::{Change, Key, Stored, View, level};
use pontoon_types::internal::conditions::{self, Conditions as _};
use serde_json::json;

const DEFAULT: &str = "kubernetes";
const FINALIZER: &str = "networking.k8s.io/service-cidr-finalizer";

/// See the module.
#[derive(Debug, Clone)]
pub struct ServiceRanges {
    /// The range that the cluster was founded with.
    pub cidr: String,
}

#[derive(serde::Deserialize)]
struct AddressClaim {
    /// It has only namespace and name.
    #[serde(default)]
    service: ParentReference,
}

impl Controller for ServiceRanges {
    fn name(&self) -> &'static str {
        "service-cidr-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        let woken = match &*key.resource {
            Member::RESOURCE => return self.keys(view).into_iter().for_each(wake),
            ServiceCIDR::RESOURCE | IPAddress::RESOURCE => Some(key.clone()),
            _ => shown_as(key),
        };
        if let Some(key) = woken.filter(|_| has_kinds(view)) {
            wake(key);
            let leaving = view
                .of::<ServiceCIDR>()
                .list(None)
                .filter(|cidr| cidr.meta().deleting);
            leaving.for_each(|cidr| wake(cidr.key().clone()));
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        if !has_kinds(view) {
            return Vec::new();
        }
        let wanted = view
            .list(claim::RESOURCE, None)
            .filter_map(|claim| shown_as(&claim.key));
        let missing = wanted
            .chain([Key::of::<ServiceCIDR>("", DEFAULT)])
            .filter(|key| view.get(key).is_none());
        let cidrs = view.of::<ServiceCIDR>().list(None).map(Stored::key);
        let addresses = view.of::<IPAddress>().list(None).map(Stored::key);
        cidrs.chain(addresses).cloned().chain(missing).collect()
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        if key.is::<IPAddress>() {
            plan.writes.extend(address(view, key)?);
            return Ok(plan);
        }
        let Some(cidr) = view.get(key) else {
            if &*key.name == DEFAULT {
                plan.writes.push(Intent::Create(json!({
                    "apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR",
                    "metadata": {"name": DEFAULT, "finalizers": [FINALIZER]}, "spec": {"cidrs": [self.cidr]},
                })));
            }
            return Ok(plan);
        };
        let finalizers = cidr.meta.finalizers.iter().map(|name| &**name);
        let is_held = finalizers.clone().any(|name| name == FINALIZER);
        let stays = !cidr.meta.deleting || (is_held && ranges::is_needed(view, cidr));
        if stays != is_held {
            let others = finalizers.filter(|name| *name != FINALIZER);
            plan.edit(cidr, |cidr| {
                cidr["metadata"]["finalizers"] = others.chain(stays.then_some(FINALIZER)).collect()
            })?;
            return Ok(plan);
        }
        let (status, reason, message) = if cidr.meta.deleting {
            (
                "False",
                "Terminating",
                "The range stays until no service needs it",
            )
        } else {
            ("True", "Ready", "Services can get addresses of this range")
        };
        let stated = cidr.content::<ServiceCIDR>()?.status.unwrap_or_default();
        if !stated.conditions.has_status("Ready", status) {
            let condition = conditions::new("Ready", status, reason, message, context.now);
            plan.set_condition(cidr, condition);
        }
        Ok(plan)
    }
}

/// The level is not known before the first server has written its record.
fn has_kinds(view: &View) -> bool {
    view.count(Member::RESOURCE, None) > 0 && level::of(view) >= level::ANY_KIND
}

fn shown_as(claim: &Key) -> Option<Key> {
    ranges::claimed(claim).map(|address| Key::of::<IPAddress>("", &address.to_string()))
}

/// The parent of an IPAddress cannot change, so one with a wrong parent is deleted first.
fn address(view: &View, key: &Key) -> Result<Option<Intent>, PlanError> {
    let claim = view.get(&Key::new(
        claim::RESOURCE,
        "",
        &claim::address_claim(&key.name),
    ));
    let claim = claim.map(|it| it.decode::<AddressClaim>()).transpose()?;
    let parent = claim.map(|AddressClaim { service }| ParentReference {
        resource: Service::RESOURCE.into(),
        ..service
    });
    let Some(shown) = view.get(key) else {
        return Ok(parent.map(|parent| {
            let labels =
                json!({(MANAGED.0): MANAGED.1, "ipaddress.kubernetes.io/ip-family": "IPv4"});
            Intent::Create(json!({
                "apiVersion": "networking.k8s.io/v1", "kind": "IPAddress",
                "metadata": {"name": &*key.name, "labels": labels}, "spec": {"parentRef": parent},
            }))
        }));
    };
    let is_wrong =
        ranges::is_managed(shown) && parent != Some(shown.content::<IPAddress>()?.spec.parent_ref);
    Ok((is_wrong && !shown.meta.deleting).then(|| Intent::delete(shown)))
}
