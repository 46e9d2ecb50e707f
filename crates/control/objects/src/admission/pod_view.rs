//! The pod or the template of a write, in one shape for all kinds that have one.

use crate::typed::Lazy;
use crate::{Review, Target, VerbError};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{
    ContainerPort, Lifecycle, Pod, PodSpec, PodTemplate, PodTemplateSpec, Probe,
    ReplicationController, SecurityContext, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use std::collections::BTreeMap;

/// A pod or a template.
#[derive(Clone, Copy)]
pub(super) struct PodView<'a> {
    metadata: Option<&'a ObjectMeta>,
    pub(super) spec: &'a PodSpec,
}

/// A container or an ephemeral container. They have the same fields in two types.
pub(super) struct ContainerView<'a> {
    pub(super) name: &'a str,
    pub(super) image: Option<&'a str>,
    pub(super) ports: &'a [ContainerPort],
    pub(super) volume_mounts: &'a [VolumeMount],
    pub(super) security_context: Option<&'a SecurityContext>,
    pub(super) probes: [Option<&'a Probe>; 3],
    pub(super) lifecycle: Option<&'a Lifecycle>,
}

macro_rules! container_view {
    ($it:ident) => {
        ContainerView {
            name: &$it.name,
            image: $it.image.as_deref(),
            ports: $it.ports.as_deref().unwrap_or_default(),
            volume_mounts: $it.volume_mounts.as_deref().unwrap_or_default(),
            security_context: $it.security_context.as_ref(),
            probes: [
                &$it.liveness_probe,
                &$it.readiness_probe,
                &$it.startup_probe,
            ]
            .map(Option::as_ref),
            lifecycle: $it.lifecycle.as_ref(),
        }
    };
}

impl<'a> PodView<'a> {
    /// The pod or the template that a write brings. A pod that keeps its images is not judged
    /// again, so one from before a rule can still lose its finalizers and change its labels.
    pub(super) fn written(review: &'a Review<'_>) -> Result<Option<Self>, VerbError> {
        let (target, is_pod) = (review.target, review.target.is_kind::<Pod>());
        if !matches!(
            (&*target.subresource, is_pod),
            ("", _) | ("ephemeralcontainers", true)
        ) {
            return Ok(None);
        }
        let Some(new) = Self::within(&review.typed_new, target)? else {
            return Ok(None);
        };
        let images = |pod: Self| pod.containers().map(|it| it.image);
        let old = review.old_as::<Pod>()?.and_then(Self::of_pod);
        let runs_the_same = old.is_some_and(|old| images(old).eq(images(new)));
        Ok((!runs_the_same).then_some(new))
    }

    /// The pod or the template in the old or the new object of a review.
    pub(super) fn within(object: &'a Lazy<'_>, target: &Target) -> Result<Option<Self>, VerbError> {
        let template = if let Some(pod) = object.get::<Pod>(target)? {
            return Ok(Self::of_pod(pod));
        } else if let Some(it) = object.get::<Deployment>(target)? {
            it.spec.as_ref().map(|spec| &spec.template)
        } else if let Some(it) = object.get::<ReplicaSet>(target)? {
            it.spec.as_ref().and_then(|spec| spec.template.as_ref())
        } else if let Some(it) = object.get::<StatefulSet>(target)? {
            it.spec.as_ref().map(|spec| &spec.template)
        } else if let Some(it) = object.get::<DaemonSet>(target)? {
            it.spec.as_ref().map(|spec| &spec.template)
        } else if let Some(it) = object.get::<Job>(target)? {
            it.spec.as_ref().map(|spec| &spec.template)
        } else if let Some(it) = object.get::<CronJob>(target)? {
            it.spec.job_template.spec.as_ref().map(|job| &job.template)
        } else if let Some(it) = object.get::<ReplicationController>(target)? {
            it.spec.as_ref().and_then(|spec| spec.template.as_ref())
        } else if let Some(it) = object.get::<PodTemplate>(target)? {
            it.template.as_ref()
        } else {
            None
        };
        Ok(template.and_then(Self::of_template))
    }

    fn of_pod(pod: &'a Pod) -> Option<Self> {
        Some(Self {
            metadata: Some(&pod.metadata),
            spec: pod.spec.as_ref()?,
        })
    }

    pub(super) fn annotations(self) -> Option<&'a BTreeMap<String, String>> {
        self.metadata?.annotations.as_ref()
    }

    /// Init containers, containers, and ephemeral containers, in this order.
    pub(super) fn containers(self) -> impl Iterator<Item = ContainerView<'a>> {
        let lasting = pontoon_api::pod::all_containers(self.spec);
        let ephemeral = self.spec.ephemeral_containers.iter().flatten();
        lasting
            .map(|it| container_view!(it))
            .chain(ephemeral.map(|it| container_view!(it)))
    }

    pub(super) fn of_template(template: &'a PodTemplateSpec) -> Option<Self> {
        Some(Self {
            metadata: template.metadata.as_ref(),
            spec: template.spec.as_ref()?,
        })
    }
}
