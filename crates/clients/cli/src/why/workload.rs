//! Workloads whose pods keep running: how many pods they lack, and why.

use super::{Story, counted, pod, said};
use crate::{fields, output::describe::Related, verbs::rollout::status};
use jiff::Timestamp;
use serde_json::Value;

/// Most pods told one by one.
const PODS_TOLD: usize = 3;

pub(super) fn deployment(deployment: &Value, related: &Related, now: Timestamp) -> Story {
    let paused = fields::is_true(deployment, "/spec/paused");
    let name = fields::name(deployment);
    let story = match status::of_deployment(deployment) {
        Ok(status::Progressed::Done(_)) => {
            let wanted = fields::integer(deployment, "/spec/replicas").unwrap_or(1);
            let pods = counted(usize::try_from(wanted).unwrap_or(0), "pod is", "pods are");
            if let Some(why) = status::rolled_back(deployment) {
                return Story::well(format!(
                    "runs its last good revision, and {pods} available."
                ))
                .because(format!("Its {why}."));
            }
            return Story::well(format!("is well: it is rolled out, and {pods} available."));
        }
        Ok(status::Progressed::Waiting(_)) if paused => Story::new("waits: its rollout is paused.")
            .because("Nothing is rolled out until it is resumed.")
            .next(format!("pontoon rollout resume deploy/{name}")),
        Ok(status::Progressed::Waiting(text)) => {
            Story::new(format!("is rolling out: {}.", status::gist(&text)))
        }
        Err(_) => {
            let story = Story::new("is stuck: its rollout made no progress within its deadline.");
            // The first revision has none to go back to.
            if related.replica_sets.len() > 1 {
                story.next(format!("pontoon rollout undo deploy/{name}"))
            } else {
                story
            }
        }
    };
    let story = replica_failure(story, deployment);
    let story = related.replica_sets.iter().fold(story, replica_failure);
    pods(story, &related.pods, now)
}

pub(super) fn replica_set(set: &Value, related: &Related, now: Timestamp) -> Story {
    let number = |pointer: &str| fields::integer(set, pointer).unwrap_or(0);
    let wanted = fields::integer(set, "/spec/replicas").unwrap_or(1);
    let (made, ready) = (number("/status/replicas"), number("/status/readyReplicas"));
    let story = if wanted == 0 {
        return Story::well("is asked for no pods: it is an old revision, or scaled down.");
    } else if made < wanted {
        Story::new(format!("lacks pods: {made} of {wanted} are made."))
    } else if ready < wanted {
        Story::new(format!(
            "waits for its pods: {ready} of {wanted} are ready."
        ))
    } else {
        return Story::well(format!("is well: {ready} of {wanted} pods are ready."));
    };
    pods(replica_failure(story, set), &related.pods, now)
}

/// A StatefulSet or DaemonSet.
pub(super) fn set(set: &Value, related: &Related, now: Timestamp) -> Story {
    let mut story = match status::of(set) {
        Ok(status::Progressed::Waiting(text)) => {
            Story::new(format!("is rolling out: {}.", status::gist(&text)))
        }
        _ if set["status"]["desiredNumberScheduled"] == 0 => {
            return Story::new(
                "has no pods: no node suits its node selector, affinity and tolerations.",
            )
            .next("pontoon get nodes --show-labels");
        }
        _ => return Story::well("is well: all its pods are ready."),
    };
    let is_ordered = set["spec"]["podManagementPolicy"] == "OrderedReady";
    if is_ordered {
        story = story.because("Its pods start in order, each when those before it are ready.");
    }
    let is_going = |found: &&Value| found.pointer("/metadata/deletionTimestamp").is_some();
    let is_stuck = |found: &&Value| {
        is_ordered
            && found["metadata"]["labels"]["controller-revision-hash"]
                != set["status"]["updateRevision"]
            && !pod::in_short(found, now).1
    };
    if let Some(name) = related.pods.iter().find(is_going).map(fields::name) {
        story = story
            .because(format!(
                "Pod {name} is being deleted, and is replaced only when it is gone."
            ))
            .next(format!("pontoon why pod/{name}"));
    } else if let Some(name) = related.pods.iter().find(is_stuck).map(fields::name) {
        story = story.because(format!(
            "Pod {name} has an earlier template, and keeps it until it is ready or deleted."
        ));
    }
    pods(story, &related.pods, now)
}

/// That pods cannot even be made.
fn replica_failure(story: Story, object: &Value) -> Story {
    match fields::condition(object, "ReplicaFailure")
        .filter(|found| fields::text(found, "/status") == "True")
    {
        Some(failure) => story.because(format!("Pods cannot be made: {}", said(failure))),
        None => story,
    }
}

/// Those that are not well, in short.
pub(super) fn pods(mut story: Story, pods: &[Value], now: Timestamp) -> Story {
    if pods.is_empty() {
        return story.because("It has no pods.");
    }
    let told: Vec<(&Value, String)> = pods
        .iter()
        .filter(|found| found.pointer("/metadata/deletionTimestamp").is_none())
        .filter_map(|found| {
            let (text, well) = pod::in_short(found, now);
            (!well).then_some((found, text))
        })
        .collect();
    let more = told.len().saturating_sub(PODS_TOLD);
    for (found, text) in told.iter().take(PODS_TOLD) {
        story = story
            .because(format!("Pod {text}"))
            .next(format!("pontoon why pod/{}", fields::name(found)));
    }
    story.next.truncate(2);
    if more > 0 {
        story = story.because(format!(
            "{} not well either.",
            counted(more, "more pod is", "more pods are")
        ));
    }
    story
}
