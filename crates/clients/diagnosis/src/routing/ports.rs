//! Who holds the ports at which the gateway should answer.

use crate::{
    collection::Key,
    events,
    fields::{self, list, text},
    limits::{NAMED_COUNT, NODE_WARNING_SECONDS},
    listeners::protocol,
    lookup::{Look, NODES, SERVICES},
    verdict::{Story, verb},
};
use serde_json::Value;

/// The TCP ports that a LoadBalancer service takes at its addresses. One that only holds the
/// address of a Gateway takes none.
pub(crate) fn taken_ports(service: &Value) -> impl Iterator<Item = u64> {
    let takes = service["spec"]["type"] == "LoadBalancer"
        && service["metadata"]["labels"]["pontoon/gateway"].is_null();
    let ports = list(service, "/spec/ports").iter();
    ports
        .filter(move |port| takes && protocol(port) == "TCP")
        .filter_map(|port| port["port"].as_u64())
}

/// The port of which a node's event says that the gateway could not open it.
pub(crate) fn unopened_port(event: &Value) -> Option<u64> {
    let message = text(event, "/message");
    let (tried, _) = message.split_once(" cannot be opened")?;
    // A node may have moved the port, and then names the one that was meant in its advice.
    let meant = message.rsplit_once("--gateway-ports ");
    let meant = meant.and_then(|(_, advice)| advice.strip_suffix("=PORT"));
    let port = meant.or(tried.rsplit(' ').next())?.parse().ok();
    port.filter(|_| event["reason"] == "GatewayProblem")
}

/// The story of what the gateway should serve at these addresses and ports.
pub(super) fn served(look: &Look<'_>, addresses: &[&str], ports: &[u64]) -> Story {
    let at = addresses.join(", ");
    let mut story = Story::well(format!("is served at {at}."));
    if addresses.contains(&"127.0.0.1") {
        story = crate::rootless::gateway_urls(look, story);
    }
    let services = look.all(SERVICES, "", "spec.type=LoadBalancer");
    let warnings = look.events_of(NODES.1, "");
    for port in ports {
        let key = Key::Port(*port);
        let overlaps = |service: &&Value| {
            let mut own = list(service, "/status/loadBalancer/ingress").iter();
            own.any(|entry| addresses.contains(&text(entry, "/ip")))
        };
        if let Some(holder) = services.and_then(|all| all.by(&key).find(overlaps)) {
            let name = format!("{}/{}", fields::namespace(holder), fields::name(holder));
            story = story
                .but(format!("gets no requests on port {port}: Service {name} has taken it."))
                .because(format!(
                    "Service {name} is a LoadBalancer with port {port} at the same address, and comes before the gateway."
                ))
                .because("Give that service another port, or an address of a pool.")
                .next(verb("edit", holder));
        }
        let recent = (warnings.into_iter().flat_map(|all| all.by(&key)))
            .filter(|event| look.is_recent(events::last_seen(event), NODE_WARNING_SECONDS));
        for event in recent.take(NAMED_COUNT) {
            story = story
                .but(format!(
                    "may not be served at {at}: a node could not open port {port}."
                ))
                .because(format!(
                    "Node {}, {}",
                    text(event, "/involvedObject/name"),
                    events::told(event, look.now)
                ));
        }
    }
    story
}
