//! Whether a pod that does not serve has a fault, or only takes the time that it may take.

use super::Status as _;
use crate::{
    claim::replicas::mounts_replicated,
    finding::Level,
    limits::{
        EVENT_DELAY_SECONDS, FAILOVER_SECONDS, LINGER_SECONDS, OLD_FAILURE_SECONDS,
        SLOW_START_SECONDS, START_SECONDS, WORKER_RUN_SECONDS,
    },
    lookup::Lookup,
    node::rules::is_down_under,
    object::{Body, CronJob, Deployment, Items as _, Kind as _, Pod, time},
    verdict::Verdict,
    wording::{Evidence, Probe, State},
};
use jiff::Timestamp;

/// Gives an unhealthy verdict its level and its time. The state stays, because waits show it.
pub(super) fn weigh(look: &Lookup<'_>, verdict: Verdict, pod: &Pod) -> Verdict {
    if !verdict.is_unhealthy() || pod.is_ready() {
        return verdict;
    }
    let since = pod.condition("Ready").and_then(|it| it.since);
    let verdict = verdict.began(since.or(pod.created));
    let is_lost = !pod.node().is_empty() && !pod.has_ended() && is_down_under(look, pod);
    if verdict.cause.is_some() || is_lost {
        return verdict;
    }
    let within = |seconds| look.is_recent(verdict.since, seconds);
    let is_expected = match &verdict.state {
        State::SchedulingGated => true,
        // Such pods only hold spare capacity.
        State::Unschedulable => pod.spec.priority.is_some_and(|it| it < 0),
        State::SchedulerPending
        | State::OtherSchedulerPending { .. }
        | State::StartOrderPending
        | State::PodNotReported { .. } => within(START_SECONDS),
        State::CreatingContainers { .. } => {
            look.is_recent(last_exit(pod).max(verdict.since), START_SECONDS)
        }
        State::StartOrderWaiting { .. } => {
            super::awaits_only_time(pod) && within(SLOW_START_SECONDS)
        }
        // A primary is named before its array runs, and the Event outlasts the wait.
        State::MountFailed { volume: Some(name) } => {
            within(FAILOVER_SECONDS) && mounts_replicated(look, pod, name)
        }
        State::PullingImage { .. } => within(SLOW_START_SECONDS),
        State::Initializing { .. } => {
            let is_first_try = pod.initializing().is_none_or(|it| it.restart_count == 0);
            is_first_try && (pod.runs_to_completion() || within(SLOW_START_SECONDS))
        }
        State::ProbeFailing { container, probe } => {
            if has_time_left(look, pod, container, *probe) == Some(true) {
                return verdict
                    .capped(Level::Notice)
                    .because(Evidence::ProbeHasTime);
            } else if *probe == Probe::Readiness && may_be_standby(look, pod) {
                return verdict
                    .capped(Level::Notice)
                    .because(Evidence::MayBeStandby);
            }
            false
        }
        State::CrashLoop { container } => is_between_runs(look, pod, container),
        State::ContainerLingers { .. } => {
            let cron = look.owners(pod).into_iter().find_map(CronJob::of);
            let piles_up = cron.is_some_and(|it| it.status.active.items().len() > 1);
            let seconds = if piles_up {
                START_SECONDS
            } else {
                LINGER_SECONDS
            };
            look.is_recent(last_exit(pod), seconds)
        }
        _ => {
            pod.has_ended()
                && pod.controller().is_none()
                && since.is_some()
                && !within(OLD_FAILURE_SECONDS)
        }
    };
    if is_expected {
        verdict.capped(Level::Notice)
    } else if is_spare(look, pod) {
        verdict.capped(Level::AtRisk)
    } else {
        verdict
    }
}

/// Whether a worker has ended a run as it was meant to. Callers of a Service would miss it meanwhile.
fn is_between_runs(look: &Lookup<'_>, pod: &Pod, name: &str) -> bool {
    let exit = pod
        .statuses()
        .find(|it| it.name == name)
        .and_then(|it| it.last_exit());
    exit.is_some_and(|exit| {
        let run = time(&exit.started_at).zip(time(&exit.finished_at));
        super::crash::is_voluntary(pod, name, exit)
            && run.is_some_and(|(began, ended)| {
                ended.duration_since(began).as_secs() >= WORKER_RUN_SECONDS
            })
            && !crate::service::demand::is_exposed(look, pod)
    })
}

fn last_exit(pod: &Pod) -> Option<Timestamp> {
    pod.statuses()
        .filter_map(|it| time(&it.last_exit()?.finished_at))
        .max()
}

/// Whether a container's first run is within the time that its probe allows.
fn has_time_left(look: &Lookup<'_>, pod: &Pod, name: &str, probe: Probe) -> Option<bool> {
    let status = pod.statuses().find(|it| it.name == name)?;
    let spec = super::probe::spec(pod.container(name)?, probe)?;
    let seconds = i64::from(spec.initial_delay_seconds.unwrap_or(0))
        + i64::from(spec.period_seconds.unwrap_or(10))
            * i64::from(spec.failure_threshold.unwrap_or(3));
    let is_first = status
        .last_exit()
        .is_none_or(|it| super::crash::is_interruption(pod, it));
    Some(is_first && look.is_recent(status.started_at(), seconds))
}

/// Whether it has never been ready nor crashed, while a pod of the same template serves.
fn may_be_standby(look: &Lookup<'_>, pod: &Pod) -> bool {
    let has_active_peer = match look.owners(pod).first().map(|it| &it.0) {
        Some(Body::ReplicaSet(it)) => it.status.ready_replicas > Some(0),
        Some(Body::StatefulSet(it)) => {
            it.status.ready_replicas > Some(0)
                && it.status.current_revision == it.status.update_revision
                && Some(it.status.replicas) >= it.spec.replicas
        }
        _ => false,
    };
    let started = pod.statuses().filter_map(|it| it.started_at()).max();
    let times = pod.condition("Ready").and_then(|it| it.since).zip(started);
    has_active_peer
        && pod.statuses().all(|it| it.restart_count == 0)
        && times.is_some_and(|(unready, started)| {
            unready.duration_since(started).as_secs() < EVENT_DELAY_SECONDS
        })
}

/// Whether its Deployment has all the pods that it needs without it.
fn is_spare(look: &Lookup<'_>, pod: &Pod) -> bool {
    let owner = look.owners(pod).into_iter().find_map(Deployment::of);
    owner.is_some_and(|it| it.status.available_replicas >= it.spec.replicas.max(Some(1)))
}
