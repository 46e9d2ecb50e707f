//! The `scale` subresource: the number of replicas, in the shape every scaler knows (autoscaling/v1 Scale).

use super::update::{Edit, Manner, plain_json};
use super::{Verbs, meta_text};
use crate::error::VerbError;
use crate::request::{Caller, Freshness, PatchBody, Target, Verb, WriteOptions, Written};
use bytes::Bytes;
use pontoon_api::patch::{PatchType, apply};
use pontoon_api::{FieldError, FieldErrorKind, Part};
use pontoon_custom::CustomKind;
use pontoon_custom::scale::{ScalePaths, at};
use pontoon_objects::Cause;
use serde_json::{Value, json};

impl Verbs {
    /// The scale of an object.
    ///
    /// # Errors
    /// 403, 404.
    pub async fn get_scale(
        &self,
        caller: &Caller,
        target: &Target,
        freshness: Freshness,
    ) -> Result<Bytes, VerbError> {
        let object = self.get(caller, target, freshness).await?;
        let object = object.value()?;
        if let Some(path) = paths(target).map(|paths| &paths.spec_replicas_path)
            && at(&object, path).is_null()
        {
            let message = format!("the spec replicas field {path:?} does not exist");
            return Err(VerbError::Status {
                code: 500,
                reason: "InternalError".into(),
                message: format!("Internal error occurred: {message}"),
                causes: vec![Cause {
                    message,
                    ..Cause::default()
                }],
            });
        }
        plain_json(&scale_of(target, &object))
    }

    pub(super) async fn update_scale(
        &self,
        caller: &Caller,
        target: &Target,
        scale: &Value,
        options: &WriteOptions,
    ) -> Result<Written, VerbError> {
        let name = meta_text(scale, "name");
        if !name.is_empty() && name != target.name {
            return Err(super::update::wrong_name(target, name));
        }
        self.rescale(caller, target, Verb::Update, options, |_| Ok(scale.clone()))
            .await
    }

    pub(super) async fn patch_scale(
        &self,
        caller: &Caller,
        target: &Target,
        patch: &PatchBody,
        options: &WriteOptions,
    ) -> Result<Written, VerbError> {
        self.rescale(caller, target, Verb::Patch, options, |scale| {
            // Scale has no list that merges by key: strategic and merge patches mean the same.
            let (patch, how) = match patch {
                PatchBody::Json(patch) => (patch, PatchType::Json),
                PatchBody::Merge(patch) | PatchBody::Strategic(patch) => (patch, PatchType::Merge),
            };
            apply("Scale", scale, patch, how)
                .map_err(|error| VerbError::BadRequest(error.to_string()))
        })
        .await
    }

    async fn rescale(
        &self,
        caller: &Caller,
        target: &Target,
        verb: Verb,
        options: &WriteOptions,
        mut new: impl FnMut(&Value) -> Result<Value, VerbError> + Send,
    ) -> Result<Written, VerbError> {
        let manner = Manner {
            verb,
            part: Part::Main,
            dry_run: options.dry_run,
        };
        let written = self
            .change(caller, target, manner, |stored| {
                let scale = new(&scale_of(target, stored))?;
                let mut body = stored.clone();
                set_replicas(target, &mut body, replicas(target, &scale)?)?;
                for member in ["resourceVersion", "uid"] {
                    match scale["metadata"]
                        .get(member)
                        .filter(|value| !value.is_null())
                    {
                        Some(value) => body["metadata"][member] = value.clone(),
                        None => body["metadata"][member] = json!(""),
                    }
                }
                if body["metadata"]["uid"] == "" {
                    body["metadata"]["uid"] = stored["metadata"]["uid"].clone();
                }
                Ok(Edit {
                    body,
                    warnings: Vec::new(),
                })
            })
            .await?;
        answer(target, self.answer(target, written).await?)
    }
}

/// The Scale of an object that was written.
pub(super) fn answer(target: &Target, written: Written) -> Result<Written, VerbError> {
    let object: Value = serde_json::from_slice(&written.json)
        .map_err(|error| VerbError::Internal(error.to_string()))?;
    Ok(Written {
        json: plain_json(&scale_of(target, &object))?,
        ..written
    })
}

/// An applied Scale as a configuration of its object.
pub(super) fn configuration(target: &Target, scale: &Value) -> Result<Value, VerbError> {
    let mut object = json!({});
    for member in ["resourceVersion", "uid"] {
        if let Some(value) = scale["metadata"].get(member) {
            object["metadata"][member] = value.clone();
        }
    }
    if scale["spec"]["replicas"].is_null() {
        return Err(VerbError::BadRequest(
            "an applied Scale needs spec.replicas".into(),
        ));
    }
    set_replicas(target, &mut object, replicas(target, scale)?)?;
    Ok(object)
}

fn paths(target: &Target) -> Option<&ScalePaths> {
    CustomKind::of(&*target.kind)?.scale()
}

fn set_replicas(target: &Target, object: &mut Value, count: i64) -> Result<(), VerbError> {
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
fn scale_of(target: &Target, object: &Value) -> Value {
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
