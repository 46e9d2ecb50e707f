//! Pods that wait for a volume. Only an event tells of that: their status shows the last run.

use super::{Status, crash};
use crate::{
    lookup::Lookup,
    object::{Items as _, Pod, time},
    pod_sources, upstream,
    verdict::Verdict,
    wording::{Evidence, State},
};
use pontoon_types::internal::suggest;

/// The verdict on a pod in which nothing has started since a mount last failed.
pub(super) fn failed(look: &Lookup<'_>, pod: &Pod) -> Option<Verdict> {
    let is_further = pod.statuses().any(|it| {
        it.is_running() || it.pull().is_some() || (it.cannot_start() && !it.is_backing_off())
    });
    if pod.is_ready() || is_further {
        return None;
    }
    let event = look.events(pod).find(|it| it.has_reason("FailedMount"))?;
    let exits = || pod.statuses().filter_map(Status::last_exit);
    if exits().any(|it| time(&it.started_at) >= event.times().last()) {
        return None;
    }
    let mut volumes = pod.spec.volumes.items();
    let volume = volumes.find(|it| upstream::names_volume(event.message(), &it.name));
    let state = State::mount_failed(volume.map(|it| it.name.clone()));
    let mut verdict = Verdict::unhealthy(state).quoting(event.message());
    let Some(claim) = volume.and_then(|it| it.persistent_volume_claim.as_ref()) else {
        return Some(pod_sources::named(verdict, pod, event.message()).next(pod.verb("describe")));
    };
    if exits().any(crash::is_lost) {
        verdict = verdict.because(Evidence::containers_lost(pod.node()));
    }
    let claim = format!("persistentvolumeclaim/{}", claim.claim_name);
    Some(verdict.next(pod.command(suggest!("pontoon describe {}", claim))))
}
