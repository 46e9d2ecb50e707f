//! The gateway's ports at the addresses of the nodes. A service or a pod that has one of them gets
//! the requests of all teams, so it needs an administrator's word.

use crate::fields::LAST_APPLIED;
use crate::json::{items, meta_text, namespace_key};
use crate::labels::has_label;
use crate::outline::{self, Metadata, PodSpec};
use crate::rbac::{self, Access};
use crate::write::Source;
use crate::{Draft, Origin, Review, User, VerbError, pools, routing};
use k8s_openapi::api::core::v1::{Service, ServiceSpec, ServiceStatus};
use pontoon_api::{Resource as _, pool};
use pontoon_routes::Port;
use pontoon_routes::tenancy::{Excuse, Record};
use pontoon_state::{DecodeError, Key, Object, Summary, View, Write, level};
use pontoon_types::internal::suggest;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// On a Namespace, from an administrator: with the value `allowed`, it may take these ports.
pub const LABEL: &str = "pontoon/gateway-ports";

/// The subject of the excuse of a service that had its ports before the rules began.
pub const OLDER: &str = "ports";

/// The subject of the excuse of a service whose ports an administrator wrote.
const PERMITTED: &str = "permitted ports";

/// The annotation with the addresses that a service got from Pontoon, or with why it got none.
pub const GIVEN: &str = "pontoon/load-balancer";

/// The type of the condition whose message says the same, in a cluster that writes no such
/// annotations.
pub const CONDITION: &str = "pontoon/LoadBalancer";

/// The field manager of `kubectl apply`, which sends a patch with its manifest in an annotation.
const CLIENT_SIDE_APPLY: &str = "kubectl-client-side-apply";

/// The gateway has these also before there is an Ingress.
const USUAL: [Port; 2] = [Port::Tcp(80), Port::Tcp(443)];

/// The addresses that a service got from Pontoon, with commas, or why it got none.
#[must_use]
pub fn given(service: &Value) -> Option<&str> {
    #[derive(Default, serde::Deserialize)]
    struct Status<'a> {
        #[serde(borrow)]
        conditions: outline::List<Condition<'a>>,
    }
    #[derive(Default, serde::Deserialize)]
    struct Condition<'a> {
        r#type: &'a str,
        message: Option<&'a str>,
    }
    let all = outline::status::<Status<'_>>(service).conditions;
    let own = all.iter().find(|it| it.r#type == CONDITION);
    let stated = own.and_then(|it| it.message);
    stated.or_else(|| Metadata::of(service).annotations.text(GIVEN))
}

/// A service's [`CONDITION`].
#[must_use]
pub fn condition(service: &Value) -> Option<&Value> {
    items(&service["status"]["conditions"]).find(|it| it["type"] == CONDITION)
}

/// Gives the body of a new service the [`CONDITION`] that it had in an earlier life. It is not
/// stored, but decides whether the service gets the ports of the gateway.
pub fn recall(body: &mut Value, earlier: &Value) {
    if let Some(condition) = condition(earlier) {
        body["status"] = json!({"conditions": [condition]});
    }
}

/// Whether a port is the gateway's.
#[must_use]
pub fn is_gateways(view: &View, port: Port) -> bool {
    USUAL.contains(&port) || has_sites(view, port)
}

/// Whether the gateway serves an Ingress or a listener there. Then an administrator's rights are not
/// enough: they also write what charts and git bring.
pub(crate) fn has_sites(view: &View, port: Port) -> bool {
    routing::compilation(view).shared_ports.contains(&port)
}

/// Whether an administrator has opened the ports to a namespace.
#[must_use]
pub fn are_open_to(view: &View, namespace: &str) -> bool {
    let stored = view.get(&namespace_key(namespace));
    stored.is_some_and(|it| has_label(&it.meta, LABEL, "allowed"))
}

/// The command that opens the ports to a namespace.
#[must_use]
pub fn advice(namespace: &str) -> String {
    format!(
        "`{command}`",
        command = suggest!("kubectl label namespace {} {}=allowed", namespace, LABEL)
    )
}

/// The ports that a service has at the addresses of the nodes.
#[must_use]
pub fn held(service: &Value) -> BTreeSet<Port> {
    let status: ServiceStatus = outline::status(service);
    // A right in one namespace is enough to write an entry without an address.
    let entry = (status.load_balancer).and_then(|it| it.ingress?.into_iter().next());
    let ports = entry.filter(|it| it.ip.is_some()).and_then(|it| it.ports);
    let ports = ports.iter().flatten();
    ports.filter_map(|it| port(&it.protocol, it.port)).collect()
}

pub(super) struct ServicePorts {
    pub(super) listed: BTreeSet<Port>,
    pub(super) at_nodes: BTreeSet<Port>,
}

impl Summary for ServicePorts {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let service = object.value()?;
        Ok(Self {
            listed: listed(outline::spec(&service)).collect(),
            at_nodes: held(&service),
        })
    }
}

/// Which service has one of these ports at the addresses of the nodes.
pub(crate) fn taken(view: &View, ports: &BTreeSet<Port>) -> Option<String> {
    view.of::<Service>().list(None).find_map(|service| {
        let (held, key) = (service.summary::<ServicePorts>().ok()?, service.key());
        let port = held.at_nodes.intersection(ports).next()?;
        Some(format!(
            "port {port} of the nodes belongs to service {}/{}: choose another port",
            key.namespace, key.name
        ))
    })
}

/// Why a service does not get the addresses of the nodes.
#[must_use]
pub fn refusal(view: &View, service: &Value) -> Option<String> {
    refusal_with(view, service, BTreeSet::new())
}

/// As [`refusal`], for a service that is about to be given these ports.
pub(crate) fn refusal_with(
    view: &View,
    service: &Value,
    mut own: BTreeSet<Port>,
) -> Option<String> {
    let namespace = meta_text(service, "namespace");
    if !super::is_enforced(view) || are_open_to(view, namespace) {
        return None;
    }
    own.extend(excused(view, service, OLDER));
    own.extend(excused(view, service, PERMITTED));
    // A listener that comes later does not take the port of a service.
    own.extend(held(service).into_iter().filter(|it| !USUAL.contains(it)));
    let mut wanted = listed(outline::spec(service));
    let port = wanted.find(|port| !own.contains(port) && is_gateways(view, *port))?;
    Some(format!(
        "port {port} of the nodes belongs to the gateway: use an Ingress, another port or an address of a pool, or have an administrator run {}",
        advice(namespace)
    ))
}

/// The record that gives a service these ports.
#[must_use]
pub fn excuse(service: &Value, subject: &str, ports: &BTreeSet<Port>) -> Record {
    let [namespace, name, uid] = ["namespace", "name", "uid"].map(|it| meta_text(service, it));
    // Servers that guard only TCP read and write bare numbers.
    let uses = ports
        .iter()
        .map(|port| port.to_string().replace("/TCP", ""))
        .collect();
    Record::Excuse(Excuse::new(
        [Service::RESOURCE, namespace, name, uid],
        subject,
        uses,
    ))
}

fn excuse_key(service: &Value, subject: &str) -> Key {
    super::key(&Excuse::record_name(meta_text(service, "uid"), subject))
}

/// The ports that a record gives a service.
#[must_use]
pub fn excused(view: &View, service: &Value, subject: &str) -> BTreeSet<Port> {
    let stored = view.get(&excuse_key(service, subject));
    let excuse = stored.and_then(|it| Excuse::read(&it.json));
    let uses = excuse.iter().flat_map(|excuse| &excuse.uses);
    uses.filter_map(|text| {
        let (number, protocol) = text.split_once('/').unwrap_or((text.as_str(), "TCP"));
        Port::of(protocol, number.parse().ok()?)
    })
    .collect()
}

/// The ports that a pod or its template takes on its node, for clients from outside.
#[must_use]
pub fn of_pod(pod: &Value) -> BTreeSet<Port> {
    let spec: PodSpec<'_> = outline::spec(pod);
    let containers = spec.containers.iter().chain(&*spec.init_containers);
    let open = containers.flat_map(|it| &*it.ports).filter_map(|port| {
        let number = match *spec.host_network {
            true => *port.container_port,
            false if *port.host_ip == "127.0.0.1" => return None,
            false => *port.host_port,
        };
        Port::of(port.protocol.unwrap_or("TCP"), number).filter(|_| number > 0)
    });
    open.collect()
}

/// Whether a user has the right in the whole cluster. A RoleBinding does not give it.
pub(crate) fn is_administrator(view: &View, user: &User) -> bool {
    let right = rbac::Request {
        verb: "administer",
        group: "cluster.pontoon",
        resource: "traffic",
        ..rbac::Request::default()
    };
    Access::of(view).allows(user, &right)
}

/// The ports that a service asks Pontoon for at the addresses of the nodes.
pub(crate) fn wanted(view: &View, service: &Value) -> BTreeSet<Port> {
    if pools::holds_for_gateway(service) {
        return BTreeSet::new();
    }
    on_nodes(view, service)
}

/// As [`wanted`], whatever its labels and its selector are.
fn on_nodes(view: &View, service: &Value) -> BTreeSet<Port> {
    let spec: ServiceSpec = outline::spec(service);
    let is_on_nodes = spec.type_.as_deref() == Some("LoadBalancer")
        && spec.load_balancer_class.is_none()
        && pools::chosen(&pools::of(view), service).is_none();
    listed(spec).filter(|_| is_on_nodes).collect()
}

/// The ports without sites that an administrator gives a service by writing them. A change of something
/// else gives none, and a manifest those that it asks for by itself. An undo gives those that the
/// service had, also with sites.
pub(crate) fn granted(review: &Review<'_>, service: &Value) -> BTreeSet<Port> {
    let view = review.view;
    let before = review
        .old
        .map(|old| on_nodes(view, old))
        .unwrap_or_default();
    let added = &wanted(view, service) - &before;
    if added.is_empty() || !is_administrator(view, review.user) {
        return BTreeSet::new();
    }
    let mut meant = match review.source {
        Source::Earlier(earlier) => {
            return &added & &(&held(earlier) | &excused(view, earlier, PERMITTED));
        }
        Source::Manifest(manifest) => wanted(view, manifest),
        Source::Writer => match client_side_manifest(review, service) {
            Some(manifest) => wanted(view, &manifest),
            None => added.clone(),
        },
    };
    meant.retain(|port| !has_sites(view, *port));
    &added & &meant
}

/// The manifest of a `kubectl apply` that changes a stored service.
pub(crate) fn client_side_manifest(review: &Review<'_>, service: &Value) -> Option<Value> {
    (review.old.is_some() && review.request.manager == CLIENT_SIDE_APPLY).then(|| {
        let text = Metadata::of(service).annotations.text(LAST_APPLIED);
        text.and_then(|it| it.parse::<Value>().ok())
            .unwrap_or_default()
    })
}

impl Draft<'_> {
    /// Records the ports that a write has [`granted`]. A port that the service gives up loses its grant.
    pub(crate) fn permit_ports(
        &mut self,
        review: &Review<'_>,
        service: &Value,
    ) -> Result<(), VerbError> {
        let view = self.view;
        if !review.writes_kind::<Service>()
            || review.request.origin != Origin::Client
            || level::of(view) < level::TENANTS
        {
            return Ok(());
        }
        for (subject, mut ports) in [
            (PERMITTED, granted(review, service)),
            (OLDER, BTreeSet::new()),
        ] {
            let before = excused(view, service, subject);
            // A server of an earlier release does not revoke.
            let kept = &balanced(service) & &balanced(review.old.unwrap_or(service));
            ports.extend(&before & &kept);
            if ports == before {
                continue;
            }
            if ports.is_empty() {
                let key = excuse_key(service, subject);
                self.transaction.writes.push(Write::Delete(key));
            } else {
                self.put_traffic_record(&excuse(service, subject, &ports).object())?;
            }
        }
        Ok(())
    }
}

/// The ports of a service of the type LoadBalancer.
fn balanced(service: &Value) -> BTreeSet<Port> {
    let spec: ServiceSpec = outline::spec(service);
    let is_balancer = spec.type_.as_deref() == Some("LoadBalancer");
    listed(spec).filter(|_| is_balancer).collect()
}

/// Whether a service comes from a backup or an export, and was not on the nodes there. An
/// administrator who brings back a namespace does not vouch for what was refused in it.
pub(crate) fn was_elsewhere(view: &View, body: &Value) -> bool {
    let Some(given) = given(body) else {
        return false;
    };
    let pools = pools::of(view);
    let in_pool = |address| {
        pools
            .values()
            .any(|it: &pool::Pool| it.ranges.contains(address))
    };
    given
        .split(',')
        .any(|it| it.parse().ok().is_none_or(in_pool))
}

pub(crate) fn listed(spec: ServiceSpec) -> impl Iterator<Item = Port> {
    let ports = spec.ports.into_iter().flatten();
    ports.filter_map(|it| port(it.protocol.as_deref().unwrap_or(""), it.port))
}

pub(crate) fn port(protocol: &str, number: i32) -> Option<Port> {
    let number = u16::try_from(number).ok().filter(|it| *it > 0)?;
    Port::of(if protocol.is_empty() { "TCP" } else { protocol }, number)
}
