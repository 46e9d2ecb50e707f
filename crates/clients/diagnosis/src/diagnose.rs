//! The finding for one object: the story of its kind, and what holds for all kinds.

use crate::{
    Finding, Health, Subject, batch, claim, events, fields,
    limits::{DELETION_SECONDS, NAMED_COUNT},
    lookup::{Look, Pass},
    node, notes, pod, routing, service,
    verdict::{Story, WELL, counted, holds, is_deleted, said},
    workload,
};
use pontoon_api::kinds::duration::since;
use serde_json::Value;

/// How the types of conditions end that are true while something is wrong.
const ADVERSE: [&str; 9] = [
    "Degraded",
    "Error",
    "Failed",
    "Failure",
    "Limited",
    "Pressure",
    "Stalled",
    "Unavailable",
    "Unreachable",
];

const WORKLOADS: [&str; 7] = [
    "CronJob",
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "Job",
    "ReplicaSet",
    "ReplicationController",
];

pub(crate) fn finding<'a>(pass: &'a Pass<'a>, object: &Value) -> Finding {
    let look = &Look::new(pass);
    let kind = fields::built_in_kind(object);
    let story = match kind {
        _ if is_deleted(object) => ending(look, object),
        _ if routing::tells_of(object) => routing::story(look, object),
        "Pod" => pod::story(look, object),
        "Deployment" => workload::deployment(look, object),
        "StatefulSet" | "DaemonSet" => workload::set(look, object),
        "Job" => batch::job(look, object),
        "CronJob" => batch::cron_job(look, object),
        "ReplicaSet" | "ReplicationController" => workload::replica_set(look, object),
        "Service" => service::story(look, object),
        "PersistentVolumeClaim" => {
            crate::backups::of_claim(look, claim::story(look, object), object)
        }
        "Node" => node::story(look, object),
        _ => conditions(object),
    };
    let is_on_trial = story.because.is_empty() && crate::rollout::holds_canary(object);
    let above = look.owners(object);
    let is_workload = |it: &&&Value| WORKLOADS.contains(&fields::built_in_kind(it));
    let workload = above.iter().rfind(is_workload).map(|it| Subject::of(it));
    let story = owners(story, &above);
    let mut story = certificates(pass, object)
        .lines()
        .fold(story, Story::because);
    // A route's status has all present problems, and a node's story has its recent events.
    if story.is_ill() && kind != "Node" && !routing::tells_of(object) {
        story = warnings(look, story, object);
    }
    let unchecked = look.unchecked();
    if story.health == Health::Well && !unchecked.is_empty() {
        story.health = Health::Unknown;
    }
    let summary = match story.headline.strip_prefix(WELL) {
        Some(seen) if story.health != Health::Well => format!("shows no fault: {seen}"),
        _ => story.headline,
    };
    Finding {
        is_on_trial: is_on_trial && unchecked.is_empty(),
        subject: Subject::of(object),
        health: story.health,
        summary,
        evidence: story.because,
        next: story.next,
        unchecked,
        cause: story.cause,
        workload,
    }
}

/// What the ACME client tells of an object's certificates. It is evidence, and decides nothing.
fn certificates<'a>(pass: &'a Pass<'a>, object: &Value) -> String {
    let may_order =
        routing::tells_of(object) && matches!(fields::text(object, "/kind"), "Ingress" | "Gateway");
    let note = may_order.then(|| notes::read(&Look::new(pass), object, notes::CERTIFICATES));
    note.flatten().flatten().unwrap_or_default()
}

/// What is deleted and still there.
fn ending(look: &Look<'_>, object: &Value) -> Story {
    let now = look.now;
    let asked = fields::time(object, "/metadata/deletionTimestamp");
    let finalizers: Vec<String> = fields::list(object, "/metadata/finalizers")
        .iter()
        .map(fields::plain)
        .collect();
    let mut story = match asked {
        Some(until) if until > now => Story::unknown(format!(
            "is being deleted, and has {} left.",
            since(Some(now), until)
        )),
        _ if look.is_recent(asked, DELETION_SECONDS) => Story::unknown("is being deleted."),
        _ => Story::ill(format!(
            "is being deleted. It should have been gone {} ago.",
            since(asked, now)
        )),
    };
    if !finalizers.is_empty() {
        story = story.because(format!(
            "It stays until its finalizers are removed by the controllers that set them: {}.",
            finalizers.join(", ")
        ));
    }
    if fields::text(object, "/kind") == "Pod" {
        let running = fields::list(object, "/status/containerStatuses")
            .iter()
            .filter(|status| status.pointer("/state/running").is_some())
            .count();
        if running > 0 {
            story = story.because(format!(
                "{} still running.",
                counted(running, "container is", "containers are")
            ));
        }
        let on = fields::text(object, "/spec/nodeName");
        if !on.is_empty() {
            story = story.because(format!(
                "It goes when its node {on} reports that its containers have stopped."
            ));
            if story.is_ill() {
                story = node::under(look, story, object);
            }
        }
    }
    story
}

/// Any other kind: what its conditions say.
fn conditions(object: &Value) -> Story {
    let conditions = fields::list(object, "/status/conditions");
    let is_behind = fields::integer(object, "/status/observedGeneration")
        .is_some_and(|seen| Some(seen) < fields::integer(object, "/metadata/generation"));
    let mut proofs = ["Ready", "Available", "Established"].into_iter();
    let mut story = match (
        proofs.find(|it| holds(object, it).is_some()),
        object["status"]["phase"].as_str(),
    ) {
        _ if is_behind => Story::ill("waits: its controller has not seen its last change."),
        (Some(proof), _) => Story::well(format!("{WELL}its controller reports it as {proof}.")),
        (None, Some(phase)) => Story::unknown(format!("is in the phase {phase}.")),
        (None, None) if conditions.is_empty() => {
            Story::unknown("exists, and reports no conditions.")
        }
        (None, None) => Story::unknown("reports no fault in its conditions."),
    };
    for condition in conditions {
        let [kind, status] = ["/type", "/status"].map(|it| fields::text(condition, it));
        let is_adverse = ADVERSE.iter().any(|end| kind.ends_with(end));
        if status != if is_adverse { "False" } else { "True" } {
            story = story
                .but("has conditions that may tell of a fault.")
                .because(format!("{kind} is {status}: {}", said(condition)));
        }
    }
    story
}

fn owners(story: Story, owners: &[&Value]) -> Story {
    let names: Vec<String> = owners
        .iter()
        .map(|owner| format!("{} {}", fields::text(owner, "/kind"), fields::name(owner)))
        .collect();
    if names.is_empty() {
        story
    } else {
        story.because(format!("It belongs to {}.", names.join(" of ")))
    }
}

/// The last warnings, the latest first.
fn warnings(look: &Look<'_>, story: Story, object: &Value) -> Story {
    let all = look.events(object).into_iter();
    let warnings = all.filter(|event| event["type"] == "Warning");
    warnings.take(NAMED_COUNT).fold(story, |story, event| {
        let message = fields::text(event, "/message").trim();
        // Behind its first words an event often repeats what a status says.
        let gist = message.split_once(": ").map_or(message, |(_, gist)| gist);
        if story.because.iter().any(|reason| reason.contains(gist)) {
            return story;
        }
        story.because(events::told(event, look.now))
    })
}
