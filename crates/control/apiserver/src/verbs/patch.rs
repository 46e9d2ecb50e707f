//! patch: an object changed by what a JSON, merge or strategic merge patch says.

use super::update::{Edit, Manner, part_of, wrong_name};
use super::{Verbs, check_body, fit_namespace, fit_type, meta_text};
use crate::audit;
use crate::error::VerbError;
use crate::request::{Caller, PatchBody, Target, Verb, WriteOptions, Written};
use pontoon_api::patch::{PatchError, PatchType, apply_with};
use pontoon_api::{Body, FieldError, FieldErrorKind};
use serde_json::Value;

const MANAGED_FIELDS: &str = "managedFields";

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
            content: caller.content(sent),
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
                let entries = take_untouched_entries(&mut body, stored);
                let mut body = Body::from(body);
                let warnings = check_body(target, &mut body, &duplicates, validation)
                    .map_err(|error| unfit(target, error))?;
                if let Some(entries) = entries {
                    body.edit_metadata(|body| body["metadata"][MANAGED_FIELDS] = entries);
                }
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

/// Takes out managed fields that equal the stored ones. The server wrote them, and they are half
/// of many objects, so they are not decoded to look for a client's mistakes.
fn take_untouched_entries(body: &mut Value, stored: &Value) -> Option<Value> {
    let metadata = body.get_mut("metadata")?.as_object_mut()?;
    if *metadata.get(MANAGED_FIELDS)? != stored["metadata"][MANAGED_FIELDS] {
        return None;
    }
    metadata.remove(MANAGED_FIELDS)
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

#[cfg(test)]
mod tests {
    use super::take_untouched_entries;
    use serde_json::json;

    #[test]
    fn managed_fields_that_a_patch_changes_stay_for_the_check() {
        let of = |manager: &str| json!({"metadata": {"managedFields": [{"manager": manager}]}});
        assert!(take_untouched_entries(&mut of("a"), &of("a")).is_some());
        assert!(take_untouched_entries(&mut of("b"), &of("a")).is_none());
    }
}
