//! The kinds of the standard channel that Pontoon does not serve. Their statuses say so wherever they
//! concern one of its Gateways.

use super::Gateways;
use super::conditions::{Fault, condition};
use super::spec::{GROUP, Reference};
use crate::compile::Compiler;
use crate::limits::ANCESTORS;
use crate::status::dated;
use crate::store::{Metadata, Object, Reader};
use crate::{Backend, CONTROLLER, Compiled, Kind, Name};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const TCP_ROUTES: &str = "tcproutes.gateway.networking.k8s.io";
const UDP_ROUTES: &str = "udproutes.gateway.networking.k8s.io";
const LISTENER_SETS: &str = "listenersets.gateway.networking.k8s.io";
const TLS_POLICIES: &str = "backendtlspolicies.gateway.networking.k8s.io";

/// Plural and group of the kinds of Gateway API that only get a status.
pub const UNSERVED: &[&str] = &[TCP_ROUTES, UDP_ROUTES, LISTENER_SETS, TLS_POLICIES];

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    parent_ref: Option<Reference>,
    parent_refs: Vec<Reference>,
    target_refs: Vec<Reference>,
}

pub(crate) struct Unserved {
    /// BackendTLSPolicies by namespace.
    policies: BTreeMap<String, Vec<Arc<Object<Spec>>>>,
    /// The names of the policies that close backends of each route, with their namespaces.
    closed: BTreeMap<Name, BTreeSet<(String, String)>>,
    /// The Gateways of those routes, by policy.
    ancestors: BTreeMap<(String, String), BTreeSet<Name>>,
    /// Pontoon's items in a status, without times, by resource, namespace and name.
    items: BTreeMap<[String; 3], Vec<Value>>,
}

impl Unserved {
    pub(crate) fn read(reader: &mut Reader<'_>) -> Self {
        let mut policies: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for policy in reader.custom::<Object<Spec>>(TLS_POLICIES) {
            policies
                .entry(policy.metadata.namespace.clone())
                .or_default()
                .push(policy);
        }
        Self {
            policies,
            closed: BTreeMap::new(),
            ancestors: BTreeMap::new(),
            items: BTreeMap::new(),
        }
    }

    /// A backend that must be checked by a BackendTLSPolicy gets no unchecked requests.
    pub(super) fn check(&mut self, route: &Name, backend: &Backend) -> Result<(), Fault> {
        let Some(target) = backend
            .target
            .as_ref()
            .filter(|_| route.kind != Kind::TLSRoute)
        else {
            return Ok(());
        };
        let names = |it: &Reference| {
            it.is("", Kind::Service)
                && it.name == target.service
                && it
                    .section_name
                    .as_ref()
                    .is_none_or(|port| *port == target.port)
        };
        let mut policies = self.policies.get(&target.namespace).into_iter().flatten();
        let Some(policy) = policies.find(|it| it.spec.target_refs.iter().any(names)) else {
            return Ok(());
        };
        let Metadata {
            namespace, name, ..
        } = &policy.metadata;
        let closed = self.closed.entry(route.clone()).or_default();
        closed.insert((namespace.clone(), name.clone()));
        let message = format!(
            "BackendTLSPolicy {namespace}/{name} is not supported, so Service {} gets no requests",
            target.service
        );
        Err(Fault::new("UnsupportedProtocol", message))
    }

    pub(super) fn note_parent(&mut self, route: &Name, gateway: &Name) {
        for policy in self.closed.get(route).into_iter().flatten() {
            let ancestors = self.ancestors.entry(policy.clone()).or_default();
            ancestors.insert(gateway.clone());
        }
    }

    fn add(&mut self, resource: &str, of: &Metadata, item: Value) {
        let key = [resource, &of.namespace, &of.name].map(str::to_owned);
        self.items.entry(key).or_default().push(item);
    }
}

impl Gateways {
    /// Call it when all routes are attached.
    pub(crate) fn decline(&self, compiler: &mut Compiler<'_>) {
        let Compiler {
            reader, unserved, ..
        } = compiler;
        let fault = Fault::new(
            "NotAllowedByListeners",
            "Pontoon does not serve this kind of route: use a LoadBalancer service",
        );
        for resource in [TCP_ROUTES, UDP_ROUTES] {
            for route in reader.custom::<Object<Spec>>(resource) {
                let Object { metadata, spec } = &*route;
                for parent in spec.parent_refs.iter().filter(|it| self.has(metadata, it)) {
                    let conditions = [condition("Accepted", Some(&fault), metadata)];
                    let item = json!({"parentRef": parent, "controllerName": CONTROLLER, "conditions": conditions});
                    unserved.add(resource, metadata, item);
                }
            }
        }
        let message = "Pontoon does not serve ListenerSets: put the listeners into the Gateway";
        for set in reader.custom::<Object<Spec>>(LISTENER_SETS) {
            let Object { metadata, spec } = &*set;
            if spec
                .parent_ref
                .as_ref()
                .is_some_and(|it| self.has(metadata, it))
            {
                let conditions = [("Accepted", "NotAllowed"), ("Programmed", "Invalid")].map(
                    |(kind, reason)| condition(kind, Some(&Fault::new(reason, message)), metadata),
                );
                unserved.add(LISTENER_SETS, metadata, json!({"conditions": conditions}));
            }
        }
        let fault = Fault::new(
            "Invalid",
            "Pontoon does not serve BackendTLSPolicies, so its routes to the service answer 500",
        );
        for policy in std::mem::take(&mut unserved.policies)
            .into_values()
            .flatten()
        {
            let metadata = &policy.metadata;
            let ancestors =
                (unserved.ancestors).remove(&(metadata.namespace.clone(), metadata.name.clone()));
            for Name {
                namespace, name, ..
            } in ancestors.into_iter().flatten().take(ANCESTORS)
            {
                let ancestor = json!({"group": GROUP, "kind": "Gateway", "namespace": namespace, "name": name});
                let conditions = [condition("Accepted", Some(&fault), metadata)];
                let item = json!({"ancestorRef": ancestor, "controllerName": CONTROLLER, "conditions": conditions});
                unserved.add(TLS_POLICIES, metadata, item);
            }
        }
    }

    fn has(&self, child: &Metadata, parent: &Reference) -> bool {
        parent.is(GROUP, Kind::Gateway)
            && self.all.contains_key(&Name {
                namespace: parent
                    .namespace
                    .as_ref()
                    .unwrap_or(&child.namespace)
                    .clone(),
                kind: Kind::Gateway,
                name: parent.name.clone(),
            })
    }
}

impl Compiled {
    /// The status for an object of one of the [`UNSERVED`] resources, if it has another one. What other
    /// controllers have written stays in its place. `now` is the time for conditions that change.
    #[must_use]
    pub fn unserved_status(&self, resource: &str, object: &Value, now: &str) -> Option<Value> {
        let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
        let key = [resource, text("namespace"), text("name")].map(str::to_owned);
        let mut wanted = Vec::from_iter(self.unserved.items.get(&key).into_iter().flatten());
        let old = Some(&object["status"]).filter(|it| it.is_object() || it.is_null())?;
        let (list, reference) = match resource {
            LISTENER_SETS => {
                return Some(dated(wanted.first()?, old, now)).filter(|new| new != old);
            }
            TLS_POLICIES => ("ancestors", "ancestorRef"),
            _ => ("parents", "parentRef"),
        };
        let present = old[list].as_array().map_or(&[][..], Vec::as_slice);
        let mut items = Vec::new();
        for item in present {
            if item["controllerName"] != CONTROLLER {
                items.push(item.clone());
            } else if let Some(at) = wanted
                .iter()
                .position(|it| it[reference] == item[reference])
            {
                items.push(dated(wanted.remove(at), item, now));
            }
        }
        items.extend(wanted.into_iter().map(|new| dated(new, &Value::Null, now)));
        (items != present).then(|| json!({list: items}))
    }
}
