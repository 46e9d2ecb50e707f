//! Pods.

mod crash;
mod mount;
mod placement;
mod ready;

pub(crate) use crash::{crashed, last_end, last_words};
pub(crate) use placement::awaits_only_time;
pub(crate) use ready::ports;

use crate::{
    claim, fields,
    lookup::Look,
    node, pulls, rootless,
    verdict::{Story, command, said, verb},
};
use jiff::Timestamp;
use serde_json::Value;

/// Why a pod is as it is.
pub(crate) fn story(look: &Look<'_>, pod: &Value) -> Story {
    let mut own = own_state(look, pod);
    if !has_ended(pod) && pod["spec"]["nodeName"].is_string() {
        own = claim::under(look, own, pod);
    }
    let story = match own.is_ill() {
        true => last_words(look, with_node(look, own, pod), pod),
        false if serves(look, pod) => with_node(look, ports(look, own, pod), pod),
        false => with_node(look, own, pod),
    };
    rootless::restrictions(look, placement::placed(story, pod), pod)
}

/// As much of [`story`] as needs no answer from its node.
pub(crate) fn state(look: &Look<'_>, pod: &Value) -> Story {
    with_node(look, own_state(look, pod), pod)
}

/// Whether it is ready on a node that is up, and has no fault apart from those of that node.
pub(crate) fn serves(look: &Look<'_>, pod: &Value) -> bool {
    is_ready(pod) && !own_state(look, pod).is_ill() && !node::is_down_under(look, pod)
}

fn with_node(look: &Look<'_>, story: Story, pod: &Value) -> Story {
    if has_ended(pod) || fields::text(pod, "/spec/nodeName").is_empty() {
        return story;
    }
    node::under(look, story, pod)
}

fn own_state(look: &Look<'_>, pod: &Value) -> Story {
    let on = fields::text(pod, "/spec/nodeName");
    match fields::text(pod, "/status/phase") {
        "Succeeded" => Story::well("is done: every container ended without an error."),
        "Failed" => failed(pod, look.now),
        _ if on.is_empty() => placement::unplaced(look, pod),
        _ if let Some(story) = mount::failed(look, pod) => {
            claim::in_the_way(look, pod).unwrap_or(story)
        }
        phase => match troubled(look, pod).or_else(|| pulling(pod, on)) {
            Some(story) => story,
            None if phase == "Running" && !is_being_made(pod) => running(look, pod),
            None => claim::in_the_way(look, pod).unwrap_or_else(|| starting(pod, on)),
        },
    }
}

pub(crate) fn is_ready(pod: &Value) -> bool {
    fields::pod_ready(pod).is_some() && !has_ended(pod)
}

pub(crate) fn has_ended(pod: &Value) -> bool {
    matches!(fields::text(pod, "/status/phase"), "Succeeded" | "Failed")
}

fn is_being_made(pod: &Value) -> bool {
    statuses(pod).any(|status| status["state"]["waiting"].is_object())
}

/// Init containers and containers with their statuses, those that come first first.
pub(crate) fn statuses(pod: &Value) -> impl Iterator<Item = &Value> {
    ["/status/initContainerStatuses", "/status/containerStatuses"]
        .into_iter()
        .flat_map(|pointer| fields::list(pod, pointer))
}

/// Whether a container waits for more than its turn.
pub(crate) fn cannot_start(status: &Value) -> bool {
    let reason = fields::text(status, "/state/waiting/reason");
    !matches!(
        reason,
        "" | "ContainerCreating" | "PodInitializing" | "Waiting"
    )
}

/// Whether an event is about a container, or about its whole pod.
fn is_about(event: &Value, container: &str) -> bool {
    let path = fields::text(event, "/involvedObject/fieldPath");
    path.is_empty() || path.ends_with(&format!("{{{container}}}"))
}

/// A container that cannot begin or keeps ending, if one does.
fn troubled(look: &Look<'_>, pod: &Value) -> Option<Story> {
    if let Some(status) = crashed(pod) {
        let container = fields::text(status, "/name");
        let how = match last_end(status) {
            Some(ended) if crash::is_lost(ended) => "has stopped",
            _ => "stops again and again",
        };
        let story = Story::ill(format!(
            "fails: container {container} {how}, and waits for its next start."
        ));
        return Some(crash::story(look, story, pod, status));
    }
    let status = statuses(pod).find(|status| cannot_start(status))?;
    let container = fields::text(status, "/name");
    let message = fields::text(status, "/state/waiting/message");
    let says = |words: [&str; 2]| words.iter().any(|it| message.contains(it));
    Some(match fields::text(status, "/state/waiting/reason") {
        _ if let Some(failure) = pulls::failure(status) => {
            let story = Story::ill(format!(
                "waits: the image of container {container} cannot be pulled."
            ));
            // The image is the one thing that a pod itself may change.
            story
                .because(failure)
                .next(verb("edit", template(look, pod).unwrap_or(pod)))
        }
        "CreateContainerConfigError" if says(["runAsNonRoot", "non-root policy"]) => Story::ill(
            format!("waits: container {container} must not run as root, and might."),
        )
        .because(message)
        .because("Set runAsUser in its securityContext to a number other than 0."),
        "CreateContainerConfigError" if says(["not found", "couldn't find"]) => Story::ill(
            format!("waits: container {container} uses an object that does not exist."),
        )
        .because(message)
        .next(command(pod, "get configmaps,secrets")),
        other => Story::ill(format!("fails: container {container} cannot be started."))
            .because(format!("{other}: {message}")),
    })
}

/// The containers whose images are on their way, if there are any.
fn pulling(pod: &Value, on: &str) -> Option<Story> {
    let pulls: Vec<&str> = statuses(pod).filter_map(pulls::progress).collect();
    let story = Story::ill(format!("waits: node {on} is pulling an image for it."));
    (!pulls.is_empty()).then(|| pulls.into_iter().fold(story, Story::because))
}

/// The outermost owner of a pod, if a change of it gives other pods.
fn template<'a>(look: &Look<'a>, pod: &Value) -> Option<&'a Value> {
    let outermost = look.owners(pod).pop();
    outermost.filter(|owner| fields::built_in_kind(owner) != "Job")
}

/// Says where to change what a pod itself does not let change.
fn remedy(look: &Look<'_>, story: Story, pod: &Value, what: &str) -> Story {
    match template(look, pod) {
        Some(owner) => story.next(verb("edit", owner)),
        None => story.because(format!(
            "To change its {what}, delete it and create it again."
        )),
    }
}

fn failed(pod: &Value, now: Timestamp) -> Story {
    let mut story = match fields::text(pod, "/status/reason") {
        "" => Story::ill("failed: its containers stopped and are not restarted."),
        "Evicted" => Story::ill("failed: its node evicted it."),
        reason => Story::ill(format!("failed: {reason}.")),
    }
    .because(fields::text(pod, "/status/message"));
    for status in statuses(pod) {
        if let Some(ended) = status.pointer("/state/terminated")
            && fields::integer(ended, "/exitCode").unwrap_or(0) != 0
        {
            let container = fields::text(status, "/name");
            story = story.because(format!("Container {container}: {}", crash::end(ended, now)));
            if !crash::is_lost(ended) {
                story = story.next(logs(pod, container));
            }
        }
    }
    story
}

fn logs(pod: &Value, container: &str) -> String {
    command(pod, format!("logs {} -c {container}", fields::name(pod)))
}

/// Bound, and not yet running.
fn starting(pod: &Value, on: &str) -> Story {
    if statuses(pod).next().is_none() {
        return Story::ill(format!("waits: node {on} has not reported its state yet."));
    }
    let mut init = fields::list(pod, "/status/initContainerStatuses").iter();
    match init.rfind(|status| status["state"]["running"].is_object()) {
        Some(status) => {
            let name = fields::text(status, "/name");
            Story::ill(format!(
                "is starting: init container {name} has not ended yet."
            ))
            .because("Containers start when every init container has ended well.")
            .next(logs(pod, name))
        }
        None => statuses(pod).fold(
            Story::ill(format!("is starting: node {on} is making its containers.")),
            |story, status| story.because(fields::text(status, "/state/waiting/message")),
        ),
    }
}

fn running(look: &Look<'_>, pod: &Value) -> Story {
    if let Some(ready) = fields::pod_ready(pod) {
        return ready::story(look, pod, ready);
    }
    let mut containers = fields::list(pod, "/status/containerStatuses").iter();
    let Some(status) = containers.find(|status| !fields::is_true(status, "/ready")) else {
        let ready = fields::condition(pod, "Ready");
        return Story::ill("runs and is not ready.").because(ready.map(said).unwrap_or_default());
    };
    let name = fields::text(status, "/name");
    let spec = fields::find(fields::list(pod, "/spec/containers"), "name", name);
    let has = |probe| spec.is_some_and(|spec| spec[probe].is_object());
    let probe = match status["state"]["running"].is_object() {
        true if has("startupProbe") && status["started"] != true => "startup",
        true if has("readinessProbe") => "readiness",
        _ => {
            return Story::ill(format!("runs and is not ready: container {name} is not."))
                .next(logs(pod, name));
        }
    };
    let mut events = look.events(pod).into_iter();
    let failure = events.find(|event| event["reason"] == "Unhealthy" && is_about(event, name));
    Story::ill(format!(
        "runs and is not ready: container {name} does not pass its {probe} probe."
    ))
    .because(failure.map_or("The probe fails, or has not run yet.", said))
    .because("Services send it nothing until it passes.")
    .next(logs(pod, name))
}
