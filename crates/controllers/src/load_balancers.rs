//! Services of the type LoadBalancer get the addresses of the nodes, whose agents serve them there.
//!
//! All of them share these addresses, so a port belongs to one service, and one key plans for all.
//! A service with a `loadBalancerClass`, or with an address that another program wrote, is left alone.

use crate::controller::{Context, Controller, EventNote, EventType, Intent, Plan, PlanError};
use crate::glance::mentions;
use crate::limits::{BALANCER_ADDRESSES, BALANCERS_PER_PLAN};
use pontoon_api::Part;
use pontoon_state::{Change, Key, Object, View};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

const SERVICES: &str = "services";
const NODES: &str = "nodes";
const ENDPOINTS: &str = "endpoints";
const TYPE: &str = "LoadBalancer";

/// The annotation with the addresses that a service got from here, or with why it got none.
const GIVEN: &str = "pontoon/load-balancer";

/// The older form of `loadBalancerSourceRanges`.
const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

/// Who has each port, by number and protocol.
type Holders = BTreeMap<(u64, String), String>;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct LoadBalancers;

/// A node that runs Pontoon's agent. Other nodes have no rules of ours.
#[derive(PartialEq, Eq)]
struct Entrance {
    address: String,
    /// Whether it is ready, and not excluded by its label.
    open: bool,
    excluded: bool,
}

impl Controller for LoadBalancers {
    fn name(&self) -> &'static str {
        "service-lb-controller"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        let (before, after) = (change.before.as_deref(), change.after.as_deref());
        let key = &change.object().key;
        let matters = match &*key.resource {
            SERVICES => before.into_iter().chain(after).any(may_matter),
            NODES => before.and_then(entrance) != after.and_then(entrance),
            ENDPOINTS => *key == api_endpoints(),
            _ => false,
        };
        if matters {
            wake(only_key());
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let any = view.list(SERVICES, None).any(|service| may_matter(service));
        any.then(only_key).into_iter().collect()
    }

    fn plan(&self, view: &View, _key: &Key, _context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let mut services = Vec::new();
        for object in view
            .list(SERVICES, None)
            .filter(|service| may_matter(service))
        {
            services.push((object, object.value()?));
        }
        if services.is_empty() {
            return Ok(plan);
        }
        let nodes: Vec<Entrance> = view
            .list(NODES, None)
            .filter_map(|node| entrance(node))
            .collect();
        services.retain(|(_, service)| is_ours(service, &nodes));
        // A service keeps the ports that it has. Then the older one comes first.
        services.sort_by_cached_key(|(_, service)| {
            let given = &service["status"]["loadBalancer"]["ingress"][0];
            let created = service["metadata"]["creationTimestamp"].to_string();
            (
                ports(given) != ports(&service["spec"]),
                given.is_null(),
                created,
            )
        });
        let (addresses, mut holders) = (addresses(&nodes), reserved(view)?);
        for (object, service) in services {
            let given = if service["spec"]["type"] != TYPE || addresses.is_empty() {
                Ok(&[][..])
            } else {
                claim(&object.key, &service, &mut holders).map(|()| &addresses[..])
            };
            write(object, service, given, &mut plan);
            // The writes wake the next plan.
            if plan.writes.len() == BALANCERS_PER_PLAN {
                break;
            }
        }
        Ok(plan)
    }
}

fn only_key() -> Key {
    Key::new(SERVICES, "", "load-balancers")
}

fn api_endpoints() -> Key {
    Key::new(ENDPOINTS, "default", "kubernetes")
}

fn may_matter(service: &Object) -> bool {
    mentions(service, TYPE) || mentions(service, GIVEN)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn ports(owner: &Value) -> Vec<(u64, String)> {
    items(&owner["ports"])
        .filter_map(|port| {
            Some((
                port["port"].as_u64()?,
                port["protocol"].as_str()?.to_owned(),
            ))
        })
        .collect()
}

fn entrance(node: &Object) -> Option<Entrance> {
    let value = node.value().ok()?;
    let status = &value["status"];
    if !status["nodeInfo"]["kubeletVersion"]
        .as_str()?
        .contains("-pontoon")
    {
        return None;
    }
    let address = items(&status["addresses"]).find(|address| address["type"] == "InternalIP")?;
    let excluded = node
        .meta
        .labels
        .contains_key("node.kubernetes.io/exclude-from-external-load-balancers");
    let ready = items(&status["conditions"]).any(|c| c["type"] == "Ready" && c["status"] == "True");
    Some(Entrance {
        address: address["address"].as_str()?.to_owned(),
        open: ready && !excluded,
        excluded,
    })
}

/// When no node is ready, the servers are probably cut off, and the nodes still serve.
fn addresses(nodes: &[Entrance]) -> Vec<&str> {
    let any_open = nodes.iter().any(|node| node.open);
    let chosen = nodes
        .iter()
        .filter(|node| node.open || !(any_open || node.excluded));
    let mut addresses: Vec<&str> = chosen.map(|node| &*node.address).collect();
    addresses.sort_unstable();
    addresses.dedup();
    addresses.truncate(BALANCER_ADDRESSES);
    addresses
}

/// The annotation is lost when somebody replaces the service. Then the addresses tell.
fn is_ours(service: &Value, nodes: &[Entrance]) -> bool {
    let given = service["metadata"]["annotations"][GIVEN]
        .as_str()
        .unwrap_or("");
    let is_known = |ingress: &Value| {
        let of_nodes = nodes.iter().map(|node| &*node.address);
        ingress["ports"].is_array()
            && given
                .split(',')
                .chain(of_nodes)
                .any(|ip| ingress["ip"] == ip)
    };
    service["spec"]["loadBalancerClass"].is_null()
        && items(&service["status"]["loadBalancer"]["ingress"]).all(is_known)
}

/// The ports without which nobody could reach the machines to undo a mistake.
fn reserved(view: &View) -> Result<Holders, PlanError> {
    let mut all = vec![(22, "TCP", "SSH"), (4_789, "UDP", "the network of pods")];
    let endpoints = view.get(&api_endpoints()).map(|found| found.value());
    let endpoints = endpoints.transpose()?.unwrap_or_default();
    let of_api = items(&endpoints["subsets"])
        .flat_map(ports)
        .map(|(port, _)| port);
    for port in of_api.chain([6_443]) {
        all.extend([port, port + 1].map(|port| (port, "TCP", "the servers")));
    }
    let all = all
        .into_iter()
        .map(|(port, protocol, holder)| ((port, protocol.to_owned()), holder.to_owned()));
    Ok(all.collect())
}

/// Gives a service all its ports, or says why it gets none.
fn claim(key: &Key, service: &Value, holders: &mut Holders) -> Result<(), String> {
    if items(&service["spec"]["loadBalancerSourceRanges"]).count() > 0
        || service["metadata"]["annotations"][SOURCE_RANGES].is_string()
    {
        return Err("nodes cannot restrict clients: remove loadBalancerSourceRanges".to_owned());
    }
    let wanted = ports(&service["spec"]);
    if let Some(((port, protocol), holder)) =
        wanted.iter().find_map(|port| holders.get_key_value(port))
    {
        return Err(format!(
            "port {port}/{protocol} of the nodes belongs to {holder}: choose another port"
        ));
    }
    let name = format!("service {}/{}", key.namespace, key.name);
    holders.extend(wanted.into_iter().map(|port| (port, name.clone())));
    Ok(())
}

/// Plans the status and the annotation of a service, unless it has them.
fn write(base: &Arc<Object>, mut service: Value, given: Result<&[&str], String>, plan: &mut Plan) {
    let ports = ports(&service["spec"]).into_iter();
    let ports: Vec<Value> = ports
        .map(|(port, protocol)| json!({"port": port, "protocol": protocol}))
        .collect();
    let addresses = given.as_deref().unwrap_or_default().iter();
    let ingress: Vec<Value> = addresses
        .map(|ip| json!({"ip": ip, "ipMode": "VIP", "ports": ports}))
        .collect();
    let note = given
        .as_ref()
        .map_or_else(Clone::clone, |all| all.join(","));
    if items(&service["status"]["loadBalancer"]["ingress"]).eq(&ingress)
        && service["metadata"]["annotations"][GIVEN]
            .as_str()
            .unwrap_or("")
            == note
    {
        return;
    }
    service["status"]["loadBalancer"] = json!({"ingress": ingress});
    if !note.is_empty() {
        service["metadata"]["annotations"][GIVEN] = note.into();
    } else if let Some(Value::Object(annotations)) = service["metadata"].get_mut("annotations") {
        annotations.remove(GIVEN);
    }
    plan.writes.push(Intent::Update {
        base: base.clone(),
        object: service,
        part: Part::Status,
    });
    plan.events.extend(given.err().map(|message| EventNote {
        about: base.clone(),
        kind: EventType::Warning,
        reason: "SyncLoadBalancerFailed".to_owned(),
        message,
        made: None,
    }));
}
