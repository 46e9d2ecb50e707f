//! Services: whether anything answers behind them, and if not why.

mod targets;

use crate::{
    Finding, Subject,
    collection::Key,
    diagnose, fields,
    limits::NAMED_COUNT,
    lookup::{Look, NODES},
    node::{self, Harm},
    pod,
    verdict::{Story, WELL, command, counted, is_deleted, verb},
    workload,
};
use serde_json::Value;
use std::collections::BTreeSet;

/// The finding for a service behind a route. What it could not check counts for the route too.
pub(crate) fn finding(look: &Look<'_>, service: &Value) -> Finding {
    let (subject, known) = (Subject::of(service), &look.pass.services);
    let found = known.borrow().get(&subject).cloned();
    let found = found.unwrap_or_else(|| diagnose::finding(look.pass, service));
    for unchecked in &found.unchecked {
        look.not_checked(&unchecked.what, &unchecked.why);
    }
    known.borrow_mut().insert(subject, found.clone());
    found
}

pub(crate) fn story(look: &Look<'_>, service: &Value) -> Story {
    if fields::text(service, "/spec/type") == "ExternalName" {
        let story = Story::unknown(format!(
            "is an alias: DNS answers with {}.",
            fields::text(service, "/spec/externalName")
        ));
        return crate::routing::unfollowed(look, story, service);
    }
    let is_gateways = service["metadata"]["labels"][pontoon_api::pool::GATEWAY].is_string();
    if is_gateways && fields::entries(service, "/spec/selector").is_empty() {
        let story = Story::unknown("holds an address for the gateway, and needs no endpoints.");
        return address(story, service);
    }
    let slices = look.labelled(
        ("discovery.k8s.io/v1", "EndpointSlice"),
        fields::namespace(service),
        ("kubernetes.io/service-name", fields::name(service)),
    );
    let Some(slices) = slices else {
        return Story::unknown("exists.");
    };
    let endpoints = slices.iter().flat_map(|it| fields::list(it, "/endpoints"));
    let (mut ready, mut waiting): (Vec<&Value>, Vec<&Value>) =
        endpoints.partition(|it| it["conditions"]["ready"] != false);
    // An address can be in several slices.
    let mut seen = BTreeSet::new();
    for endpoints in [&mut ready, &mut waiting] {
        endpoints.retain(|&it| it["addresses"][0].as_str().is_none_or(|it| seen.insert(it)));
    }
    let pods = workload::pods_of(look, service);
    if ready.is_empty() {
        return deserted(look, service, pods);
    }
    let behind = counted(ready.len(), "ready endpoint", "ready endpoints");
    let mut story = if fields::entries(service, "/spec/selector").is_empty() {
        Story::unknown(format!("has {behind}, and no selector."))
    } else {
        let ready = counted(ready.len(), "endpoint is", "endpoints are");
        Story::well(format!("{WELL}{ready} ready behind it."))
    };
    let mut pods = pods.unwrap_or_default();
    pods.retain(|it| pod::is_ready(it) && !is_deleted(it));
    let serving: Vec<&Value> = pods
        .iter()
        .copied()
        .filter(|it| pod::serves(look, it))
        .collect();
    story = targets::listened(look, story, service, &serving);
    story = address(targets::unnamed(story, service, &pods), service);
    // What is wrong so far stays wrong when all else is mended.
    let own_cause = story.is_ill().then(|| story.cause.clone());
    let ill = workload::ill(look, &pods);
    if !ill.is_empty() {
        let story_of_pods = story.but(format!("has {behind}, but a pod behind it has a fault."));
        story = workload::name(look, story_of_pods, &ill);
    }
    story = local_only(look, clients(look, story, &behind), service, &ready);
    if let Some(cause) = own_cause {
        story.cause = cause;
    }
    if !waiting.is_empty() {
        let more = counted(waiting.len(), "more is", "more are");
        story = story.because(format!("{more} not ready yet."));
    }
    story
}

/// A service without a ready endpoint.
fn deserted(look: &Look<'_>, service: &Value, pods: Option<Vec<&Value>>) -> Story {
    let story = Story::ill("has no ready endpoint: connections to it are refused.");
    let selector = fields::entries(service, "/spec/selector");
    if selector.is_empty() {
        return story.because("It has no selector: somebody has to write EndpointSlices for it.");
    }
    let Some(pods) = pods else {
        return story;
    };
    if pods.iter().all(|it| is_deleted(it) || pod::has_ended(it))
        && let Some(asleep) = crate::sleep::service(look, service)
    {
        return asleep;
    }
    // A headless Service only names its pods. Whether a Job went well is told of the Job.
    let is_of_job = |it: &Value| {
        fields::list(it, "/metadata/ownerReferences")
            .iter()
            .any(|owner| owner["kind"] == "Job")
    };
    if fields::text(service, "/spec/clusterIP") == "None"
        && !pods.is_empty()
        && pods.iter().all(|it| pod::has_ended(it) && is_of_job(it))
    {
        return Story::unknown("names the pods of a Job, which have ended.");
    }
    if pods.is_empty() {
        if let Some(owner) = workload::with_template_for(look, service) {
            let (kind, name) = (fields::text(owner, "/kind"), fields::name(owner));
            let story = story.because(format!(
                "It selects the pods of {kind} {name}, which has none."
            ));
            return story.next(verb("why", owner));
        }
        let labels: Vec<String> = selector
            .iter()
            .map(|(key, value)| format!("{key}={}", fields::plain(value)))
            .collect();
        return story
            .because(format!(
                "No pod in its namespace has the labels of its selector: {}.",
                labels.join(",")
            ))
            .next(command(service, "get pods --show-labels"));
    }
    let story = workload::name(look, story, &workload::ill(look, &pods));
    let mut story = targets::unnamed(story, service, &pods);
    if targets::unnamed(Story::well(""), service, &pods).is_ill() {
        story.cause = None;
    }
    match pods.iter().filter(|it| pod::is_ready(it)).count() {
        ready @ 1.. if story.because.is_empty() => story.because(format!(
            "{} ready: endpoints follow within moments.",
            counted(ready, "pod is", "pods are")
        )),
        _ => story,
    }
}

/// The nodes from which a service may not be reached.
fn clients(look: &Look<'_>, mut story: Story, behind: &str) -> Story {
    let Some(nodes) = look.all(NODES, "", "") else {
        return story;
    };
    let cut_off = nodes.by(&Key::CutOff).filter_map(|one| {
        let mut faults = node::blamed(look, one);
        faults.retain(|it| it.harm == Harm::Network);
        (!faults.is_empty()).then_some((one, faults))
    });
    for (one, faults) in cut_off.take(NAMED_COUNT) {
        if !story.is_ill() {
            story = story.caused_by(one);
        }
        let name = fields::name(one);
        story = story.but(format!(
            "has {behind}, but pods on node {name} may not reach it."
        ));
        for fault in &faults {
            if !story.because.iter().any(|it| it.contains(fault.message)) {
                story = story.because(format!("Node {}", node::told(one, fault)));
            }
        }
        story = story.next(verb("why", one));
    }
    story
}

/// The nodes on which a service that keeps traffic on its node leads nowhere. That may be wanted.
fn local_only(look: &Look<'_>, story: Story, service: &Value, ready: &[&Value]) -> Story {
    if service["spec"]["internalTrafficPolicy"] != "Local" {
        return story;
    }
    let Some(nodes) = look.all(NODES, "", "") else {
        return story;
    };
    let served: BTreeSet<&str> = ready
        .iter()
        .map(|it| fields::text(it, "/nodeName"))
        .collect();
    let names = nodes.items.iter().map(fields::name);
    let names: Vec<&str> = names.filter(|name| !served.contains(name)).collect();
    let place = match names[..] {
        [] => return story,
        [only] => format!("node {only}"),
        [first, ..] => format!(
            "{first} and {}",
            counted(names.len() - 1, "more node", "more nodes")
        ),
    };
    story.because(format!(
        "Its internalTrafficPolicy is Local, so pods on {place} do not reach it: no ready endpoint is there."
    ))
}

/// A LoadBalancer that has no address.
fn address(story: Story, service: &Value) -> Story {
    if service["spec"]["type"] != "LoadBalancer"
        || !fields::list(service, "/status/loadBalancer/ingress").is_empty()
    {
        return story;
    }
    let why = match fields::condition(service, "pontoon/LoadBalancer") {
        Some(condition) => fields::text(condition, "/message"),
        None => fields::text(service, "/metadata/annotations/pontoon~1load-balancer"),
    };
    story.but("has no external address.").because(why)
}
