//! The Service `kube-system/kube-dns`. Charts give its name to programs as their resolver.
//!
//! Each node answers at the DNS address itself, so that address is also the service's only endpoint.
//! A service of this name that a user made is left alone. While another service has the address,
//! this one is headless, and its name still leads there.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use k8s_openapi::api::core::v1::{Namespace, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::{IPAddress, ServiceCIDR};
use pontoon_api::{Resource as _, claim};
use pontoon_objects::internal::has_label;
use pontoon_objects::json::namespace_key;
use pontoon_objects::services::ServiceAddresses;
use pontoon_objects::services::ranges;
use pontoon_state::{Change, Key, Object, ObjectRef, View};
use serde_json::{Value, json};
use std::sync::Arc;

const NAMESPACE: &str = "kube-system";
const NAME: &str = "kube-dns";
const SLICE: &str = "kube-dns-nodes";
const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
const SLICE_MANAGED_BY: &str = "endpointslice.kubernetes.io/managed-by";
const MANAGER: &str = "pontoon";

/// See the module.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NameServerService;

impl Controller for NameServerService {
    fn name(&self) -> &'static str {
        "name-server-publisher"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        let matters = match &*key.resource {
            Service::RESOURCE => (&*key.namespace, &*key.name) == (NAMESPACE, NAME),
            EndpointSlice::RESOURCE => (&*key.namespace, &*key.name) == (NAMESPACE, SLICE),
            Namespace::RESOURCE => &*key.name == NAMESPACE,
            ServiceCIDR::RESOURCE => true,
            claim::RESOURCE | IPAddress::RESOURCE => change.after.is_none(),
            _ => false,
        };
        if matters {
            wake(service_key());
        }
    }

    fn keys(&self, _view: &View) -> Vec<Key> {
        vec![service_key()]
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let range = range(view)?.filter(|_| view.get(&namespace_key(NAMESPACE)).is_some());
        let Some(address) = range.map(|range| range.dns_address().to_string()) else {
            return Ok(plan);
        };
        let is_free = ranges::is_free(view, &address);
        let Some(base) = view.get(key) else {
            let address = if is_free { &address } else { "None" };
            plan.writes.push(Intent::Create(service(address)));
            return Ok(plan);
        };
        let spec = base.content::<Service>()?.spec.unwrap_or_default();
        // A manifest of another name server may have been applied over it.
        let is_ours = has_label(&base.meta, MANAGED_BY, MANAGER) && spec.selector.is_none();
        let present = view.get(&Key::of::<EndpointSlice>(NAMESPACE, SLICE));
        if !is_ours || base.meta.deleting {
            let is_ours = |it: &&Arc<Object>| has_label(&it.meta, SLICE_MANAGED_BY, MANAGER);
            plan.writes.extend(present.filter(is_ours).and_then(delete));
        } else if is_free && spec.cluster_ip.as_deref() == Some("None") {
            // The address of a service cannot be changed.
            plan.writes.extend(delete(base));
        } else if let Some(present) = present {
            let wanted: EndpointSlice = pontoon_api::decode::typed(&slice(&address))?;
            let leads_there = present.content::<EndpointSlice>()?.endpoints == wanted.endpoints;
            plan.writes.extend(delete(present).filter(|_| !leads_there));
        } else {
            plan.writes.push(Intent::Create(slice(&address)));
        }
        Ok(plan)
    }
}

fn service_key() -> Key {
    Key::of::<Service>(NAMESPACE, NAME)
}

/// The range that the cluster was founded with.
fn range(view: &View) -> Result<Option<ServiceAddresses>, PlanError> {
    let cidr = view.read(&ObjectRef::<ServiceCIDR>::new("", "kubernetes"))?;
    Ok(cidr.and_then(|it| ServiceAddresses::parse(it.spec?.cidrs?.first()?).ok()))
}

fn delete(base: &Arc<Object>) -> Option<Intent> {
    (!base.meta.deleting).then(|| Intent::delete(base))
}

/// They have the names that kubeadm gives them.
fn ports() -> Value {
    json!([{"name": "dns", "port": 53, "protocol": "UDP"}, {"name": "dns-tcp", "port": 53, "protocol": "TCP"}])
}

fn service(address: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"namespace": NAMESPACE, "name": NAME, "labels": {"k8s-app": NAME, MANAGED_BY: MANAGER}},
        "spec": {"clusterIP": address, "ports": ports()},
    })
}

fn slice(address: &str) -> Value {
    let labels = json!({"kubernetes.io/service-name": NAME, SLICE_MANAGED_BY: MANAGER});
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"namespace": NAMESPACE, "name": SLICE, "labels": labels},
        "addressType": "IPv4", "ports": ports(),
        "endpoints": [{"addresses": [address], "conditions": {"ready": true}}],
    })
}
