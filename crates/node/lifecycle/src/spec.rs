//! The parts of a pod's spec that many steps read.

use crate::ephemeral;
use k8s_openapi::api::core::v1::{Container, Pod, PodSecurityContext, Volume};
use std::borrow::Cow;

/// The init containers, and then the regular ones.
pub fn containers(pod: &Pod) -> impl Iterator<Item = &Container> {
    (pod.spec.iter()).flat_map(|it| it.init_containers.iter().flatten().chain(&it.containers))
}

/// An init, regular or ephemeral container by its name.
pub fn container_spec<'p>(pod: &'p Pod, name: &str) -> Option<Cow<'p, Container>> {
    let lasting = containers(pod).find(|c| c.name == name);
    lasting.map(Cow::Borrowed).or_else(|| {
        let added = ephemeral::of(pod).find(|c| c.name == name)?;
        Some(Cow::Owned(ephemeral::as_container(added)))
    })
}

/// All volumes.
pub fn volumes(pod: &Pod) -> impl Iterator<Item = &Volume> {
    pod.spec.iter().flat_map(|it| it.volumes.iter().flatten())
}

/// The security context of the whole pod.
pub fn security(pod: &Pod) -> Option<&PodSecurityContext> {
    pod.spec.as_ref()?.security_context.as_ref()
}
