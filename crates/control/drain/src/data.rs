//! What a drain says of the data on its node. It is pure.

use crate::replicas::is_replicated;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use pontoon_api::volume;
use pontoon_objects::internal::{Data, find_readable};
use pontoon_objects::summaries::PodSummary;
use pontoon_state::seeded::{VolumeBug, makes_volume_bug};
use pontoon_state::{Key, Stored, View};
use pontoon_wire::internal::pontoon::v1::{DrainProgress, DrainRequest};

/// The PVCs of a pod, without those that go with it.
pub(crate) fn claims(pod: Stored<'_, Pod>) -> Vec<Key> {
    let summary = pod.summary::<PodSummary>();
    let names = summary.iter().flat_map(|it| &it.claims);
    let is_own = |name: &str| {
        let of_template = summary.as_ref().is_ok_and(|it| it.has_ephemeral_volume);
        of_template
            && name
                .strip_prefix(&*pod.key().name)
                .is_some_and(|it| it.starts_with('-'))
    };
    let names = names.filter(|it| !is_own(it));
    names
        .map(|it| Key::of::<PersistentVolumeClaim>(&pod.key().namespace, it))
        .collect()
}

/// The name of a PVC of this pod whose volume only the node has, and keeps having.
pub(crate) fn tie(view: &View, data: &[Data], pod: Stored<'_, Pod>) -> Option<String> {
    let mut claims = claims(pod).into_iter();
    let claim =
        claims.find(|it| data.contains(&Data::Volume(it.clone())) && !is_replicated(view, it))?;
    Some(claim.name.to_string())
}

/// The data that the pods which go would not find again, or that would stay behind.
pub(crate) fn losses(
    view: &View,
    asked: &DrainRequest,
    data: &[Data],
    leaving: &[Stored<'_, Pod>],
) -> Vec<String> {
    let mut losses = Vec::new();
    for pod in leaving
        .iter()
        .filter(|_| !makes_volume_bug(VolumeBug::DrainSkipsDeletedClaim))
    {
        let deleted = claims(*pod).into_iter();
        let deleted = deleted.filter(|it| view.get(it).is_some_and(|it| it.meta.deleting));
        losses.extend(deleted.map(|claim| {
            format!(
                "pod {} holds the deleted PVC {}, which goes with it (`pontoon undo` of that deletion keeps the PVC)",
                pod.key().path(),
                claim.name
            )
        }));
    }
    let takes_all = asked.pod_selector.is_empty();
    for it in data.iter().filter(|_| asked.move_volumes) {
        match it {
            Data::HostPath { pod, path }
                if takes_all || leaving.iter().any(|it| it.key() == pod) =>
            {
                losses.push(format!(
                    "pod {} can write to the host path {path}, which stays on the node",
                    pod.path()
                ));
            }
            Data::Disk(claim)
                if takes_all || leaving.iter().any(|pod| claims(*pod).contains(claim)) =>
            {
                losses.push(format!("{it} stays on the node"));
            }
            _ => {}
        }
    }
    losses
}

/// The last word of a drain that was to take all data along.
pub(crate) fn judge_rest(
    view: &View,
    asked: &DrainRequest,
    data: &[Data],
    progress: &mut DrainProgress,
) {
    for it in data {
        let left = format!("node {} still has {it}", asked.node);
        let claim = match it {
            Data::Volume(key) => {
                find_readable::<PersistentVolumeClaim>(view, &key.namespace, &key.name)
            }
            _ => None,
        };
        let list = match claim {
            _ if matches!(it, Data::Former { .. }) || (asked.force && claim.is_none()) => {
                &mut progress.warnings
            }
            Some(claim) if claim.metadata.deletion_timestamp.is_some() && asked.force => {
                &mut progress.warnings
            }
            // It can move when it is bound, and goes when its deletion ends.
            Some(claim)
                if volume::bound_volume(&claim).is_none()
                    || claim.metadata.deletion_timestamp.is_some() =>
            {
                &mut progress.waiting
            }
            _ => &mut progress.failures,
        };
        list.push(left);
    }
}
