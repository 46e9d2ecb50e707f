//! Pods that wait for a node.

use crate::cluster::pod_key;
use crate::shape::{Shape, Shaped};
use k8s_openapi::api::core::v1::Pod;
use pontoon_types::PodUid;
use std::sync::Arc;

pub use crate::compat::unsupported;

/// The scheduler names that are ours; Kubernetes fills in the first.
pub const SCHEDULER_NAMES: [&str; 2] = ["default-scheduler", "pontoon-scheduler"];

/// A pod read for placement. Made by [`crate::Cluster::pending`].
#[derive(Debug, Clone)]
pub struct PendingPod {
    pub(crate) key: Arc<str>,
    pub(crate) uid: PodUid,
    pub(crate) priority: i32,
    pub(crate) shape: Shaped,
}

impl PendingPod {
    pub(crate) fn read(pod: &Pod, shape: Shape) -> Option<Self> {
        Some(Self {
            key: pod_key(pod)?,
            uid: PodUid::new(pod.metadata.uid.as_deref().unwrap_or_default()),
            priority: pod
                .spec
                .as_ref()
                .and_then(|spec| spec.priority)
                .unwrap_or(0),
            shape: Shaped::new(shape),
        })
    }

    /// Another pod of the same template.
    #[must_use]
    pub fn sibling(&self, key: &str, uid: &str) -> Self {
        Self {
            key: key.into(),
            uid: PodUid::new(uid),
            priority: self.priority,
            shape: self.shape.clone(),
        }
    }

    /// `namespace/name`.
    #[must_use]
    pub fn key(&self) -> &Arc<str> {
        &self.key
    }

    /// Its uid.
    #[must_use]
    pub fn uid(&self) -> &PodUid {
        &self.uid
    }

    /// Whether both ask for the same, with the same priority.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        self.priority == other.priority && self.shape == other.shape
    }

    /// Higher goes first.
    #[must_use]
    pub fn priority(&self) -> i32 {
        self.priority
    }
}

/// Whether a pod waits for this scheduler: it has no node, is not ended, being deleted or gated,
/// and names no other scheduler.
#[must_use]
pub fn is_pending(pod: &Pod) -> bool {
    let Some(spec) = &pod.spec else {
        return false;
    };

    let ours = spec
        .scheduler_name
        .as_deref()
        .is_none_or(|name| name.is_empty() || SCHEDULER_NAMES.contains(&name));
    let gated = spec
        .scheduling_gates
        .as_ref()
        .is_some_and(|gates| !gates.is_empty());
    ours && !gated
        && spec.node_name.as_deref().is_none_or(str::is_empty)
        && pod.metadata.deletion_timestamp.is_none()
        && !pontoon_types::pod::is_terminal(pod)
}
