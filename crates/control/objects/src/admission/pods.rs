//! Gives [`pontoon_api::admission`] of pods and nodes the objects that it asks for.

use crate::json::meta_text;
use crate::{Review, Stop, Target, outline};
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_api::Body;
use pontoon_api::internal::admission::{self, named};
use pontoon_api::kind::Refusal;
use pontoon_state::level;
use serde_json::Value;

pub(super) fn mutate(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    if review.creates_kind::<Node>() {
        review.edit(body, admission::create_node)?;
    }
    match review.old {
        _ if !review.writes_kind::<Pod>() => Ok(()),
        Some(old) => update(review, body, old),
        None => create(review, body),
    }
}

fn update(review: &Review<'_>, body: &mut Body, old: &Value) -> Result<(), Stop> {
    let spec = review.read::<Pod>(body)?.spec.as_ref();
    if spec.is_none_or(admission::is_complete) {
        return Ok(());
    }
    let old: outline::PodSpec<'_> = outline::spec(old);
    Ok(review.edit(body, |pod: &mut Pod| {
        let spec = pod.spec.get_or_insert_default();
        admission::update(spec, *old.priority, *old.preemption_policy);
    })?)
}

fn create(review: &Review<'_>, body: &mut Body) -> Result<(), Stop> {
    let Some(spec) = &review.read::<Pod>(body)?.spec else {
        return Ok(());
    };
    let (namespace, has_overhead) = (&review.target.namespace, spec.overhead.is_some());
    let has_tokens = level::of(review.view) >= level::ACCOUNT_TOKENS;
    let suffix = has_tokens.then(|| review.request.entropy().name_suffix());
    let account = review.find_as(namespace, admission::account_name(spec))?;
    let runtime = named(&spec.runtime_class_name).map_or(Ok(None), |it| review.find_as("", it))?;
    let priority = super::classes::priority(review, named(&spec.priority_class_name))?;
    let admitted = review.edit(body, |pod: &mut Pod| {
        admission::service_account(pod, namespace, suffix.as_deref(), account.as_deref())?;
        let spec = pod.spec.get_or_insert_default();
        admission::create(spec, runtime.as_deref(), priority.as_deref())
    })?;
    admitted.map_err(|refused| {
        let mut target = review.target.clone();
        if target.name.is_empty() {
            meta_text(body, "generateName").clone_into(&mut target.name);
        }
        match has_overhead.then(|| wrong_overhead(&target, body)) {
            Some(Some(invalid)) => target.refused(invalid).into(),
            _ => target.forbidden(refused.0).into(),
        }
    })
}

/// Kubernetes validates an overhead before it asks for the RuntimeClass that gives it.
fn wrong_overhead(target: &Target, pod: &Value) -> Option<Refusal> {
    let Err(Refusal::Invalid(mut errors)) = target.kind.create(pod.clone()) else {
        return None;
    };
    errors.retain(|it| it.field.starts_with("spec.overhead"));
    (!errors.is_empty()).then_some(Refusal::Invalid(errors))
}
