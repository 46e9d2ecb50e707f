//! A 0.2.0 server keeps the nodes that have not confirmed in the message of the condition alone.

use k8s_openapi::api::apps::v1::DeploymentCondition;

const ASKING: &str = "It sleeps once these nodes confirm that it is idle: ";

pub(super) fn asking_message(nodes: &[String]) -> String {
    format!("{ASKING}{}", nodes.join(", "))
}

pub(super) fn nodes_in_message(message: &str) -> Option<Vec<String>> {
    let nodes = message.strip_prefix(ASKING)?.split_terminator(", ");
    Some(nodes.map(str::to_owned).collect())
}

/// Removes the nodes that have confirmed at such a server.
pub(super) fn remove_confirmed(pending: &mut Vec<String>, sleeping: &DeploymentCondition) {
    if let Some(listed) = sleeping.message.as_deref().and_then(nodes_in_message) {
        pending.retain(|node| listed.contains(node));
    }
}
