//! Server-side apply of one object: the patch that names all the fields that its manager wants.

use super::update::{check_revision, part_of, wrong_name};
use super::{Verbs, fit_namespace, meta_text, scale};
use crate::audit;
use crate::error::VerbError;
use crate::request::{Caller, FieldValidation, Target, Verb, WriteOptions, Written};
use pontoon_api::Part;
use pontoon_api::decode::Document;
use pontoon_objects::Start;
use pontoon_objects::fields::Mode;
use serde_json::Value;

impl Verbs {
    /// Applies a configuration to an object or a subresource, as the manager of
    /// [`managed_by`](super::managed_by). It creates an object that is missing.
    ///
    /// # Errors
    /// 409 for fields of other managers, 500 for unknown fields and wrong types, and those of
    /// create and patch.
    pub async fn apply_patch(
        &self,
        caller: &Caller,
        target: &Target,
        body: Document,
        mode: Mode,
        options: &WriteOptions,
    ) -> Result<Written, VerbError> {
        self.permit_verb(caller, Verb::Patch, target).await?;
        audit::sent(Verb::Patch, target, &body.value);
        let warnings = duplicates(&body, options.validation)?;
        let content = caller.content(&body.value);
        let (sent, part) = configuration(target, body.value)?;
        let tag = caller.tag(Verb::Patch, target, &target.name, content);
        let request = self.request(caller, Verb::Patch, tag, options.dry_run);
        let written = self.write((request, tag), Start::Newest, target, |draft| {
            if target.subresource.is_empty() && draft.view.stored(&target.key()).is_none() {
                self.authorize(caller, Verb::Create, target)?;
                let sent = of_new(target, sent.clone())?;
                return draft.apply(target, None, &sent, part, mode);
            }
            let current = draft.current(target)?;
            check_revision(draft.view, target, &sent, current.object)?;
            draft.apply(target, Some(&current), &sent, part, mode)
        });
        let mut written = self.answer(target, written.await?).await?;
        written.warnings.splice(0..0, warnings);
        if target.subresource == "scale" {
            written = scale::answer(target, written)?;
        }
        audit::answered(Verb::Patch, target, &written.json);
        Ok(written)
    }
}

fn duplicates(body: &Document, validation: FieldValidation) -> Result<Vec<String>, VerbError> {
    let found: Vec<String> = body
        .duplicates
        .iter()
        .map(|path| format!("duplicate field \"{path}\""))
        .collect();
    match validation {
        FieldValidation::Ignore => Ok(Vec::new()),
        FieldValidation::Strict if !found.is_empty() => Err(VerbError::BadRequest(format!(
            "error strict decoding YAML: {}",
            found.join(", ")
        ))),
        _ => Ok(found),
    }
}

/// What is applied to the target's object, and to which part of it.
fn configuration(target: &Target, mut sent: Value) -> Result<(Value, Part), VerbError> {
    let scales = target.subresource == "scale";
    let (version, kind) = if scales {
        ("autoscaling/v1".to_owned(), "Scale")
    } else {
        (target.descriptor().api_version(), target.descriptor().kind)
    };
    if sent["apiVersion"] != version || sent["kind"] != kind {
        return Err(VerbError::BadRequest(format!(
            "invalid object type: an apply to this path must have apiVersion {version:?} and kind {kind:?}"
        )));
    }
    if sent["metadata"]
        .get("name")
        .is_some_and(|name| *name != target.name)
    {
        return Err(wrong_name(target, meta_text(&sent, "name")));
    }
    // Where it is absent it stays so, because kubectl's annotation repeats the configuration.
    if sent["metadata"].get("namespace").is_some() {
        fit_namespace(target, &mut sent)?;
    }
    if scales {
        return Ok((scale::configuration(target, &sent)?, Part::Main));
    }
    Ok((sent, part_of(target)?))
}

/// The configuration of an object that is missing, with its namespace.
fn of_new(target: &Target, mut sent: Value) -> Result<Value, VerbError> {
    if meta_text(&sent, "name").is_empty() {
        return Err(wrong_name(target, ""));
    }
    if !meta_text(&sent, "uid").is_empty() {
        return Err(target.conflict(format!(
            "uid mismatch: the provided object specified UID {}, and no existing object was found",
            meta_text(&sent, "uid")
        )));
    }
    fit_namespace(target, &mut sent)?;
    Ok(sent)
}
