//! What its machine forbids to a node without root. The node reports it in conditions, whose
//! messages name the cause and the command that allows it.

use super::pod::statuses;
use super::{Facts, Story, said};
use crate::fields;
use serde_json::Value;

/// The conditions, each with the pods that it can harm.
const RESTRICTIONS: [(&str, &str); 3] = [
    ("UserNamespacesUnavailable", "an image, a service or a name"),
    ("SubordinateIDsUnavailable", "another user than root"),
    ("OutboundNetworkUnavailable", "the outside network"),
];

/// Adds the restrictions to the story of a node, and to that of a pod or a workload in trouble.
pub(super) fn restrictions(mut story: Story, facts: &Facts) -> Story {
    let is_node = fields::built_in_kind(&facts.object) == "Node";
    let node = match (&facts.node, troubled_pod(facts)) {
        _ if is_node => &facts.object,
        (Some(node), Some(_)) if !story.well => node,
        _ => return story,
    };
    for (kind, need) in RESTRICTIONS {
        let Some(condition) = fields::condition(node, kind) else {
            continue;
        };
        if fields::text(condition, "/status") != "True" {
            continue;
        }
        let pulls = troubled_pod(facts).is_some_and(waits_for_image);
        let message = said(condition);
        if is_node {
            story = story.because(format!("{kind}: {message}"));
        } else if !pulls || kind == RESTRICTIONS[0].0 {
            story = story.because(format!(
                "This is the cause if the pod needs {need}. {message}"
            ));
        }
    }
    story
}

/// The object or the first of its pods that fails, cannot start, or runs and is not ready.
pub(crate) fn troubled_pod(facts: &Facts) -> Option<&Value> {
    let mut events = facts.related.events.iter();
    let warned = events.any(|event| fields::text(event, "/type") == "Warning");
    let troubled = |status: &Value| match fields::text(status, "/state/waiting/reason") {
        "" if status.pointer("/state/running").is_some() => !fields::is_true(status, "/ready"),
        "" => fields::integer(status, "/state/terminated/exitCode").is_some_and(|code| code != 0),
        "ContainerCreating" | "PodInitializing" => warned,
        _ => true,
    };
    let mut pods = std::iter::once(&facts.object).chain(&facts.related.pods);
    pods.find(|pod| statuses(pod).any(troubled))
}

/// Pulls need neither other users nor the way out of pods.
fn waits_for_image(pod: &Value) -> bool {
    statuses(pod).any(|status| fields::text(status, "/state/waiting/reason").contains("Image"))
}
