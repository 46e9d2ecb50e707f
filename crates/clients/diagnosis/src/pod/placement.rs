//! Why a pod has no node, or has the one that it has.

use crate::{
    claim,
    collection::Key,
    compat,
    lookup::Lookup,
    object::{Event, Items as _, Kind as _, Object, Pod, Text as _},
    reports::START_BLOCKED,
    upstream,
    verdict::Verdict,
    wording::{Demand, Evidence, State},
};
use pontoon_api::start_order::{self, Dependency, GATE, START_AFTER};
use pontoon_types::internal::suggest;

/// A pod with a start order, which is its own or that of its owners.
fn awaiting_turn(look: &Lookup<'_>, pod: &Pod) -> Verdict {
    let why = pod.condition("PodScheduled").map(|it| it.message.text());
    let Some(why) = why.filter(|it| !["", upstream::GATED].contains(it)) else {
        return Verdict::unhealthy(State::StartOrderPending);
    };
    let owners = look.owners(pod).into_iter().map(Object::head);
    let heads = owners.chain([&pod.head]);
    let orders = heads.filter_map(|it| start_order::parse(it.annotation(START_AFTER)?).ok());
    let mut awaited = Vec::from_iter(orders.flatten());
    // The controller's message names only those that are not met.
    let is_named = |it: &Dependency| {
        let name = it.to_string();
        why.split(' ').any(|word| word == name)
    };
    if awaited.iter().any(is_named) {
        awaited.retain(is_named);
    }
    let existing = awaited.into_iter().filter_map(|it| {
        let kind = match it.resource {
            "deployments.apps" => ("apps/v1", "Deployment"),
            "statefulsets.apps" => ("apps/v1", "StatefulSet"),
            "daemonsets.apps" => ("apps/v1", "DaemonSet"),
            "jobs.batch" => ("batch/v1", "Job"),
            _ => ("v1", "Service"),
        };
        look.separate().object(kind, &pod.namespace, &it.name)?
    });
    let verdict = Verdict::unhealthy(State::start_order_waiting(why)).because(Evidence::StartOrder);
    existing.fold(verdict, |verdict, it| {
        let has_failed = it.head().is_from_compose() && it.head().holds("Failed").is_some();
        verdict
            .because(has_failed.then_some(Evidence::ApplyAgain))
            .see(it.head())
    })
}

/// Whether a pod waits or has waited at the gate of its start order, and nobody needs to act.
pub(crate) fn awaits_only_time(pod: &Pod) -> bool {
    let is_blocked = |why| match pod.condition(START_BLOCKED) {
        Some(blocked) => blocked.is_true(),
        None => compat::reports::is_start_blocked(why),
    };
    pod.spec.scheduling_gates.items().all(|it| it.name == GATE)
        && pod.condition("PodScheduled").is_some_and(|it| {
            it.reason.text() == "SchedulingGated" && !is_blocked(it.message.text())
        })
}

pub(super) fn unplaced(look: &Lookup<'_>, pod: &Pod) -> Verdict {
    let gates = Vec::from_iter(pod.spec.scheduling_gates.items().map(|it| it.name.clone()));
    if gates.iter().any(|it| it == GATE) {
        return awaiting_turn(look, pod);
    } else if !gates.is_empty() {
        return Verdict::unhealthy(State::SchedulingGated).because(Evidence::Gates { gates });
    } else if let Some(verdict) = claim::blocking(look, pod) {
        return verdict;
    }
    // The condition outlasts the gates, until the scheduler looks.
    let refusal = pod
        .condition("PodScheduled")
        .filter(|it| it.status == "False" && it.reason.text() != "SchedulingGated")
        .map(|it| it.explanation());
    // Until its ResourceClaims are made, a pod has only the event.
    let refusal = refusal.or_else(|| {
        pod.spec.resource_claims.as_ref()?;
        let mut events = look.events(&pod.head);
        let event = events.find(|it| it.has_reason("FailedScheduling"))?;
        Some(event.message())
    });
    let scheduler = pod.spec.scheduler_name.text();
    let is_default = matches!(scheduler, "" | "default-scheduler");
    let Some(refusal) = refusal else {
        let (state, hint) = match is_default {
            true => (State::SchedulerPending, Evidence::SchedulerNeedsLeader),
            false => (
                State::other_scheduler_pending(scheduler),
                Evidence::OtherScheduler,
            ),
        };
        return Verdict::unhealthy(state).because(hint);
    };
    let verdict = Verdict::unhealthy(State::Unschedulable).because(match is_default {
        true => Evidence::scheduler_refusal(refusal),
        false => Evidence::other_scheduler_refusal(scheduler, refusal),
    });
    let (demands, ties) = (demands(pod), claim::ties(look, pod));
    // The cordons of other nodes do not matter to a pod that is tied to one.
    let is_open = |it: &Evidence| matches!(it, Evidence::ClaimNode { .. });
    let cordons_matter = ties.is_empty() || !ties.iter().all(is_open);
    upstream::scheduling_hints(refusal)
        .filter(|it| cordons_matter || *it != Evidence::NodesCordoned)
        .chain(ties)
        .fold(verdict, Verdict::because)
        .because((!demands.is_empty()).then_some(Evidence::Demands { demands }))
        .next(suggest!("pontoon describe nodes"))
}

fn demands(pod: &Pod) -> Vec<Demand> {
    let (spec, mut all) = (&pod.spec, Vec::new());
    for resource in ["cpu", "memory"] {
        let amounts = Vec::from_iter(spec.containers.iter().filter_map(|it| {
            let requests = it.resources.as_ref()?.requests.as_ref()?;
            Some(requests.get(resource)?.0.clone())
        }));
        all.extend((!amounts.is_empty()).then(|| Demand::resource(resource, amounts)));
    }
    let labels = spec.node_selector.iter().flatten();
    all.extend(labels.map(|(key, value)| Demand::node_label(key, value)));
    let of_nodes = spec.affinity.iter().flat_map(|it| &it.node_affinity);
    let required = of_nodes.flat_map(|it| &it.required_during_scheduling_ignored_during_execution);
    // Several terms are alternatives, so none of them is a demand.
    let terms = required
        .map(|it| &it.node_selector_terms)
        .filter(|it| it.len() == 1);
    for it in terms.flatten().flat_map(|it| it.match_expressions.items()) {
        all.push(Demand::node_rule(
            &it.key,
            &it.operator,
            it.values.clone().unwrap_or_default(),
        ));
    }
    let ports = crate::listeners::declared(pod).filter_map(|it| it.host_port);
    all.extend(ports.map(Demand::host_port));
    all.extend(spec.affinity.is_some().then_some(Demand::Affinity));
    all.extend(spec.runtime_class_name.iter().map(Demand::runtime_class));
    all
}

/// Where it is. A pod does not tell whether the scheduler or its author chose the node.
pub(super) fn placed(pod: &Pod) -> Option<Evidence> {
    (!pod.node().is_empty()).then(|| Evidence::placement(pod.node(), demands(pod)))
}

/// That the scheduler took the place of an earlier pod of the same controller.
pub(crate) fn preemption(
    look: &Lookup<'_>,
    pod: &Pod,
) -> Option<(Evidence, Option<jiff::Timestamp>)> {
    let key = Key::PreemptedOf(pod.namespace.clone(), pod.controller()?.name.clone());
    let all = look
        .separate()
        .list(Event::NAME, &pod.namespace, "reason=Preempted")?;
    let last = all.by::<Event>(&key).max_by_key(|it| it.times().last())?;
    let victim = last.spec.involved_object.name.text();
    let evidence = Evidence::preempted(victim, pod.spec.priority.unwrap_or(0), last.message());
    Some((evidence, last.times().last()))
}
