//! EndpointSlices: a service's members in slices of at most a hundred.

use super::members::{Member, MemberPort, members};
use super::{hints, selector, set_text, wake_services, wake_services_of_node, zones};
use crate::controller::{Context, Controller, Intent, Plan, PlanError, keys_of};
use crate::ownership::OwnerOf;
use k8s_openapi::api::core::v1::{Node, Service};
use k8s_openapi::api::discovery::v1::{EndpointPort, EndpointSlice};
use pontoon_api::Resource as _;
use pontoon_objects::internal::has_label;
use pontoon_state::{Change, Key, Object, View};
use pontoon_types::internal::traffic::{HEADLESS, SLICE_MANAGER};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) const RESOURCE: &str = EndpointSlice::RESOURCE;
pub(super) const SERVICE_NAME: &str = "kubernetes.io/service-name";
pub(super) const MANAGED_BY: &str = SLICE_MANAGER.0;
const MANAGER: &str = SLICE_MANAGER.1;

/// Endpoints in one slice: the default of kube-controller-manager's `--max-endpoints-per-slice`.
const PER_SLICE: usize = 100;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct EndpointSliceController;

impl Controller for EndpointSliceController {
    fn name(&self) -> &'static str {
        "endpoint-slice-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        match &*change.object().key.resource {
            // A slice whose label was changed is missed by the service that it was of.
            RESOURCE => {
                for slice in change.before.iter().chain(&change.after) {
                    if let Some(service) = slice.meta.labels.get(SERVICE_NAME) {
                        wake(Key::new(super::SERVICES, &slice.key.namespace, service));
                    }
                }
            }
            Node::RESOURCE => {
                wake_services_of_node(change, view, wake);
                zones::wake(change, view, wake);
            }
            _ => wake_services(change, view, wake),
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, super::SERVICES)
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
        // Slices of a service that is gone are collected by their owner reference.
        let Some(object) = view.get(key) else {
            return Ok(Plan::default());
        };
        let service: Service = object.content()?;
        let Some(selector) = selector(&service) else {
            return Ok(Plan::default());
        };
        let mut members = members(view, &service, &selector)?;
        let publishes_all = service
            .spec
            .as_ref()
            .and_then(|spec| spec.publish_not_ready_addresses)
            .unwrap_or(false);
        members.retain(|member| publishes_all || !member.is_stranded);
        let (mut existing, mut plan) = (Vec::new(), Plan::default());
        for slice in view.labelled(RESOURCE, Some(&key.namespace), SERVICE_NAME, &key.name) {
            if has_label(&slice.meta, MANAGED_BY, MANAGER) && !slice.meta.deleting {
                if slice
                    .controller()
                    .is_some_and(|owner| owner.uid == object.meta.uid)
                {
                    existing.push((slice.clone(), slice.select::<Slice>()?));
                } else {
                    // Of another service that had this name: it goes, and must not take this one's
                    // endpoints with it.
                    plan.writes.push(Intent::delete(slice));
                }
            }
        }
        let owner = OwnerOf::core("Service", object);
        let assigned = hints::is_automatic(&service).then(|| zones::assign(view, &mut members));
        arrange(&mut plan, &owner, &service, members, existing)?;
        // A Service that a finalizer holds still has traffic. New slices would hold its deletion up.
        if object.meta.deleting {
            plan.writes.retain(|it| !matches!(it, Intent::Create(_)));
        }
        if let Some(Err(why)) = assigned
            && !plan.writes.is_empty()
        {
            plan.warn(object, "TopologyAwareHintsDisabled", why.to_string());
        }
        Ok(plan)
    }
}

/// What says where an endpoint belongs.
#[derive(Deserialize)]
struct Slice {
    ports: Option<Vec<EndpointPort>>,
    endpoints: Option<Vec<Endpoint>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Endpoint {
    target_ref: Option<Reference>,
}

#[derive(Deserialize)]
struct Reference {
    uid: Option<String>,
}

type Existing = (Arc<Object>, Slice);

/// Brings the slices in line, moving as few endpoints as possible: one that is listed stays in its
/// slice.
fn arrange(
    plan: &mut Plan,
    owner: &OwnerOf<'_>,
    service: &Service,
    members: Vec<Member>,
    existing: Vec<Existing>,
) -> Result<(), PlanError> {
    let mut by_ports: BTreeMap<Vec<MemberPort>, Vec<Member>> = BTreeMap::new();
    for member in members {
        by_ports
            .entry(member.ports.clone())
            .or_default()
            .push(member);
    }
    if by_ports.is_empty() {
        // A service without pods has one empty slice, so that watchers know it has none.
        by_ports.insert(Vec::new(), Vec::new());
    }
    let mut slices: BTreeMap<Vec<MemberPort>, Vec<Existing>> = BTreeMap::new();
    for slice in existing {
        slices.entry(ports_of(&slice.1)).or_default().push(slice);
    }
    for (ports, members) in by_ports {
        let kept = slices.remove(&ports).unwrap_or_default();
        arrange_group(plan, owner, service, &ports, members, kept)?;
    }
    for (object, _) in slices.into_values().flatten() {
        plan.writes.push(Intent::delete(&object));
    }
    Ok(())
}

fn ports_of(slice: &Slice) -> Vec<MemberPort> {
    let port = |port: &EndpointPort| MemberPort {
        name: port.name.clone().unwrap_or_default(),
        number: port.port.unwrap_or(0),
        protocol: port.protocol.clone().unwrap_or_else(|| "TCP".into()),
        app_protocol: port.app_protocol.clone(),
    };
    slice.ports.iter().flatten().map(port).collect()
}

fn arrange_group(
    plan: &mut Plan,
    owner: &OwnerOf<'_>,
    service: &Service,
    ports: &[MemberPort],
    members: Vec<Member>,
    kept: Vec<Existing>,
) -> Result<(), PlanError> {
    let mut left: BTreeMap<String, Member> = members
        .into_iter()
        .map(|member| (member.uid.clone(), member))
        .collect();
    let mut filled: Vec<(Existing, Vec<Member>)> = Vec::new();
    for slice in kept {
        let uids = slice
            .1
            .endpoints
            .iter()
            .flatten()
            .filter_map(|endpoint| endpoint.target_ref.as_ref()?.uid.clone());
        let stay = uids.filter_map(|uid| left.remove(&uid)).collect();
        filled.push((slice, stay));
    }
    let mut left = left.into_values();
    for (_, stay) in &mut filled {
        let room = PER_SLICE.saturating_sub(stay.len());
        stay.extend(left.by_ref().take(room));
    }
    let rest: Vec<Member> = left.collect();
    for chunk in rest.chunks(PER_SLICE) {
        plan.writes
            .push(Intent::Create(body(owner, service, ports, chunk)?));
    }
    let mut in_use = rest.len();
    let count = filled.len();
    for (at, ((object, _), stay)) in filled.into_iter().enumerate() {
        in_use += stay.len();
        let last_resort = at + 1 == count && in_use == 0;
        if stay.is_empty() && !last_resort {
            plan.writes.push(Intent::delete(&object));
            continue;
        }
        change(plan, owner, service, ports, &stay, &object)?;
    }
    if count == 0 && rest.is_empty() {
        plan.writes
            .push(Intent::Create(body(owner, service, ports, &[])?));
    }
    Ok(())
}

fn change(
    plan: &mut Plan,
    owner: &OwnerOf<'_>,
    service: &Service,
    ports: &[MemberPort],
    members: &[Member],
    object: &Arc<Object>,
) -> Result<(), PlanError> {
    let (mut after, mut wanted) = (object.value()?, body(owner, service, ports, members)?);
    if after["endpoints"] != wanted["endpoints"]
        || after["metadata"]["labels"] != wanted["metadata"]["labels"]
    {
        after["endpoints"] = wanted["endpoints"].take();
        after["metadata"]["labels"] = wanted["metadata"]["labels"].take();
        plan.writes.push(Intent::update(object, after));
    }
    Ok(())
}

fn body(
    owner: &OwnerOf<'_>,
    service: &Service,
    ports: &[MemberPort],
    members: &[Member],
) -> Result<Value, PlanError> {
    let mut labels = service.metadata.labels.clone().unwrap_or_default();
    labels.insert(SERVICE_NAME.into(), owner.object.key.name.to_string());
    labels.insert(MANAGED_BY.into(), MANAGER.into());
    let spec = service.spec.clone().unwrap_or_default();
    if spec.cluster_ip.as_deref() == Some("None") {
        labels.insert(HEADLESS.into(), String::new());
    } else {
        labels.remove(HEADLESS);
    }
    let mut slice = json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "generateName": format!("{}-", owner.object.key.name),
            "namespace": &*owner.object.key.namespace,
            "labels": labels,
            "ownerReferences": [serde_json::to_value(owner.reference())?],
        },
        "addressType": "IPv4",
        "ports": ports.iter().map(port).collect::<Vec<_>>(),
    });
    let namespace = &owner.object.key.namespace;
    slice["endpoints"] = members
        .iter()
        .map(|it| endpoint(service, it, namespace))
        .collect();
    Ok(slice)
}

fn port(port: &MemberPort) -> Value {
    let mut value = json!({"name": port.name, "port": port.number, "protocol": port.protocol});
    set_text(&mut value, "appProtocol", port.app_protocol.as_deref());
    value
}

fn endpoint(service: &Service, member: &Member, namespace: &str) -> Value {
    let mut value = json!({
        "addresses": [member.address],
        "conditions": {"ready": member.ready, "serving": member.serving, "terminating": member.terminating},
        "targetRef": {"kind": "Pod", "namespace": namespace, "name": member.pod, "uid": member.uid},
    });
    set_text(&mut value, "nodeName", member.node.as_deref());
    set_text(&mut value, "zone", member.zone.as_deref());
    if let Some(hints) = hints::of(service, member) {
        value["hints"] = json!(hints);
    }
    set_text(&mut value, "hostname", member.hostname.as_deref());
    value
}
