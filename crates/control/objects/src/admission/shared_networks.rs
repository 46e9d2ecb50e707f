//! Who joins a compose network that spans namespaces.
//!
//! Network policies and DNS servers trust a label of pods and Services. Its writer needs the right to
//! write that kind everywhere, or an administrator's grant. Others get a network of their own
//! namespace, so two teams can both call theirs `backend`.

use super::host_image::HOLDERS;
use super::traffic::has_right_everywhere;
use crate::outline::Metadata;
use crate::traffic::ports::is_administrator;
use crate::{Origin, Review, Stop};
use k8s_openapi::api::core::v1::{Namespace, Service};
use pontoon_api::validation::Path;
use pontoon_api::{Body, FieldError};
use pontoon_state::Key;
use pontoon_types::internal::container_dns::{
    ALL_PROJECTS, NETWORK_PREFIX, THIS_NAMESPACE, is_name,
};
use pontoon_types::internal::suggest;
use serde_json::Value;

/// On a Namespace: the networks that it may join, with commas, or `*`.
const GRANT: &str = "pontoon/shared-networks";

/// Where the labels of the Service, the pod or the template are.
fn labels_pointer(review: &Review<'_>) -> Option<String> {
    if review.target.is_kind::<Service>() {
        return Some("/metadata/labels".to_owned());
    }
    let resource = review.target.kind.storage();
    let (_, pod) = HOLDERS.iter().find(|it| it.0 == resource)?;
    Some(format!("{pod}/metadata/labels"))
}

/// Controllers only carry out templates, which passed this step.
pub(super) fn mutate(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    if review.request.origin != Origin::Client {
        return Ok(());
    }
    let Some(pointer) = labels_pointer(review) else {
        return Ok(());
    };
    let pointer = pointer.as_str();
    let old = review.old.and_then(|it| it.pointer(pointer));
    let mut added = Vec::new();
    for (key, scope) in body
        .pointer(pointer)
        .and_then(Value::as_object)
        .into_iter()
        .flatten()
    {
        if scope.as_str() == Some(ALL_PROJECTS) && old.and_then(|it| it.get(key)) != Some(scope) {
            added.extend(key.strip_prefix(NETWORK_PREFIX).map(str::to_owned));
        }
    }
    if added.is_empty() || has_right_everywhere(review) {
        return Ok(());
    }
    let namespace = &review.target.namespace;
    let stored = review
        .view
        .get(&Key::of::<Namespace>("", namespace))
        .and_then(|it| it.value().ok());
    let granted = Metadata::of(stored.as_ref())
        .annotations
        .text(GRANT)
        .unwrap_or_default();
    added.retain(|network| !entries(granted).any(|it| it == "*" || it == network.as_str()));
    for network in added {
        if let Some(labels) = body.to_mut().pointer_mut(pointer) {
            labels[format!("{NETWORK_PREFIX}{network}")] = THIS_NAMESPACE.into();
        }
        review.warn(format!(
            "the network {network} stays within this namespace; an administrator can share it: {command}",
            command = suggest!("kubectl annotate namespace {} {}={}", namespace, GRANT, network)
        ));
    }
    Ok(())
}

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    if object.is_none()
        || review.request.origin != Origin::Client
        || !review.target.is_kind::<Namespace>()
    {
        return Ok(());
    }
    let new = Metadata::of(object).annotations.text(GRANT);
    if new == Metadata::of(review.old).annotations.text(GRANT) {
        return Ok(());
    }
    if !is_administrator(review.view, review.user) {
        return review.forbid(format!("only a cluster administrator may change {GRANT}"));
    }
    let is_network = |it: &str| it == "*" || (is_name(it) && !it.contains(['_', '.']));
    let wrong = new.filter(|text| !entries(text).all(is_network));
    let path = format!("metadata.annotations[{GRANT}]");
    let why = "must be * or names of networks as DNS labels, with commas";
    review.refuse_if_any(wrong.map(|text| FieldError::invalid(&Path::new(&path), text, why)))
}

fn entries(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim)
}
