//! What a node may write, whatever roles it has: Kubernetes' NodeRestriction
//! (`plugin/pkg/admission/noderestriction`). The step of admission is here. The sessions of agents
//! ask [`labels`] and [`addresses`] too.
//!
//! Only changes count. A node keeps whatever it has, also what it could not give itself.

pub mod addresses;
pub mod labels;

use crate::json::items;
use crate::rbac::inherent::node_of;
use crate::{Operation, Review, Stop};
use addresses::Claimant;
use k8s_openapi::Resource as _;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use k8s_openapi::api::resource::v1::{ResourceClaim, ResourceSlice};
use k8s_openapi::api::storage::v1::CSINode;
use pontoon_api::Resource as _;
use pontoon_api::device_claim;
use pontoon_state::View;
use serde_json::Value;
use std::collections::BTreeSet;

/// What of a claim's status tells how far its node has grown it.
const GROWTH: [&str; 4] = [
    "capacity",
    "conditions",
    "allocatedResources",
    "allocatedResourceStatuses",
];

/// What a node does not change of its pods. Services and controllers go by labels and owners.
const POD_FIXED: [&str; 6] = [
    "/metadata/labels",
    "/metadata/ownerReferences",
    "/metadata/finalizers",
    "/status/resourceClaimStatuses",
    "/status/extendedResourceClaimStatus",
    "/status/nominatedNodeName",
];

/// What a node never sets on its Node. All nodes route to the pod range. An owner that does not
/// exist has the Node collected, and it would come back without taints. A finalizer keeps it.
const NODE_FIXED: [&str; 5] = [
    "/spec/podCIDR",
    "/spec/podCIDRs",
    "/spec/configSource",
    "/metadata/ownerReferences",
    "/metadata/finalizers",
];

/// What a node sets only when it registers.
const NODE_AT_FIRST: [&str; 2] = ["/spec/taints", "/spec/unschedulable"];

/// The step of admission.
pub(crate) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let Some(node) = node_of(review.user) else {
        return Ok(());
    };
    let (target, new) = (review.target, object.unwrap_or(&Value::Null));
    let is_own = target.name == node;
    let kind = target.descriptor();
    let objection = match (kind.group, kind.plural) {
        ("", Node::RESOURCE) | (CSINode::GROUP, CSINode::URL_PATH_SEGMENT) if !is_own => {
            Some("may write only the object of its own name".to_owned())
        }
        (Lease::GROUP, Lease::URL_PATH_SEGMENT)
            if !is_own || target.namespace != "kube-node-lease" =>
        {
            Some("may write only the Lease of its own name in kube-node-lease".to_owned())
        }
        ("", Node::RESOURCE) => of_node(review, node, new),
        ("", Pod::RESOURCE) => of_pod(review, node, new),
        ("", PersistentVolumeClaim::RESOURCE) => of_claim(review, new),
        (ResourceSlice::GROUP, ResourceSlice::URL_PATH_SEGMENT) => {
            let slice = review.old_as::<ResourceSlice>()?.or(review.new_as()?);
            let owner = slice.and_then(|it| it.spec.node_name.as_deref());
            (owner != Some(node)).then(|| "may write only slices with its own nodeName".to_owned())
        }
        _ => None,
    };
    objection.map_or(Ok(()), |why| {
        Err(target.forbidden(format!("node {node:?} {why}")).into())
    })
}

/// Whether a pod is bound to this node.
#[must_use]
pub fn has_pod(view: &View, node: &str, namespace: &str, name: &str) -> bool {
    let pod = view.of::<Pod>().find(namespace, name);
    pod.is_some_and(|pod| pod.meta().node.as_deref() == Some(node))
}

/// Whether a ResourceSlice names this node.
pub(crate) fn has_slice(view: &View, node: &str, name: &str) -> bool {
    let slice = view.of::<ResourceSlice>().find("", name);
    slice
        .and_then(|it| it.content().ok()?.spec.node_name)
        .is_some_and(|it| it == node)
}

/// Whether a ResourceClaim is reserved for a pod of this node.
pub(crate) fn has_consumer(view: &View, node: &str, namespace: &str, name: &str) -> bool {
    let claim = view
        .of::<ResourceClaim>()
        .find(namespace, name)
        .and_then(|it| it.content().ok());
    let mut consumers = claim.iter().flat_map(device_claim::consumers);
    consumers.any(|it| device_claim::is_pod(it) && has_pod(view, node, namespace, &it.name))
}

fn of_node(review: &Review<'_>, node: &str, new: &Value) -> Option<String> {
    let old = review.old.unwrap_or(&Value::Null);
    let fixed = match review.operation {
        Operation::Create => changed(old, new, &NODE_FIXED),
        Operation::Update => changed(old, new, &[&NODE_FIXED[..], &NODE_AT_FIRST].concat()),
        Operation::Delete => return Some("may not delete its Node, which has its taints".into()),
        Operation::Connect => return None,
    };
    if let Some(field) = fixed {
        return Some(format!("may not set its own {field}"));
    }
    let (before, after) = (&old["metadata"]["labels"], &new["metadata"]["labels"]);
    let keys = [before, after].into_iter().filter_map(Value::as_object);
    let keys: BTreeSet<&String> = keys.flat_map(|labels| labels.keys()).collect();
    let is_refused = |key: &&str| {
        before[*key] != after[*key] && !labels::may_set(review.view, node, key, &after[*key])
    };
    let refused: Vec<&str> = keys
        .into_iter()
        .map(String::as_str)
        .filter(is_refused)
        .collect();
    if !refused.is_empty() {
        let labels = refused.join(", ");
        return Some(format!(
            "may not set or remove these labels, an administrator may: {labels}"
        ));
    }
    let claimant = Claimant::of(review.view, review.request, node, old);
    let (_, refusals) = claimant.sift(&new["status"]["addresses"]);
    refusals.first().map(|why| format!("may not have {why}"))
}

fn of_pod(review: &Review<'_>, node: &str, new: &Value) -> Option<String> {
    let target = review.target;
    let is_done_by_nodes = matches!(
        (review.operation, target.subresource.as_str()),
        (Operation::Delete, _) | (Operation::Update, "status") | (Operation::Create, "eviction")
    );
    if !is_done_by_nodes {
        return Some("may only report, evict and delete its pods".into());
    }
    if !has_pod(review.view, node, &target.namespace, &target.name) {
        return Some("may touch only the pods that are bound to it".into());
    }
    let old = review.old.filter(|_| !new.is_null())?;
    if let Some(field) = changed(old, new, &POD_FIXED) {
        return Some(format!("may not change {field} of a pod"));
    }
    let foreign = addresses::foreign_to_pods(review.view, node, &new["status"], &old["status"]);
    let (field, address) = foreign.first()?;
    Some(format!(
        "may not report {address} as {field}: it is not an address of the node or of its pod range"
    ))
}

fn of_claim(review: &Review<'_>, new: &Value) -> Option<String> {
    let rest = |claim: &Value| {
        let mut claim = claim.clone();
        for (part, members) in [
            ("status", &GROWTH[..]),
            ("metadata", &["resourceVersion", "managedFields"]),
        ] {
            if let Some(part) = claim.get_mut(part).and_then(Value::as_object_mut) {
                part.retain(|member, _| !members.contains(&member.as_str()));
            }
        }
        claim
    };
    let is_growth =
        review.target.subresource == "status" && review.old.map(rest) == Some(rest(new));
    (!is_growth).then(|| format!("may change only status.{{{}}}", GROWTH.join(",")))
}

/// The first of these fields that differs. An empty list is the same as none.
fn changed(old: &Value, new: &Value, pointers: &[&str]) -> Option<String> {
    fn set<'a>(object: &'a Value, pointer: &str) -> Option<&'a Value> {
        let is_empty = |it: &Value| it.is_null() || (it.is_array() && items(it).len() == 0);
        object.pointer(pointer).filter(|value| !is_empty(value))
    }
    let differs = |pointer: &&&str| set(old, pointer) != set(new, pointer);
    Some(pointers.iter().find(differs)?[1..].replace('/', "."))
}
