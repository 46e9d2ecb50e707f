//! Services of the type LoadBalancer get an address of a pool, or the addresses of the nodes.
//!
//! One key plans for all, because an address of a pool, and a port of the nodes, belongs to one
//! service. A condition tells the nodes which addresses are from a pool.
//! A service with a `loadBalancerClass`, or with an address that another program wrote, is left alone.

mod stock;

use crate::controller::{Context, Controller, EventNote, EventType, Intent, Plan, PlanError};
use crate::limits::{BALANCER_ADDRESSES, BALANCERS_PER_PLAN};
use crate::summaries::{Exposure, may};
use jiff::Timestamp;
use pontoon_api::{Part, pool};
use pontoon_objects::json::{items, set_condition, timestamp};
use pontoon_objects::notes;
use pontoon_objects::pools::{self, holds_for_gateway as is_gateway};
use pontoon_objects::traffic::ports::{self as gateway_ports, GIVEN};
use pontoon_routes::{Kind, tenancy};
use pontoon_state::{Change, Key, Object, View};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stock::Stock;

const SERVICES: &str = "services";
const NODES: &str = "nodes";
const ENDPOINTS: &str = "endpoints";
const TYPE: &str = "LoadBalancer";
const FAILED: &str = "SyncLoadBalancerFailed";

/// Who has each port, by number and protocol.
type Holders = BTreeMap<(u64, String), String>;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub struct LoadBalancers;

/// The addresses that a service gets.
enum Given {
    Own(Vec<String>),
    OfNodes(Vec<String>),
}

/// A node that runs Pontoon's agent. Other nodes have no rules of ours.
#[derive(PartialEq, Eq)]
struct Entrance {
    name: Arc<str>,
    address: String,
    /// Whether it is ready, and not excluded by its label.
    open: bool,
    excluded: bool,
}

impl Controller for LoadBalancers {
    fn name(&self) -> &'static str {
        "service-lb-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let (before, after) = (change.before.as_deref(), change.after.as_deref());
        let key = &change.object().key;
        let matters = match &*key.resource {
            SERVICES => change
                .before
                .iter()
                .chain(&change.after)
                .any(|it| may_matter(view, it)),
            NODES => before.and_then(entrance) != after.and_then(entrance),
            ENDPOINTS => {
                let service = view.get(&Key::new(SERVICES, &key.namespace, &key.name));
                *key == api_endpoints()
                    || service.is_some_and(|found| {
                        may(view, found, |it: &Exposure| {
                            it.is_load_balancer && it.is_local
                        })
                    })
            }
            "namespaces" => {
                let word = |it: &Object| it.meta.labels.get(gateway_ports::LABEL).cloned();
                before.and_then(word) != after.and_then(word)
            }
            tenancy::RESOURCE => !key.name.starts_with("claim/"),
            resource => pools::is_source(key) || resource == Kind::Gateway.resource(),
        };
        if matters || notes::may_move(change) {
            wake(only_key());
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let any = view
            .list(SERVICES, None)
            .any(|service| may_matter(view, service));
        any.then(only_key).into_iter().collect()
    }

    fn plan(&self, view: &View, _key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let mut services = Vec::new();
        for object in view
            .list(SERVICES, None)
            .filter(|service| may_matter(view, service))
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
        let (pools, servers) = (pools::of(view), subsets(view, &api_endpoints())?);
        let (mut stock, mut holders) = (Stock::new(&pools), reserved(&servers));
        for node in &nodes {
            stock.note(&node.address, &format!("node {}", node.name));
        }
        for address in ready(&servers, "ip") {
            stock.note(address, "a server");
        }
        for (object, service) in &services {
            stock.note_service(service, &name_of(&object.key));
        }
        services.retain(|(_, service)| is_ours(service, &nodes));
        for (object, service) in services {
            let key = &object.key;
            let of_pool =
                (service["spec"]["type"] == TYPE).then(|| stock.give(&service, &name_of(key)));
            let given = match of_pool {
                None => Ok(Given::Own(Vec::new())),
                Some(Ok(Some(own))) => Ok(Given::Own(own)),
                Some(Ok(None)) => {
                    let is_local = service["spec"]["externalTrafficPolicy"] == "Local";
                    let pods = is_local
                        .then(|| subsets(view, &Key::new(ENDPOINTS, &key.namespace, &key.name)));
                    of_nodes(&service, &nodes, &pods.transpose()?.unwrap_or_default()).and_then(
                        |addresses| {
                            if !addresses.is_empty() {
                                gateway_ports::refusal(view, &service).map_or(Ok(()), Err)?;
                                claim(key, &service, &mut holders)?;
                            }
                            Ok(Given::OfNodes(addresses))
                        },
                    )
                }
                Some(Err(why)) => Err(why),
            };
            write(view, object, service, given, context.now, &mut plan);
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

fn may_matter(view: &View, service: &Arc<Object>) -> bool {
    may(view, service, |it: &Exposure| {
        it.is_load_balancer || it.was_served
    })
}

fn ingress(service: &Value) -> impl Iterator<Item = &Value> {
    items(&service["status"]["loadBalancer"]["ingress"])
}

/// The addresses that a service has from a pool, with commas.
fn from_pool(service: &Value) -> Option<&str> {
    items(&service["status"]["conditions"]).find(|found| found["type"] == pool::CONDITION)?["message"].as_str()
}

fn name_of(service: &Key) -> String {
    format!("service {}/{}", service.namespace, service.name)
}

/// The subsets of an Endpoints object.
fn subsets(view: &View, key: &Key) -> Result<Value, PlanError> {
    let endpoints = view.get(key).map(|found| found.value()).transpose()?;
    Ok(endpoints.unwrap_or_default()["subsets"].take())
}

/// One field of all ready addresses.
fn ready<'a>(subsets: &'a Value, field: &str) -> BTreeSet<&'a str> {
    let addresses = items(subsets).flat_map(|subset| items(&subset["addresses"]));
    addresses
        .filter_map(|address| address[field].as_str())
        .collect()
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
    let excluded = node.meta.labels.contains_key(pool::EXCLUDED);
    let ready = items(&status["conditions"]).any(|c| c["type"] == "Ready" && c["status"] == "True");
    Some(Entrance {
        name: node.key.name.clone(),
        address: address["address"].as_str()?.to_owned(),
        open: ready && !excluded,
        excluded,
    })
}

/// The addresses of nodes for a service. Nodes with one of the `pods` are preferred.
fn of_nodes(service: &Value, nodes: &[Entrance], pods: &Value) -> Result<Vec<String>, String> {
    let mut chosen: Vec<&Entrance> = nodes.iter().filter(|node| !node.excluded).collect();
    if let Some(asked) = stock::asked(service)?.map(|asked| asked.to_string()) {
        chosen.retain(|node| node.address == asked);
        if chosen.is_empty() {
            return Err(format!(
                "loadBalancerIP {asked} is no address of a node or a pool: add it to ConfigMap {}/{}",
                pool::NAMESPACE,
                pool::NAME
            ));
        }
    }
    // The gateway listens at the nodes' addresses anyway.
    if is_gateway(service) {
        return Ok(Vec::new());
    }
    // When no node is ready, the servers are probably cut off, and the nodes still serve.
    if chosen.iter().any(|node| node.open) {
        chosen.retain(|node| node.open);
    }
    let with_pods = ready(pods, "nodeName");
    if chosen.iter().any(|node| with_pods.contains(&*node.name)) {
        chosen.retain(|node| with_pods.contains(&*node.name));
    }
    let addresses: BTreeSet<&String> = chosen.iter().map(|node| &node.address).collect();
    Ok(addresses
        .into_iter()
        .take(BALANCER_ADDRESSES)
        .cloned()
        .collect())
}

/// An annotation is lost when somebody replaces the service. Then the addresses tell.
fn is_ours(service: &Value, nodes: &[Entrance]) -> bool {
    let given = gateway_ports::given(service).unwrap_or("");
    let is_known = |ingress: &Value| {
        let is_it = |ip: &str| ingress["ip"] == ip;
        let mut of_nodes = given
            .split(',')
            .chain(nodes.iter().map(|node| &*node.address));
        (ingress["ports"].is_array() && of_nodes.any(is_it))
            || from_pool(service).is_some_and(|all| all.split(',').any(is_it))
    };
    service["spec"]["loadBalancerClass"].is_null() && ingress(service).all(is_known)
}

/// The ports without which nobody could reach the machines to undo a mistake.
fn reserved(servers: &Value) -> Holders {
    let mut all = vec![(22, "TCP", "SSH"), (4_789, "UDP", "the network of pods")];
    all.push((51_830, "UDP", "WireGuard between nodes"));
    // A service there would get the tokens of those who read the nodes' metrics.
    all.push((10_250, "TCP", "the nodes' metrics"));
    let of_api = items(servers).flat_map(ports).map(|(port, _)| port);
    for port in of_api.chain([6_443]) {
        all.extend([port, port + 1].map(|port| (port, "TCP", "the servers")));
    }
    let all = all
        .into_iter()
        .map(|(port, protocol, holder)| ((port, protocol.to_owned()), holder.to_owned()));
    all.collect()
}

/// Gives a service all its ports, or says why it gets none.
fn claim(key: &Key, service: &Value, holders: &mut Holders) -> Result<(), String> {
    let wanted = ports(&service["spec"]);
    if let Some(((port, protocol), holder)) =
        wanted.iter().find_map(|port| holders.get_key_value(port))
    {
        return Err(format!(
            "port {port}/{protocol} of the nodes belongs to {holder}: choose another port"
        ));
    }
    let name = name_of(key);
    holders.extend(wanted.into_iter().map(|port| (port, name.clone())));
    Ok(())
}

/// Plans the status of a service, and in an upgraded cluster its annotation, unless it has them.
fn write(
    view: &View,
    base: &Arc<Object>,
    mut service: Value,
    given: Result<Given, String>,
    now: Timestamp,
    plan: &mut Plan,
) {
    let ports = ports(&service["spec"]).into_iter();
    let ports: Vec<Value> = ports
        .map(|(port, protocol)| json!({"port": port, "protocol": protocol}))
        .collect();
    let (entries, note): (Vec<Value>, String) = match &given {
        Ok(Given::Own(all)) => (
            all.iter()
                .map(|ip| json!({"ip": ip, "ipMode": "VIP"}))
                .collect(),
            all.join(","),
        ),
        Ok(Given::OfNodes(all)) => (
            all.iter()
                .map(|ip| json!({"ip": ip, "ipMode": "VIP", "ports": ports}))
                .collect(),
            all.join(","),
        ),
        Err(why) => (Vec::new(), why.clone()),
    };
    let own = matches!(&given, Ok(Given::Own(all)) if !all.is_empty()).then_some(&*note);
    let told = Some(&*note).filter(|note| !note.is_empty());
    let (annotated, stated) = if notes::are_annotations(view) {
        (told, None)
    } else {
        (None, told)
    };
    if ingress(&service).eq(&entries)
        && from_pool(&service) == own
        && service["metadata"]["annotations"][GIVEN].as_str() == annotated
        && gateway_ports::condition(&service).and_then(|it| it["message"].as_str()) == stated
    {
        return;
    }
    service["status"]["loadBalancer"] = json!({"ingress": entries});
    state(&mut service, pool::CONDITION, own.map(Ok), now);
    let stated = stated.map(|it| if given.is_ok() { Ok(it) } else { Err(it) });
    state(&mut service, gateway_ports::CONDITION, stated, now);
    if let Some(note) = annotated {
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
        reason: FAILED.to_owned(),
        message,
        made: None,
    }));
}

/// Sets a condition to the addresses or to why there are none, or removes it.
fn state(service: &mut Value, kind: &str, message: Option<Result<&str, &str>>, now: Timestamp) {
    let (status, reason, message) = match message {
        Some(Ok(addresses)) => ("True", "Allocated", addresses),
        Some(Err(why)) => ("False", FAILED, why),
        None => {
            if let Some(Value::Array(all)) = service["status"].get_mut("conditions") {
                all.retain(|condition| condition["type"] != kind);
            }
            return;
        }
    };
    let same = items(&service["status"]["conditions"])
        .find(|it| it["type"] == kind && it["status"] == status);
    let since = same.map_or_else(
        || timestamp(now).into(),
        |it| it["lastTransitionTime"].clone(),
    );
    let condition = json!({
        "type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": since,
    });
    set_condition(service, condition);
}
