//! The Service `kube-system/kube-dns`. Charts give its name to programs as their resolver.
//!
//! Each node answers at the DNS address itself, so that address is also the service's only endpoint.
//! A service of this name that a user made is left alone. While another service has the address,
//! this one is headless, and its name still leads there.

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use pontoon_api::claim;
use pontoon_api::deletion::Options;
use pontoon_objects::json::{items, namespace_key};
use pontoon_objects::services::ServiceAddresses;
use pontoon_objects::services::ranges::{self, ADDRESSES, CIDRS};
use pontoon_state::{Change, Key, Object, View};
use serde_json::{Value, json};
use std::sync::Arc;

const NAMESPACE: &str = "kube-system";
const NAME: &str = "kube-dns";
const SLICE: &str = "kube-dns-nodes";
const SLICES: &str = "endpointslices.discovery.k8s.io";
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
            "services" => (&*key.namespace, &*key.name) == (NAMESPACE, NAME),
            SLICES => (&*key.namespace, &*key.name) == (NAMESPACE, SLICE),
            "namespaces" => &*key.name == NAMESPACE,
            CIDRS => true,
            claim::RESOURCE | ADDRESSES => change.after.is_none(),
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
        let range = range(view).filter(|_| view.get(&namespace_key(NAMESPACE)).is_some());
        let Some(address) = range.map(|range| range.dns_address().to_string()) else {
            return Ok(plan);
        };
        let is_free = ranges::is_free(view, &address);
        let Some(base) = view.get(key) else {
            let address = if is_free { &address } else { "None" };
            plan.writes.push(Intent::Create(service(address)));
            return Ok(plan);
        };
        let stored = base.value()?;
        // A manifest of another name server may have been applied over it.
        let is_ours = stored["metadata"]["labels"][MANAGED_BY] == MANAGER
            && stored["spec"]["selector"].is_null();
        let present = view.get(&Key::new(SLICES, NAMESPACE, SLICE));
        if !is_ours || base.meta.deleting {
            let is_ours = |it: &&Arc<Object>| {
                let manager = it.meta.labels.get(SLICE_MANAGED_BY);
                manager.is_some_and(|it| &**it == MANAGER)
            };
            plan.writes.extend(present.filter(is_ours).and_then(delete));
        } else if is_free && stored["spec"]["clusterIP"] == "None" {
            // The address of a service cannot be changed.
            plan.writes.extend(delete(base));
        } else if let Some(present) = present {
            let (value, wanted) = (present.value()?, slice(&address));
            let leads_there = items(&value["endpoints"]).eq(items(&wanted["endpoints"]));
            plan.writes.extend(delete(present).filter(|_| !leads_there));
        } else {
            plan.writes.push(Intent::Create(slice(&address)));
        }
        Ok(plan)
    }
}

fn service_key() -> Key {
    Key::new("services", NAMESPACE, NAME)
}

/// The range that the cluster was founded with.
fn range(view: &View) -> Option<ServiceAddresses> {
    let cidr = view.get(&Key::new(CIDRS, "", "kubernetes"))?.value().ok()?;
    ServiceAddresses::parse(cidr["spec"]["cidrs"][0].as_str()?).ok()
}

fn delete(base: &Arc<Object>) -> Option<Intent> {
    (!base.meta.deleting).then(|| Intent::Delete {
        base: base.clone(),
        options: Options::default(),
    })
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
