//! Gives [`pontoon_api::admission`] of pods and nodes the objects that it asks for.

use crate::json::meta_text;
use crate::{Review, Stop, Target, VerbError};
use k8s_openapi::api::core::v1::{Node, Pod, ServiceAccount};
use k8s_openapi::api::node::v1::RuntimeClass;
use pontoon_api::admission;
use pontoon_api::kind::Refusal;
use pontoon_api::{Body, Resource};
use pontoon_state::{DecodeError, Key, Object, Summary, level};
use serde_json::{Value, json};
use std::cell::Cell;
use std::sync::Arc;

/// An account or a class, with only the name of its metadata.
struct Settings(Arc<Value>);

impl Summary for Settings {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let mut value = object.value()?;
        value["metadata"] = json!({"name": &*object.key.name});
        Ok(Self(Arc::new(value)))
    }
}

/// As [`Review::find`], decoded once for each version. It is JSON, because it can be a body of the
/// same apply that no kind has checked yet.
pub(super) fn settings<K: Resource>(
    review: &Review<'_>,
    namespace: &str,
    name: &str,
) -> Result<Option<Arc<Value>>, VerbError> {
    let brought = &review.request.brought;
    Ok(match review.view.of::<K>().find(namespace, name) {
        Some(stored) => Some(stored.summary::<Settings>()?.0.clone()),
        None => brought.get(&Key::of::<K>(namespace, name)).cloned(),
    })
}

pub(super) fn mutate(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    if review.creates_kind::<Node>() {
        admission::create_node(body.to_mut());
    }
    if !review.writes_kind::<Pod>() {
        return Ok(());
    }
    let object = body.to_mut();
    if let Some(old) = review.old {
        admission::update(object, old);
        return Ok(());
    }
    create(review, object)?.map_err(|refused| {
        let mut target = review.target.clone();
        if target.name.is_empty() {
            meta_text(object, "generateName").clone_into(&mut target.name);
        }
        match wrong_overhead(&target, object) {
            Some(invalid) => target.refused(invalid).into(),
            None => target.forbidden(refused.0).into(),
        }
    })
}

/// Kubernetes validates an overhead before it asks for the RuntimeClass that gives it.
fn wrong_overhead(target: &Target, pod: &Value) -> Option<Refusal> {
    pod["spec"].get("overhead")?;
    let Err(Refusal::Invalid(mut errors)) = target.kind.create(pod.clone()) else {
        return None;
    };
    errors.retain(|it| it.field.starts_with("spec.overhead"));
    (!errors.is_empty()).then_some(Refusal::Invalid(errors))
}

fn create(
    review: &Review<'_>,
    pod: &mut Value,
) -> Result<Result<(), admission::Refused>, VerbError> {
    let namespace = &review.target.namespace;
    let has_tokens = level::of(review.view) >= level::ACCOUNT_TOKENS;
    let suffix = has_tokens.then(|| review.request.entropy().name_suffix());
    // The look-ups of `admission` cannot return an error.
    let failure = Cell::new(None);
    let found = |result: Result<Option<Arc<Value>>, VerbError>| match result {
        Ok(found) => found.map(Arc::unwrap_or_clone),
        Err(error) => {
            failure.set(Some(error));
            None
        }
    };
    let account = |name: &str| found(settings::<ServiceAccount>(review, namespace, name));
    let runtime = |name: &str| found(settings::<RuntimeClass>(review, "", name));
    let priority = |name: Option<&str>| found(super::classes::priority(review, name));
    let admitted = admission::service_account(pod, namespace, suffix.as_deref(), account)
        .and_then(|()| admission::create_with(pod, runtime, priority));
    failure.take().map_or(Ok(admitted), Err)
}
