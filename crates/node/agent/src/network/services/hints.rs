//! Which ready endpoints a node prefers by their hints. Pure.
//!
//! As in kube-proxy, hints of one sort count only if every ready endpoint of the port has some, and one
//! of them is for this node. Hints for nodes go before hints for zones.

use k8s_openapi::api::core::v1::ServiceSpec;
use k8s_openapi::api::discovery::v1::{Endpoint as ApiEndpoint, EndpointHints};
use pontoon_network::dataplane::Endpoint;
use pontoon_types::name::NodeName;

/// `None` when the hints do not count.
pub(super) fn preferred<'a>(
    node: &NodeName,
    zone: Option<&str>,
    spec: &ServiceSpec,
    ready: impl Iterator<Item = (Endpoint, &'a ApiEndpoint)> + Clone,
) -> Option<Vec<Endpoint>> {
    let by_node = chosen(spec, ready.clone(), |hints| {
        Some(
            hints
                .for_nodes
                .as_ref()?
                .iter()
                .any(|it| it.name == node.as_str()),
        )
    });
    by_node.or_else(|| {
        let zone = zone?;
        chosen(spec, ready, |hints| {
            Some(hints.for_zones.as_ref()?.iter().any(|it| it.name == zone))
        })
    })
}

/// `fits` gives `None` for an endpoint without hints of its sort.
fn chosen<'a>(
    spec: &ServiceSpec,
    ready: impl Iterator<Item = (Endpoint, &'a ApiEndpoint)>,
    fits: impl Fn(&EndpointHints) -> Option<bool>,
) -> Option<Vec<Endpoint>> {
    let needs_local = spec.internal_traffic_policy.as_deref() == Some("Local");
    let (mut chosen, mut any_fits) = (Vec::new(), false);
    for (endpoint, listed) in ready {
        let is_near = match &listed.hints {
            // A node knows that its own pod is ready before the pod gets hints.
            None if endpoint.local && spec.traffic_distribution.is_some() => true,
            hints => fits(hints.as_ref()?)?,
        };
        any_fits |= is_near;
        if is_near || (needs_local && endpoint.local) {
            chosen.push(endpoint);
        }
    }
    any_fits.then_some(chosen)
}
