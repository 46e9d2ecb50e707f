//! Who may use the built-in priority classes. A pod of one preempts the pods of all teams.
//!
//! Kubernetes lets everybody use them. Here a right in one namespace is not enough, unless a quota
//! there names the class, which is how Kubernetes' `limitedResources` hands a class out.

use super::cluster_defaults::NAMESPACE;
use super::host_image::pod_of;
use super::traffic::has_right_everywhere;
use crate::json::items;
use crate::{Origin, Review, Stop};
use pontoon_api::admission::PRIORITIES;
use serde_json::Value;

/// Only a change of the class is judged. Controllers carry out templates that passed this step.
pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let key = review.target.key();
    let class_of = |object| pod_of(&key.resource, object)?["spec"]["priorityClassName"].as_str();
    let Some(class) = object.and_then(class_of) else {
        return Ok(());
    };
    if review.request.origin != Origin::Client
        || PRIORITIES.iter().all(|(name, _)| *name != class)
        || review.old.and_then(class_of) == Some(class)
        || *key.namespace == *NAMESPACE
        || has_right_everywhere(review)
    {
        return Ok(());
    }
    let quotas = review.view.list("resourcequotas", Some(&key.namespace));
    let mut quotas = quotas.filter_map(|quota| quota.value().ok());
    if quotas.any(|quota| names(&quota, class)) {
        return Ok(());
    }
    let why = format!(
        "a pod of the class {class} evicts those of other namespaces: choose another priorityClassName, or have an administrator add a ResourceQuota whose scopeSelector names this class"
    );
    Err(review.target.forbidden(why).into())
}

fn names(quota: &Value, class: &str) -> bool {
    items(&quota["spec"]["scopeSelector"]["matchExpressions"]).any(|it| {
        it["scopeName"] == "PriorityClass"
            && it["operator"] == "In"
            && items(&it["values"]).any(|value| value == class)
    })
}
