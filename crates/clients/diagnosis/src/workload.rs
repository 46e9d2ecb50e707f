//! Workloads whose pods keep running: how many pods they lack, and why.

use crate::{
    collection::{Key, TEMPLATE_LABELS},
    fields,
    limits::NAMED_COUNT,
    lookup::{Look, NODES, PODS},
    pod,
    rollout::{self, Progressed},
    rootless, sleep,
    verdict::{Story, WELL, counted, holds, is_deleted, said, verb},
};
use pontoon_api::rollout::{ON_CONFIG_CHANGE, ROLLED_BACK};
use serde_json::Value;

pub(crate) fn deployment(look: &Look<'_>, deployment: &Value) -> Story {
    let pods = pods_of(look, deployment);
    let sets = || {
        let sets = look.selected(("apps/v1", "ReplicaSet"), deployment);
        sets.unwrap_or_default()
    };
    let story = match rollout::of_deployment(deployment) {
        Ok(Progressed::Done(_)) => {
            let story = ready_pods(look, rolled_out(deployment), pods);
            return sleep::deployment(look, story, deployment);
        }
        Ok(Progressed::Waiting(_)) if fields::is_true(deployment, "/spec/paused") => {
            Story::ill("waits: its rollout is paused.")
                .because("Nothing is rolled out until it is resumed.")
                .next(verb("rollout resume", deployment))
        }
        Ok(_) if fields::entries(deployment, "/status").is_empty() => Story::ill(
            "has not begun its first rollout.",
        )
        .because("While thousands of other new pods start, new Deployments wait for their turn."),
        Ok(Progressed::Waiting(text)) => lost_pods(deployment).unwrap_or_else(|| rolling(&text)),
        Err(_) => {
            let story = Story::ill("is stuck: its rollout made no progress within its deadline.");
            // The first revision has none to go back to.
            if sets().len() > 1 {
                story.next(verb("rollout undo", deployment))
            } else {
                story
            }
        }
    };
    let story = replica_failure(story, deployment);
    ill_pods(look, sets().into_iter().fold(story, replica_failure), pods)
}

/// If its rollout had ended before pods failed.
fn lost_pods(deployment: &Value) -> Option<Story> {
    let number = |pointer: &str| fields::integer(deployment, pointer).unwrap_or(0);
    let (available, wanted) = (
        number("/status/availableReplicas"),
        number("/spec/replicas"),
    );
    let has_ended = holds(deployment, "Progressing")?["reason"] == "NewReplicaSetAvailable"
        && number("/metadata/generation") == number("/status/observedGeneration");
    (has_ended && available < wanted).then(|| {
        Story::ill(format!(
            "lacks pods: {available} of {wanted} are available."
        ))
    })
}

fn rolling(waiting: &str) -> Story {
    Story::ill(format!("is rolling out: {}.", rollout::gist(waiting)))
}

fn rolled_out(deployment: &Value) -> Story {
    let wanted = fields::integer(deployment, "/spec/replicas").unwrap_or(1);
    let pods = counted(wanted, "pod is", "pods are");
    let Some(why) = rollout::rolled_back(deployment) else {
        return Story::well(format!("{WELL}it is rolled out, and {pods} available."));
    };
    let mut story = Story::ill(format!(
        "runs its last good revision, and {pods} available."
    ))
    .because(format!("Its {why}."));
    if deployment["metadata"]["annotations"][ON_CONFIG_CHANGE] == "true" {
        story = story.because(
            "A rollback does not restore ConfigMaps and Secrets. If their data was the cause, a new pod fails too.",
        );
    }
    story
        .because("Apply a mended version, or acknowledge the rollback.")
        .next(format!("{} {ROLLED_BACK}-", verb("annotate", deployment)))
}

pub(crate) fn replica_set(look: &Look<'_>, set: &Value) -> Story {
    let number = |pointer: &str| fields::integer(set, pointer).unwrap_or(0);
    let wanted = fields::integer(set, "/spec/replicas").unwrap_or(1);
    let (made, ready) = (number("/status/replicas"), number("/status/readyReplicas"));
    let story = if wanted == 0 {
        return Story::well("is asked for no pods: it is an old revision, or scaled down.");
    } else if made < wanted {
        Story::ill(format!("lacks pods: {made} of {wanted} are made."))
    } else if ready < wanted {
        Story::ill(format!(
            "waits for its pods: {ready} of {wanted} are ready."
        ))
    } else {
        let story = Story::well(format!("{WELL}{ready} of {wanted} pods are ready."));
        return ready_pods(look, story, pods_of(look, set));
    };
    ill_pods(look, replica_failure(story, set), pods_of(look, set))
}

/// A StatefulSet or DaemonSet.
pub(crate) fn set(look: &Look<'_>, set: &Value) -> Story {
    let pods = pods_of(look, set);
    let mut story = match rollout::of(set) {
        Ok(Progressed::Waiting(text)) => rolling(&text),
        _ if set["status"]["desiredNumberScheduled"] == 0 => {
            return Story::unknown(
                "has no pods: no node suits its node selector, affinity and tolerations.",
            )
            .next("pontoon get nodes --show-labels");
        }
        _ => {
            let story = Story::well(format!("{WELL}all its pods are ready."));
            return ready_pods(look, story, pods);
        }
    };
    if set["spec"]["podManagementPolicy"] == "OrderedReady" {
        story = story.because("Its pods start in order, each when those before it are ready.");
    }
    if let Some(going) = pods.iter().flatten().find(|it| is_deleted(it)) {
        story = story
            .because(format!(
                "Pod {} is being deleted, and is replaced only when it is gone.",
                fields::name(going)
            ))
            .next(verb("why", going))
            .caused_by(going);
    }
    ill_pods(look, story, pods)
}

/// That pods cannot even be made.
fn replica_failure(story: Story, object: &Value) -> Story {
    match holds(object, "ReplicaFailure") {
        Some(failure) => story.because(format!("Pods cannot be made: {}", said(failure))),
        None => story,
    }
}

/// The pods that an object selects, those that have ended last.
pub(crate) fn pods_of<'a>(look: &Look<'a>, owner: &Value) -> Option<Vec<&'a Value>> {
    let mut pods = look.selected(PODS, owner)?;
    if pods.len() > 1 {
        // One list, and not one request for the node of each pod.
        look.all(NODES, "", "");
    }
    pods.sort_by_key(|it| pod::has_ended(it));
    Some(pods)
}

/// A workload whose pods a service would select.
pub(crate) fn with_template_for<'a>(look: &Look<'a>, service: &Value) -> Option<&'a Value> {
    // A workload that may not be read says nothing about the service's health.
    let quiet = Look::new(look.pass);
    let namespace = fields::namespace(service);
    let selector = fields::entries(service, "/spec/selector");
    let kinds = ["Deployment", "StatefulSet", "DaemonSet"];
    let lists = kinds.map(|kind| quiet.all(("apps/v1", kind), namespace, ""));
    lists.into_iter().flatten().find_map(|list| {
        let with_label = selector.iter().map(|&(label, value)| {
            list.by(&Key::TemplateLabel(
                namespace.into(),
                label.into(),
                fields::plain(value),
            ))
        });
        with_label.min_by_key(ExactSizeIterator::len)?.find(|it| {
            let labels = fields::entries(it, TEMPLATE_LABELS);
            selector.iter().all(|wanted| labels.contains(wanted))
        })
    })
}

/// Adds those of the pods that are ill, in short.
pub(crate) fn ill_pods(look: &Look<'_>, story: Story, pods: Option<Vec<&Value>>) -> Story {
    match pods {
        None => story,
        Some(pods) if pods.is_empty() => story.because("It has no pods."),
        Some(pods) => name(look, story, &ill(look, &pods)),
    }
}

/// A workload that has all its pods is as well as they are.
fn ready_pods(look: &Look<'_>, story: Story, pods: Option<Vec<&Value>>) -> Story {
    let mut pods = pods.unwrap_or_default();
    pods.retain(|it| pod::is_ready(it) && !is_deleted(it));
    let mut ill = ill(look, &pods);
    if let Some(first) = pods.iter().find(|it| pod::serves(look, it)) {
        // Its pods have one template, so one stands for all.
        let sockets = pod::ports(look, Story::well(""), first);
        if sockets.is_ill() {
            ill.retain(|(other, _)| !std::ptr::eq(*other, *first));
            ill.insert(0, (*first, sockets));
        }
    }
    if ill.is_empty() {
        return story;
    }
    name(
        look,
        story.but("has all its pods, but at least one has a fault."),
        &ill,
    )
}

pub(crate) fn ill<'a>(look: &Look<'_>, pods: &[&'a Value]) -> Vec<(&'a Value, Story)> {
    let present = pods.iter().filter(|it| !is_deleted(it));
    let stories = present.map(|it| (*it, pod::state(look, it)));
    let mut ill: Vec<_> = stories.filter(|(_, story)| story.is_ill()).collect();
    // A pod's own fault stays when its node is mended, so it comes first.
    ill.sort_by_key(|(_, story)| story.cause.as_ref().is_some_and(|it| it.kind == NODES.1));
    ill
}

/// Names the first few ill pods. The very first is taken as the cause.
pub(crate) fn name(look: &Look<'_>, mut story: Story, ill: &[(&Value, Story)]) -> Story {
    for (index, (one, own)) in ill.iter().take(NAMED_COUNT).enumerate() {
        story = story.because(format!("Pod {} {}", fields::name(one), own.in_short()));
        if index == 0 {
            story = pod::last_words(look, story, one);
            story = rootless::restrictions(look, story, one)
                .next(verb("why", one))
                .caused_by(one);
        }
    }
    match ill.len().saturating_sub(NAMED_COUNT) {
        0 => story,
        more => story.because(format!(
            "{} not well either.",
            counted(more, "more pod is", "more pods are")
        )),
    }
}
