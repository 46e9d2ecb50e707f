//! ExternalName services that a node's gateway does not follow. Only nodes resolve their names.

use crate::{
    events,
    fields::{self, text},
    limits::NODE_WARNING_SECONDS,
    lookup::{Look, NODES},
    verdict::Story,
};
use serde_json::Value;

/// Adds what a node has lately said of the service's present name.
pub(crate) fn unfollowed(look: &Look<'_>, story: Story, service: &Value) -> Story {
    let begin = format!(
        "Service {}/{}: externalName {} ",
        fields::namespace(service),
        fields::name(service),
        text(service, "/spec/externalName")
    );
    let all = look.events_of(NODES.1, "").into_iter();
    let told = all.flat_map(|all| &all.items).find(|event| {
        event["reason"] == "GatewayProblem"
            && text(event, "/message").starts_with(&begin)
            && look.is_recent(events::last_seen(event), NODE_WARNING_SECONDS)
    });
    let Some(event) = told else {
        return story;
    };
    let node = text(event, "/involvedObject/name");
    story
        .but("is an alias that a gateway did not follow.")
        .because(format!("Node {node}, {}", events::told(event, look.now)))
}
