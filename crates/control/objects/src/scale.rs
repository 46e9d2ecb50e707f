//! An object as its subresource `scale` shows it (autoscaling/v1 Scale).

use crate::{Target, VerbError};
use pontoon_api::{FieldError, FieldErrorKind};
use pontoon_custom::CustomKind;
use pontoon_custom::scale::{ScalePaths, at};
use serde_json::{Value, json};

/// Where a custom kind keeps what its Scale shows.
#[must_use]
pub fn paths(target: &Target) -> Option<&ScalePaths> {
    CustomKind::of(&*target.kind)?.scale()
}

/// Gives an object the number of replicas that a Scale asks for.
///
/// # Errors
/// 400 and 422 for a bad number.
pub fn apply(target: &Target, object: &mut Value, scale: &Value) -> Result<(), VerbError> {
    let count = replicas(target, scale)?;
    let Some(paths) = paths(target) else {
        object["spec"]["replicas"] = count.into();
        return Ok(());
    };
    paths.set(object, count).ok_or_else(|| {
        VerbError::BadRequest(format!(
            "{} cannot be set: its parent is not an object",
            paths.spec_replicas_path
        ))
    })
}

fn replicas(target: &Target, scale: &Value) -> Result<i64, VerbError> {
    match &scale["spec"]["replicas"] {
        Value::Null => Ok(0),
        value => match value.as_i64().filter(|count| i32::try_from(*count).is_ok()) {
            Some(count) if count >= 0 => Ok(count),
            Some(count) => Err(VerbError::Invalid {
                group: "autoscaling".into(),
                kind: "Scale".into(),
                name: target.name.clone(),
                errors: vec![FieldError {
                    field: "spec.replicas".into(),
                    kind: FieldErrorKind::Invalid,
                    message: format!("Invalid value: {count}: must be greater than or equal to 0"),
                }],
            }),
            None => Err(VerbError::BadRequest(
                "Scale in version \"v1\" cannot be handled as a Scale: spec.replicas must be an integer".into(),
            )),
        },
    }
}

/// The Scale of an object with `spec.replicas` and `spec.selector`, or the paths of its definition.
#[must_use]
pub fn of(target: &Target, object: &Value) -> Value {
    let mut metadata = json!({});
    for member in [
        "name",
        "namespace",
        "uid",
        "resourceVersion",
        "creationTimestamp",
    ] {
        if let Some(value) = object["metadata"].get(member) {
            metadata[member] = value.clone();
        }
    }
    let count = |value: &Value| value.as_i64().unwrap_or(0);
    let mut status = json!({"replicas": count(&object["status"]["replicas"])});
    let selector = pontoon_api::selector::LabelSelector::of_spec(object);
    if let Some(selector) = selector {
        status["selector"] = selector.to_string().into();
    }
    let mut wanted = &object["spec"]["replicas"];
    if let Some(paths) = paths(target) {
        wanted = at(object, &paths.spec_replicas_path);
        status = json!({"replicas": count(at(object, &paths.status_replicas_path))});
        if let Some(selector) = at(object, &paths.label_selector_path).as_str() {
            status["selector"] = selector.into();
        }
    }
    json!({
        "kind": "Scale", "apiVersion": "autoscaling/v1", "metadata": metadata,
        "spec": {"replicas": count(wanted)}, "status": status,
    })
}
