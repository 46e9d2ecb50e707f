//! Ingresses, Gateways and routes: whether they are served, and what is in the way.

mod authentication;
mod certificates;
mod external_names;
mod ports;

pub(crate) use external_names::unfollowed;
pub(crate) use ports::{taken_ports, unopened_port};

use crate::{
    Health,
    fields::{self, list, text},
    lookup::{GATEWAY_API, Look, SERVICES},
    notes, service,
    verdict::{Story, counted, holds, said, verb},
};
use serde_json::Value;
use std::collections::BTreeSet;

/// The name by which classes choose Pontoon.
const CONTROLLER: &str = "gateway.pontoon/controller";

/// Whether an object is an Ingress, a Gateway, a ListenerSet, a BackendTLSPolicy or a route.
pub(crate) fn tells_of(object: &Value) -> bool {
    let kind = text(object, "/kind");
    fields::built_in_kind(object) == "Ingress"
        || (text(object, "/apiVersion").starts_with("gateway.networking.k8s.io/")
            && (matches!(kind, "Gateway" | "ListenerSet" | "BackendTLSPolicy")
                || kind.ends_with("Route")))
}

/// The services of its own namespace that an Ingress or a route sends requests to.
fn backends(object: &Value) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    names.insert(text(object, "/spec/defaultBackend/service/name"));
    let is_near = |backend: &&Value| {
        ["", fields::namespace(object)].contains(&text(backend, "/namespace"))
            && ["", "Service"].contains(&text(backend, "/kind"))
    };
    for rule in list(object, "/spec/rules") {
        names.extend(
            list(rule, "/http/paths")
                .iter()
                .map(|path| text(path, "/backend/service/name")),
        );
        names.extend(
            list(rule, "/backendRefs")
                .iter()
                .filter(is_near)
                .map(|backend| text(backend, "/name")),
        );
    }
    names.remove("");
    names
}

pub(crate) fn story(look: &Look<'_>, object: &Value) -> Story {
    let mut story = match text(object, "/kind") {
        "Ingress" => ingress(look, object),
        "Gateway" => gateway(look, object),
        "ListenerSet" => listener_set(look, object),
        "BackendTLSPolicy" => tls_policy(object),
        _ => route(look, object),
    };
    story = certificates::expiry(look, story, object);
    for name in backends(object) {
        // The status tells of a service that does not exist.
        let Some(Some(backend)) = look.get(SERVICES, fields::namespace(object), name) else {
            continue;
        };
        let found = service::finding(look, backend);
        if found.health == Health::Ill {
            if !story.is_ill() {
                story = story.caused_by(backend);
            }
            story = failing(story)
                .because(format!("Service {name} {}", found.summary))
                .next(verb("why", backend));
        }
    }
    authentication::server(look, story, object)
}

fn failing(story: Story) -> Story {
    let headline = format!("{} Requests may fail.", story.headline);
    story.but(headline)
}

/// What Pontoon has noted on an Ingress that it serves: addresses and problems. `None` if notes
/// cannot be read.
fn note(look: &Look<'_>, ingress: &Value) -> Option<Option<Value>> {
    let text = notes::read(look, ingress, notes::ROUTING)?;
    Some(text.and_then(|text| serde_json::from_str(&text).ok()))
}

/// Whether a problem is more than a setting that is left out.
fn is_harmful(problem: &str) -> bool {
    !problem.ends_with("has no effect")
}

/// Whether an Ingress without a note is another controller's.
fn is_foreign(look: &Look<'_>, ingress: &Value) -> bool {
    let is_theirs = |class| match look.get(("networking.k8s.io/v1", "IngressClass"), "", class) {
        Some(class) => class.is_some_and(|it| it["spec"]["controller"] != CONTROLLER),
        None => class != "pontoon",
    };
    let annotated = ingress["metadata"]["annotations"]["kubernetes.io/ingress.class"].as_str();
    !list(ingress, "/status/loadBalancer/ingress").is_empty()
        || (ingress["spec"]["ingressClassName"].as_str().or(annotated)).is_some_and(is_theirs)
}

/// What keeps an Ingress from being served as it was written.
pub(crate) fn awaited(look: &Look<'_>, ingress: &Value) -> Option<String> {
    // Who may not read notes goes by the status, in which an address counts.
    let Some(note) = note(look, ingress).flatten() else {
        return (!is_foreign(look, ingress)).then(|| "no controller serves its class".to_owned());
    };
    // The note may be of the time before the change.
    let absent = backends(ingress).into_iter().filter(|name| {
        matches!(
            look.get(SERVICES, fields::namespace(ingress), name),
            Some(None)
        )
    });
    let absent = absent
        .min()
        .map(|name| format!("Service {name} does not exist"));
    let mut problems = list(&note, "/problems").iter().map(fields::plain);
    let is_nowhere = list(&note, "/addresses").is_empty();
    absent
        .or_else(|| problems.find(|problem| is_harmful(problem)))
        .or_else(|| is_nowhere.then(|| "no node runs a gateway".to_owned()))
}

fn ingress(look: &Look<'_>, ingress: &Value) -> Story {
    let Some(note) = note(look, ingress) else {
        return Story::unknown("exists.");
    };
    let Some(note) = note else {
        if is_foreign(look, ingress) {
            return Story::unknown(
                "is not served by Pontoon: its class belongs to another controller.",
            );
        }
        return Story::ill("is not served by Pontoon.")
            .because("Its class is unknown. Pontoon's class is `pontoon`.")
            .next("pontoon get ingressclasses");
    };
    let addresses = list(&note, "/addresses").iter().filter_map(Value::as_str);
    let addresses: Vec<&str> = addresses.collect();
    let ports: &[u64] = match list(ingress, "/spec/tls") {
        [] => &[80],
        _ => &[80, 443],
    };
    let mut story = match addresses[..] {
        [] => Story::ill("is not served: no node runs a gateway."),
        _ => ports::served(look, &addresses, ports),
    };
    for problem in list(&note, "/problems").iter().map(fields::plain) {
        if is_harmful(&problem) {
            story = failing(story);
        }
        story = story.because(format!("Problem: {problem}."));
    }
    story
}

fn gateway(look: &Look<'_>, gateway: &Value) -> Story {
    if list(gateway, "/status/listeners").is_empty() {
        let class = text(gateway, "/spec/gatewayClassName");
        return Story::ill(format!(
            "is not served: no controller has taken its class {class}."
        ))
        .next("pontoon get gatewayclasses");
    }
    listeners(served(look, gateway, gateway), gateway)
}

fn listener_set(look: &Look<'_>, set: &Value) -> Story {
    let (namespace, name) = referent(set, &set["spec"]["parentRef"]);
    let story = match look.get((GATEWAY_API, "Gateway"), namespace, name) {
        Some(None) => {
            return Story::ill(format!(
                "is not served: Gateway {namespace}/{name} does not exist."
            ))
            .next("pontoon get gateways -A");
        }
        Some(Some(gateway)) => served(look, gateway, set).next(verb("why", gateway)),
        None => Story::unknown("exists."),
    };
    listeners(story, set)
}

fn tls_policy(policy: &Value) -> Story {
    let ancestors = list(policy, "/status/ancestors");
    let story = match ancestors.len() {
        0 => Story::unknown("has no effect: no route of a Gateway leads to its services."),
        count => Story::well(format!(
            "applies to {}.",
            counted(count, "Gateway", "Gateways")
        )),
    };
    ancestors
        .iter()
        .fold(story, |story, it| faults(story, "Problem", it))
}

/// The namespace and name that an object means by a reference.
fn referent<'a>(object: &'a Value, reference: &'a Value) -> (&'a str, &'a str) {
    let namespace = reference["namespace"].as_str();
    (
        namespace.unwrap_or(fields::namespace(object)),
        text(reference, "/name"),
    )
}

/// `parent` is the Gateway, or one of its ListenerSets.
fn served(look: &Look<'_>, gateway: &Value, parent: &Value) -> Story {
    let addresses: Vec<&str> = list(gateway, "/status/addresses")
        .iter()
        .map(|address| text(address, "/value"))
        .collect();
    let ports = list(parent, "/spec/listeners")
        .iter()
        .filter(|it| it["protocol"] != "UDP");
    let ports: BTreeSet<u64> = ports.filter_map(|it| it["port"].as_u64()).collect();
    let class = text(gateway, "/spec/gatewayClassName");
    let class = look.get((GATEWAY_API, "GatewayClass"), "", class).flatten();
    match holds(gateway, "Programmed").and(holds(parent, "Programmed")) {
        None => Story::ill("is not served."),
        // Another controller's own service holds the ports of its Gateways.
        Some(_) if class.is_none_or(|it| it["spec"]["controllerName"] != CONTROLLER) => {
            Story::unknown(format!("is served at {}.", addresses.join(", ")))
        }
        Some(_) => ports::served(look, &addresses, &Vec::from_iter(ports)),
    }
}

fn listeners(story: Story, parent: &Value) -> Story {
    list(parent, "/status/listeners").iter().fold(
        faults(story, "Problem", &parent["status"]),
        |story, listener| {
            let subject = format!("Listener {}", text(listener, "/name"));
            let routes = listener["attachedRoutes"].as_u64().unwrap_or(0);
            faults(
                story.because(format!(
                    "{subject} has {}.",
                    counted(routes, "route", "routes")
                )),
                &subject,
                listener,
            )
        },
    )
}

fn route(look: &Look<'_>, route: &Value) -> Story {
    let parents = list(route, "/status/parents");
    let accepts = |parent: &&Value| {
        fields::find(list(parent, "/conditions"), "type", "Accepted")
            .is_some_and(|found| found["status"] == "True")
    };
    let mut story = match parents.iter().filter(accepts).count() {
        0 => Story::ill("is not served: no Gateway accepts it."),
        count => Story::well(format!(
            "is accepted by {}.",
            counted(count, "parent", "parents")
        )),
    };
    for wanted in list(route, "/spec/parentRefs") {
        let (kind, plural) = match text(wanted, "/kind") {
            "" | "Gateway" => ("Gateway", "gateways"),
            "ListenerSet" => ("ListenerSet", "listenersets"),
            _ => continue,
        };
        let (namespace, name) = referent(route, wanted);
        match look.get((GATEWAY_API, kind), namespace, name) {
            Some(None) => {
                story = failing(story)
                    .because(format!("{kind} {namespace}/{name} does not exist."))
                    .next(format!("pontoon get {plural} -A"));
            }
            Some(Some(parent)) => {
                if holds(parent, "Programmed").is_none() {
                    story = failing(story)
                        .because(format!("{kind} {namespace}/{name} is not served."))
                        .caused_by(parent);
                } else if parents.iter().all(|it| it["parentRef"]["name"] != name) {
                    story = failing(story).because(format!(
                        "No controller serves {kind} {namespace}/{name} with this kind of route."
                    ));
                }
                story = story.next(verb("why", parent));
            }
            None => {}
        }
    }
    parents
        .iter()
        .fold(story, |story, parent| faults(story, "Problem", parent))
}

fn faults(story: Story, subject: &str, holder: &Value) -> Story {
    let is_bad = |condition: &&Value| {
        (condition["status"] == "True")
            == matches!(text(condition, "/type"), "Conflicted" | "PartiallyInvalid")
    };
    let bad = list(holder, "/conditions").iter().filter(is_bad);
    bad.fold(story, |story, condition| {
        failing(story).because(format!("{subject}: {}.", said(condition)))
    })
}
