//! Whether a pod's replacement may start while the pod still runs.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentStrategy};
use k8s_openapi::api::core::v1::PodSpec;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_types::{internal::restart::SPARES, volume::annotation};

/// Whether a pod of a Deployment may get a spare of the same version.
#[must_use]
pub fn allows_spares(deployment: &Deployment) -> bool {
    let strategy = deployment.spec.as_ref().and_then(|it| it.strategy.as_ref());
    strategy.is_none_or(is_allowed) || annotation(&deployment.metadata, SPARES) == Some("true")
}

/// Whether a Deployment allows more pods than replicas.
fn is_allowed(strategy: &DeploymentStrategy) -> bool {
    let rolling = strategy.rolling_update.as_ref();
    let has_surge = match rolling.and_then(|it| it.max_surge.as_ref()) {
        None => true,
        Some(IntOrString::Int(count)) => *count > 0,
        Some(IntOrString::String(text)) => text
            .trim_end_matches('%')
            .parse::<u64>()
            .is_ok_and(|it| it > 0),
    };
    has_surge && strategy.type_.as_deref() != Some("Recreate")
}

/// Whether a pod has a PVC or a ResourceClaim.
#[must_use]
pub fn has_claim(spec: &PodSpec) -> bool {
    let mut volumes = spec.volumes.iter().flatten();
    volumes.any(|it| it.persistent_volume_claim.is_some() || it.ephemeral.is_some())
        || spec
            .resource_claims
            .as_ref()
            .is_some_and(|it| !it.is_empty())
}

/// Whether a pod has neither a claim nor a hostPath volume.
#[must_use]
pub fn may_run_twice(spec: &PodSpec) -> bool {
    !has_claim(spec)
        && spec
            .volumes
            .iter()
            .flatten()
            .all(|it| it.host_path.is_none())
}
