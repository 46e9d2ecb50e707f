//! Workloads whose pods keep running: how many pods they lack, and why.

pub(crate) mod level;

use crate::{
    claim::replicas,
    collection::Key,
    finding::Level,
    limits::NAMED_COUNT,
    lookup::{Lookup, equalities},
    object::{
        Body, DaemonSet, Deployment, Head, Items as _, Kind as _, Node, Object, Pod, ReplicaSet,
        Service, StatefulSet, Text as _,
    },
    pod, rollout, rootless, sleep,
    verdict::Verdict,
    wording::{Demand, Evidence, Rollout, State},
};
use pontoon_api::rollout::{ON_CONFIG_CHANGE, ROLLED_BACK};
use pontoon_types::internal::suggest;

pub(crate) fn deployment(look: &Lookup<'_>, it: &Deployment) -> Verdict {
    let (pods, rollout) = (pods_of(look, it), rollout::deployment(it));
    if rollout.is_done() {
        return sleep::deployment(look, with_ready_pods(look, rolled_out(it), pods), it);
    }
    // A held replacement is unavailable while it has no node.
    if lost_pods(it).is_some()
        && let Some(resting) = pods.as_deref().and_then(at_rest)
    {
        return resting;
    }
    let sets = look.selected::<ReplicaSet>(it).unwrap_or_default();
    let undo = previous_serves(&sets)
        .then(|| it.command(suggest!("pontoon rollout undo {}", it.argument())));
    let verdict = if let Some(message) = rollout::pull_failure(it) {
        let rollout = Rollout::images_missing(message);
        Verdict::unhealthy(State::RollingOut { rollout })
            .because(Evidence::WaivePrefetch)
            .next(undo)
    } else if !rollout.is_waiting() {
        Verdict::unhealthy(State::RolloutStuck).next(undo)
    } else if it.spec.paused == Some(true) {
        Verdict::unhealthy(State::RolloutPaused).because(Evidence::ResumeNeeded)
    } else if it.status == Default::default() {
        Verdict::unhealthy(State::RolloutNotBegun).because(Evidence::RolloutQueued)
    } else {
        Verdict::unhealthy(lost_pods(it).unwrap_or(State::RollingOut { rollout }))
    };
    let failures = sets.iter().map(|set| replica_failure(set));
    let verdict = failures.fold(verdict.because(replica_failure(it)), Verdict::because);
    with_pods(look, verdict, pods)
}

/// Whether the revision that an undo returns to has ready pods.
fn previous_serves(sets: &[&ReplicaSet]) -> bool {
    let mut sets = sets.to_vec();
    sets.sort_by_key(|it| {
        it.annotation("deployment.kubernetes.io/revision")
            .and_then(|it| it.parse::<u64>().ok())
    });
    matches!(sets[..], [.., previous, _] if previous.status.ready_replicas > Some(0))
}

/// If its rollout had ended before pods failed.
fn lost_pods(it: &Deployment) -> Option<State> {
    let available = it.status.available_replicas.unwrap_or(0);
    let desired = it.spec.replicas?;
    let has_ended = it.holds("Progressing")?.reason.text() == "NewReplicaSetAvailable"
        && it.generation == it.status.observed_generation;
    (has_ended && available < desired).then_some(State::PodsUnavailable { available, desired })
}

fn rolled_out(it: &Deployment) -> Verdict {
    let pods = it.spec.replicas.unwrap_or(1);
    let Some(why) = it.annotation(ROLLED_BACK) else {
        return Verdict::healthy(State::RolledOut { pods });
    };
    let follows_config = it.annotation(ON_CONFIG_CHANGE) == Some("true");
    Verdict::at(Level::AtRisk, State::RolledBack { pods })
        .because(Evidence::rollback(why))
        .because(follows_config.then_some(Evidence::ConfigNotRolledBack))
        .because(Evidence::AcknowledgeRollback)
        .next(it.verb("ack"))
}

pub(crate) fn replica_set(look: &Lookup<'_>, set: &ReplicaSet) -> Verdict {
    let desired = set.spec.replicas.unwrap_or(1);
    let (created, ready) = (set.status.replicas, set.status.ready_replicas.unwrap_or(0));
    let state = if desired == 0 {
        return Verdict::healthy(State::ScaledToZero);
    } else if created < desired {
        State::PodsMissing { created, desired }
    } else if ready < desired {
        State::PodsNotReady { ready, desired }
    } else {
        let verdict = Verdict::healthy(State::ReplicasReady { ready, desired });
        return with_ready_pods(look, verdict, pods_of(look, set));
    };
    let verdict = Verdict::unhealthy(state).because(replica_failure(set));
    with_pods(look, verdict, pods_of(look, set))
}

/// A StatefulSet or DaemonSet.
pub(crate) fn set(look: &Lookup<'_>, set: &Object) -> Verdict {
    let (pods, rollout) = (pods_of(look, set.head()), Rollout::of(set));
    let mut verdict = match &set.0 {
        _ if rollout.is_waiting() => Verdict::unhealthy(State::RollingOut { rollout }),
        Body::DaemonSet(it) if it.status.desired_number_scheduled == 0 => {
            let nodes = suggest!("pontoon get nodes --show-labels");
            return Verdict::at(Level::Notice, State::NoSuitableNode)
                .because(node_selector(set))
                .next(nodes);
        }
        _ => return with_ready_pods(look, Verdict::healthy(State::AllPodsReady), pods),
    };
    if StatefulSet::of(set).is_some_and(|it| it.spec.pod_management_policy.text() == "OrderedReady")
    {
        verdict = verdict.because(Evidence::OrderedStart);
    }
    if let Some(pod) = pods.items().find(|it| it.is_deleted()) {
        let evidence = Evidence::pod_terminating(&pod.name);
        verdict = verdict.because(evidence).see(pod).caused_by(pod);
    }
    with_pods(look, verdict, pods)
}

fn node_selector(set: &Object) -> Option<Evidence> {
    let labels = set.template()?.spec.as_ref()?.node_selector.as_ref()?;
    let demands = labels
        .iter()
        .map(|(key, value)| Demand::node_label(key, value))
        .collect();
    Some(Evidence::Demands { demands })
}

/// That pods cannot even be made.
fn replica_failure(object: &Head) -> Option<Evidence> {
    let failure = object.holds("ReplicaFailure")?;
    Some(Evidence::replica_failure(failure.explanation()))
}

/// The pods that an object selects, those that have ended last.
pub(crate) fn pods_of<'a>(look: &Lookup<'a>, owner: &Head) -> Option<Vec<&'a Pod>> {
    let mut pods = own_pods(look, owner)?;
    if pods.len() > 1 {
        // One list, and not one request for the node of each pod.
        look.list(Node::NAME, "", "");
    }
    pods.sort_by_key(|it| it.has_ended());
    Some(pods)
}

/// The pods that an object selects, without those of another workload of its kind, such as a canary.
pub(crate) fn own_pods<'a>(look: &Lookup<'a>, owner: &Head) -> Option<Vec<&'a Pod>> {
    let mut pods = look.selected::<Pod>(owner)?;
    pods.retain(|pod| {
        // Most names show the owner, which saves a lookup.
        let rest = pod
            .controller()
            .and_then(|it| it.name.strip_prefix(&*owner.name));
        let hash = rest.map(|it| it.trim_start_matches('-'));
        let is_other = |it: &Object| it.head().kind == owner.kind && it.head().name != owner.name;
        owner.kind == Service::NAME.1
            || hash == Some(pod.label("pod-template-hash").unwrap_or_default())
            || !look.owners(pod).into_iter().any(is_other)
    });
    Some(pods)
}

/// That a pod's Deployment holds a newer template back. That may be the fix.
pub(crate) fn held_template(owners: &[&Object]) -> Option<Evidence> {
    let it = Deployment::of(owners.last()?)?;
    let is_held = it.spec.paused == Some(true) && it.status.updated_replicas.unwrap_or(0) == 0;
    is_held.then(|| Evidence::template_held_back(&it.name))
}

/// A workload whose pods a service would select.
pub(crate) fn with_template_for<'a>(look: &Lookup<'a>, service: &Head) -> Option<&'a Head> {
    behind(look, service).map(Object::head)
}

/// The same with its body. One that asks for pods comes first.
pub(crate) fn behind<'a>(look: &Lookup<'a>, service: &Head) -> Option<&'a Object> {
    let (namespace, selector) = (&service.namespace, &service.selector);
    // A workload that may not be read says nothing about the service's health.
    let kinds = [Deployment::NAME, StatefulSet::NAME, DaemonSet::NAME];
    let lists = kinds.map(|kind| look.separate().list(kind, namespace, ""));
    let candidates = lists.into_iter().flatten().filter_map(|list| {
        equalities(selector)
            .map(|(label, value)| Key::TemplateLabel(namespace.into(), label.into(), value.into()))
            .map(|key| list.objects(&key))
            .min_by_key(ExactSizeIterator::len)
    });
    candidates
        .flatten()
        .filter(|it| {
            it.template_labels()
                .is_some_and(|it| selector.matches_map(it))
        })
        .min_by_key(|it| matches!(level::replicas(it), Some((0, _))))
}

/// Adds those of the pods that are unhealthy, in short.
pub(crate) fn with_pods(look: &Lookup<'_>, verdict: Verdict, pods: Option<Vec<&Pod>>) -> Verdict {
    match pods.as_deref() {
        None => verdict,
        Some([]) => verdict.because(Evidence::NoPods),
        Some(pods) => cite(look, verdict, &unhealthy(look, pods)),
    }
}

/// A workload that has all its pods is as healthy as they are.
fn with_ready_pods(look: &Lookup<'_>, verdict: Verdict, pods: Option<Vec<&Pod>>) -> Verdict {
    let mut pods = pods.unwrap_or_default();
    if !verdict.is_unhealthy()
        && let Some(resting) = at_rest(&pods)
    {
        return resting;
    }
    pods.retain(|it| it.is_ready() && !it.is_deleted());
    let mut faults = unhealthy(look, &pods);
    // Its pods have one template, so one stands for all.
    if let Some(first) = pods.iter().find(|it| pod::serves(look, it))
        && let Some(sockets) = pod::ports(look, Verdict::open(), first).fault()
    {
        faults.retain(|(other, _)| other.name != first.name);
        faults.insert(0, (first, sockets));
    }
    match faults.iter().filter_map(|it| it.1.level).min() {
        None => verdict,
        Some(level) => cite(look, verdict.raise(level, State::PodsUnhealthy), &faults),
    }
}

/// A pod that is not ready, and has no fault.
pub(crate) fn excused<'a>(look: &Lookup<'_>, pods: &[&'a Pod]) -> Option<(&'a Pod, Verdict)> {
    let waiting = pods
        .iter()
        .filter(|it| !it.is_deleted() && !it.has_ended())
        // The pods of a suspected node keep their status.
        .filter(|it| !it.is_ready() || replicas::failing_over(look, it).is_some());
    waiting
        .map(|it| (*it, pod::state(look, it)))
        .find(|it| it.1.level == Some(Level::Notice))
}

/// The verdict if there are pods, and all have completed or were stopped.
pub(crate) fn at_rest(pods: &[&Pod]) -> Option<Verdict> {
    let state = match pods.iter().any(|it| it.is_stopped()) {
        true => State::PodStopped,
        false => State::PodSucceeded,
    };
    (!pods.is_empty() && pods.iter().all(|it| it.is_at_rest())).then(|| Verdict::healthy(state))
}

pub(crate) fn unhealthy<'a>(look: &Lookup<'_>, pods: &[&'a Pod]) -> Vec<(&'a Pod, Verdict)> {
    let present = pods.iter().filter(|it| !it.is_deleted());
    let faults = present.filter_map(|it| Some((*it, pod::state(look, it).fault()?)));
    let mut faults = Vec::from_iter(faults);
    // One log stands for all.
    if faults.is_empty()
        && let Some((first, _)) = excused(look, pods)
    {
        faults.extend(pod::stuck_init(look, first).map(|own| (first, own)));
    }
    // A pod's own fault stays when its node is fixed, so it comes first.
    faults.sort_by_key(|(_, own)| own.cause.as_ref().is_some_and(|it| it.kind == Node::NAME.1));
    faults
}

/// Names the first few unhealthy pods. The very first is taken as the cause.
pub(crate) fn cite(look: &Lookup<'_>, mut verdict: Verdict, pods: &[(&Pod, Verdict)]) -> Verdict {
    for (index, (pod, own)) in pods.iter().take(NAMED_COUNT).enumerate() {
        verdict = verdict.citing(pod, own);
        if index == 0 {
            verdict = pod::with_log(look, verdict.see(pod).caused_by(pod).began(own.since), pod);
            let limit = own
                .evidence
                .iter()
                .find(|it| matches!(it, Evidence::MemoryLimit { .. }));
            verdict = own
                .involved
                .iter()
                .cloned()
                .fold(verdict.because(limit.cloned()), Verdict::involving);
            verdict = verdict.because(pod::origin::of_exit(look, pod));
            verdict = rootless::restrictions(look, verdict, pod).because(pod::cure(pod));
            if own.cause.is_some() {
                verdict = replicas::with_wait(look, verdict, pod);
            }
        }
    }
    let more = pods.len().saturating_sub(NAMED_COUNT);
    verdict.because((more > 0).then(|| Evidence::more_unhealthy_pods(more)))
}
