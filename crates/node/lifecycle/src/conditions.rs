//! The pod's conditions, with kubelet's reasons and messages.

use crate::exits::annotation;
use crate::phase::Phase;
use crate::resize::{IN_PROGRESS, PENDING, Resize};
use crate::slot::{Role, Slot};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, PodCondition};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use pontoon_types::internal::conditions::{keep_transition_time, truth};
use pontoon_types::internal::reports::NODE_SHUTDOWN;
use pontoon_types::internal::restart::{Outcome, START_PERIOD, UNHEALTHY};

/// The conditions that are the node's to write, in kubelet's order. Others' are kept as they are.
const OWNED: [&str; 5] = [
    "PodReadyToStartContainers",
    "Initialized",
    "Ready",
    "ContainersReady",
    "PodScheduled",
];

/// The reason of a pod that would be ready if its node did not end it.
pub(crate) const TERMINATING: &str = "Terminating";

const RESTARTING: &str = "AllContainersRestarting";

/// What the conditions are computed from.
pub(crate) struct Facts<'a> {
    pub(crate) pod: &'a Pod,
    pub(crate) slots: &'a [Slot],
    pub(crate) phase: Phase,
    pub(crate) initialized: bool,
    pub(crate) has_sandbox: bool,
    pub(crate) resize: Option<&'a Resize>,
    pub(crate) restarts_all: bool,
    pub(crate) is_suspended: bool,
    pub(crate) outcome: Option<Outcome>,
    /// Why the node ends the pod.
    pub(crate) disruption: Option<&'a String>,
}

#[derive(Clone)]
struct Verdict {
    status: bool,
    reason: Option<&'static str>,
    message: Option<String>,
}

impl Verdict {
    fn of(status: bool) -> Self {
        Self {
            status,
            reason: None,
            message: None,
        }
    }

    fn no(reason: &'static str, message: Option<String>) -> Self {
        Self {
            status: false,
            reason: Some(reason),
            message,
        }
    }
}

/// True, unless there are containers `behind`, whose status the message calls `what`.
fn unless<'a>(behind: impl Iterator<Item = &'a Slot>, reason: &'static str, what: &str) -> Verdict {
    let names: Vec<&str> = behind.map(|slot| slot.name.as_str()).collect();
    if names.is_empty() {
        return Verdict::of(true);
    }
    let message = format!("containers with {what} status: [{}]", names.join(" "));
    Verdict::no(reason, Some(message))
}

fn initialized(facts: &Facts<'_>) -> Verdict {
    if facts.initialized {
        return Verdict {
            status: true,
            reason: (facts.phase == Phase::Succeeded).then_some("PodCompleted"),
            message: None,
        };
    }
    let incomplete = facts.slots.iter().filter(|slot| match slot.role {
        Role::Init => !slot.done(),
        Role::Sidecar => !slot.is_started(),
        Role::Main | Role::Ephemeral => false,
    });
    unless(incomplete, "ContainersNotInitialized", "incomplete")
}

fn containers_ready(facts: &Facts<'_>) -> Verdict {
    match facts.phase {
        Phase::Succeeded => return Verdict::no("PodCompleted", None),
        Phase::Failed => return Verdict::no("PodFailed", None),
        Phase::Pending | Phase::Running => {}
    }
    let lasts = |slot: &&Slot| matches!(slot.role, Role::Main | Role::Sidecar);
    let unready = facts.slots.iter().filter(lasts).filter(|it| !it.is_ready());
    let has_health = annotation(facts.pod, START_PERIOD).is_some();
    let reason = match facts.outcome {
        Some(outcome) => outcome.reason(),
        None if has_health && facts.slots.iter().any(Slot::is_unhealthy) => UNHEALTHY,
        None => "ContainersNotReady",
    };
    unless(unready, reason, "unready")
}

fn ready(facts: &Facts<'_>, containers: &Verdict) -> Verdict {
    if !containers.status && facts.is_suspended && facts.outcome.is_none() {
        return Verdict::no(NODE_SHUTDOWN, containers.message.clone());
    }
    if !containers.status {
        return containers.clone();
    }

    let gates = facts
        .pod
        .spec
        .iter()
        .flat_map(|spec| spec.readiness_gates.iter().flatten());
    let mut unmet = Vec::new();
    for gate in gates {
        match stored(facts.pod).find(|it| it.type_ == gate.condition_type) {
            None => unmet.push(format!(
                "corresponding condition of pod readiness gate \"{}\" does not exist.",
                gate.condition_type
            )),
            Some(condition) if condition.status != "True" => unmet.push(format!(
                "the status of pod readiness gate \"{}\" is not \"True\", but {}",
                gate.condition_type, condition.status
            )),
            Some(_) => {}
        }
    }
    // It has no deletion timestamp, so only this takes it out of its services.
    if unmet.is_empty() && (facts.disruption.is_some() || facts.is_suspended) {
        return Verdict::no(TERMINATING, None);
    }
    if unmet.is_empty() {
        return Verdict::of(true);
    }
    Verdict::no("ReadinessGatesNotReady", Some(unmet.join(", ")))
}

/// The conditions that a pod has only while they are true.
fn passing(facts: &Facts<'_>) -> impl Iterator<Item = (&'static str, Verdict)> {
    let yes = |reason, message: Option<&String>| Verdict {
        status: true,
        reason,
        message: message.cloned(),
    };
    let pending = facts
        .resize
        .and_then(|resize| resize.pending.as_ref())
        .map(|pending| {
            let reason = ["Deferred", "Infeasible"]
                .into_iter()
                .find(|word| *word == pending.reason);
            (PENDING, yes(reason, Some(&pending.message)))
        });
    let progress = facts
        .resize
        .filter(|resize| resize.is_in_progress())
        .map(|resize| {
            let failure = resize.failure.as_ref();
            (IN_PROGRESS, yes(failure.map(|_| "Error"), failure))
        });
    let restarting = facts
        .restarts_all
        .then(|| (RESTARTING, yes(Some("RestartAllContainersStarted"), None)));
    let disrupted = facts.disruption.map(|why| {
        (
            "DisruptionTarget",
            yes(Some("TerminationByKubelet"), Some(why)),
        )
    });
    [pending, progress, restarting, disrupted]
        .into_iter()
        .flatten()
}

/// Every condition of the pod. A transition time changes only with the condition's status.
pub(crate) fn of(facts: &Facts<'_>, before: &[PodCondition], now: Timestamp) -> Vec<PodCondition> {
    let containers = containers_ready(facts);
    let verdicts = [
        Verdict::of(facts.has_sandbox),
        initialized(facts),
        ready(facts, &containers),
        containers,
        Verdict::of(true),
    ];
    let generation = facts.pod.metadata.generation;
    let mut conditions: Vec<PodCondition> = OWNED
        .into_iter()
        .zip(verdicts)
        .chain(passing(facts))
        .map(|(type_, verdict)| {
            let mut condition = PodCondition {
                type_: type_.to_owned(),
                status: truth(verdict.status).to_owned(),
                reason: verdict.reason.map(str::to_owned),
                message: verdict.message,
                last_transition_time: Some(Time(now)),
                last_probe_time: None,
                observed_generation: generation,
            };
            keep_transition_time(&mut condition, before);
            condition
        })
        .collect();
    for condition in stored(facts.pod) {
        let is_own = [PENDING, IN_PROGRESS, RESTARTING].contains(&condition.type_.as_str());
        if !is_own && conditions.iter().all(|own| own.type_ != condition.type_) {
            conditions.push(condition.clone());
        }
    }
    conditions
}

/// Whether a pod's status says that it stopped for a shutdown, and is to start again in place.
#[must_use]
pub fn was_suspended(pod: &Pod) -> bool {
    stored(pod).any(|it| it.type_ == "Ready" && it.reason.as_deref() == Some(NODE_SHUTDOWN))
}

/// The conditions of the pod as the server has them.
pub(crate) fn stored(pod: &Pod) -> impl Iterator<Item = &PodCondition> {
    pod.status
        .iter()
        .flat_map(|s| s.conditions.iter().flatten())
}
