//! patch: an object changed by what a JSON, merge or strategic merge patch says.

use super::update::{Edit, Manner, part_of, wrong_name};
use super::{Verbs, check_fields, fit_namespace, fit_type, meta_text};
use crate::audit;
use crate::error::VerbError;
use crate::request::{Caller, PatchBody, Target, Verb, WriteOptions, Written};
use pontoon_api::patch::{PatchError, PatchType, apply_with};
use pontoon_api::{FieldError, FieldErrorKind};
use serde_json::Value;

impl Verbs {
    /// Patches an object, or its status. Where the patch names no version, a lost race is tried
    /// again.
    ///
    /// # Errors
    /// 400, 403, 404, 409, 413, 422.
    pub async fn patch(
        &self,
        caller: &Caller,
        target: &Target,
        patch: PatchBody,
        duplicates: Vec<String>,
        options: &WriteOptions,
    ) -> Result<Written, VerbError> {
        self.permit_verb(caller, Verb::Patch, target).await?;
        let (PatchBody::Json(sent) | PatchBody::Merge(sent) | PatchBody::Strategic(sent)) = &patch;
        audit::sent(Verb::Patch, target, sent);
        let answered = |written: &Written| audit::answered(Verb::Patch, target, &written.json);
        if target.subresource == "scale" {
            return (self.patch_scale(caller, target, &patch, options).await).inspect(answered);
        }
        let manner = Manner {
            verb: Verb::Patch,
            part: part_of(target)?,
            dry_run: options.dry_run,
        };
        let validation = options.validation;
        let written = self
            .change(caller, target, manner, |stored| {
                let mut body = patched(target, &target.shown_value(stored), &patch)?;
                fit_type(target, &mut body).map_err(|error| unfit(target, error))?;
                fit_namespace(target, &mut body)?;
                if meta_text(&body, "name") != target.name {
                    return Err(wrong_name(target, meta_text(&body, "name")));
                }
                let warnings = check_fields(target, &body, &duplicates, validation)
                    .map_err(|error| unfit(target, error))?;
                Ok(Edit { body, warnings })
            })
            .await?;
        self.answer(target, written).await.inspect(answered)
    }
}

/// Applies a patch to a value of the target's kind.
pub(super) fn patched(
    target: &Target,
    object: &Value,
    patch: &PatchBody,
) -> Result<Value, VerbError> {
    let (patch, how) = match patch {
        PatchBody::Json(patch) => (patch, PatchType::Json),
        PatchBody::Merge(patch) => (patch, PatchType::Merge),
        PatchBody::Strategic(_) if target.kind.behaviour().custom => return Err(VerbError::UnsupportedMediaType(
"application/json-patch+json, application/merge-patch+json, application/apply-patch+yaml".into())),
PatchBody::Strategic(patch) => (patch, PatchType::Strategic),
    };
    apply_with(&target.kind.schema(), object, patch, how).map_err(|error| match error {
        PatchError::Malformed(detail) => VerbError::BadRequest(detail),
        PatchError::TooLarge(detail) => VerbError::TooLarge(detail),
        error @ PatchError::DoesNotApply(_) => VerbError::Unprocessable(error.to_string()),
    })
}

/// What cannot be read as a body is the patch's fault: 422 where a whole body would get 400, as in
/// Kubernetes.
fn unfit(target: &Target, error: VerbError) -> VerbError {
    match error {
        VerbError::BadRequest(detail) => invalid(target, format!("Invalid value: {detail}")),
        other => other,
    }
}

fn invalid(target: &Target, message: String) -> VerbError {
    VerbError::Invalid {
        group: target.descriptor().group.to_owned(),
        kind: target.descriptor().kind.to_owned(),
        name: target.name.clone(),
        errors: vec![FieldError {
            field: "patch".into(),
            kind: FieldErrorKind::Invalid,
            message,
        }],
    }
}
