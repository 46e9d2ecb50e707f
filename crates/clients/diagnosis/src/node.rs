//! Nodes: what their conditions say, and what that means for their pods.
//!
//! Every condition but `Ready` is true while something is wrong. An absent one was not looked at.

use crate::{
    events, fields,
    limits::{NAMED_COUNT, NODE_WARNING_SECONDS},
    lookup::{Look, NODES},
    rootless,
    verdict::{Story, holds, said, verb},
};
use pontoon_api::kinds::duration::since;
use pontoon_api::node_features::Features;
use serde::Deserialize;
use serde_json::Value;

/// The conditions of a node's own tests, each with what it tests the way to.
const PATHS: [(&str, &str); 3] = [
    ("PodsUnreachable", "pods of other nodes"),
    ("ServicesUnreachable", "services"),
    ("DNSUnreachable", "DNS"),
];

/// The conditions of a node that cannot set up its machine.
const MACHINE: [&str; 3] = ["NetworkUnavailable", "MachineDrifted", "DNSUnavailable"];

/// Something that is wrong with a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Fault<'a> {
    /// The type of its condition.
    pub condition: &'a str,
    /// What was seen.
    pub message: &'a str,
    /// A command or advice; may be empty.
    pub next: &'a str,
    /// How far it reaches.
    pub harm: Harm,
}

/// What a fault means for pods, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Harm {
    /// They may not run at all.
    Down,
    /// They run, and some of their connections fail.
    Network,
    /// Those that run are not harmed at present, as with a pressure.
    Strain,
    /// The machine forbids something to a node without root. Only pods that need it are harmed.
    Restriction,
}

/// The faults of a node, the worst first.
pub fn faults(node: &Value) -> Vec<Fault<'_>> {
    let conditions = fields::list(node, "/status/conditions").iter();
    let mut faults: Vec<Fault<'_>> = conditions.filter_map(fault).collect();
    faults.sort_by_key(|fault| fault.harm);
    faults
}

/// [`faults`] without those that only tell of other nodes which are down. `find` gives a node by its
/// name.
pub fn own_faults<'a, 'b>(
    node: &'a Value,
    find: impl Fn(&str) -> Option<&'b Value>,
) -> Vec<Fault<'a>> {
    let mut faults = faults(node);
    faults.retain(|fault| {
        let mut peers = unreached(fault).peekable();
        peers.peek().is_none() || !peers.all(|name| find(name).is_some_and(is_down))
    });
    faults
}

/// The other nodes that a fault names as out of reach.
fn unreached<'a>(fault: &Fault<'a>) -> impl Iterator<Item = &'a str> + use<'a> {
    let listed = fault
        .message
        .split_once(" does not reach the pod network of ");
    let listed = listed.and_then(|(_, rest)| rest.split_once(". "));
    listed.into_iter().flat_map(|(names, _)| names.split(", "))
}

/// [`own_faults`] among the cluster's nodes.
pub(crate) fn blamed<'a>(look: &Look<'_>, node: &'a Value) -> Vec<Fault<'a>> {
    own_faults(node, |name| look.get(NODES, "", name).flatten())
}

/// Whether what a node and its pods said last may no longer be true.
fn is_down(node: &Value) -> bool {
    faults(node).iter().any(|fault| fault.harm == Harm::Down)
}

/// The same for the node of a pod.
pub(crate) fn is_down_under(look: &Look<'_>, pod: &Value) -> bool {
    let node = look.get(NODES, "", fields::text(pod, "/spec/nodeName"));
    node.is_some_and(|node| node.is_none_or(is_down))
}

/// What a node reports no test of the way to, such as `services`.
pub fn untested(node: &Value) -> Vec<&'static str> {
    let absent = PATHS
        .into_iter()
        .filter(|(kind, _)| fields::condition(node, kind).is_none());
    absent.map(|(_, path)| path).collect()
}

fn fault(condition: &Value) -> Option<Fault<'_>> {
    let kind = fields::text(condition, "/type");
    if (condition["status"] == "True") == (kind == "Ready") {
        return None;
    }
    let harm = match kind {
        "Ready" | "Suspected" | "AgentSilent" => Harm::Down,
        _ if MACHINE.contains(&kind) || PATHS.iter().any(|path| path.0 == kind) => Harm::Network,
        _ if rootless::is_restriction(kind) => Harm::Restriction,
        _ => Harm::Strain,
    };
    let said = said(condition);
    let (message, next) = said.split_once("Next: ").unwrap_or((said, ""));
    Some(Fault {
        condition: kind,
        message: message.trim(),
        next: next.trim(),
        harm,
    })
}

/// Whether a node runs pods that may not reach others. What a dead node said last does not count.
pub(crate) fn is_cut_off(node: &Value) -> bool {
    let is_silent = fields::condition(node, "Ready").is_some_and(|it| it["status"] == "Unknown");
    !is_silent
        && holds(node, "Suspected").is_none()
        && holds(node, "AgentSilent").is_none()
        && faults(node).iter().any(|it| it.harm == Harm::Network)
}

pub(crate) fn story(look: &Look<'_>, node: &Value) -> Story {
    let mut story = match fields::condition(node, "Ready") {
        None => Story::ill("has not reported its state yet."),
        Some(ready) if ready["status"] == "Unknown" => Story::ill("does not answer."),
        Some(_) if holds(node, "Suspected").is_some() => Story::ill("seems to be down."),
        Some(_) if holds(node, "AgentSilent").is_some() => Story::ill("has a silent agent."),
        Some(ready) if ready["status"] != "True" => Story::ill("is not ready."),
        Some(ready) => Story::well(format!(
            "has been ready for {}.",
            since(fields::time(ready, "/lastTransitionTime"), look.now)
        )),
    };
    let untested = untested(node);
    if !story.is_ill() && !untested.is_empty() {
        look.not_checked(
            format!("the network of node {}", fields::name(node)),
            format!("it reports no test of the way to {}", untested.join(", ")),
        );
    }
    let (all, faults) = (faults(node), blamed(look, node));
    for peer in all
        .iter()
        .filter(|it| !faults.contains(it))
        .flat_map(unreached)
    {
        story = story.because(format!(
            "It does not reach the pods of node {peer}, which has a fault of its own."
        ));
    }
    for fault in &faults {
        if fault.harm != Harm::Restriction {
            story = story.but(format!("is ready, but has {}.", fault.condition));
        }
        // Ready repeats the message of the condition that makes the node unready.
        let repeats = |other: &Fault<'_>| other != fault && other.message == fault.message;
        story = match fault.condition {
            "Ready" if faults.iter().any(repeats) => story,
            "Ready" => story.because(fault.message),
            kind => story.because(format!("{kind}: {}", fault.message)),
        }
        .next(fault.next);
    }
    let recent = look
        .events(node)
        .into_iter()
        .filter(|event| look.is_recent(events::last_seen(event), NODE_WARNING_SECONDS));
    for event in recent.take(NAMED_COUNT) {
        story = story.because(events::told(event, look.now));
    }
    closed(story, node)
}

/// What keeps pods away.
fn closed(mut story: Story, node: &Value) -> Story {
    if fields::is_true(node, "/spec/unschedulable") {
        story = story.because("It gets no new pods: it is cordoned (spec.unschedulable).");
    }
    for taint in fields::list(node, "/spec/taints") {
        story = story.because(format!(
            "It has the taint {}: only pods that tolerate the taint are {}.",
            fields::text(taint, "/key"),
            if fields::text(taint, "/effect") == "NoExecute" {
                "placed on it and stay"
            } else {
                "placed"
            }
        ));
    }
    story
}

/// Adds to the story of a placed pod what is wrong with its node.
pub(crate) fn under(look: &Look<'_>, mut story: Story, pod: &Value) -> Story {
    let name = fields::text(pod, "/spec/nodeName");
    let node = match look.get(NODES, "", name) {
        Some(Some(node)) => node,
        Some(None) => {
            return story
                .but("was last reported as ready, but its node is gone.")
                .because(format!("Its node {name} does not exist."));
        }
        None => return story,
    };
    for fault in blamed(look, node) {
        let explains = fault.harm == Harm::Down || !story.is_ill();
        story = match fault.harm {
            Harm::Down if fault.condition == "AgentSilent" => story.but(format!(
                "was last reported as ready, but the agent of its node {name} is silent."
            )),
            Harm::Down => story.but(format!(
                "was last reported as ready, but its node {name} may be down."
            )),
            Harm::Network => story.but(format!(
                "runs and is ready, but the network of its node {name} has a fault."
            )),
            Harm::Strain if story.is_ill() => story,
            Harm::Strain | Harm::Restriction => continue,
        };
        if explains || fault.condition == "NetworkUnavailable" {
            story = story.caused_by(node);
        }
        story = story
            .because(format!("Its node {}", told(node, &fault)))
            .next(verb("why", node));
    }
    outdated(story, node, pod)
}

/// Adds the fields of a pod that the agent of its node does not know.
fn outdated(story: Story, node: &Value, pod: &Value) -> Story {
    let declared = fields::list(node, "/status/declaredFeatures");
    let lacking = Features::lacking(
        fields::text(node, "/status/nodeInfo/kubeletVersion"),
        fields::text(node, "/status/nodeInfo/containerRuntimeVersion"),
        |name| declared.iter().any(|it| it.as_str() == Some(name)),
    );
    // A survey must not decode every pod.
    if lacking.is_empty() {
        return story;
    }
    let Ok(spec) = Deserialize::deserialize(&pod["spec"]) else {
        return story;
    };
    let ignored = Features::used_by(&spec).intersection(lacking);
    if ignored.is_empty() {
        return story;
    }
    let name = fields::name(node);
    story
        .but(format!(
            "runs and is ready, but its node {name} ignores {ignored}."
        ))
        .because(format!(
            "The agent of node {name} is too old for {ignored}. Upgrade it, then replace the pod."
        ))
}

/// Such as `one is not ready: …`.
pub(crate) fn told(node: &Value, fault: &Fault<'_>) -> String {
    let name = fields::name(node);
    match fault.condition {
        "Ready" => format!("{name} is not ready: {}", fault.message),
        "Suspected" => format!("{name} seems to be down: {}", fault.message),
        "AgentSilent" => format!("{name} has a silent agent: {}", fault.message),
        kind => format!("{name} has {kind}: {}", fault.message),
    }
}
