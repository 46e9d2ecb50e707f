//! Stored objects in the version that was asked for.
//!
//! A custom object goes out as it is stored if it has that version and was written under the
//! present definition. Otherwise it is pruned and defaulted by the schema of its own version, and
//! then converted.

use crate::catalogue::split;
use crate::limits::{CONVERSION_BYTES, CONVERSION_TIME};
use crate::writer::give_way;
use crate::{Answer, Question, Request, Stop, Target, VerbError, Webhooks};
use bytes::Bytes;
use pontoon_api::KindRef;
use pontoon_custom::{CustomKind, Definition};
use pontoon_state::Object;
use serde_json::Value;
use std::sync::Arc;

/// Puts stored objects into the form of the target's kind.
///
/// # Errors
/// 500 when a conversion webhook fails.
pub async fn objects(
    target: &Target,
    objects: &mut [Arc<Object>],
    webhooks: &dyn Webhooks,
) -> Result<(), VerbError> {
    let Some(definition) = target.definition() else {
        if target.kind.form().is_some() {
            for object in objects {
                *object = target.shown(object.clone());
            }
        }
        return Ok(());
    };
    let (opening, count) = (opening(target), objects.len());
    let (mut places, mut values, mut bytes) = (Vec::new(), Vec::new(), 0);
    for index in 0..count {
        let object = &objects[index];
        // A deletion marks an object without looking at its schema.
        if object.revision <= definition.revision
            || object.meta.deleting
            || !object.json.starts_with(opening.as_bytes())
        {
            places.push(index);
            values.push(object.value()?);
            bytes += object.json.len();
        }
        if bytes >= CONVERSION_BYTES || (bytes > 0 && index + 1 == count) {
            batch(target, definition, &mut values, webhooks).await?;
            for (place, value) in places.drain(..).zip(values.drain(..)) {
                Arc::make_mut(&mut objects[place]).json = value.to_string().into();
            }
            bytes = 0;
            give_way().await;
        }
    }
    Ok(())
}

/// An object that was just written, in the form of the target's kind.
///
/// # Errors
/// 500 when a conversion webhook fails.
pub async fn written(
    target: &Target,
    json: Bytes,
    webhooks: &dyn Webhooks,
) -> Result<Bytes, VerbError> {
    let Some(definition) = target
        .definition()
        .filter(|_| !json.starts_with(opening(target).as_bytes()))
    else {
        return Ok(target.shown_json(json));
    };
    let mut one = [
        serde_json::from_slice(&json).map_err(|error| VerbError::Internal(error.to_string()))?
    ];
    batch(target, definition, &mut one, webhooks).await?;
    Ok(one[0].to_string().into())
}

/// An object in another version of its kind, and that version. `None` if there is no such version.
///
/// # Errors
/// The question for the conversion webhook; 500 when that fails.
pub fn convert(
    request: &Request,
    kind: &KindRef,
    object: &Value,
    api_version: &str,
) -> Result<Option<(KindRef, Value)>, Stop> {
    let Some(definition) = CustomKind::of(&**kind).map(CustomKind::definition) else {
        return Ok(convert_built_in(kind, object, api_version));
    };
    let Some(other) = definition.kind(split(api_version).1) else {
        return Ok(None);
    };
    let object = in_version(request, definition, object.clone(), &other)?;
    Ok(Some((other, object)))
}

/// The versions of a built-in kind are forms of one stored kind.
fn convert_built_in(kind: &KindRef, object: &Value, api_version: &str) -> Option<(KindRef, Value)> {
    let served = |version: &str| {
        let found = pontoon_api::kinds::by_kind(version, kind.descriptor().kind);
        found.filter(|found| found.storage() == kind.storage())
    };
    let (from, to) = (
        served(object["apiVersion"].as_str()?)?,
        served(api_version)?,
    );
    let mut object = object.clone();
    if object["apiVersion"] != api_version {
        if let Some(form) = from.form() {
            object = (form.store)(object);
        }
        if let Some(form) = to.form() {
            object = (form.show)(object);
        }
    }
    Some((to.into(), object))
}

pub(crate) fn in_version(
    request: &Request,
    definition: &Definition,
    object: Value,
    kind: &KindRef,
) -> Result<Value, Stop> {
    let mut one = [object];
    if let Some((review, question)) = begin(definition, &mut one, kind) {
        finish(definition, &mut one, &review, request.ask(question)?)?;
    }
    Ok(one[0].take())
}

/// How the JSON of an object in the target's version begins.
fn opening(target: &Target) -> String {
    format!("{{\"apiVersion\":\"{}\"", target.descriptor().api_version())
}

async fn batch(
    target: &Target,
    definition: &Definition,
    objects: &mut [Value],
    webhooks: &dyn Webhooks,
) -> Result<(), VerbError> {
    objects
        .iter_mut()
        .for_each(|object| definition.refresh(object));
    match begin(definition, objects, &target.kind) {
        Some((review, question)) => {
            finish(definition, objects, &review, webhooks.ask(&question).await)
        }
        None => Ok(()),
    }
}

/// Converts what needs no webhook. The other objects move into a review and leave nulls behind.
fn begin(
    definition: &Definition,
    objects: &mut [Value],
    kind: &KindRef,
) -> Option<(Value, Question)> {
    let wanted = kind.descriptor().api_version();
    let mut others = objects
        .iter_mut()
        .filter(|object| object["apiVersion"] != wanted)
        .peekable();
    others.peek()?;
    let Some(client) = definition.webhook() else {
        others.for_each(|object| definition.relabel(object, &wanted));
        return None;
    };
    let review = definition.review(others.map(Value::take).collect(), &wanted);
    let question = Question {
        client: client.clone(),
        timeout: CONVERSION_TIME,
        body: review.to_string().into(),
    };
    Some((review, question))
}

fn finish(
    definition: &Definition,
    objects: &mut [Value],
    review: &Value,
    answer: Answer,
) -> Result<(), VerbError> {
    let converted = answer
        .and_then(|body| {
            serde_json::from_slice(&body)
                .map_err(|error| format!("the answer is not JSON: {error}"))
        })
        .and_then(|answer| definition.converted(review, &answer))
        .map_err(|why| {
            VerbError::Internal(format!(
                "conversion webhook for {} failed: {why}",
                definition.name
            ))
        })?;
    for (place, object) in objects
        .iter_mut()
        .filter(|place| place.is_null())
        .zip(converted)
    {
        *place = object;
    }
    Ok(())
}
