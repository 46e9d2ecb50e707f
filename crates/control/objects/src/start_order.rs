//! Which pods have a start order. Admission gives them a scheduling gate, and a controller removes it.

use crate::{Review, Stop};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{Pod, PodSchedulingGate, ReplicationController};
use pontoon_api::start_order::{GATE, START_AFTER};
use pontoon_api::{Body, Resource as _};
use pontoon_state::{DecodeError, Key, Object, Owner, Summary, View};
use serde::Deserialize;
use std::sync::Arc;

/// The annotation [`START_AFTER`] of any object.
#[derive(Debug, Default, Deserialize)]
#[non_exhaustive]
pub struct StartAfter {
    /// Its value.
    #[serde(rename = "pontoon/start-after")]
    pub text: Option<Box<str>>,
}

impl Summary for StartAfter {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        #[derive(Deserialize)]
        struct Annotated {
            metadata: Metadata,
        }
        #[derive(Deserialize)]
        struct Metadata {
            annotations: Option<StartAfter>,
        }
        Ok(object
            .select::<Annotated>()?
            .metadata
            .annotations
            .unwrap_or_default())
    }
}

/// The key of an owner, if that is a built-in workload.
#[must_use]
pub fn workload_key(namespace: &str, owner: &Owner) -> Option<Key> {
    let resource = match (&*owner.api_version, &*owner.kind) {
        ("apps/v1", "ReplicaSet") => ReplicaSet::RESOURCE,
        ("apps/v1", "Deployment") => Deployment::RESOURCE,
        ("apps/v1", "StatefulSet") => StatefulSet::RESOURCE,
        ("apps/v1", "DaemonSet") => DaemonSet::RESOURCE,
        ("batch/v1", "Job") => Job::RESOURCE,
        ("batch/v1", "CronJob") => CronJob::RESOURCE,
        ("v1", "ReplicationController") => ReplicationController::RESOURCE,
        _ => return None,
    };
    Some(Key::new(resource, namespace, &owner.name))
}

/// The workload that controls a pod, and the one that controls that.
#[must_use]
pub fn workloads<'a>(
    view: &'a View,
    namespace: &str,
    controller: Option<&Owner>,
) -> [Option<&'a Arc<Object>>; 2] {
    let find = |owner: &Owner| {
        let found = view.get(&workload_key(namespace, owner)?);
        found.filter(|it| it.meta.uid == owner.uid)
    };
    let near = controller.and_then(find);
    [near, near.and_then(|it| it.controller()).and_then(find)]
}

/// The annotations that a pod has through its [`workloads`].
///
/// # Errors
/// A workload cannot be read.
pub fn inherited(
    view: &View,
    namespace: &str,
    controller: Option<&Owner>,
) -> Result<Vec<Box<str>>, DecodeError> {
    let [near, far] = workloads(view, namespace, controller);
    // A ReplicaSet keeps its copy of an annotation that its Deployment has lost.
    let near = near.filter(|it| far.is_none() || !it.key.is::<ReplicaSet>());
    let mut texts = Vec::new();
    for workload in near.into_iter().chain(far) {
        texts.extend(view.summary::<StartAfter>(workload)?.text.clone());
    }
    Ok(texts)
}

/// The step of admission that adds the gate. A pod has the label exactly as long as the gate, because
/// the controller finds it by the label.
pub(crate) fn mutate(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    if !review.writes_kind::<Pod>() {
        return Ok(());
    }
    let pod: &Pod = review.read(body)?;
    let gates = pod.spec.iter().flat_map(|it| &it.scheduling_gates);
    let has_gate = gates.flatten().any(|gate| gate.name == GATE);
    let needs_gate = !has_gate && review.old.is_none() && has_order(review, pod);
    let label = pod.metadata.labels.as_ref().and_then(|it| it.get(GATE));
    if !needs_gate && has_gate == label.is_some_and(|it| it == "true") {
        return Ok(());
    }
    Ok(review.edit(body, |pod: &mut Pod| {
        if let Some(spec) = pod.spec.as_mut().filter(|_| needs_gate) {
            let gates = spec.scheduling_gates.get_or_insert_default();
            gates.push(PodSchedulingGate { name: GATE.into() });
        }
        let labels = pod.metadata.labels.get_or_insert_default();
        if has_gate || needs_gate {
            labels.insert(GATE.into(), "true".into());
        } else {
            labels.remove(GATE);
        }
    })?)
}

fn has_order(review: &Review<'_>, pod: &Pod) -> bool {
    // No scheduler sees a pod that names its node.
    if pod.spec.as_ref().is_none_or(|it| it.node_name.is_some()) {
        return false;
    }
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let controller = owners
        .find(|it| it.controller == Some(true))
        .map(|it| Owner {
            api_version: it.api_version.as_str().into(),
            kind: it.kind.as_str().into(),
            name: it.name.as_str().into(),
            uid: it.uid.as_str().into(),
            controller: true,
            block_owner_deletion: false,
        });
    let inherited = inherited(review.view, &review.target.namespace, controller.as_ref());
    let mut annotations = pod.metadata.annotations.iter();
    annotations.any(|it| it.contains_key(START_AFTER)) || !inherited.is_ok_and(|it| it.is_empty())
}
