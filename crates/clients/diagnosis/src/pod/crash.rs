//! Containers that ended: how, and what ended them.

use super::{Status as _, template_owner};
use crate::{
    lookup::Lookup,
    object::{Pod, Text as _, time},
    upstream,
    verdict::Verdict,
    wording::{Evidence, Exit, Probe, State},
};
use k8s_openapi::api::core::v1::{ContainerStateTerminated as Terminated, ContainerStatus};
use pontoon_types::internal::suggest;
use pontoon_types::internal::{reports::NODE_SHUTDOWN, restart::STOPPED};

/// What never began has no log.
pub(super) fn has_begun(ended: &Terminated) -> bool {
    !["StartError", "ContainerCannotRun"].contains(&ended.reason.text())
}

/// Whether the node has found nothing of a container, and so has no log of it.
pub(super) fn is_lost(ended: &Terminated) -> bool {
    ended.reason.text() == "ContainerStatusUnknown"
}

/// Whether a run was ended on request or by a reboot. A reboot gives the pod a new sandbox.
pub(super) fn is_interruption(pod: &Pod, ended: &Terminated) -> bool {
    let sandbox = pod
        .holds("PodReadyToStartContainers")
        .and_then(|it| it.since);
    [NODE_SHUTDOWN, STOPPED].contains(&ended.reason.text())
        || is_lost(ended)
        || time(&ended.started_at).is_some_and(|it| Some(it) < sandbox)
}

/// Some workers exit after so many tasks. A liveness probe can end a program with 0 too.
pub(crate) fn is_voluntary(pod: &Pod, container: &str, ended: &Terminated) -> bool {
    ended.exit_code == 0
        && pod
            .container(container)
            .is_some_and(|it| it.liveness_probe.is_none())
}

fn is_oom(ended: &Terminated) -> bool {
    ended.reason.text() == "OOMKilled"
}

/// How a container ended, and what to do about it.
pub(super) fn verdict(look: &Lookup<'_>, state: State, pod: &Pod, it: &ContainerStatus) -> Verdict {
    let ended = it.last_exit();
    let event = |reason| {
        look.events(pod)
            .find(|event| event.has_reason(reason) && event.is_about(&it.name))
    };
    let started = ended.and_then(|it| time(&it.started_at));
    let hook = event("FailedPostStartHook").filter(|it| it.times().last() >= started);
    let killer = killing_probe(look, pod, it);
    let verdict = Verdict::unhealthy(state)
        .began(event("BackOff").and_then(|it| it.times().first()))
        .because(hook.map(|it| Evidence::killed_by_hook(it.message())))
        .because(killer.map(|(_, message)| Evidence::killed_by_probe(message)))
        .because(killer.and_then(|(probe, _)| super::probe::settings(pod, &it.name, probe)))
        .because(killer.and_then(|(probe, _)| super::probe::too_early(pod, it, probe)))
        .because(ended.map(|it| Evidence::last_exit(exit(look, it))))
        .because(Evidence::restarts(it.restart_count, it.waiting_message()));
    let change = |verdict: Verdict, otherwise: Evidence| match template_owner(look, pod) {
        Some(owner) => verdict.next(owner.verb("edit")),
        None => verdict.because(otherwise),
    };
    let limit = memory_limit(pod, it);
    match ended {
        _ if limit.is_some() => change(verdict.because(limit), Evidence::RecreateForLimit),
        Some(ended) if is_lost(ended) => verdict,
        Some(ended) if !has_begun(ended) => change(verdict, Evidence::RecreateForCommand),
        _ if !it.is_running() => verdict.next(pod.logs(&it.name)),
        _ => verdict.next(pod.command(suggest!(
            "pontoon logs {} -c {} --previous",
            pod.name,
            it.name
        ))),
    }
}

/// The failure of a liveness or startup probe during the run that ended.
fn killing_probe<'a>(
    look: &Lookup<'a>,
    pod: &Pod,
    status: &ContainerStatus,
) -> Option<(Probe, &'a str)> {
    let ended = status.last_exit()?;
    let began = time(&ended.started_at)?;
    if is_oom(ended) || !matches!(ended.exit_code, 0 | 137 | 143) {
        return None;
    }
    let mut events = look
        .events(pod)
        .filter(|it| it.is_about(&status.name) && it.times().last() >= Some(began));
    events.find_map(|it| {
        let mut probes = [Probe::Liveness, Probe::Startup].into_iter();
        Some((
            probes.find(|probe| upstream::probe_failed(it.message(), *probe))?,
            it.message(),
        ))
    })
}

pub(super) fn exit(look: &Lookup<'_>, ended: &Terminated) -> Exit {
    Exit {
        status: ended.exit_code,
        reason: ended.reason.text().to_owned(),
        message: ended.message.text().trim().to_owned(),
        age: look.age(time(&ended.finished_at)),
    }
}

/// The limit of a container that was killed for memory.
pub(super) fn memory_limit(pod: &Pod, status: &ContainerStatus) -> Option<Evidence> {
    status.last_exit().filter(|it| is_oom(it))?;
    let resources = pod.container(&status.name)?.resources.as_ref()?;
    Some(Evidence::memory_limit(
        &resources.limits.as_ref()?.get("memory")?.0,
    ))
}
