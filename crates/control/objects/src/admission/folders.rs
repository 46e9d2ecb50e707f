//! The inventories of the manifests folders say what servers prune, in all namespaces.

use super::host_image::is_administrator;
use crate::{Origin, Review, Stop};
use k8s_openapi::api::core::v1::ConfigMap;
use pontoon_api::manifest::FOLDERS;
use serde_json::Value;

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    let target = review.target;
    if (target.namespace.as_str(), target.name.as_str()) == FOLDERS
        && target.is_kind::<ConfigMap>()
        && review.request.origin == Origin::Client
        && !review.user.in_group("system:masters")
        && !is_administrator(review)
    {
        return review.forbid("only servers and cluster administrators may change it");
    }
    Ok(())
}
