//! Pods.

pub(crate) mod crash;
mod level;
mod log;
pub(crate) mod logged_cause;
mod mount;
pub(crate) mod origin;
pub(crate) mod placement;
mod probe;
mod ready;
mod status;

pub(crate) use log::{error_in_log, stuck_init, with_log};
pub(crate) use placement::awaits_only_time;
pub(crate) use ready::ports;
pub(crate) use status::Status;

use crate::{
    claim,
    lookup::Lookup,
    node::rules as node,
    object::{Body, Head, Items as _, Pod, Text as _},
    pod_sources,
    reports::{HELD_BACK, NODE_SHUTDOWN},
    rootless, upstream,
    verdict::Verdict,
    wording::{Evidence, Probe, State},
};
use pontoon_types::internal::suggest;

/// No node has it. Its pod only holds the PVCs that `--take-over` fills.
const TAKE_OVER_IMAGE: &str = "compose.invalid/take-over:none";

/// Why a pod is as it is.
pub(crate) fn verdict(look: &Lookup<'_>, pod: &Pod) -> Verdict {
    let mut own = own_state(look, pod);
    if matches!(own.state, State::Initializing { .. }) {
        own = stuck_init(look, pod).unwrap_or(own);
    }
    if !pod.has_ended() && !pod.node().is_empty() {
        own = claim::under(look, own, pod);
    }
    let verdict = match own.is_unhealthy() {
        true => with_details(
            look,
            level::weigh(look, with_node(look, own, pod), pod),
            pod,
        ),
        false if serves(look, pod) => with_node(look, ports(look, own, pod), pod),
        false => with_node(look, own, pod),
    };
    rootless::restrictions(look, verdict.because(placement::placed(pod)), pod)
}

/// As much of [`verdict`] as needs no answer from its node.
pub(crate) fn state(look: &Lookup<'_>, pod: &Pod) -> Verdict {
    level::weigh(look, with_node(look, own_state(look, pod), pod), pod)
}

/// Adds the evidence that is too costly to gather for each replica.
fn with_details(look: &Lookup<'_>, verdict: Verdict, pod: &Pod) -> Verdict {
    let detail = match &verdict.state {
        State::Unschedulable => placement::preemption(look, pod).map(|it| it.0),
        State::ProbeFailing { .. } => {
            let all = look.separate().listeners(pod);
            all.map(|it| Evidence::sockets(crate::listeners::sockets(it, "TCP")))
        }
        _ => disruption(pod),
    };
    with_log(
        look,
        verdict.because(detail).because(origin::of_exit(look, pod)),
        pod,
    )
}

/// Who preempted or evicted it.
pub(crate) fn disruption(pod: &Pod) -> Option<Evidence> {
    let it = pod.holds("DisruptionTarget")?;
    (it.message != pod.status.message).then(|| Evidence::reason(it.reason.text(), it.explanation()))
}

/// Whether it is ready on a node that is up, and has no fault apart from those of that node.
pub(crate) fn serves(look: &Lookup<'_>, pod: &Pod) -> bool {
    pod.is_ready() && !own_state(look, pod).is_unhealthy() && !node::is_down_under(look, pod)
}

fn with_node(look: &Lookup<'_>, verdict: Verdict, pod: &Pod) -> Verdict {
    if pod.has_ended() || pod.is_at_rest() || pod.node().is_empty() {
        return verdict;
    }
    claim::replicas::failing_over(look, pod).unwrap_or_else(|| node::under(look, verdict, pod))
}

fn own_state(look: &Lookup<'_>, pod: &Pod) -> Verdict {
    match pod.status.phase.text() {
        "Succeeded" => Verdict::healthy(State::PodSucceeded),
        "Failed" => failed(look, pod),
        _ if pod.is_stopped() => Verdict::healthy(State::PodStopped),
        _ if pod.is_at_rest() => Verdict::healthy(State::PodSucceeded),
        _ if pod.outcome().is_some() => failed(look, pod).because(cure(pod)),
        _ if let Some(held) = pod.holds(HELD_BACK) => {
            Verdict::unhealthy(State::HeldBack).quoting(held.explanation())
        }
        _ if pod.node().is_empty() => placement::unplaced(look, pod),
        _ if pod.reason("Ready") == NODE_SHUTDOWN => {
            Verdict::unhealthy(State::pod_awaits_node(pod.node()))
        }
        _ if let Some(own) = mount::failed(look, pod) => claim::blocking(look, pod).unwrap_or(own),
        _ if let Some(verdict) = troubled(look, pod).or_else(|| pulling(pod)) => verdict,
        "Running" if pod.statuses().all(|it| it.waiting().is_none()) => running(look, pod),
        _ => claim::blocking(look, pod).unwrap_or_else(|| starting(pod)),
    }
}

/// A container that cannot begin or keeps ending, if one does.
fn troubled(look: &Lookup<'_>, pod: &Pod) -> Option<Verdict> {
    if let Some(status) = pod.crashed() {
        let state = match status.last_exit().is_some_and(crash::is_lost) {
            true => State::container_lost(&status.name),
            false => State::crash_loop(&status.name),
        };
        return Some(crash::verdict(look, state, pod, status));
    }
    let status = pod.statuses().find(|it| it.cannot_start())?;
    let (container, message) = (&status.name, status.waiting_message());
    Some(match status.waiting_reason() {
        _ if pod
            .container(container)
            .is_some_and(|it| it.image.text() == TAKE_OVER_IMAGE) =>
        {
            Verdict::unhealthy(State::TakeOverUnfinished).because(Evidence::RepeatTakeOver)
        }
        // The image is the one thing that a pod itself may change.
        _ if let Some(error) = status.pull_error() => {
            Verdict::unhealthy(State::image_pull_failed(container))
                .because(error)
                .next(template_owner(look, pod).unwrap_or(pod).verb("edit"))
        }
        "CreateContainerConfigError" if upstream::forbids_root(message) => {
            let verdict = Verdict::unhealthy(State::root_forbidden(container));
            verdict.quoting(message).because(Evidence::SetRunAsUser)
        }
        "CreateContainerConfigError" if upstream::lacks_object(message) => {
            let verdict = Verdict::unhealthy(State::config_missing(container)).quoting(message);
            pod_sources::named(verdict, pod, message)
                .next(pod.command(suggest!("pontoon get configmaps,secrets")))
        }
        reason => Verdict::unhealthy(State::start_failed(container))
            .because(Evidence::reason(reason, message)),
    })
}

/// The containers whose images are on their way, if there are any.
fn pulling(pod: &Pod) -> Option<Verdict> {
    let mut pulls = pod.statuses().filter(|it| it.pull().is_some()).peekable();
    pulls.peek()?;
    let verdict = Verdict::unhealthy(State::pulling_image(pod.node()));
    Some(pulls.fold(verdict, |all, it| all.quoting(it.waiting_message())))
}

/// The outermost owner of a pod, if a change of it gives other pods.
pub(crate) fn template_owner<'a>(look: &Lookup<'a>, pod: &Pod) -> Option<&'a Head> {
    let outermost = look.owners(pod).pop()?;
    (!matches!(outermost.0, Body::Job(_))).then(|| outermost.head())
}

fn failed(look: &Lookup<'_>, pod: &Pod) -> Verdict {
    let state = match pod.status.reason.text() {
        "" => State::ContainersFailed,
        "Evicted" => State::PodEvicted,
        reason => State::pod_failed(reason),
    };
    let mut verdict = Verdict::unhealthy(state).quoting(pod.status.message.text());
    for it in pod.statuses() {
        if let Some(ended) = it.failure() {
            verdict = verdict
                .because(Evidence::container_exit(&it.name, crash::exit(look, ended)))
                .because(crash::memory_limit(pod, it))
                .next((!crash::is_lost(ended)).then(|| pod.logs(&it.name)));
        }
    }
    verdict
}

/// What starts a container again that has failed for good.
pub(crate) fn cure(pod: &Pod) -> Option<Evidence> {
    let has_failed = pod.outcome().is_some() && !pod.is_at_rest();
    has_failed.then(|| match pod.is_from_compose() {
        true => Evidence::ApplyAgain,
        false => Evidence::ReplaceExitedPod,
    })
}

/// Bound, and not yet running.
fn starting(pod: &Pod) -> Verdict {
    if pod.statuses().next().is_none() {
        return Verdict::unhealthy(State::pod_not_reported(pod.node()));
    }
    if let Some(status) = pod.initializing() {
        return Verdict::unhealthy(State::initializing(&status.name))
            .because(Evidence::InitContainersFirst)
            .next(pod.logs(&status.name));
    }
    let verdict = Verdict::unhealthy(State::creating_containers(pod.node()));
    let messages = pod.statuses().map(Status::waiting_message);
    let hooked = pod
        .statuses()
        .filter(|it| it.waiting().is_some())
        .find_map(|it| {
            let hooks = pod.container(&it.name)?.lifecycle.as_ref()?;
            hooks
                .post_start
                .as_ref()
                .map(|_| Evidence::post_start_first(&it.name))
        });
    messages.fold(verdict, Verdict::quoting).because(hooked)
}

fn running(look: &Lookup<'_>, pod: &Pod) -> Verdict {
    if let Some(ready) = pod.holds("Ready") {
        return ready::verdict(look, pod, ready);
    }
    let containers = || pod.status.container_statuses.items();
    if pod.runs_to_completion()
        && let Some(done) = containers().find(|it| it.has_completed())
        && containers().all(|it| it.failure().is_none())
    {
        return match containers().find(|it| it.is_running()) {
            Some(it) => Verdict::unhealthy(State::container_lingers(&it.name, &done.name))
                .because(Evidence::UseNativeSidecar)
                .next(pod.logs(&it.name)),
            None => Verdict::healthy(State::PodSucceeded),
        };
    }
    let sidecars = pod
        .status
        .init_container_statuses
        .items()
        .filter(|it| it.is_running());
    let failed = containers().find(|it| it.failure().is_some());
    let Some(status) = failed.or_else(|| containers().chain(sidecars).find(|it| !it.ready)) else {
        let why = pod.condition("Ready").map_or("", |it| it.explanation());
        return Verdict::unhealthy(State::PodNotReady).quoting(why);
    };
    let name = &status.name;
    let probe = match pod.container(name).filter(|_| status.is_running()) {
        Some(it) if it.startup_probe.is_some() && status.started != Some(true) => Probe::Startup,
        Some(it) if it.readiness_probe.is_some() => Probe::Readiness,
        _ => {
            let exit = status
                .last_exit()
                .map(|it| Evidence::last_exit(crash::exit(look, it)));
            return Verdict::unhealthy(State::container_not_ready(name))
                .because(exit)
                .next(pod.logs(name));
        }
    };
    let mut events = look.events(pod);
    let failure = events.find(|it| it.has_reason("Unhealthy") && it.is_about(name));
    let failure = failure.map(|it| Evidence::message(it.message()));
    Verdict::unhealthy(State::probe_failing(name, probe))
        .because(failure.unwrap_or(Evidence::NoProbeResult))
        .because(probe::settings(pod, name, probe))
        .because(match pod.is_from_compose() {
            true => Evidence::DependentsAwaitHealth,
            false => Evidence::NoTrafficUntilReady,
        })
        .next(pod.logs(name))
}
