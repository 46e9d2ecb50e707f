//! What a node may write, whatever roles it has: Kubernetes' NodeRestriction
//! (`plugin/pkg/admission/noderestriction`). The step of admission is here. The sessions of agents
//! ask [`labels`] and [`addresses`] too.
//!
//! Only changes count. A node keeps whatever it has, also what it could not give itself.

pub mod addresses;
pub mod labels;

use crate::rbac::inherent::node_of;
use crate::{Operation, Review, Stop};
use addresses::Claimant;
use k8s_openapi::Resource as _;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod, PodStatus};
use k8s_openapi::api::resource::v1::{ResourceClaim, ResourceSlice};
use k8s_openapi::api::storage::v1::CSINode;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::Resource as _;
use pontoon_api::device_claim;
use pontoon_state::View;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// What of a claim's status tells how far its node has grown it.
const GROWTH: [&str; 4] = [
    "capacity",
    "conditions",
    "allocatedResources",
    "allocatedResourceStatuses",
];

/// The step of admission.
pub(crate) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    let Some(node) = node_of(review.user) else {
        return Ok(());
    };
    let target = review.target;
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
        ("", Node::RESOURCE) => of_node(review, node, review.old_as()?, review.new_as()?),
        ("", Pod::RESOURCE) => of_pod(review, node, review.update_of()?),
        ("", PersistentVolumeClaim::RESOURCE) => of_claim(review, review.update_of()?),
        (ResourceSlice::GROUP, ResourceSlice::URL_PATH_SEGMENT) => {
            let slice = review.old_as::<ResourceSlice>()?.or(review.new_as()?);
            let owner = slice.and_then(|it| it.spec.node_name.as_deref());
            (owner != Some(node)).then(|| "may write only slices with its own nodeName".to_owned())
        }
        _ => None,
    };
    objection.map_or(Ok(()), |why| review.forbid(format!("node {node:?} {why}")))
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

fn of_node(
    review: &Review<'_>,
    node: &str,
    old: Option<&Node>,
    new: Option<&Node>,
) -> Option<String> {
    if review.operation == Operation::Delete {
        return Some("may not delete its Node, which has its taints".into());
    }
    let (absent, is_update) = (Node::default(), old.is_some());
    let (old, new) = (old.unwrap_or(&absent), new?);
    let [was, is] = [old, new].map(|it| it.spec.clone().unwrap_or_default());
    // All nodes route to the pod range. A node sets the last two only when it registers.
    let fixed = changed("spec.podCIDR", &was.pod_cidr, &is.pod_cidr)
        .or(changed("spec.podCIDRs", &was.pod_cidrs, &is.pod_cidrs))
        .or((was.config_source != is.config_source).then_some("spec.configSource"))
        .or(changed_ownership(&old.metadata, &new.metadata));
    let at_first = changed("spec.taints", &was.taints, &is.taints);
    let cordon = changed("spec.unschedulable", &was.unschedulable, &is.unschedulable);
    if let Some(field) = fixed.or(at_first.or(cordon).filter(|_| is_update)) {
        return Some(format!("may not set its own {field}"));
    }
    let both = [old, new].map(|it| it.metadata.labels.as_ref());
    let keys: BTreeSet<&String> = both.iter().flatten().flat_map(|it| it.keys()).collect();
    let is_refused = |key: &&str| {
        let [before, after] = both.map(|labels| labels?.get(*key));
        before != after && !labels::may_set(review.view, node, key, &json!(after))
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
    let stored = review.old.unwrap_or(&Value::Null);
    let claimant = Claimant::of(review.view, review.request, node, stored);
    let (_, refusals) = claimant.sift(&json!(new.status.as_ref()?.addresses));
    refusals.first().map(|why| format!("may not have {why}"))
}

fn of_pod(review: &Review<'_>, node: &str, update: Option<[&Pod; 2]>) -> Option<String> {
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
    let ([old, new], absent) = (update?, PodStatus::default());
    let [was, is] = [old, new].map(|it| it.status.as_ref().unwrap_or(&absent));
    let extended = was.extended_resource_claim_status != is.extended_resource_claim_status;
    // Services and controllers go by labels and owners.
    let fixed = changed(
        "metadata.labels",
        &old.metadata.labels,
        &new.metadata.labels,
    )
    .or(changed_ownership(&old.metadata, &new.metadata))
    .or(changed(
        "status.resourceClaimStatuses",
        &was.resource_claim_statuses,
        &is.resource_claim_statuses,
    ))
    .or(extended.then_some("status.extendedResourceClaimStatus"))
    .or(changed(
        "status.nominatedNodeName",
        &was.nominated_node_name,
        &is.nominated_node_name,
    ));
    if let Some(field) = fixed {
        return Some(format!("may not change {field} of a pod"));
    }
    let (field, address) = addresses::first_foreign(review.view, node, [was, is])?;
    Some(format!(
        "may not report {address:?} as {field}: it is not an address of the node or of its pod range"
    ))
}

fn of_claim(review: &Review<'_>, update: Option<[&PersistentVolumeClaim; 2]>) -> Option<String> {
    let rest = |claim: &PersistentVolumeClaim| {
        let mut claim = claim.clone();
        let (metadata, status) = (&mut claim.metadata, claim.status.get_or_insert_default());
        (metadata.resource_version, metadata.managed_fields) = (None, None);
        (status.capacity, status.conditions) = (None, None);
        status.allocated_resources = None;
        status.allocated_resource_statuses = None;
        claim
    };
    let is_growth = review.target.subresource == "status"
        && update.is_some_and(|[old, new]| rest(old) == rest(new));
    (!is_growth).then(|| format!("may change only status.{{{}}}", GROWTH.join(",")))
}

/// An owner that does not exist has the object collected, and a Node would come back without its
/// taints. A finalizer keeps the object.
fn changed_ownership(old: &ObjectMeta, new: &ObjectMeta) -> Option<&'static str> {
    let (before, after) = (&old.owner_references, &new.owner_references);
    let finalizers = changed("metadata.finalizers", &old.finalizers, &new.finalizers);
    changed("metadata.ownerReferences", before, after).or(finalizers)
}

/// The field, if its values differ. An empty value is the same as none.
fn changed<'a, T: Default + PartialEq>(
    field: &'a str,
    old: &Option<T>,
    new: &Option<T>,
) -> Option<&'a str> {
    let empty = T::default();
    (old.as_ref().unwrap_or(&empty) != new.as_ref().unwrap_or(&empty)).then_some(field)
}
