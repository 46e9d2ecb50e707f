//! Kubernetes' NamespaceLifecycle: new objects need a living namespace, and some namespaces stay.

use crate::json::namespace_key;
use crate::namespaces::is_permanent;
use crate::{Operation, Request, Review, Stop, Target, VerbError};
use k8s_openapi::api::core::v1::Namespace;
use pontoon_api::{Resource as _, kinds};
use pontoon_state::{Precondition, View};
use serde_json::Value;

pub(super) fn validate(review: &Review<'_>, _object: Option<&Value>) -> Result<(), Stop> {
    let target = review.target;
    if review.operation == Operation::Delete
        && target.is_kind::<Namespace>()
        && is_permanent(&target.name)
    {
        return Err(target.forbidden("this namespace may not be deleted").into());
    }
    if review.creates_kind::<Namespace>() && review.view.get(&target.key()).is_none() {
        let left = review.view.resources_in(&target.name);
        if !left.is_empty() {
            review.warn(format!(
                "an earlier namespace of this name was finalized by force, and this one inherits its {}: delete it again before another team gets it",
                left.join(", ")
            ));
        }
    }
    Ok(())
}

/// The precondition that the target's namespace takes new objects. A namespace that comes in the
/// same transaction needs none.
pub(crate) fn living_namespace(
    view: &View,
    request: &Request,
    target: &Target,
) -> Result<Option<Precondition>, VerbError> {
    if !target.is_namespaced() {
        return Ok(None);
    }
    let key = namespace_key(&target.namespace);
    match view.get(&key) {
        Some(namespace) if namespace.meta.deleting => Err(terminating(target)),
        Some(_) => Ok(Some(Precondition::Live(key))),
        None if request.brought.contains_key(&key) => Ok(None),
        None => {
            let kind =
                kinds::by_plural("", "v1", Namespace::RESOURCE).expect("the kind is built in");
            Err(Target::new(kind, "", &target.namespace).not_found())
        }
    }
}

fn terminating(target: &Target) -> VerbError {
    let namespace = &target.namespace;
    VerbError::Forbidden {
        resource: target.resource(),
        name: target.name.clone(),
        detail: format!(
            "unable to create new content in namespace {namespace} because it is being terminated"
        ),
        cause: Some((
            "NamespaceTerminating".into(),
            "metadata.namespace".into(),
            format!("namespace {namespace} is being terminated"),
        )),
    }
}
