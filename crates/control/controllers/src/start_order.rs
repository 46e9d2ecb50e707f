//! Start order: removes the scheduling gate of pods whose dependencies are met, and tells the others
//! what they wait for.
//!
//! A key is a workload with waiting pods, or a waiting pod without a workload. Such pods have a label,
//! so a change in a namespace where none waits costs one look into an index.

mod dependency;
mod started;

pub(crate) use started::STARTED_REVISION;

use crate::controller::{Context, Controller, Plan, PlanError};
use crate::limits::{BURST_REPLICAS, CYCLE_SEARCH_OBJECTS, PLAN_BYTES};
use crate::summaries::may;
use dependency::Unmet;
use k8s_openapi::api::core::v1::{Pod, PodCondition, ReplicationController, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_api::Resource as _;
use pontoon_api::start_order::{self, Dependency, GATE, START_AFTER};
use pontoon_objects::start_order::{StartAfter, inherited, workload_key};
use pontoon_objects::summaries::PodSummary;
use pontoon_state::{Change, Key, Meta, Object, Stored, View};
use pontoon_types::internal::conditions::Conditions as _;
use pontoon_types::internal::reports::START_BLOCKED;
use serde_json::Value;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StartOrder;

/// What a pod waits for.
struct Wait {
    message: String,
    /// Whether a person must act.
    is_blocked: bool,
}

impl Controller for StartOrder {
    fn name(&self) -> &'static str {
        "start-order-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let object = change.object();
        // Holds and blocked starts of compose services count too, and no summary has them.
        let is_of_compose = started::is_of_compose(&object.meta);
        if object.key.is::<Pod>() && is_waiting(&object.meta) && !is_of_compose {
            return wake(group(&object.key, &object.meta));
        }
        let namespace = Some(&*object.key.namespace);
        if is_read(&object.key)
            && waiting(view, namespace).next().is_some()
            && (is_of_compose || is_news(change, view))
        {
            groups(view, namespace).into_iter().for_each(wake);
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        groups(view, None).into_iter().collect()
    }

    fn plan(&self, view: &View, key: &Key, _: &Context<'_>) -> Result<Plan, PlanError> {
        let (mut plan, mut bytes) = (Plan::default(), 0);
        let mut known = BTreeMap::<_, Option<Wait>>::new();
        let mut passed = None;
        for pod in waiting(view, Some(&*key.namespace)) {
            if bytes >= PLAN_BYTES || plan.writes.len() >= BURST_REPLICAS {
                break;
            } else if group(pod.key(), pod.meta()) != *key {
                continue;
            }
            let order = (annotations(view, pod)?, started::is_recorded(view, pod)?);
            let wait = match known.entry(order) {
                Entry::Occupied(found) => found.into_mut(),
                Entry::Vacant(place) => place.insert(wait(view, pod)?),
            };
            let (object, writes) = (pod.object(), plan.writes.len());
            match next_condition(&object, wait.as_ref())? {
                Some(condition) => plan.set_condition(&object, serde_json::to_value(condition)?),
                None if wait.is_none() => {
                    plan.edit(&object, remove_gate)?;
                    passed = Some(pod);
                }
                None => {}
            }
            bytes += (plan.writes.len() - writes) * object.json.len();
        }
        if let Some(pod) = passed {
            plan.writes.extend(started::record(view, pod)?);
        }
        Ok(plan)
    }
}

/// What a pod waits for, in words. `None` if it need not wait.
///
/// # Errors
/// An object cannot be read.
pub fn reason(view: &View, pod: Stored<'_, Pod>) -> Result<Option<String>, PlanError> {
    Ok(wait(view, pod)?.map(|it| it.message))
}

fn wait(view: &View, pod: Stored<'_, Pod>) -> Result<Option<Wait>, PlanError> {
    let (message, is_blocked) = match unmet(view, pod) {
        Err(PlanError::Impossible(why)) => (why, true),
        Err(other) => return Err(other),
        Ok(unmet) if unmet.is_empty() => return Ok(None),
        Ok(unmet) if let Some(cycle) = cycle(view, pod, &unmet) => {
            (format!("the start order has a cycle: {cycle}"), true)
        }
        Ok(unmet) => {
            let parts = unmet.iter().map(|(it, why)| format!("{it} {}", why.text()));
            let blocks = |it: &(_, Unmet)| it.1.needs_person();
            (Vec::from_iter(parts).join("; "), unmet.iter().any(blocks))
        }
    };
    Ok(Some(Wait {
        message,
        is_blocked,
    }))
}

/// For forecasts, in which no Job ends: lets a pod start that waits only for Jobs that run.
///
/// # Errors
/// An object cannot be read.
pub fn after_jobs(view: &View, pod: Stored<'_, Pod>) -> Result<Plan, PlanError> {
    let mut plan = Plan::default();
    if is_waiting(pod.meta())
        && unmet(view, pod)?
            .iter()
            .all(|(_, why)| *why == Unmet::Running)
    {
        plan.edit(&pod.object(), remove_gate)?;
    }
    Ok(plan)
}

fn is_waiting(pod: &Meta) -> bool {
    pod.node.is_none() && !pod.deleting && pod.labels.contains_key(GATE)
}

fn waiting<'a>(
    view: &'a View,
    namespace: Option<&str>,
) -> impl Iterator<Item = Stored<'a, Pod>> + use<'a> {
    let labelled = view.of::<Pod>().labelled(namespace, GATE, "true");
    labelled.filter(|it| is_waiting(it.meta()))
}

/// The key under which a pod is planned.
fn group(pod: &Key, meta: &Meta) -> Key {
    let controller = meta.owners.iter().find(|it| it.controller);
    let workload = controller.and_then(|it| workload_key(&pod.namespace, it));
    workload.unwrap_or_else(|| pod.clone())
}

fn groups(view: &View, namespace: Option<&str>) -> BTreeSet<Key> {
    let mut pods: Vec<_> = waiting(view, namespace).collect();
    pods.dedup_by(|a, b| are_replicas(*a, *b));
    pods.iter().map(|it| group(it.key(), it.meta())).collect()
}

/// Whether two pods are of one ReplicaSet, so that one can stand for the other.
fn are_replicas(one: Stored<'_, Pod>, other: Stored<'_, Pod>) -> bool {
    let set = one
        .controller()
        .filter(|it| crate::replica_set::KIND.is(it));
    set.is_some() && set == other.controller()
}

/// Whether plans read objects of this kind.
fn is_read(key: &Key) -> bool {
    match &*key.resource {
        Pod::RESOURCE
        | Service::RESOURCE
        | EndpointSlice::RESOURCE
        | ReplicationController::RESOURCE => true,
        other => other.ends_with(".apps") || other.ends_with(".batch"),
    }
}

/// Most changes of pods neither start them nor make them ready.
fn is_news(change: &Change, view: &View) -> bool {
    match (&change.before, &change.after) {
        _ if !change.object().key.is::<Pod>() => true,
        (Some(before), Some(after))
            if before.meta.labels == after.meta.labels && !after.meta.deleting =>
        {
            may(view, before, |was: &PodSummary| {
                may(view, after, |is: &PodSummary| {
                    (was.phase, was.is_ready, was.outcome) != (is.phase, is.is_ready, is.outcome)
                })
            })
        }
        (before, _) => before.is_some(),
    }
}

fn annotations(view: &View, pod: Stored<'_, Pod>) -> Result<Vec<Box<str>>, PlanError> {
    let mut texts = inherited(view, &pod.key().namespace, pod.controller())?;
    texts.extend(pod.summary::<StartAfter>()?.text.clone());
    Ok(texts)
}

fn unmet(view: &View, pod: Stored<'_, Pod>) -> Result<Vec<(Dependency, Unmet)>, PlanError> {
    let mut all = BTreeSet::<Dependency>::new();
    for text in annotations(view, pod)? {
        let wrong = |why: String| PlanError::Impossible(format!("{START_AFTER} is wrong: {why}"));
        all.extend(start_order::parse(&text).map_err(wrong)?);
    }
    let (mut unmet, has_started) = (Vec::new(), started::is_recorded(view, pod)?);
    for one in all {
        let why = dependency::judge(view, &pod.key().namespace, &one)?;
        let Some(why) = why else { continue };
        let is_waived = has_started
            && (why.needs_person() || dependency::is_stopped(view, &pod.key().namespace, &one)?);
        if !is_waived {
            unmet.push((one, why));
        }
    }
    Ok(unmet)
}

/// The shortest chain of waits that leads back to `pod`. What cannot be read is no part of a chain;
/// it fails in its own plan.
fn cycle(view: &View, pod: Stored<'_, Pod>, first: &[(Dependency, Unmet)]) -> Option<String> {
    let mut seen: BTreeSet<Dependency> = first.iter().map(|(it, _)| it.clone()).collect();
    let mut chains: VecDeque<_> = seen.iter().map(|it| (it.clone(), it.to_string())).collect();
    for _ in 0..CYCLE_SEARCH_OBJECTS {
        let (last, chain) = chains.pop_front()?;
        let Some(object) = view.find(last.resource, &pod.key().namespace, &last.name) else {
            continue;
        };
        let pods = dependency::present_pods(view, object).unwrap_or_default();
        if !pods.iter().all(|it| is_waiting(it.meta())) {
            continue;
        } else if pods.iter().any(|it| it.key() == pod.key()) {
            return Some(format!("{last} -> {chain}"));
        }
        let further = pods.first().and_then(|it| unmet(view, *it).ok());
        for (next, _) in further.unwrap_or_default() {
            if seen.insert(next.clone()) {
                let chain = format!("{chain} -> {next}");
                chains.push_back((next, chain));
            }
        }
    }
    None
}

/// Admission removes the label with the gate.
fn remove_gate(pod: &mut Value) {
    if let Some(Value::Array(gates)) = pod.pointer_mut("/spec/schedulingGates") {
        gates.retain(|gate| gate["name"] != GATE);
    }
}

/// The condition that a pod needs next. [`START_BLOCKED`] is true only beside a message that
/// explains it, so it is set after the message and cleared before it.
fn next_condition(
    base: &Arc<Object>,
    wait: Option<&Wait>,
) -> Result<Option<PodCondition>, PlanError> {
    let pod = crate::pod::outline(base)?;
    let (scheduled, was_blocked) = (pod.condition("PodScheduled"), pod.is_true(START_BLOCKED));
    let is_blocked = wait.is_some_and(|it| it.is_blocked);
    let (kind, status, message) = match wait.map(|it| &it.message) {
        _ if was_blocked && !is_blocked => (START_BLOCKED, "False", None),
        new @ Some(_) if new != scheduled.and_then(|it| it.message.as_ref()) => {
            ("PodScheduled", "False", new)
        }
        _ if is_blocked && !was_blocked => (START_BLOCKED, "True", None),
        _ => return Ok(None),
    };
    Ok(Some(PodCondition {
        type_: kind.to_owned(),
        status: status.to_owned(),
        reason: message.map(|_| "SchedulingGated".to_owned()),
        message: message.cloned(),
        last_transition_time: pod.metadata.creation_timestamp.clone(),
        ..PodCondition::default()
    }))
}
