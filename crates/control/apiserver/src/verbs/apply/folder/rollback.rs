//! A released server rolled back by changing the spec. The manifest of such a Deployment would only
//! fail again.

use super::last_applied;
use crate::verbs::apply::input::Item;
use crate::verbs::apply::set::{Set, annotation};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::Part;
use pontoon_api::rollout::{Policy, ROLLED_BACK};
use pontoon_objects::fields::Mode;
use pontoon_objects::internal::memory::{migration, rollback::Rollback};
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Request, Stop};
use pontoon_state::{View, level};

/// Whether a Deployment differs from its manifest only by a rollback that the manifest asks for.
pub(super) fn stands(view: &View, request: &Request, item: &Item, set: &Set) -> Result<bool, Stop> {
    let target = &item.target;
    let Some(object) = view
        .get(&target.key())
        .filter(|it| it.key.is::<Deployment>())
    else {
        return Ok(false);
    };
    let metadata: ObjectMeta =
        serde_json::from_value(item.sent["metadata"].clone()).unwrap_or_default();
    let policy = Policy::read(&metadata, &mut Vec::new());
    let mut current = Current::of(object)?;
    // Without the annotation, `why` would not show that the manifest is not in force.
    if !policy.rolls_back || annotation(&current.value, ROLLED_BACK).is_none() {
        return Ok(false);
    }
    // An older leader writes no record.
    if level::of(view) < migration::LEVEL {
        return Ok(last_applied(&current.value).is_none_or(|it| it["spec"] == item.sent["spec"]));
    }
    let template = object.content::<Deployment>()?.spec.map(|it| it.template);
    let Some(rollback) = Rollback::recall(view, object).filter(|it| {
        template.as_ref() == Some(&it.restored)
            && (it.max_restarts, it.ready_seconds) == (policy.max_restarts, policy.ready_seconds)
            && it.max_error_percent == policy.max_error_percent
    }) else {
        return Ok(false);
    };
    current.value["spec"]["template"] = rollback.failed;
    let (sent, mut draft) = (
        set.admit(view, target, &item.sent)?,
        Draft::new(view, request),
    );
    let applied = draft.apply(target, Some(&current), &sent, Part::Main, Mode::TakeOver)?;
    let is_same = |part: &str| applied.object.pointer(part) == current.value.pointer(part);
    Ok(is_same("/spec") && is_same("/metadata/labels"))
}
