//! Whether the target ports of a service are ports on which its pods listen.

use super::demand;
use crate::{
    Listener, Subject,
    command::Command,
    finding::Level,
    limits::NAMED_COUNT,
    listeners::{self, Reach, protocol},
    lookup::Lookup,
    object::{Items as _, Pod, Service, Text as _},
    pod,
    verdict::Verdict,
    wording::{Evidence, State},
};
use k8s_openapi::{api::core::v1::ServicePort, apimachinery::pkg::util::intstr::IntOrString};
use pontoon_types::internal::suggest;
use serde_json::json;
use std::collections::BTreeSet;

/// The number that a port of a service leads to at a pod.
pub(crate) fn target(port: &ServicePort, pod: &Pod) -> Option<i32> {
    match &port.target_port {
        None => Some(port.port),
        Some(IntOrString::Int(number)) => Some(*number),
        Some(IntOrString::String(name)) => listeners::declared(pod)
            .find(|it| it.name.text() == name && protocol(&it.protocol) == protocol(&port.protocol))
            .map(|it| it.container_port),
    }
}

/// Of a port that leads nowhere. Many charts list one that is switched off beside one that works.
fn level(look: &Lookup<'_>, service: &Service, port: &ServicePort, has_other: bool) -> Level {
    match (has_other || service.is_headless()) && !demand::is_port_used(look, service, port) {
        true => Level::Notice,
        false => Level::Failing,
    }
}

/// Adds each target port that goes by a name which no pod has.
pub(super) fn unnamed(
    look: &Lookup<'_>,
    mut verdict: Verdict,
    service: &Service,
    pods: &[&Pod],
) -> Verdict {
    for port in service.spec.ports.items() {
        if let Some(IntOrString::String(name)) = &port.target_port
            && !pods.is_empty()
            && pods.iter().all(|pod| target(port, pod).is_none())
        {
            let has_other = service
                .spec
                .ports
                .items()
                .any(|it| target(it, pods[0]).is_some());
            verdict = verdict
                .raise(
                    level(look, service, port, has_other),
                    State::target_port_unknown(port.port),
                )
                .because(Evidence::port_name_unknown(name))
                .next(service.verb("edit"));
        }
    }
    verdict
}

/// Compares the target ports with the sockets of one ready pod of each controller.
pub(super) fn listened(
    look: &Lookup<'_>,
    mut verdict: Verdict,
    service: &Service,
    pods: &[&Pod],
) -> Verdict {
    let mut seen = BTreeSet::new();
    let serving = pods.iter().copied().filter(|it| pod::serves(look, it));
    let samples = Vec::from_iter(
        serving
            .filter(|it| seen.insert(family(it)))
            .take(NAMED_COUNT),
    );
    // One pod speaks only for those of its own template.
    let is_uniform = pods.iter().all(|it| family(it) == family(pods[0]));
    for pod in &samples {
        for (index, port) in service.spec.ports.items().enumerate() {
            let (Some(number), sockets) = (target(port, pod), look.listeners(pod)) else {
                continue;
            };
            let Some(sockets) = sockets else {
                verdict = verdict.because(undeclared(number, pod));
                continue;
            };
            let (name, protocol) = (&pod.name, protocol(&port.protocol));
            let (state, evidence, fix) = match listeners::reach(sockets, protocol, number) {
                Reach::Open | Reach::Unknown => continue,
                Reach::Inside(address) => (
                    State::target_on_loopback(number, name, address),
                    Evidence::BindAllAddresses,
                    None,
                ),
                Reach::Closed => (
                    State::target_port_closed(number, name),
                    Evidence::pod_sockets(name, protocol, listeners::sockets(sockets, protocol)),
                    retarget(service, index, pod, sockets).filter(|_| is_uniform),
                ),
            };
            let has_other = service.spec.ports.items().any(|it| answers(look, it, pod));
            let level = level(look, service, port, has_other);
            verdict = verdict.raise(level, state).because(evidence);
            if level == Level::Notice {
                continue;
            }
            let owner = outermost(look, pod);
            let mut working = samples
                .iter()
                .filter(|it| answers(look, port, it))
                .map(|it| outermost(look, it));
            if let Some(other) = working.find(|it| *it != owner) {
                let selector = service.selector.to_string();
                verdict = verdict
                    .because(Evidence::selects_two_workloads(
                        &selector,
                        owner.clone(),
                        other,
                    ))
                    .next(
                        service.command(suggest!("pontoon get pods --show-labels -l {}", selector)),
                    );
            } else if fix.is_none() && pod::ports(look, Verdict::open(), pod).is_unhealthy() {
                verdict = verdict.caused_by(pod);
            }
            verdict = verdict
                .involving(owner)
                .next(fix.unwrap_or_else(|| pod.verb("why")));
        }
    }
    verdict
}

fn family(pod: &Pod) -> (&str, Option<&str>) {
    let name = pod.controller().map_or(&pod.name, |it| &it.name);
    (name, pod.label("controller-revision-hash"))
}

fn outermost(look: &Lookup<'_>, pod: &Pod) -> Subject {
    look.owners(pod)
        .pop()
        .map_or(&pod.head, |it| it.head())
        .subject()
}

fn answers(look: &Lookup<'_>, port: &ServicePort, pod: &Pod) -> bool {
    let known = look.listeners(pod).zip(target(port, pod));
    known.is_some_and(|(all, number)| {
        listeners::reach(all, protocol(&port.protocol), number) == Reach::Open
    })
}

/// The change of a service's port, if the pod listens on a port that the service does not use.
fn retarget(service: &Service, index: usize, pod: &Pod, sockets: &[Listener]) -> Option<Command> {
    let ports = service.spec.ports.as_deref()?;
    let protocol = protocol(&ports[index].protocol);
    let spare: BTreeSet<i32> = sockets
        .iter()
        .filter(|it| it.protocol == protocol && !it.is_inside())
        .map(|it| i32::from(it.port))
        .filter(|it| ports.iter().all(|port| target(port, pod) != Some(*it)))
        .collect();
    let first = spare.first()?;
    // A socket of UDP may be a client's. Among several ports, the spare one may be for metrics.
    let declares_other = listeners::declared(pod).any(|it| it.container_port != *first);
    if spare.len() > 1 || protocol != "TCP" || ports.len() > 1 || declares_other {
        return Some(service.verb("edit"));
    }
    let path = format!("/spec/ports/{index}/targetPort");
    let patch = json!([{"op": "replace", "path": path, "value": first}]).to_string();
    Some(suggest!(service.verb("patch") => "--type json -p {}", patch))
}

/// Without its sockets, the ports that a pod declares are a hint.
fn undeclared(number: i32, pod: &Pod) -> Option<Evidence> {
    let declared = Vec::from_iter(listeners::declared(pod).map(|it| it.container_port));
    (!declared.is_empty() && !declared.contains(&number))
        .then(|| Evidence::port_undeclared(number, &pod.name, declared))
}
