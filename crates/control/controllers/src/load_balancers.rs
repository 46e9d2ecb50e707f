//! Services of the type LoadBalancer get an address of a pool, or the addresses of the nodes.
//!
//! One key plans for all, because an address of a pool, and a port of the nodes, belongs to one
//! service. A condition tells the nodes which addresses are from a pool.
//! A service with a `loadBalancerClass`, or with an address that another program wrote, is left alone.

mod balancer;
mod stock;

use crate::controller::{Context, Controller, Intent, Plan, PlanError};
use crate::limits::{BALANCER_ADDRESSES, BALANCERS_PER_PLAN};
use crate::summaries::{Exposure, May as _, NodeEntrance, may};
use balancer::Balancer;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{
    EndpointAddress, EndpointSubset, Endpoints, LoadBalancerIngress, Namespace, Node, PortStatus,
    Service,
};
use pontoon_api::{Resource as _, pool};
use pontoon_objects::internal::{allows_host_ports, external_ips::Grants, members, reserved_ports};
use pontoon_objects::traffic::ports::{self as gateway_ports, GIVEN};
use pontoon_objects::{notes, pools};
use pontoon_routes::{Port, object::Kind, tenancy};
use pontoon_state::{Change, Key, Object, Stored, View};
use pontoon_types::internal::conditions;
use pontoon_types::internal::traffic::{self, EVERY_NODE, LOCALHOST};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use stock::Stock;

const FAILED: &str = "SyncLoadBalancerFailed";

/// Who has each port, by number and protocol.
type Holders = BTreeMap<(i32, String), String>;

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
        let (before, after) = (change.before.as_ref(), change.after.as_ref());
        let key = &change.object().key;
        let matters = match &*key.resource {
            Service::RESOURCE => change
                .before
                .iter()
                .chain(&change.after)
                .any(|it| may(view, it, is_concerned)),
            Node::RESOURCE => {
                let entrance = |node| entrance(view, node);
                before.and_then(entrance) != after.and_then(entrance)
            }
            Endpoints::RESOURCE => {
                let service = view.of::<Service>().find(&key.namespace, &key.name);
                *key == api_endpoints()
                    || service.is_some_and(|found| {
                        found.may(|it: &Exposure| it.is_load_balancer && it.is_local)
                    })
            }
            Namespace::RESOURCE => {
                let word = |it: &Arc<Object>| it.meta.labels.get(gateway_ports::LABEL).cloned();
                let security = |it: Option<&Arc<Object>>| {
                    let labels = it.into_iter().flat_map(|it| it.meta.labels.iter());
                    let own = labels.filter(|it| it.0.contains("pod-security"));
                    Vec::from_iter(own.map(|(key, value)| format!("{key}={value}")))
                };
                before.and_then(word) != after.and_then(word) || security(before) != security(after)
            }
            tenancy::RESOURCE => !key.name.starts_with("claim/"),
            resource => {
                pools::is_source(key)
                    || resource == Kind::Gateway.resource()
                    || resource == Kind::ListenerSet.resource()
            }
        };
        if matters || notes::may_move(change) {
            wake(only_key());
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        let mut services = view.of::<Service>().list(None);
        let any = services.any(|it| it.may(is_concerned));
        any.then(only_key).into_iter().collect()
    }

    fn plan(&self, view: &View, _key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        let services = view.of::<Service>().list(None);
        let services = services.filter(|it| it.may(is_concerned));
        let mut services: Vec<_> = services.map(Balancer::read).collect::<Result<_, _>>()?;
        if services.is_empty() {
            return Ok(plan);
        }
        let nodes: Vec<Entrance> = view
            .list(Node::RESOURCE, None)
            .filter_map(|node| entrance(view, node))
            .collect();
        // A service keeps the ports that it has. Then the older one comes first.
        services.sort_by_cached_key(|it| {
            let created = it.typed.metadata.creation_timestamp.clone();
            (!it.has_its_ports(), it.ingress().is_empty(), created)
        });
        let (pools, servers) = (pools::of(view), subsets(view, &api_endpoints())?);
        let (mut stock, mut holders) = (Stock::new(&pools), reserved(view)?);
        let grants = Grants::of(view);
        for node in &nodes {
            stock.note(&node.address, &format!("node {}", node.name));
        }
        for address in ready(&servers) {
            stock.note(&address.ip, "a server");
        }
        for service in &services {
            stock.note_service(service, &name_of(&service.base.key));
        }
        for (holder, address, _) in grants.addresses() {
            stock.note(&address.to_string(), &name_of(holder));
        }
        services.retain(|service| is_ours(service, &nodes));
        for service in services {
            let (key, exposure) = (&service.base.key, &service.exposure);
            let of_pool = exposure
                .is_load_balancer
                .then(|| stock.give(&service, &name_of(key)));
            let given = match of_pool {
                None => Ok(Given::Own(Vec::new())),
                Some(Ok(Some(own))) => Ok(Given::Own(own)),
                Some(Ok(None)) => {
                    let pods = exposure
                        .is_local
                        .then(|| subsets(view, &Key::of::<Endpoints>(&key.namespace, &key.name)));
                    of_nodes(&service, &nodes, &pods.transpose()?.unwrap_or_default()).and_then(
                        |addresses| {
                            if !addresses.is_empty() {
                                gateway_ports::refusal(view, &service.json).map_or(Ok(()), Err)?;
                                check_external_ips(&grants, &nodes, &service)
                                    .map_err(|it| it.to_string())?;
                                claim(view, &service, &mut holders)?;
                            }
                            Ok(Given::OfNodes(addresses))
                        },
                    )
                }
                Some(Err(why)) => Err(why),
            };
            write(view, service, given, context.now, &mut plan);
            // The writes wake the next plan.
            if plan.writes.len() == BALANCERS_PER_PLAN {
                break;
            }
        }
        Ok(plan)
    }
}

fn only_key() -> Key {
    Key::of::<Service>("", "load-balancers")
}

fn api_endpoints() -> Key {
    Key::of::<Endpoints>("default", "kubernetes")
}

const fn is_concerned(service: &Exposure) -> bool {
    service.is_load_balancer || service.was_served
}

fn name_of(service: &Key) -> String {
    format!("service {}/{}", service.namespace, service.name)
}

/// The subsets of an Endpoints object.
fn subsets(view: &View, key: &Key) -> Result<Vec<EndpointSubset>, PlanError> {
    let endpoints = view.of::<Endpoints>().get(key).map(Stored::content);
    let subsets = endpoints.transpose()?.and_then(|it| it.subsets);
    Ok(subsets.unwrap_or_default())
}

fn ready(subsets: &[EndpointSubset]) -> impl Iterator<Item = &EndpointAddress> {
    subsets.iter().flat_map(|it| it.addresses.iter().flatten())
}

fn entrance(view: &View, node: &Arc<Object>) -> Option<Entrance> {
    let found = NodeEntrance::of_agent(view, node)?;
    let excluded = node.meta.labels.contains_key(pool::EXCLUDED);
    Some(Entrance {
        name: node.key.name.clone(),
        address: found.internal.clone()?,
        open: found.is_ready && !excluded,
        excluded,
    })
}

/// The addresses of nodes for a service. Nodes with one of the `pods` are preferred.
fn of_nodes(
    service: &Balancer,
    nodes: &[Entrance],
    pods: &[EndpointSubset],
) -> Result<Vec<String>, String> {
    let mut chosen: Vec<&Entrance> = nodes.iter().filter(|node| !node.excluded).collect();
    if let Some(asked) = service.asked()?.map(|asked| asked.to_string()) {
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
    if service.is_gateway() {
        return Ok(Vec::new());
    }
    // When no node is ready, the servers are probably cut off, and the nodes still serve.
    if chosen.iter().any(|node| node.open) {
        chosen.retain(|node| node.open);
    }
    let with_pods = BTreeSet::from_iter(ready(pods).filter_map(|it| it.node_name.as_deref()));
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
fn is_ours(service: &Balancer, nodes: &[Entrance]) -> bool {
    let given = gateway_ports::given(&service.json).unwrap_or("");
    let from_pool = service.message(pool::CONDITION);
    let is_known = |ingress: &LoadBalancerIngress| {
        let is_it = |ip: &str| ingress.ip.as_deref() == Some(ip);
        let mut of_nodes = given
            .split(',')
            .chain(nodes.iter().map(|node| &*node.address));
        (ingress.ports.is_some() && of_nodes.any(is_it))
            || from_pool.is_some_and(|all| all.split(',').any(is_it))
    };
    !service.has_class() && service.ingress().iter().all(is_known)
}

fn reserved(view: &View) -> Result<Holders, PlanError> {
    let all = reserved_ports::of(view)?
        .into_iter()
        .map(|(port, protocol, holder)| ((port, protocol.to_owned()), holder.to_owned()));
    Ok(all.collect())
}

/// Another service has a port at an external IP.
#[derive(Debug, thiserror::Error)]
#[error("port {port} of {address} belongs to {holder}: choose another port")]
struct PortTaken {
    port: Port,
    address: Ipv4Addr,
    holder: String,
}

/// Refuses a port that another service has at an external IP which is a node's address.
fn check_external_ips(
    grants: &Grants,
    nodes: &[Entrance],
    service: &Balancer,
) -> Result<(), PortTaken> {
    let wanted: BTreeSet<Port> = service
        .ports()
        .into_iter()
        .filter_map(|(number, protocol)| Port::of(&protocol, number.try_into().ok()?))
        .collect();
    for (holder, address, held) in grants.addresses() {
        if let Some(port) = held.intersection(&wanted).next()
            && *holder != service.base.key
            && nodes.iter().any(|it| it.address.parse() == Ok(address))
        {
            return Err(PortTaken {
                port: *port,
                address,
                holder: name_of(holder),
            });
        }
    }
    Ok(())
}

/// Gives a service all its ports, or says why it gets none.
fn claim(view: &View, service: &Balancer, holders: &mut Holders) -> Result<(), String> {
    let (key, wanted) = (&service.base.key, service.ports());
    let health = reserved_ports::HEALTH;
    if wanted.contains(&(health, "TCP".to_owned())) && !allows_host_ports(view, &key.namespace) {
        return Err(format!(
            "port {health}/TCP of the nodes belongs to their health check: choose another port"
        ));
    }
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
    service: Balancer,
    given: Result<Given, String>,
    now: Timestamp,
    plan: &mut Plan,
) {
    let ports = service.ports().into_iter();
    let ports = Vec::from_iter(ports.map(|(port, protocol)| PortStatus {
        port,
        protocol,
        error: None,
    }));
    let entry = |ip: &String| LoadBalancerIngress {
        ip: Some(ip.clone()),
        ip_mode: Some("VIP".into()),
        ports: matches!(given, Ok(Given::OfNodes(_))).then(|| ports.clone()),
        hostname: None,
    };
    let (entries, note) = match &given {
        Ok(Given::Own(all) | Given::OfNodes(all)) => {
            (all.iter().map(entry).collect(), all.join(","))
        }
        Err(why) => (Vec::new(), why.clone()),
    };
    let own = matches!(&given, Ok(Given::Own(all)) if !all.is_empty()).then_some(&*note);
    let told = Some(&*note).filter(|note| !note.is_empty());
    let (annotated, stated) = if notes::are_annotations(view) {
        (told, None)
    } else {
        (None, told)
    };
    // Programs of a node trust localhost, so it takes the right to host ports.
    let is_local = matches!(&given, Ok(Given::OfNodes(all)) if !all.is_empty())
        && traffic::has(&service.typed, EVERY_NODE)
        && !service.restricts_clients()
        && allows_host_ports(view, &service.base.key.namespace);
    let localhost = is_local.then_some("127.0.0.1");
    if service.ingress() == entries
        && service.message(LOCALHOST) == localhost
        && service.message(pool::CONDITION) == own
        && service.annotation(GIVEN) == annotated
        && service.message(gateway_ports::CONDITION) == stated
    {
        return;
    }
    if traffic::has(&service.typed, EVERY_NODE)
        && matches!(&given, Ok(Given::OfNodes(all)) if all.len() == BALANCER_ADDRESSES)
    {
        let message =
            format!("the ports open on at most {BALANCER_ADDRESSES} nodes: the status lists them");
        plan.warn(&service.base, "NodeAddressLimit", message);
    }
    let (base, mut service) = (service.base, service.json);
    service["status"]["loadBalancer"] = json!({"ingress": entries});
    state(&mut service, pool::CONDITION, own.map(Ok), now);
    state(&mut service, LOCALHOST, localhost.map(Ok), now);
    let stated = stated.map(|it| if given.is_ok() { Ok(it) } else { Err(it) });
    state(&mut service, gateway_ports::CONDITION, stated, now);
    members::annotate(&mut service, GIVEN, annotated);
    plan.writes.push(Intent::update_status(&base, service));
    if let Err(message) = given {
        plan.warn(&base, FAILED, message);
    }
}

/// Sets a condition to the addresses or to why there are none, or removes it.
fn state(service: &mut Value, kind: &str, message: Option<Result<&str, &str>>, now: Timestamp) {
    let (status, reason, message) = match message {
        Some(Ok(addresses)) => ("True", "Allocated", addresses),
        Some(Err(why)) => ("False", FAILED, why),
        None => {
            if let Some(Value::Array(all)) = service["status"].get_mut("conditions") {
                conditions::remove(all, kind);
            }
            return;
        }
    };
    let condition = conditions::new(kind, status, reason, message, now);
    conditions::set(members::conditions_mut(service), condition);
}
