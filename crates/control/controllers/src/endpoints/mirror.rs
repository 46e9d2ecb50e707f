//! Endpoints that somebody writes for a service without a selector, as the EndpointSlices that
//! nodes and newer clients read.
//!
//! Follows Kubernetes' endpoint slice mirroring controller: a slice for each subset and address
//! family; Endpoints that say so, and those of leader elections, are left alone.

use super::slices::{MANAGED_BY, RESOURCE, SERVICE_NAME};
use super::{SERVICES, selector, set_text};
use crate::controller::{Context, Controller, Intent, Plan, PlanError, keys_of};
use crate::ownership::OwnerOf;
use k8s_openapi::api::core::v1::{EndpointAddress, EndpointSubset, Endpoints, Service};
use pontoon_api::Resource as _;
use pontoon_api::volume::annotation;
use pontoon_objects::internal::has_label;
use pontoon_state::{Change, Key, Object, View};
use serde_json::{Value, json};
use std::net::IpAddr;
use std::sync::Arc;

const MANAGER: &str = "endpointslicemirroring-controller.k8s.io";
const SKIP: &str = "endpointslice.kubernetes.io/skip-mirror";
const LEADER: &str = "control-plane.alpha.kubernetes.io/leader";

/// Addresses of a subset that are mirrored: the default of `--mirroring-max-endpoints-per-subset`.
const PER_SUBSET: usize = 1_000;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct MirrorController;

impl Controller for MirrorController {
    fn name(&self) -> &'static str {
        "endpoint-slice-mirroring-controller"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        match &*object.key.resource {
            SERVICES | Endpoints::RESOURCE => wake(Key::of::<Endpoints>(
                &object.key.namespace,
                &object.key.name,
            )),
            // A slice whose labels were changed is missed by the Endpoints that it was of.
            RESOURCE => {
                let versions = change.before.iter().chain(&change.after);
                for slice in versions.filter(|slice| is_ours(slice)) {
                    if let Some(service) = slice.meta.labels.get(SERVICE_NAME) {
                        wake(Key::of::<Endpoints>(&slice.key.namespace, service));
                    }
                }
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, Endpoints::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let slices = view.labelled(RESOURCE, Some(&key.namespace), SERVICE_NAME, &key.name);
        let mut left: Vec<&Arc<Object>> = slices
            .filter(|slice| is_ours(slice) && !slice.meta.deleting)
            .collect();
        // Slices of Endpoints that are gone are collected by their owner reference.
        let Some(object) = view.get(key).filter(|object| !object.meta.deleting) else {
            return Ok(plan);
        };
        for wanted in wanted(view, object)? {
            let name = wanted["metadata"]["name"].as_str().unwrap_or_default();
            let Some(at) = left.iter().position(|slice| &*slice.key.name == name) else {
                plan.writes.push(Intent::Create(wanted));
                continue;
            };
            let base = left.swap_remove(at);
            let before = base.value()?;
            let mut after = before.clone();
            for member in [Endpoints::RESOURCE, "ports"] {
                after[member] = wanted[member].clone();
            }
            for member in ["labels", "ownerReferences"] {
                after["metadata"][member] = wanted["metadata"][member].clone();
            }
            if after != before {
                plan.writes.push(Intent::update(base, after));
            }
        }
        plan.writes.extend(left.into_iter().map(Intent::delete));
        Ok(plan.only_while(object))
    }
}

fn is_ours(slice: &Object) -> bool {
    has_label(&slice.meta, MANAGED_BY, MANAGER)
}

/// The slices that Endpoints are to have: none unless somebody wrote them for a service that has no
/// selector.
fn wanted(view: &View, object: &Arc<Object>) -> Result<Vec<Value>, PlanError> {
    let endpoints: Endpoints = object.decode()?;

    let service = view.get(&Key::new(SERVICES, &object.key.namespace, &object.key.name));
    let is_skipped =
        has_label(&object.meta, SKIP, "true") || annotation(&endpoints.metadata, LEADER).is_some();
    let Some(service) = service.filter(|_| !is_skipped) else {
        return Ok(Vec::new());
    };
    let service: Service = service.decode()?;
    if selector(&service).is_some() {
        return Ok(Vec::new());
    }
    let mut slices = Vec::new();
    for (at, subset) in endpoints.subsets.iter().flatten().enumerate() {
        for family in ["IPv4", "IPv6"] {
            let listed = listed(subset, family);
            if !listed.is_empty() {
                let name = format!("{}-{at}-{}", object.key.name, family.to_lowercase());
                slices.push(slice(object, &endpoints, subset, family, &name, &listed)?);
            }
        }
    }
    Ok(slices)
}

/// The addresses of a family in a subset, and whether each is ready.
fn listed<'a>(subset: &'a EndpointSubset, family: &str) -> Vec<(&'a EndpointAddress, bool)> {
    let ready = subset.addresses.iter().flatten().map(|found| (found, true));
    let others = subset.not_ready_addresses.iter().flatten();
    let is_of = |(found, _): &(&EndpointAddress, bool)| {
        found
            .ip
            .parse::<IpAddr>()
            .is_ok_and(|ip| ip.is_ipv4() == (family == "IPv4"))
    };
    ready
        .chain(others.map(|found| (found, false)))
        .filter(is_of)
        .take(PER_SUBSET)
        .collect()
}

fn slice(
    object: &Arc<Object>,
    endpoints: &Endpoints,
    subset: &EndpointSubset,
    family: &str,
    name: &str,
    listed: &[(&EndpointAddress, bool)],
) -> Result<Value, PlanError> {
    let owner = OwnerOf::core("Endpoints", object);
    let mut labels = endpoints.metadata.labels.clone().unwrap_or_default();
    labels.insert(SERVICE_NAME.into(), object.key.name.to_string());
    labels.insert(MANAGED_BY.into(), MANAGER.into());
    let port = |port: &k8s_openapi::api::core::v1::EndpointPort| {
        let mut value = json!({
            "name": port.name.as_deref().unwrap_or_default(), "port": port.port,
            "protocol": port.protocol.as_deref().unwrap_or("TCP"),
        });
        set_text(&mut value, "appProtocol", port.app_protocol.as_deref());
        value
    };
    let endpoint = |(address, ready): &(&EndpointAddress, bool)| {
        let mut value = json!({"addresses": [address.ip], "conditions": {"ready": ready}});
        set_text(&mut value, "hostname", address.hostname.as_deref());
        set_text(&mut value, "nodeName", address.node_name.as_deref());
        if let Some(target) = &address.target_ref {
            value["targetRef"] = json!(target);
        }
        value
    };
    Ok(json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": name,
            "namespace": &*object.key.namespace,
            "labels": labels,
            "ownerReferences": [serde_json::to_value(owner.reference())?],
        },
        "addressType": family,
        "ports": subset.ports.iter().flatten().map(port).collect::<Vec<_>>(),
        "endpoints": listed.iter().map(endpoint).collect::<Vec<_>>(),
    }))
}
