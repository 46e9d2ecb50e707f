//! Which pods are behind a service: EndpointSlices and, for older clients, Endpoints.
//!
//! Follows Kubernetes' endpoint, endpoint slice and endpoint slice mirroring controllers. Services
//! without a selector are left to whoever writes their endpoints; what they write as Endpoints is
//! mirrored into slices.

mod legacy;
mod members;
mod mirror;
mod slices;

use crate::node_health::suspicion;
use k8s_openapi::api::core::v1::Service;
use pontoon_api::selector::LabelSelector;
use pontoon_state::{Change, Key, Object, View};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;

pub use legacy::EndpointsController;
pub use mirror::MirrorController;
pub use slices::EndpointSliceController;

pub(crate) const SERVICES: &str = "services";
const PODS: &str = "pods";

/// Wakes the services that a changed service or pod concerns. For a pod, each service of its
/// namespace is asked.
fn wake_services(change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
    let object = change.object();
    match &*object.key.resource {
        SERVICES => wake(object.key.clone()),
        PODS => {
            // Reading the pod costs more than asking a service, and most pods are in none.
            let mut matter = None;
            for service in view.list(SERVICES, Some(&object.key.namespace)) {
                let selects = |pod: &Option<Arc<Object>>| {
                    pod.as_ref()
                        .is_some_and(|pod| selects(service, pod).unwrap_or(false))
                };
                if (selects(&change.before) || selects(&change.after))
                    && *matter.get_or_insert_with(|| matters(change))
                {
                    wake(service.key.clone());
                }
            }
        }
        _ => {}
    }
}

/// Wakes the services of a node's pods when the node comes, goes, moves to another zone, or when a
/// suspicion of it begins or ends.
fn wake_services_of_node(change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
    let zone = |node: &Option<Arc<Object>>| {
        node.as_ref()
            .map(|node| node.meta.labels.get(members::ZONE).cloned())
    };
    if zone(&change.before) == zone(&change.after) && !suspicion::turns(change) {
        return;
    }
    for pod in view.on_node(&change.object().key.name) {
        for service in view.list(SERVICES, Some(&pod.key.namespace)) {
            if selects(service, pod).unwrap_or(false) {
                wake(service.key.clone());
            }
        }
    }
}

/// What a service selects, without the rest of it.
#[derive(Deserialize)]
struct Selecting {
    spec: Selection,
}

#[derive(Deserialize)]
struct Selection {
    #[serde(default)]
    selector: Option<BTreeMap<String, String>>,
}

fn selects(service: &Object, pod: &Object) -> Option<bool> {
    let selector = service.decode::<Selecting>().ok()?.spec.selector?;
    let has = |(label, value): (&String, &String)| {
        pod.meta.labels.get(label.as_str()).map(|found| &**found) == Some(value.as_str())
    };
    Some(!selector.is_empty() && selector.iter().all(has))
}

/// What endpoints tell of a pod's status, without the rest of it.
#[derive(Deserialize)]
struct Facts {
    #[serde(default)]
    status: StatusFacts,
}

#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
struct StatusFacts {
    phase: Option<String>,
    #[serde(rename = "podIP")]
    pod_ip: Option<String>,
    conditions: Option<Vec<ConditionFacts>>,
}

#[derive(Deserialize)]
struct ConditionFacts {
    #[serde(rename = "type")]
    kind: String,
    status: String,
}

/// Whether a pod's change can change a service: not if only counts or times moved.
fn matters(change: &Change) -> bool {
    let (Some(before), Some(after)) = (&change.before, &change.after) else {
        return true;
    };
    before.meta.labels != after.meta.labels
        || before.meta.deleting != after.meta.deleting
        || before.meta.node != after.meta.node
        || facts(before) != facts(after)
}

/// Whether a pod is Ready, whether it has ended, and its address.
fn facts(pod: &Object) -> Option<(bool, bool, Option<String>)> {
    let status = pod.decode::<Facts>().ok()?.status;
    let is_ready = |found: &ConditionFacts| found.kind == "Ready" && found.status == "True";
    Some((
        status.conditions.iter().flatten().any(is_ready),
        matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")),
        status.pod_ip,
    ))
}

/// The selector of a service that has one and is answered by pods.
fn selector(service: &Service) -> Option<LabelSelector> {
    let spec = service.spec.as_ref()?;
    if spec.type_.as_deref() == Some("ExternalName") {
        return None;
    }
    let selector: &BTreeMap<String, String> = spec
        .selector
        .as_ref()
        .filter(|selector| !selector.is_empty())?;
    Some(LabelSelector::from_map(selector))
}
