//! Endpoints, for clients that do not read slices.
//!
//! Those of a Service's name go with it, whoever wrote them. Those that never had a Service stay. A
//! label tells which had one if this controller wrote them, and else a record does.

use super::members::{Member, MemberPort, members};
use super::{selector, set_text, wake_services, wake_services_of_node};
use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use k8s_openapi::api::core::v1::{Endpoints, Node, Service};
use pontoon_api::Resource as _;
use pontoon_objects::internal::members::{annotate, put};
use pontoon_objects::internal::{has_label, memory};
use pontoon_objects::notes;
use pontoon_state::{Change, Key, Object, View};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const MANAGED_BY: &str = "endpoints.kubernetes.io/managed-by";
const MANAGER: &str = "endpoint-controller";
const OVER_CAPACITY: &str = "endpoints.kubernetes.io/over-capacity";

/// Addresses one Endpoints object lists: Kubernetes' limit since 1.22.
const CAPACITY: usize = 1_000;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct EndpointsController;

impl Controller for EndpointsController {
    fn name(&self) -> &'static str {
        "endpoint-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        if key.is::<Endpoints>() {
            wake(Key::new(super::SERVICES, &key.namespace, &key.name));
        } else if key.is::<Node>() {
            wake_services_of_node(change, view, wake);
        } else {
            wake_services(change, view, wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let services = view
            .list(super::SERVICES, None)
            .map(|object| object.key.clone());
        // Endpoints whose service went while nobody looked.
        let all = view.list(Endpoints::RESOURCE, None);
        let left = all
            .filter(|it| had_service(view, it))
            .map(|it| Key::new(super::SERVICES, &it.key.namespace, &it.key.name));
        let mut keys: Vec<Key> = services.chain(left).collect();
        keys.sort();
        keys.dedup();
        keys
    }

    fn is_final(&self, _plan: &Plan) -> bool {
        true
    }

    fn has_no_pods(&self, view: &View, key: &Key) -> bool {
        super::candidates(view, key).is_some_and(|mut pods| pods.next().is_none())
    }

    fn awaits_pods(&self, view: &View, key: &Key) -> bool {
        super::awaits_pods(view, key)
    }

    fn plan(&self, view: &View, key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let existing = view.get(&Key::of::<Endpoints>(&key.namespace, &key.name));
        let Some(object) = view.get(key) else {
            let left = existing.filter(|it| !it.meta.deleting && had_service(view, it));
            return Ok(Plan::of(left.map(Intent::delete)));
        };
        let service: Service = object.content()?;
        let Some(selector) = selector(&service) else {
            let unknown = existing.filter(|it| !had_service(view, it));
            plan.write_record(
                unknown.and_then(|it| memory::remember(view, notes::SERVICE, it, Some(""))),
            );
            return Ok(plan);
        };
        let members = members(view, &service, &selector)?;
        let wanted = body(&service, key, &members);
        match existing {
            None if object.meta.deleting => {}
            None => plan.writes.push(Intent::Create(wanted)),
            Some(object) => {
                let before = object.value()?;
                let mut after = before.clone();
                after["metadata"]["labels"] = wanted["metadata"]["labels"].clone();
                put(&mut after, "subsets", wanted["subsets"].clone());
                let truncated = wanted["metadata"]["annotations"][OVER_CAPACITY].as_str();
                annotate(&mut after, OVER_CAPACITY, truncated);
                if after != before {
                    plan.writes.push(Intent::update(object, after));
                }
            }
        }
        Ok(plan)
    }
}

fn had_service(view: &View, endpoints: &Object) -> bool {
    has_label(&endpoints.meta, MANAGED_BY, MANAGER)
        || memory::record(view, notes::SERVICE, endpoints).is_some()
}

fn body(service: &Service, key: &Key, members: &[Member]) -> Value {
    let mut labels = service.metadata.labels.clone().unwrap_or_default();
    labels.insert(MANAGED_BY.into(), MANAGER.into());
    if service
        .spec
        .as_ref()
        .and_then(|spec| spec.cluster_ip.as_deref())
        == Some("None")
    {
        labels.insert("service.kubernetes.io/headless".into(), String::new());
    }
    let mut body = json!({
        "apiVersion": "v1",
        "kind": "Endpoints",
        "metadata": {"name": &*key.name, "namespace": &*key.namespace, "labels": labels},
    });
    // Ready ones first, so that those are cut last.
    let mut listed: Vec<&Member> = members
        .iter()
        .filter(|member| !member.terminating || member.ready)
        .collect();
    listed.sort_by_key(|member| !member.ready);
    if listed.len() > CAPACITY {
        listed.truncate(CAPACITY);
        body["metadata"]["annotations"][OVER_CAPACITY] = "truncated".into();
    }
    let mut groups: BTreeMap<&[MemberPort], Vec<&Member>> = BTreeMap::new();
    for member in listed {
        groups.entry(&member.ports).or_default().push(member);
    }
    if !groups.is_empty() {
        body["subsets"] = groups
            .into_iter()
            .map(|(ports, members)| subset(ports, &members, &key.namespace))
            .collect();
    }
    body
}

fn subset(ports: &[MemberPort], members: &[&Member], namespace: &str) -> Value {
    let addresses = |ready: bool| -> Vec<Value> {
        let mut found: Vec<&&Member> = members
            .iter()
            .filter(|member| member.ready == ready)
            .collect();
        found.sort_by(|a, b| a.address.cmp(&b.address));
        found
            .into_iter()
            .map(|member| address(member, namespace))
            .collect()
    };
    let mut subset = json!({});
    for (name, ready) in [("addresses", true), ("notReadyAddresses", false)] {
        let found = addresses(ready);
        if !found.is_empty() {
            subset[name] = found.into();
        }
    }
    let port = |port: &MemberPort| {
        let mut value = json!({"port": port.number, "protocol": port.protocol});
        if !port.name.is_empty() {
            value["name"] = port.name.as_str().into();
        }
        set_text(&mut value, "appProtocol", port.app_protocol.as_deref());
        value
    };
    if !ports.is_empty() {
        subset["ports"] = ports.iter().map(port).collect();
    }
    subset
}

fn address(member: &Member, namespace: &str) -> Value {
    let mut value = json!({
        "ip": member.address,
        "targetRef": {"kind": "Pod", "namespace": namespace, "name": member.pod, "uid": member.uid},
    });
    set_text(&mut value, "nodeName", member.node.as_deref());
    set_text(&mut value, "hostname", member.hostname.as_deref());
    value
}
