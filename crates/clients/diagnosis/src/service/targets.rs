//! Whether the target ports of a service are ports on which its pods listen.

use crate::{
    Listener,
    command::Command,
    limits::NAMED_COUNT,
    listeners::{self, Reach, protocol},
    lookup::Lookup,
    object::{Items as _, Pod, Service, Text as _},
    pod,
    verdict::Verdict,
    wording::{Evidence, State},
};
use k8s_openapi::{api::core::v1::ServicePort, apimachinery::pkg::util::intstr::IntOrString};
use serde_json::json;
use std::collections::BTreeSet;

/// The number that a port of a service leads to at a pod.
fn target(port: &ServicePort, pod: &Pod) -> Option<i32> {
    match &port.target_port {
        None => Some(port.port),
        Some(IntOrString::Int(number)) => Some(*number),
        Some(IntOrString::String(name)) => listeners::declared(pod)
            .find(|it| it.name.text() == name && protocol(&it.protocol) == protocol(&port.protocol))
            .map(|it| it.container_port),
    }
}

/// Adds each target port that goes by a name which no pod has.
pub(super) fn unnamed(mut verdict: Verdict, service: &Service, pods: &[&Pod]) -> Verdict {
    for port in service.spec.ports.items() {
        if let Some(IntOrString::String(name)) = &port.target_port
            && !pods.is_empty()
            && pods.iter().all(|pod| target(port, pod).is_none())
        {
            verdict = verdict
                .but(State::target_port_unknown(port.port))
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
    let samples = pods
        .iter()
        .filter(|pod| seen.insert(pod.controller().map_or(&pod.name, |it| &it.name)));
    for pod in samples.take(NAMED_COUNT) {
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
                    retarget(service, index, pod, sockets),
                ),
            };
            // A pod that declares no such port has no fault of its own, but may have one of its node.
            if fix.is_none() && pod::ports(look, Verdict::open(), pod).is_unhealthy() {
                verdict = verdict.caused_by(pod);
            }
            let next = fix.unwrap_or_else(|| pod.verb("why"));
            verdict = verdict.but(state).because(evidence).next(next);
        }
    }
    verdict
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
    // A socket of UDP may be a client's.
    if spare.len() > 1 || protocol != "TCP" {
        return Some(service.verb("edit"));
    }
    let path = format!("/spec/ports/{index}/targetPort");
    let patch = json!([{"op": "replace", "path": path, "value": first}]).to_string();
    Some(service.verb("patch").args(["--type", "json", "-p", &patch]))
}

/// Without its sockets, the ports that a pod declares are a hint.
fn undeclared(number: i32, pod: &Pod) -> Option<Evidence> {
    let declared = Vec::from_iter(listeners::declared(pod).map(|it| it.container_port));
    (!declared.is_empty() && !declared.contains(&number))
        .then(|| Evidence::port_undeclared(number, &pod.name, declared))
}
