//! The operations that a drain, a reboot or an upgrade waits for. It is pure.

use crate::data::claims;
use k8s_openapi::api::core::v1::Pod;
use pontoon_objects::internal::operation::{Member, Operation};
use pontoon_state::seeded::{VolumeBug, makes_volume_bug};
use pontoon_state::{Stored, View};

/// Those that take data from a node, or bring data to it.
#[must_use]
pub fn operations_on(view: &View, node: &str) -> Vec<Member> {
    let mut all = running(view);
    all.retain(|(_, it)| it.former_node == node || it.destination() == node);
    all
}

pub(crate) fn running(view: &View) -> Vec<Member> {
    let all = Operation::groups(view).into_iter().flatten();
    let is_seen =
        |it: &Operation| !it.is_restore() || !makes_volume_bug(VolumeBug::RestoreIgnoresDrain);
    all.filter(|(_, it)| !it.is_over() && is_seen(it)).collect()
}

/// Whether one of these operations has a PVC of the pod.
pub(crate) fn is_locked(pod: Stored<'_, Pod>, operations: &[Member]) -> bool {
    claims(pod)
        .iter()
        .any(|claim| operations.iter().any(|(path, _)| *path == claim.path()))
}
