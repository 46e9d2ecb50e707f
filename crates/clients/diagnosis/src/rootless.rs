//! What its machine forbids to a node without root. The node reports it in conditions, whose
//! messages name the cause and the command that allows it.

use crate::{
    fields,
    lookup::{Look, NODES},
    pod::statuses,
    verdict::{Story, holds, said},
};
use serde_json::Value;

/// The conditions, each with the pods that it can harm.
const RESTRICTIONS: [(&str, &str); 3] = [
    ("UserNamespacesUnavailable", "an image, a service or a name"),
    ("SubordinateIDsUnavailable", "another user than root"),
    ("OutboundNetworkUnavailable", "the outside network"),
];

pub(crate) fn is_restriction(condition: &str) -> bool {
    RESTRICTIONS.iter().any(|(kind, _)| *kind == condition)
}

/// Adds where the machine reaches the gateway of a node without root.
pub(crate) fn gateway_urls(look: &Look<'_>, story: Story) -> Story {
    let nodes = look
        .all(NODES, "", "")
        .into_iter()
        .flat_map(|all| &all.items);
    nodes
        .filter_map(|node| fields::condition(node, "LocalPortsUnavailable"))
        .filter_map(|condition| said(condition).split("Next: ").next())
        .fold(story, Story::because)
}

/// Adds the restrictions of a pod's node to a story, if the pod is in trouble.
pub(crate) fn restrictions(look: &Look<'_>, mut story: Story, pod: &Value) -> Story {
    let on = fields::text(pod, "/spec/nodeName");
    if on.is_empty() || !story.is_ill() || !is_troubled(look, pod) {
        return story;
    }
    let Some(Some(node)) = look.get(NODES, "", on) else {
        return story;
    };
    for (kind, need) in RESTRICTIONS {
        if let Some(condition) = holds(node, kind)
            && (!waits_for_image(pod) || kind == RESTRICTIONS[0].0)
        {
            story = story.because(format!(
                "This is the cause if the pod needs {need}. {}",
                said(condition)
            ));
        }
    }
    story
}

/// Whether a pod fails, cannot start, or runs and is not ready.
fn is_troubled(look: &Look<'_>, pod: &Value) -> bool {
    statuses(pod).any(
        |status| match fields::text(status, "/state/waiting/reason") {
            "" if status.pointer("/state/running").is_some() => !fields::is_true(status, "/ready"),
            "" => {
                fields::integer(status, "/state/terminated/exitCode").is_some_and(|code| code != 0)
            }
            "ContainerCreating" | "PodInitializing" => !look.events(pod).is_empty(),
            _ => true,
        },
    )
}

/// Pulls need neither other users nor the way out of pods.
fn waits_for_image(pod: &Value) -> bool {
    statuses(pod).any(|status| fields::text(status, "/state/waiting/reason").contains("Image"))
}
