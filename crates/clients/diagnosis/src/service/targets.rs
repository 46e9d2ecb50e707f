//! Whether the target ports of a service are ports on which its pods listen.

use crate::{
    Listener, fields,
    limits::NAMED_COUNT,
    listeners::{self, BIND_ALL, Reach, protocol},
    lookup::Look,
    verdict::{Story, verb},
};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The number that a port of a service leads to at a pod.
fn target(port: &Value, pod: &Value) -> Option<u64> {
    match &port["targetPort"] {
        Value::Null => port["port"].as_u64(),
        name @ Value::String(_) => listeners::declared(pod)
            .find(|own| own["name"] == *name && protocol(own) == protocol(port))?["containerPort"]
            .as_u64(),
        number => number.as_u64(),
    }
}

/// Adds each target port that goes by a name which no pod has.
pub(super) fn unnamed(mut story: Story, service: &Value, pods: &[&Value]) -> Story {
    for port in fields::list(service, "/spec/ports") {
        if let Some(name) = port["targetPort"].as_str()
            && !pods.is_empty()
            && pods.iter().all(|pod| target(port, pod).is_none())
        {
            story = story
                .but(format!("leads nowhere on port {}.", port["port"]))
                .because(format!(
                    "Its target port {name:?} is no port of these pods."
                ))
                .next(verb("edit", service));
        }
    }
    story
}

/// Compares the target ports with the sockets of one ready pod of each controller.
pub(super) fn listened(
    look: &Look<'_>,
    mut story: Story,
    service: &Value,
    pods: &[&Value],
) -> Story {
    let ports = fields::list(service, "/spec/ports");
    let mut controllers = BTreeSet::new();
    let samples = pods.iter().filter(|pod| {
        let owner = fields::controller(pod).map(|it| fields::text(it, "/name"));
        !ports.is_empty() && controllers.insert(owner.unwrap_or(fields::name(pod)))
    });
    for pod in samples.take(NAMED_COUNT) {
        let sockets = look.listeners(pod);
        for (index, port) in ports.iter().enumerate() {
            story = match (target(port, pod), sockets) {
                (Some(number), Some(sockets)) => {
                    compare(look, story, (service, index, number), pod, sockets)
                }
                (Some(number), None) => undeclared(story, number, pod),
                (None, _) => story,
            };
        }
    }
    story
}

fn compare(
    look: &Look<'_>,
    story: Story,
    (service, index, number): (&Value, usize, u64),
    pod: &Value,
    sockets: &[Listener],
) -> Story {
    let (ports, name) = (fields::list(service, "/spec/ports"), fields::name(pod));
    let protocol = protocol(&ports[index]);
    let seen = format!(
        "Pod {name} listens on {}.",
        listeners::told(sockets, protocol)
    );
    // A pod that declares no such port has no fault of its own, but may have one of its node.
    let blame_pod = |story: Story| {
        let story = story.next(verb("why", pod));
        match crate::pod::ports(look, Story::well(""), pod).is_ill() {
            true => story.caused_by(pod),
            false => story,
        }
    };
    match listeners::reach(sockets, protocol, number) {
        Reach::Open | Reach::Unknown => story,
        Reach::Inside(address) => blame_pod(story)
            .but(format!(
                "leads to port {number}, on which pod {name} listens only at {address}."
            ))
            .because(BIND_ALL),
        Reach::Closed => {
            let story = story
                .but(format!(
                    "leads to port {number}, on which pod {name} does not listen."
                ))
                .because(seen);
            let spare: BTreeSet<u64> = sockets
                .iter()
                .filter(|it| it.protocol == protocol && !it.is_inside())
                .map(|it| u64::from(it.port))
                .filter(|it| ports.iter().all(|port| target(port, pod) != Some(*it)))
                .collect();
            match Vec::from_iter(spare)[..] {
                [] => blame_pod(story),
                // A socket of UDP may be a client's.
                [only] if protocol == "TCP" => {
                    let path = format!("/spec/ports/{index}/targetPort");
                    let patch = json!([{"op": "replace", "path": path, "value": only}]);
                    story.next(format!(
                        "{} --type json -p '{patch}'",
                        verb("patch", service)
                    ))
                }
                _ => story.next(verb("edit", service)),
            }
        }
    }
}

/// Without its sockets, the ports that a pod declares are a hint.
fn undeclared(story: Story, number: u64, pod: &Value) -> Story {
    let declared = listeners::declared(pod).map(|it| it["containerPort"].to_string());
    let declared: Vec<String> = declared.collect();
    if declared.is_empty() || declared.contains(&number.to_string()) {
        return story;
    }
    story.because(format!(
        "Its target port is {number}, and pod {} declares only {}.",
        fields::name(pod),
        declared.join(", ")
    ))
}
