//! The `scale` subresource: the number of replicas, in the shape every scaler knows (autoscaling/v1 Scale).

use super::update::{Edit, Manner, plain_json};
use super::{Verbs, meta_text};
use crate::error::{VerbError, bad_request, internal_error};
use crate::request::{Caller, Freshness, PatchBody, Target, Verb, WriteOptions, Written};
use bytes::Bytes;
use pontoon_api::Part;
use pontoon_api::patch::{PatchType, apply};
use pontoon_custom::scale::at;
use pontoon_objects::{Cause, scale};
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
        if let Some(path) = scale::paths(target).map(|paths| &paths.spec_replicas_path)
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
        plain_json(&scale::of(target, &object))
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
        self.rescale(caller, target, (Verb::Update, scale), options, |_| {
            Ok(scale.clone())
        })
        .await
    }

    pub(super) async fn patch_scale(
        &self,
        caller: &Caller,
        target: &Target,
        patch: &PatchBody,
        options: &WriteOptions,
    ) -> Result<Written, VerbError> {
        let (PatchBody::Json(sent) | PatchBody::Merge(sent) | PatchBody::Strategic(sent)) = patch;
        self.rescale(caller, target, (Verb::Patch, sent), options, |scale| {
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
        (verb, sent): (Verb, &Value),
        options: &WriteOptions,
        mut new: impl FnMut(&Value) -> Result<Value, VerbError> + Send,
    ) -> Result<Written, VerbError> {
        let manner = Manner {
            verb,
            part: Part::Main,
            dry_run: options.dry_run,
            content: caller.content(sent),
        };
        let written = self
            .change(caller, target, manner, |stored| {
                let scale = new(&scale::of(target, stored))?;
                let mut body = stored.clone();
                scale::apply(target, &mut body, &scale)?;
                for member in ["resourceVersion", "uid"] {
                    let sent = scale["metadata"].get(member).filter(|it| !it.is_null());
                    body["metadata"][member] = sent.cloned().unwrap_or_else(|| json!(""));
                }
                if body["metadata"]["uid"] == "" {
                    body["metadata"]["uid"] = stored["metadata"]["uid"].clone();
                }
                Ok(Edit {
                    body: body.into(),
                    warnings: Vec::new(),
                })
            })
            .await?;
        answer(target, self.answer(target, written).await?)
    }
}

/// The Scale of an object that was written.
pub(super) fn answer(target: &Target, written: Written) -> Result<Written, VerbError> {
    let object: Value = serde_json::from_slice(&written.json).map_err(internal_error)?;
    Ok(Written {
        json: plain_json(&scale::of(target, &object))?,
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
        return Err(bad_request("an applied Scale needs spec.replicas"));
    }
    scale::apply(target, &mut object, scale)?;
    Ok(object)
}
