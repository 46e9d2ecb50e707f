//! Why a pod has no node, or has the one that it has.

use crate::{
    claim, fields,
    lookup::Look,
    verdict::{Story, command, said},
};
use pontoon_api::start_order::{Dependency, GATE, START_AFTER};
use serde_json::Value;

/// What nodes say of themselves by taints, behind `node.kubernetes.io/`.
const TAINTS: [(&str, &str); 5] = [
    (
        "disk-pressure",
        "more than 90% of its disk is full. It gets new pods again when there is room",
    ),
    ("memory-pressure", "it is short of memory"),
    ("pid-pressure", "it has almost no process ids left"),
    ("not-ready", "it is not ready"),
    ("unreachable", "it does not answer"),
];

/// A pod with a start order. Its condition has one clause for each object that it waits for.
fn awaiting_turn(pod: &Value) -> Story {
    let why = fields::condition(pod, "PodScheduled").map(said);
    // A new pod has Kubernetes' words for any gate, which name nothing.
    let Some(why) = why.filter(|it| it.contains('/')) else {
        return Story::ill(format!("waits for its turn to start ({START_AFTER})."));
    };
    let story = Story::ill(format!("waits for its turn to start: {why}."))
        .because(format!("The annotation {START_AFTER} sets the order."));
    why.split("; ")
        .filter_map(|clause| clause.split_once(' '))
        .filter(|(_, state)| *state != "does not exist")
        .filter_map(|(object, _)| Dependency::parse(object).ok())
        .fold(story, |story, it| {
            story.next(command(pod, format!("why {it}")))
        })
}

/// Whether a pod waits or has waited at the gate of its start order, and nobody needs to act.
pub(crate) fn awaits_only_time(pod: &Value) -> bool {
    let faults = ["does not exist", "has failed", "has a cycle", "is wrong"];
    fields::list(pod, "/spec/schedulingGates")
        .iter()
        .all(|it| it["name"] == GATE)
        && fields::condition(pod, "PodScheduled").is_some_and(|it| {
            it["reason"] == "SchedulingGated"
                && !faults.iter().any(|fault| said(it).contains(*fault))
        })
}

pub(super) fn unplaced(look: &Look<'_>, pod: &Value) -> Story {
    let gates: Vec<&str> = fields::list(pod, "/spec/schedulingGates")
        .iter()
        .map(|gate| fields::text(gate, "/name"))
        .collect();
    if gates.contains(&GATE) {
        return awaiting_turn(pod);
    }
    if !gates.is_empty() {
        return Story::ill("waits: it has scheduling gates.").because(format!(
            "The scheduler places it when these gates are removed: {}.",
            gates.join(", ")
        ));
    }
    if let Some(story) = claim::in_the_way(look, pod) {
        return story;
    }
    // The condition outlasts the gates, until the scheduler looks.
    let scheduled =
        fields::condition(pod, "PodScheduled").filter(|it| it["reason"] != "SchedulingGated");
    let scheduler = fields::text(pod, "/spec/schedulerName");
    match scheduled.filter(|scheduled| fields::text(scheduled, "/status") == "False") {
        Some(refused) => {
            let who = match scheduler {
                "" | "default-scheduler" => "The scheduler".to_owned(),
                other => format!("Its scheduler {other} (spec.schedulerName)"),
            };
            let mut story = Story::ill("waits for a node: no node fits.")
                .because(format!("{who} says: {}", said(refused)));
            for (taint, meaning) in TAINTS {
                if said(refused).contains(&format!("node.kubernetes.io/{taint}:")) {
                    story = story.because(format!("The taint {taint} of a node means: {meaning}."));
                }
            }
            if said(refused).contains("were unschedulable") {
                story = story.because(
                    "An unschedulable node is cordoned: `pontoon uncordon NODE` undoes that.",
                );
            }
            let wanted = wants(pod);
            if !wanted.is_empty() {
                story = story.because(format!("It asks for {}.", wanted.join(", ")));
            }
            story.next("pontoon describe nodes")
        }
        None if !matches!(scheduler, "" | "default-scheduler") => Story::ill(format!(
            "waits for a node: the scheduler {scheduler} has not placed it."
        ))
        .because("Pontoon leaves it to that scheduler (spec.schedulerName), which must run in the cluster."),
        None => Story::ill("waits for a node: the scheduler has not looked at it yet.").because(
            "That takes a moment. If it takes longer, see `pontoon cluster status`: there may be no leader.",
        ),
    }
}

/// What narrows the choice of nodes.
fn wants(pod: &Value) -> Vec<String> {
    let mut wants = Vec::new();
    for resource in ["cpu", "memory"] {
        let asked: Vec<String> = fields::list(pod, "/spec/containers")
            .iter()
            .map(|container| fields::text(container, &format!("/resources/requests/{resource}")))
            .filter(|amount| !amount.is_empty())
            .map(str::to_owned)
            .collect();
        if !asked.is_empty() {
            wants.push(format!("{} {resource}", asked.join(" + ")));
        }
    }
    for (key, value) in fields::entries(pod, "/spec/nodeSelector") {
        wants.push(format!("a node labelled {key}={}", fields::plain(value)));
    }
    if pod.pointer("/spec/affinity").is_some() {
        wants.push("what its affinity says".to_owned());
    }
    let class = fields::text(pod, "/spec/runtimeClassName");
    if !class.is_empty() {
        wants.push(format!("the runtime class {class}"));
    }
    wants
}

/// Where it is. A pod does not tell whether the scheduler or its author chose the node.
pub(super) fn placed(story: Story, pod: &Value) -> Story {
    let on = fields::text(pod, "/spec/nodeName");
    if on.is_empty() {
        return story;
    }
    let wanted = wants(pod);
    if wanted.is_empty() {
        story.because(format!("It is on node {on}."))
    } else {
        story.because(format!(
            "It is on node {on}; it asks for {}.",
            wanted.join(", ")
        ))
    }
}
