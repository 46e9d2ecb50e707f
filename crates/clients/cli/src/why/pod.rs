//! Pods.

use super::{Facts, Story, counted, said};
use crate::{fields, pulls};
use jiff::Timestamp;
use pontoon_api::kinds::duration::since;
use serde_json::Value;

/// Why a pod is as it is.
pub(super) fn story(pod: &Value, facts: &Facts, now: Timestamp) -> Story {
    let (node, events) = (facts.node.as_ref(), facts.related.events.as_slice());
    let name = fields::name(pod);
    let on = fields::text(pod, "/spec/nodeName");
    let phase = fields::text(pod, "/status/phase");
    if on.is_empty() && phase != "Succeeded" && phase != "Failed" {
        return unplaced(pod);
    }
    let story = match phase {
        "Succeeded" => Story::well("is done: every container ended without an error."),
        "Failed" => failed(pod, now),
        _ => match troubled(pod, &facts.owners, now).or_else(|| pulling(pod, on)) {
            Some(story) => story,
            None if phase == "Running" => running(pod, events, now),
            None => starting(pod, on),
        },
    };
    let story = match node {
        Some(node) if phase != "Succeeded" && phase != "Failed" => node_trouble(story, node),
        _ => story,
    };
    let story = placement(story, pod, on, events);
    if phase == "Failed" {
        story.next(format!("pontoon logs {name}"))
    } else {
        story
    }
}

/// The sentence of a pod within its owner's story, and whether it is well.
pub(super) fn in_short(pod: &Value, now: Timestamp) -> (String, bool) {
    let well = fields::condition(pod, "Ready")
        .is_some_and(|ready| fields::text(ready, "/status") == "True");
    let story = story(pod, &Facts::default(), now);
    let detail = story
        .because
        .first()
        .map(|reason| format!(" {}", reason.trim()))
        .unwrap_or_default();
    (
        format!("{} {}{detail}", fields::name(pod), story.headline),
        well,
    )
}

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

fn unplaced(pod: &Value) -> Story {
    let gates: Vec<&str> = fields::list(pod, "/spec/schedulingGates")
        .iter()
        .map(|gate| fields::text(gate, "/name"))
        .collect();
    if !gates.is_empty() {
        return Story::new("waits: it has scheduling gates.").because(format!(
            "The scheduler places it when these gates are removed: {}.",
            gates.join(", ")
        ));
    }
    let scheduled = fields::condition(pod, "PodScheduled");
    match scheduled.filter(|scheduled| fields::text(scheduled, "/status") == "False") {
        Some(refused) => {
            let mut story = Story::new("waits for a node: no node fits.")
                .because(format!("The scheduler says: {}", said(refused)));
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
        None => Story::new("waits for a node: the scheduler has not looked at it yet.").because(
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

/// Init containers and containers with their statuses, those that come first first.
pub(super) fn statuses(pod: &Value) -> impl Iterator<Item = &Value> {
    ["/status/initContainerStatuses", "/status/containerStatuses"]
        .into_iter()
        .flat_map(|pointer| fields::list(pod, pointer))
}

/// A container that cannot begin or keeps ending, if one does.
fn troubled(pod: &Value, owners: &[Value], now: Timestamp) -> Option<Story> {
    let name = fields::name(pod);
    for status in statuses(pod) {
        let container = fields::text(status, "/name");
        let reason = fields::text(status, "/state/waiting/reason");
        let message = fields::text(status, "/state/waiting/message");
        let ended = status
            .pointer("/lastState/terminated")
            .or(status.pointer("/state/terminated"));
        match reason {
            "" | "ContainerCreating" | "PodInitializing" | "Waiting" => {}
            "CrashLoopBackOff" => {
                let restarts = fields::integer(status, "/restartCount").unwrap_or(0);
                let times = usize::try_from(restarts).unwrap_or(0);
                let story = Story::new(format!(
                    "fails: container {container} stops again and again, and waits for its next start."
                ));
                let story = ended
                    .into_iter()
                    .fold(story, |story, ended| story.because(end(ended, now)));
                let story = story.because(format!(
                    "It was restarted {}. {message}",
                    counted(times, "time", "times")
                ));
                // What never began has said nothing.
                let began = !ended.is_some_and(|ended| {
                    ["StartError", "ContainerCannotRun"].contains(&fields::text(ended, "/reason"))
                });
                let changeable = changeable(pod, owners);
                return Some(if began {
                    story.next(format!("pontoon logs {name} -c {container} --previous"))
                } else if changeable.starts_with("pod/") {
                    story.because("The command, user and volumes of a pod cannot be changed: delete the pod and create it again.")
                } else {
                    story.next(format!("pontoon edit {changeable}"))
                });
            }
            _ if let Some(failure) = pulls::failure(status) => {
                return Some(
                    Story::new(format!(
                        "waits: the image of container {container} cannot be pulled."
                    ))
                    .because(failure)
                    .next(format!(
                        "pontoon set image {} {container}=IMAGE",
                        changeable(pod, owners)
                    )),
                );
            }
            "CreateContainerConfigError"
                if message.contains("runAsNonRoot") || message.contains("non-root policy") =>
            {
                return Some(
                    Story::new(format!(
                        "waits: container {container} must not run as root, and might."
                    ))
                    .because(message)
                    .because("Set runAsUser in its securityContext to a number other than 0."),
                );
            }
            "CreateContainerConfigError"
                if message.contains("not found") || message.contains("couldn't find") =>
            {
                return Some(
                    Story::new(format!(
                        "waits: container {container} uses an object that does not exist."
                    ))
                    .because(message)
                    .next("pontoon get configmaps,secrets"),
                );
            }
            other => {
                return Some(
                    Story::new(format!("fails: container {container} cannot be started."))
                        .because(format!("{other}: {message}")),
                );
            }
        }
    }
    None
}

/// The containers whose images are on their way, if there are any.
fn pulling(pod: &Value, on: &str) -> Option<Story> {
    let pulls: Vec<&str> = statuses(pod).filter_map(pulls::progress).collect();
    let story = Story::new(format!("waits: node {on} is pulling an image for it."));
    (!pulls.is_empty()).then(|| pulls.into_iter().fold(story, Story::because))
}

/// What to change for a pod to be another: the outermost that made it.
fn changeable(pod: &Value, owners: &[Value]) -> String {
    let made = owners.last().unwrap_or(pod);
    let kind = match fields::text(made, "/kind") {
        "" => "pod".to_owned(),
        kind => kind.to_lowercase(),
    };
    format!("{kind}/{}", fields::name(made))
}

/// How a container ended.
fn end(ended: &Value, now: Timestamp) -> String {
    let code = fields::integer(ended, "/exitCode").unwrap_or(0);
    let meaning = match (fields::text(ended, "/reason"), code) {
        ("OOMKilled", _) => "; it used more memory than its limit",
        (_, 126) => "; its command cannot be executed",
        (_, 127) => "; its command was not found",
        (_, 137) => "; it was killed",
        (_, 143) => "; it was told to stop",
        (_, 0) => "; it was done, and its restart policy restarts it",
        _ => "",
    };
    let message = fields::text(ended, "/message").trim();
    let ago = fields::time(ended, "/finishedAt")
        .map(|at| format!(" {} ago", since(Some(at), now)))
        .unwrap_or_default();
    let told = if message.is_empty() {
        String::new()
    } else {
        format!(" It said: {message}")
    };
    format!("It last ended{ago} with exit code {code}{meaning}.{told}")
}

fn failed(pod: &Value, now: Timestamp) -> Story {
    let reason = fields::text(pod, "/status/reason");
    let message = fields::text(pod, "/status/message");
    let mut story = match reason {
        "" => Story::new("failed: its containers stopped and are not restarted."),
        "Evicted" => Story::new("failed: its node evicted it."),
        reason => Story::new(format!("failed: {reason}.")),
    }
    .because(message);
    for status in statuses(pod) {
        if let Some(ended) = status.pointer("/state/terminated")
            && fields::integer(ended, "/exitCode").unwrap_or(0) != 0
        {
            story = story.because(format!(
                "Container {}: {}",
                fields::text(status, "/name"),
                end(ended, now)
            ));
        }
    }
    story
}

/// Bound, and not yet running.
fn starting(pod: &Value, on: &str) -> Story {
    let waiting: Vec<&str> = fields::list(pod, "/status/initContainerStatuses")
        .iter()
        .filter(|status| status.pointer("/state/terminated").is_none())
        .map(|status| fields::text(status, "/name"))
        .collect();
    if statuses(pod).next().is_none() {
        return Story::new(format!("waits: node {on} has not reported its state yet."))
            .next(format!("pontoon describe node {on}"));
    }
    match waiting.first() {
        Some(first) => Story::new(format!(
            "is starting: init container {first} has not ended yet."
        ))
        .because("Containers start when every init container has ended well.")
        .next(format!("pontoon logs {} -c {first}", fields::name(pod))),
        None => Story::new(format!("is starting: node {on} is making its containers.")),
    }
}

fn running(pod: &Value, events: &[Value], now: Timestamp) -> Story {
    let ready = fields::condition(pod, "Ready");
    if ready.is_some_and(|ready| fields::text(ready, "/status") == "True") {
        let at = ready.and_then(|ready| fields::time(ready, "/lastTransitionTime"));
        let story = Story::well(format!(
            "is well: it runs, and has been ready for {}.",
            since(at, now)
        ));
        return statuses(pod)
            .filter(|status| fields::integer(status, "/restartCount").unwrap_or(0) > 0)
            .fold(story, |story, status| {
                let times = fields::integer(status, "/restartCount").unwrap_or(0);
                let last = status
                    .pointer("/lastState/terminated")
                    .map(|ended| end(ended, now))
                    .unwrap_or_default();
                let times = counted(usize::try_from(times).unwrap_or(0), "time", "times");
                story.because(format!(
                    "Container {} was restarted {times}. {last}",
                    fields::text(status, "/name")
                ))
            });
    }
    let unready: Vec<&str> = fields::list(pod, "/status/containerStatuses")
        .iter()
        .filter(|status| !fields::is_true(status, "/ready"))
        .map(|status| fields::text(status, "/name"))
        .collect();
    let probe = events
        .iter()
        .rev()
        .find(|event| fields::text(event, "/reason") == "Unhealthy")
        .map(|event| fields::text(event, "/message"));
    let probed = |name: &&&str| {
        fields::find(fields::list(pod, "/spec/containers"), "name", name)
            .is_some_and(|container| container.get("readinessProbe").is_some())
    };
    let name = fields::name(pod);
    match unready.first() {
        Some(first) if unready.iter().any(|name| probed(&name)) => Story::new(format!(
            "runs and is not ready: container {first} does not pass its readiness probe."
        ))
        .because(probe.unwrap_or("The probe fails, or has not run yet."))
        .because("Services send it nothing until it passes.")
        .next(format!("pontoon logs {name} -c {first}")),
        Some(first) => Story::new(format!("runs and is not ready: container {first} is not."))
            .next(format!("pontoon logs {name} -c {first}")),
        None => Story::new("runs and is not ready.").because(ready.map(said).unwrap_or_default()),
    }
}

fn node_trouble(story: Story, node: &Value) -> Story {
    let name = fields::name(node);
    match fields::condition(node, "Ready").filter(|ready| fields::text(ready, "/status") != "True")
    {
        Some(ready) => story
            .because(format!("Its node {name} is not ready: {}", said(ready)))
            .next(format!("pontoon why node/{name}")),
        None => story,
    }
}

/// Why it sits where it does.
fn placement(story: Story, pod: &Value, on: &str, events: &[Value]) -> Story {
    if on.is_empty() {
        return story;
    }
    let scheduled = events
        .iter()
        .any(|event| fields::text(event, "/reason") == "Scheduled");
    let wanted = wants(pod);
    let chosen = if scheduled || fields::condition(pod, "PodScheduled").is_some() {
        format!("It is on node {on}, which the scheduler chose")
    } else {
        format!("It is on node {on}")
    };
    if wanted.is_empty() {
        story.because(format!("{chosen}."))
    } else {
        story.because(format!("{chosen}; it asks for {}.", wanted.join(", ")))
    }
}
