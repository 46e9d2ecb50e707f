//! Rights that need no role: those of administrators, of nodes, and of a pod to its own object.

use super::Request;
use crate::{User, certificates, node_restriction};
use pontoon_state::View;

/// Where a token says which pod has it.
pub(crate) const POD: &str = "authentication.kubernetes.io/pod-name";
const COORDINATION: &str = "coordination.k8s.io";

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
                resource: "pods",
                namespace,
                name,
                ..Request::default()
            }
    })
}

/// A node reads its pods and what services are made of, and writes its own Node and Lease. Secrets
/// come with its assignments, never by asking.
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
            ("", "nodes") => own && (reads || matches!(verb, "create" | "update" | "patch")),
            ("", "pods") if verb == "get" => node_restriction::has_pod(view, node, namespace, name),
            ("", "pods") => reads && request.node == node,
            (COORDINATION, "leases") => own && namespace == "kube-node-lease",
            (certificates::GROUP, certificates::PLURAL) => reads || verb == "create",
            ("", "services" | "endpoints" | "namespaces")
            | ("discovery.k8s.io", "endpointslices")
            | ("node.k8s.io", "runtimeclasses") => reads,
            _ => false,
        }
}
