//! Pods that report Ready. That is not enough to be healthy.

use super::{Status as _, crash};
use crate::{
    Health,
    finding::Level,
    limits::{
        EVENT_DELAY_SECONDS, EVENT_REFILL_SECONDS, EVENT_THROTTLED_COUNT, RESTARTS_COUNT,
        SETTLED_SECONDS,
    },
    listeners::{self, Reach, protocol},
    lookup::Lookup,
    object::{Condition, Pod},
    service::demand,
    upstream,
    verdict::Verdict,
    wording::{Evidence, Probe, State},
};
use k8s_openapi::api::core::v1::ContainerStatus;

pub(super) fn verdict(look: &Lookup<'_>, pod: &Pod, ready: &Condition) -> Verdict {
    if let Some(verdict) = pod.statuses().find_map(|it| unsteady(look, pod, it)) {
        return verdict;
    }
    let mut verdict = Verdict::healthy(State::pod_ready(look.age(ready.since)));
    for it in pod.statuses().filter(|it| it.restart_count > 0) {
        let last = it.last_state.as_ref().and_then(|it| it.terminated.as_ref());
        let exit = last.map(|it| crash::exit(look, it));
        verdict = verdict.because(Evidence::earlier_restarts(&it.name, it.restart_count, exit));
    }
    verdict
}

/// A container that is between two crashes, or whose probe cannot run.
fn unsteady(look: &Lookup<'_>, pod: &Pod, status: &ContainerStatus) -> Option<Verdict> {
    let (name, started) = (&status.name, status.started_at());
    if status.restart_count >= RESTARTS_COUNT
        && look.is_recent(started, SETTLED_SECONDS)
        && !status
            .last_exit()
            .is_some_and(|it| crash::is_interruption(pod, it) || crash::is_voluntary(pod, name, it))
    {
        let state = State::between_crashes(name);
        return Some(crash::verdict(look, state, pod, status));
    }
    let spec = pod.container(name)?;
    let probes = [
        (Probe::Readiness, &spec.readiness_probe),
        (Probe::Liveness, &spec.liveness_probe),
    ];
    probes.into_iter().find_map(|(probe, spec)| {
        let period = i64::from(spec.as_ref()?.period_seconds.unwrap_or(10));
        let mut events = look.events(pod).filter(|it| it.is_about(name));
        let event = events.find(|it| upstream::probe_errored(it.message(), probe))?;
        // A probe that still cannot run would have said so again by now.
        let (times, mut silence) = (event.times(), 2 * period + EVENT_DELAY_SECONDS);
        if times.count() >= EVENT_THROTTLED_COUNT {
            silence += EVENT_REFILL_SECONDS;
        }
        (times.last() >= started && look.is_recent(times.last(), silence)).then(|| {
            Verdict::at(Level::AtRisk, State::probe_cannot_run(name, probe))
                .began(times.first())
                .because(event.evidence(look.now))
                .because(Evidence::ProbeChecksNothing)
                .next(pod.verb("describe"))
        })
    })
}

/// Compares the ports that a ready pod declares with its sockets.
pub(crate) fn ports(look: &Lookup<'_>, mut verdict: Verdict, pod: &Pod) -> Verdict {
    let ports = || listeners::declared(pod).map(|it| (protocol(&it.protocol), it.container_port));
    // Nothing is expected of a pod that declares no port. But the answer shows that its node is
    // connected, and so that its status is up to date.
    if ports().next().is_none() && (look.pass.is_survey() || pod.spec.host_network == Some(true)) {
        return verdict;
    }
    let Some(sockets) = look.listeners(pod) else {
        return verdict;
    };
    let all_closed = ports().all(|it| listeners::reach(sockets, it.0, it.1) == Reach::Closed);
    // A declared port binds nobody. If the pod has another, its Services tell which one is needed.
    let is_reachable = sockets
        .iter()
        .any(|it| it.protocol == "TCP" && !it.is_inside())
        || ports().any(|it| listeners::reach(sockets, it.0, it.1) == Reach::Open);
    let level = || match !is_reachable && demand::is_exposed(look, pod) {
        true => Level::Failing,
        false => Level::Notice,
    };
    for (protocol, port) in ports() {
        verdict = match listeners::reach(sockets, protocol, port) {
            Reach::Inside(_) if is_reachable => verdict,
            Reach::Inside(address) => verdict
                .raise(level(), State::PortOnLoopback { port, address })
                .because(Evidence::BindAllAddresses),
            Reach::Closed if all_closed => {
                verdict.raise(level(), State::port_closed(port, protocol))
            }
            Reach::Closed => verdict.because(Evidence::unused_port(port, protocol)),
            Reach::Open | Reach::Unknown => verdict,
        };
    }
    let tcp = listeners::sockets(sockets, "TCP");
    if verdict.level.is_none() {
        if tcp.is_empty() {
            return verdict;
        } else if tcp.iter().all(|it| it.ip().to_canonical().is_loopback()) {
            (verdict.health, verdict.state) = (Health::Unknown, State::OnlyLoopback);
        }
    }
    let error = verdict
        .is_unhealthy()
        .then(|| super::error_in_log(look, pod));
    verdict
        .because(Evidence::sockets(tcp))
        .because(error.flatten())
}
