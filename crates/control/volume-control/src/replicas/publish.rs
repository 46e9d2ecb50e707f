//! Makes the PersistentVolume, its PVC and its pods follow the record. It is pure.

use super::plan::{Cause, Step};
use super::{finalizers, placement};
use k8s_openapi::api::core::v1::PersistentVolume;
use pontoon_api::deletion::Options;
use pontoon_api::internal::conditions;
use pontoon_api::volume::{SELECTED_NODE, local};
use pontoon_objects::internal::key_target;
pub(super) use pontoon_objects::internal::members::annotate;
use pontoon_objects::internal::replication::{self, SWITCHING};
use pontoon_objects::volumes::owner;
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Stop};
use pontoon_replication::internal::{
    Condition, NODE_REPLICATES, Phase, ReplicaSummary, SUMMARY, Summary,
};
use pontoon_scheduler::volumes::{among, only_node};
use pontoon_state::Key;
use pontoon_successors::internal::pods::replacement;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const APART: &str =
    "the pod cannot fail over to this node, which has no replica of another of its volumes";

pub(super) fn replicated(
    draft: &mut Draft<'_>,
    current: &Current<'_>,
    step: &Step<'_>,
) -> Result<(), Stop> {
    let (record, mut volume) = (&step.record, current.value.clone());
    let primary = &record.config().primary;
    // Its removal is the change that sends the primary the order to delete.
    let summary = (!record.is_released()).then(|| json!(summary(step)).to_string());
    annotate(&mut volume, SUMMARY, summary.as_deref());
    annotate(
        &mut volume,
        SWITCHING,
        record.switchover.as_ref().map(|it| &*it.to),
    );
    for (name, value) in &step.annotations {
        annotate(&mut volume, name, value.as_deref());
    }
    let directory = volume["metadata"]["annotations"][local::DIRECTORY].as_str();
    let is_of_image = directory.is_some_and(|it| it.ends_with("/mount/data"));
    let is_converted = step.has_primary() && record.config().replicas.len() == 1;
    if volume["metadata"]["labels"][local::NODE] != *primary || (is_converted && !is_of_image) {
        // The primary gets an order that reports it again.
        annotate(&mut volume, local::DIRECTORY, None);
    }
    volume["metadata"]["labels"][local::NODE] = json!(primary);
    // An older agent lacks the label, and would mount the image without its mirror.
    let mut term = only_node(primary);
    term.match_expressions = Some(vec![among(NODE_REPLICATES, vec!["true".to_owned()])]);
    volume["spec"]["nodeAffinity"] = json!({"required": {"nodeSelectorTerms": [term]}});
    amend(draft, current, volume)?;
    edit_claim(draft, step.workload.claim.as_ref(), |claim| {
        annotate(claim, SUMMARY, summary.as_deref());
        annotate(claim, SELECTED_NODE, Some(primary.as_str()));
    })?;
    if step.has_primary() {
        delete_pods(draft, step)?;
    }
    Ok(())
}

/// Says why a volume has no replicas, or removes what was said.
pub(super) fn unreplicated(
    draft: &mut Draft<'_>,
    current: &Current<'_>,
    volume: &PersistentVolume,
    refusal: Option<String>,
) -> Result<(), Stop> {
    let summary = refusal.map(|why| Summary {
        copies: replication::requested(volume)
            .and_then(replication::copies)
            .unwrap_or(0),
        primary: None,
        replicas: BTreeMap::new(),
        wait: None,
        scrub: None,
        degraded_since: None,
        refusal: Some(why),
    });
    let (summary, mut object) = (
        summary.map(|it| json!(it).to_string()),
        current.value.clone(),
    );
    annotate(&mut object, SUMMARY, summary.as_deref());
    amend(draft, current, object)?;
    let claim = owner(draft.view, volume);
    edit_claim(draft, claim.as_ref(), |it| {
        annotate(it, SUMMARY, summary.as_deref());
    })
}

/// Makes it a local volume again, whose node need not keep replicas.
pub(super) fn withdrawn(
    draft: &mut Draft<'_>,
    current: &Current<'_>,
    volume: &PersistentVolume,
    node: &str,
) -> Result<(), Stop> {
    let mut object = current.value.clone();
    annotate(&mut object, SUMMARY, None);
    object["spec"]["nodeAffinity"] = json!({"required": {"nodeSelectorTerms": [only_node(node)]}});
    amend(draft, current, object)?;
    let claim = owner(draft.view, volume);
    edit_claim(draft, claim.as_ref(), |it| annotate(it, SUMMARY, None))
}

/// The Event of a promotion, if the volume has a PVC.
pub(super) fn event(step: &Step<'_>, cause: Cause, from: &str) -> Option<Value> {
    let (workload, to) = (&step.workload, &step.record.config().primary);
    let report = step.record.protocol.reports.get(to);
    let is_inconsistent = report.is_some_and(|it| it.state.condition == Condition::Inconsistent);
    let (kind, reason, rest) = match cause {
        Cause::Failover => ("Warning", "FailedOver", ", with all acknowledged writes"),
        Cause::Switchover => ("Normal", "SwitchedOver", ""),
        Cause::Forced if is_inconsistent => (
            "Warning",
            "PrimaryForced",
            " by force, in the middle of a resync; files may be damaged or missing without a sign",
        ),
        Cause::Forced => (
            "Warning",
            "PrimaryForced",
            " by force; any writes that it lacked are lost",
        ),
    };
    let claim = workload.view.get(workload.claim.as_ref()?)?;
    Some(json!({
        "apiVersion": "v1", "kind": "Event", "type": kind, "reason": reason,
        "message": format!("the primary moved from node {from} to node {to}{rest}"),
        "source": {"component": local::DRIVER},
        "involvedObject": {
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "uid": &*claim.meta.uid,
            "namespace": &*claim.key.namespace, "name": &*claim.key.name,
        },
    }))
}

pub(super) fn amend(
    draft: &mut Draft<'_>,
    current: &Current<'_>,
    object: Value,
) -> Result<(), Stop> {
    if object == current.value {
        draft.require(current.object);
    } else {
        draft.amend(&key_target(&current.object.key), current, object)?;
    }
    Ok(())
}

fn edit_claim(
    draft: &mut Draft<'_>,
    key: Option<&Key>,
    edit: impl FnOnce(&mut Value),
) -> Result<(), Stop> {
    let view = draft.view;
    let Some(claim) = key.and_then(|it| view.get(it)) else {
        return Ok(());
    };
    let current = Current::of(claim)?;
    let mut object = current.value.clone();
    edit(&mut object);
    amend(draft, &current, object)
}

fn summary(step: &Step<'_>) -> Summary {
    let (record, config) = (&step.record, step.record.config());
    let awaited = record.retired.iter().filter(|_| record.is_deleting);
    let siblings = &step.workload.siblings;
    let is_apart = !siblings.is_empty()
        && siblings.values().all(|it| it.degraded_since.is_none())
        && step.workload.common_nodes(config).len() < 2;
    let replicas = config.replicas.iter().chain(awaited).map(|node| {
        let apart = (is_apart && *node != config.primary).then(|| APART.to_owned());
        let is_current = config.current.contains(node);
        let replica = ReplicaSummary {
            is_current,
            is_inconsistent: (record.protocol.reports.get(node))
                .is_some_and(|it| it.state.condition == Condition::Inconsistent),
            resync: record
                .progress
                .resyncs
                .get(node)
                .copied()
                .filter(|_| !is_current),
            error: placement::error(step.workload.view, record, node).or(apart),
        };
        (node.clone(), replica)
    });
    Summary {
        copies: step.copies(),
        primary: step.has_primary().then(|| config.primary.clone()),
        replicas: replicas.collect(),
        wait: step.wait.clone(),
        scrub: record.progress.scrub,
        degraded_since: record.degraded_since,
        refusal: refusal(step),
    }
}

/// An array keeps its legs for a term, so a further replica waits for the next one.
fn refusal(step: &Step<'_>) -> Option<String> {
    let last = step.record.refusal.clone();
    if !step.has_primary() || step.next_copies == step.copies() {
        return last;
    }
    Some(format!(
        "{}it gets {} replicas only after its next switchover or failover. Next: run `pontoon volume move`, which restarts its pods",
        last.map(|it| it + "; ").unwrap_or_default(),
        step.next_copies
    ))
}

/// Pods on other nodes go at once, because the end of the lease has stopped them. The scheduler may
/// bind one there just after the promotion, so each plan looks for them.
fn delete_pods(draft: &mut Draft<'_>, step: &Step<'_>) -> Result<(), Stop> {
    let (config, switchover) = (step.record.config(), step.record.switchover.as_ref());
    let evicts = config.phase == Phase::Stopping && switchover.is_some_and(|it| it.is_requested);
    let to = switchover.map_or(&config.primary, |it| &it.to);
    let message = format!("its volume moves to node {to}");
    let condition = conditions::disruption("VolumePrimaryChanged", &message, draft.request.now);
    for &pod in &step.workload.pods {
        let grace_seconds = match pod.meta().node.as_deref().map(|it| it == config.primary) {
            Some(true) if evicts && !pod.meta().deleting => None,
            // The successor of a pinned pod would come to the same node, without end.
            Some(false) if step.cause.is_some() || replacement(draft.view, pod).is_some() => {
                Some(0)
            }
            _ => continue,
        };
        let options = Options {
            grace_seconds,
            propagation: None,
        };
        let current = Current::of(pod.as_object())?;
        if !finalizers::is_held(&current.value) {
            draft.delete(&key_target(pod.key()), &current, options, Some(&condition))?;
        }
    }
    Ok(())
}
