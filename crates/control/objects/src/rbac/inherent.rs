//! Rights that need no role: those of administrators, of nodes, and of a pod to its own object.

use super::Request;
use crate::{User, certificates, node_restriction, references};
use k8s_openapi::Resource as _;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Endpoints, Namespace, Node, Pod, Secret, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::node::v1::RuntimeClass;
use k8s_openapi::api::resource::v1::{ResourceClaim, ResourceSlice};
use k8s_openapi::api::storage::v1::{CSIDriver, CSINode};
use pontoon_api::Resource as _;
use pontoon_state::{Key, View};

/// Where a token says which pod has it.
pub(crate) const POD: &str = "authentication.kubernetes.io/pod-name";

pub(super) fn allows(view: &View, user: &User, request: &Request<'_>) -> bool {
    if user.in_group("system:masters") {
        return true;
    }
    let node = node_of(user);
    if !request.path.is_empty() {
        let is_index = request.path == "/" && user.in_group("system:authenticated");
        return request.verb == "get" && (is_index || node.is_some());
    }
    node.map_or_else(
        || is_own_pod(user, request),
        |node| node_may(view, node, request),
    )
}

pub(crate) fn node_of(user: &User) -> Option<&str> {
    let name = user.name.strip_prefix("system:node:")?;
    (!name.is_empty() && user.in_group("system:nodes")).then_some(name)
}

fn is_own_pod(user: &User, request: &Request<'_>) -> bool {
    let account = user
        .name
        .strip_prefix("system:serviceaccount:")
        .and_then(|rest| rest.split_once(':'));
    let pod = user.extra.get(POD).and_then(|names| names.first());
    account.zip(pod).is_some_and(|((namespace, _), name)| {
        *request
            == Request {
                verb: "get",
                resource: Pod::RESOURCE,
                namespace,
                name,
                ..Request::default()
            }
    })
}

/// A node reads its pods, what they name and what services are made of, and writes its own Node and
/// Lease.
fn node_may(view: &View, node: &str, request: &Request<'_>) -> bool {
    let Request {
        verb,
        namespace,
        name,
        ..
    } = *request;
    let reads = matches!(verb, "get" | "list" | "watch");
    // A new object has its name only in admission.
    let own = name == node || (verb == "create" && name.is_empty());
    matches!(request.subresource, "" | "status")
        && match (request.group, request.resource) {
            ("", Node::RESOURCE) => own && (reads || matches!(verb, "create" | "update" | "patch")),
            ("", Pod::RESOURCE) if verb == "get" => {
                node_restriction::has_pod(view, node, namespace, name)
            }
            ("", Pod::RESOURCE) => reads && request.node == node,
            (Lease::GROUP, Lease::URL_PATH_SEGMENT) => own && namespace == "kube-node-lease",
            (ResourceClaim::GROUP, ResourceClaim::URL_PATH_SEGMENT) => {
                verb == "get" && node_restriction::has_consumer(view, node, namespace, name)
            }
            (ResourceSlice::GROUP, ResourceSlice::URL_PATH_SEGMENT) => match verb {
                "create" => true,
                "list" | "watch" | "deletecollection" => request.node == node,
                _ => node_restriction::has_slice(view, node, name),
            },
            (certificates::GROUP, certificates::PLURAL) => reads || verb == "create",
            ("", Service::RESOURCE | Endpoints::RESOURCE | Namespace::RESOURCE)
            | (EndpointSlice::GROUP, EndpointSlice::URL_PATH_SEGMENT)
            | (RuntimeClass::GROUP, RuntimeClass::URL_PATH_SEGMENT) => reads,
            (CSIDriver::GROUP, CSIDriver::URL_PATH_SEGMENT) => reads,
            (CSINode::GROUP, CSINode::URL_PATH_SEGMENT) => own && verb == "get",
            ("", Secret::RESOURCE | ConfigMap::RESOURCE) => reads && is_needed(view, node, request),
            _ => verb == "get" && is_needed(view, node, request),
        }
}

/// Whether the request is for one object that the node's session would bring it for a pod.
fn is_needed(view: &View, node: &str, request: &Request<'_>) -> bool {
    if request.name.is_empty() || !request.subresource.is_empty() {
        return false;
    }
    let resource = match request.group {
        "" => request.resource.to_owned(),
        group => format!("{}.{group}", request.resource),
    };
    let wanted = Key::new(&resource, request.namespace, request.name);
    let pods = view.of::<Pod>().on_node(node);
    pods.filter(|pod| wanted.namespace.is_empty() || pod.key().namespace == wanted.namespace)
        .flat_map(|pod| references::of(&pod.object()).unwrap_or_default())
        .any(|key| key == wanted || references::volume_of(view, &key).as_ref() == Some(&wanted))
}
