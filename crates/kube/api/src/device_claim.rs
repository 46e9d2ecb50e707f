//! What the claims of dynamic resource allocation (`resource.k8s.io`) say.

use k8s_openapi::api::resource::v1::{
    AllocationResult, DeviceRequest, DeviceRequestAllocationResult, ExactDeviceRequest,
    ResourceClaim, ResourceClaimConsumerReference, ResourceClaimSpec,
};

/// Keeps a claim that a scheduler has allocated.
pub const FINALIZER: &str = "resource.kubernetes.io/delete-protection";

/// The requests of a claim or of a template.
#[must_use]
pub fn requests(spec: &ResourceClaimSpec) -> &[DeviceRequest] {
    let requests = spec.devices.as_ref().and_then(|it| it.requests.as_deref());
    requests.unwrap_or_default()
}

/// The ways to serve a request, the best first. Each has the name that results give it: `request`
/// or `request/subrequest`.
#[must_use]
pub fn alternatives(request: &DeviceRequest) -> Vec<(String, ExactDeviceRequest)> {
    let listed = request.first_available.iter().flatten().cloned().map(|it| {
        let exact = ExactDeviceRequest {
            admin_access: None,
            allocation_mode: it.allocation_mode,
            capacity: it.capacity,
            count: it.count,
            device_class_name: it.device_class_name,
            selectors: it.selectors,
            tolerations: it.tolerations,
        };
        (format!("{}/{}", request.name, it.name), exact)
    });
    let only = request.exactly.clone().map(|it| (request.name.clone(), it));
    only.into_iter().chain(listed).collect()
}

/// What a claim was given.
#[must_use]
pub fn allocation(claim: &ResourceClaim) -> Option<&AllocationResult> {
    claim.status.as_ref()?.allocation.as_ref()
}

/// The devices of an allocation.
#[must_use]
pub fn results(allocation: Option<&AllocationResult>) -> &[DeviceRequestAllocationResult] {
    let results = allocation.and_then(|it| it.devices.as_ref()?.results.as_deref());
    results.unwrap_or_default()
}

/// Those who may use a claim.
#[must_use]
pub fn consumers(claim: &ResourceClaim) -> &[ResourceClaimConsumerReference] {
    let all = claim
        .status
        .as_ref()
        .and_then(|it| it.reserved_for.as_deref());
    all.unwrap_or_default()
}

/// Whether a consumer is a pod, which is then in the claim's namespace.
#[must_use]
pub fn is_pod(consumer: &ResourceClaimConsumerReference) -> bool {
    consumer.resource == "pods" && consumer.api_group.as_deref().is_none_or(str::is_empty)
}
