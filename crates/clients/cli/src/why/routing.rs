//! Ingresses, Gateways and routes: whether they are served, and what is in the way.

use super::{Story, counted, said, service::endpoints};
use crate::fields::{self, list, text};
use serde_json::Value;
use std::collections::BTreeSet;

/// Whether an object is an Ingress, a Gateway or a route.
pub(super) fn tells_of(object: &Value) -> bool {
    let kind = text(object, "/kind");
    fields::built_in_kind(object) == "Ingress"
        || (text(object, "/apiVersion").starts_with("gateway.networking.k8s.io/")
            && (kind == "Gateway" || kind.ends_with("Route")))
}

/// The services of its own namespace that an Ingress or a route sends requests to.
pub(crate) fn backends(object: &Value) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    if !tells_of(object) {
        return names;
    }
    names.insert(text(object, "/spec/defaultBackend/service/name"));
    let is_near =
        |backend: &&Value| ["", fields::namespace(object)].contains(&text(backend, "/namespace"));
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

/// `slices` are those of [`backends`].
pub(super) fn story(object: &Value, slices: &[Value]) -> Story {
    let mut story = match text(object, "/kind") {
        "Ingress" => ingress(object),
        "Gateway" => gateway(object),
        _ => route(object),
    };
    for name in backends(object) {
        let own = slices
            .iter()
            .filter(|slice| slice["metadata"]["labels"]["kubernetes.io/service-name"] == name);
        let own: Vec<Value> = own.cloned().collect();
        if !own.is_empty() && endpoints(&own, true) == 0 {
            story = story
                .because(format!(
                    "Service {name} has no ready endpoint: its requests get 503."
                ))
                .next(format!(
                    "pontoon why service/{name} -n {}",
                    fields::namespace(object)
                ));
        }
    }
    // The status has all present problems. Events would add those that are mended.
    Story {
        well: true,
        ..story
    }
}

fn ingress(ingress: &Value) -> Story {
    let note = text(ingress, "/metadata/annotations/pontoon~1ingress-status");
    let Ok(note) = serde_json::from_str::<Value>(note) else {
        return Story::new("is not served by Pontoon.")
            .because("Its class is unknown, or belongs to another controller. Pontoon's class is `pontoon`.")
            .next("pontoon get ingressclasses");
    };
    let addresses: Vec<String> = list(&note, "/addresses")
        .iter()
        .map(fields::plain)
        .collect();
    let story = match &addresses[..] {
        [] => Story::new("is not served: no node runs a gateway."),
        all => Story::new(format!("is served at {}.", all.join(", "))),
    };
    list(&note, "/problems")
        .iter()
        .fold(story, |story, problem| {
            story.because(format!("Problem: {}.", fields::plain(problem)))
        })
}

fn gateway(gateway: &Value) -> Story {
    let listeners = list(gateway, "/status/listeners");
    if listeners.is_empty() {
        let class = text(gateway, "/spec/gatewayClassName");
        return Story::new(format!(
            "is not served: no controller has taken its class {class}."
        ))
        .next("pontoon get gatewayclasses");
    }
    let addresses: Vec<&str> = list(gateway, "/status/addresses")
        .iter()
        .map(|address| text(address, "/value"))
        .collect();
    let story = match fields::condition(gateway, "Programmed") {
        Some(programmed) if programmed["status"] == "True" => {
            Story::new(format!("is served at {}.", addresses.join(", ")))
        }
        _ => Story::new("is not served."),
    };
    listeners.iter().fold(
        faults(story, "Problem", &gateway["status"]),
        |story, listener| {
            let subject = format!("Listener {}", text(listener, "/name"));
            let routes = listener["attachedRoutes"].as_u64().unwrap_or(0) as usize;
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

fn route(route: &Value) -> Story {
    let parents = list(route, "/status/parents");
    let accepts = |parent: &&Value| {
        fields::find(list(parent, "/conditions"), "type", "Accepted")
            .is_some_and(|found| found["status"] == "True")
    };
    let mut story = Story::new(match parents.iter().filter(accepts).count() {
        0 => "is not served: no Gateway accepts it.".to_owned(),
        count => format!("is accepted by {}.", counted(count, "parent", "parents")),
    });
    for wanted in list(route, "/spec/parentRefs") {
        let name = text(wanted, "/name");
        let namespace = wanted["namespace"]
            .as_str()
            .unwrap_or(fields::namespace(route));
        if parents
            .iter()
            .all(|parent| parent["parentRef"]["name"] != name)
        {
            story = story.because(format!("Gateway {namespace}/{name} does not exist, or no controller serves it with this kind of route."));
        }
        story = story.next(format!("pontoon why gateway/{name} -n {namespace}"));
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
        story.because(format!("{subject}: {}.", said(condition)))
    })
}
