//! update: a whole object replaced, and what every change of an existing object shares.

use super::attempts::Attempts;
use super::repeat::Content;
use super::{Verbs, check_body, fit_to_target, meta_mut, meta_text};
use crate::audit;
use crate::error::{VerbError, bad_request, internal_error};
use crate::request::{Caller, Target, Verb, WriteOptions, Written};
use pontoon_api::decode::Document;
use pontoon_api::kind::Refusal;
use pontoon_api::{Body, FieldError, FieldErrorKind, Part, Revision};
use pontoon_objects::json::items;
use pontoon_objects::{Draft, Drafted, Start, Stop};
use pontoon_state::{Object, View};
use serde_json::Value;

/// One attempt's proposal: the new body made from the current object.
pub(super) struct Edit {
    /// The whole new object.
    pub body: Body,
    /// Warnings of its making.
    pub warnings: Vec<String>,
}

/// What a change may touch, and through which verb.
#[derive(Debug, Clone, Copy)]
pub(super) struct Manner {
    pub verb: Verb,
    pub part: Part,
    pub dry_run: bool,
    pub content: Content,
}

impl Verbs {
    /// Replaces an object, or its status.
    ///
    /// # Errors
    /// 400, 403, 404, 409 when it is not the version the client saw, 413, 422.
    pub async fn update(
        &self,
        caller: &Caller,
        target: &Target,
        body: Document,
        options: &WriteOptions,
    ) -> Result<Written, VerbError> {
        self.permit_verb(caller, Verb::Update, target).await?;
        audit::sent(Verb::Update, target, &body.value);
        let answered = |written: &Written| audit::answered(Verb::Update, target, &written.json);
        let mut object = body.value;
        let content = caller.content(&object);
        if target.subresource == "scale" {
            return (self.update_scale(caller, target, &object, options).await).inspect(answered);
        }
        fit_to_target(target, &mut object)?;
        match meta_text(&object, "name") {
            "" => {
                let name = target.name.clone().into();
                meta_mut(&mut object)?.insert("name".into(), name);
            }
            name if name != target.name => return Err(wrong_name(target, name)),
            _ => {}
        }
        let mut object = Body::from(object);
        let warnings = check_body(target, &mut object, &body.duplicates, options.validation)?;
        let tag = caller.tag(Verb::Update, target, &target.name, content);
        let request = self.request(caller, Verb::Update, tag, options.dry_run);
        let mut attempts = Attempts::new(object);
        let written = self.write((request, tag), Start::Newest, target, |draft| {
            let object = attempts.body();
            if target.subresource == "finalize" {
                return finalize(draft, target, &object);
            }
            let part = part_of(target)?;
            if is_created(target, &object) && draft.view.stored(&target.key()).is_none() {
                self.authorize(caller, Verb::Create, target)?;
                return draft.create_body(target, object);
            }
            let current = draft.current(target)?;
            demand_version(target, &object)?;
            check_version(draft.view, target, &object, current.object)?;
            draft.update_body(target, &current, object, part)
        });
        let mut written = written.await?;
        written.warnings.splice(0..0, warnings);
        self.answer(target, written).await.inspect(answered)
    }

    /// Changes an object by what `edit` makes of the current one; again on a lost race, unless the
    /// edit names a version.
    pub(super) async fn change(
        &self,
        caller: &Caller,
        target: &Target,
        manner: Manner,
        mut edit: impl FnMut(&Value) -> Result<Edit, VerbError> + Send,
    ) -> Result<Written, VerbError> {
        let tag = caller.tag(manner.verb, target, &target.name, manner.content);
        let request = self.request(caller, manner.verb, tag, manner.dry_run);
        self.write((request, tag), Start::Newest, target, |draft| {
            let current = draft.current(target)?;
            let Edit { body, warnings } = edit(&current.value)?;
            check_revision(draft.view, target, &body, current.object)?;
            // The kind refuses a patch that changes the uid, like any other fixed field.
            if manner.verb == Verb::Update {
                check_uid(target, &body, current.object)?;
            }
            let mut drafted = draft.update_body(target, &current, body, manner.part)?;
            drafted.warnings.splice(0..0, warnings);
            Ok(drafted)
        })
        .await
    }
}

/// The `finalize` subresource of namespaces: the only way to change `spec.finalizers`.
fn finalize(draft: &mut Draft<'_>, target: &Target, sent: &Value) -> Result<Drafted, Stop> {
    let current = draft.current(target)?;
    check_version(draft.view, target, sent, current.object)?;
    let [new, old] = [sent, &current.value].map(|it| {
        let names = items(&it["spec"]["finalizers"]);
        names
            .map(|name| name.as_str().unwrap_or(""))
            .collect::<Vec<_>>()
    });
    let errors = pontoon_api::kinds::added_finalizers(&new, &old);
    if !errors.is_empty() {
        return Err(target.refused(Refusal::Invalid(errors)).into());
    }
    let mut object = current.value.clone();
    object["spec"]["finalizers"] = new.into();
    Ok(draft.amend(target, &current, object)?)
}

/// 400 for a body that names another object.
pub(super) fn wrong_name(target: &Target, name: &str) -> VerbError {
    bad_request(format!(
        "the name of the object ({name}) does not match the name on the URL ({})",
        target.name
    ))
}

/// The part of an object a subresource stands for.
///
/// # Errors
/// 405 for one that cannot be written this way.
pub(super) fn part_of(target: &Target) -> Result<Part, VerbError> {
    match target.subresource.as_str() {
        "" => Ok(Part::Main),
        "status" | "approval" => Ok(Part::Status),
        "resize" => Ok(Part::Resize),
        "ephemeralcontainers" => Ok(Part::EphemeralContainers),
        _ => Err(VerbError::MethodNotAllowed),
    }
}

/// Whether an update of what is not there creates it. Who sends a uid means an object that was
/// there.
fn is_created(target: &Target, object: &Value) -> bool {
    target.subresource.is_empty()
        && target.kind.behaviour().created_by_update
        && meta_text(object, "uid").is_empty()
}

fn demand_version(target: &Target, object: &Value) -> Result<(), VerbError> {
    let conditional = target.kind.behaviour().needs_version;
    if !conditional || !meta_text(object, "resourceVersion").is_empty() {
        return Ok(());
    }
    Err(VerbError::Invalid {
        group: target.descriptor().group.to_owned(),
        // Kubernetes names the resource here, and the kind everywhere else.
        kind: target.descriptor().plural.to_owned(),
        name: target.name.clone(),
        errors: vec![FieldError {
            field: "metadata.resourceVersion".into(),
            kind: FieldErrorKind::Invalid,
            message: "Invalid value: 0: must be specified for an update".into(),
        }],
    })
}

/// The version and identity a body names must be the stored ones.
pub(super) fn check_version(
    view: &View,
    target: &Target,
    body: &Value,
    current: &Object,
) -> Result<(), VerbError> {
    check_revision(view, target, body, current)?;
    check_uid(target, body, current)
}

/// Whether a condition on this revision holds: it is the object's own, or that of its transaction.
pub(super) fn is_at(view: &View, current: &Object, revision: Revision) -> bool {
    current.revision == revision
        || view
            .stored(&current.key)
            .is_some_and(|it| it.is_at(revision))
}

pub(super) fn check_revision(
    view: &View,
    target: &Target,
    body: &Value,
    current: &Object,
) -> Result<(), VerbError> {
    let version = meta_text(body, "resourceVersion");
    if !version.is_empty() && version != "0" {
        let wanted: u64 = version.parse().map_err(|_| {
            bad_request(format!(
                "metadata.resourceVersion: Invalid value: \"{version}\": must be a number"
            ))
        })?;
        if !is_at(view, current, Revision(wanted)) {
            return Err(target.conflict(VerbError::MODIFIED));
        }
    }
    Ok(())
}

fn check_uid(target: &Target, body: &Value, current: &Object) -> Result<(), VerbError> {
    let uid = meta_text(body, "uid");
    if !uid.is_empty() && uid != &*current.meta.uid {
        return Err(target.conflict(format!(
            "Precondition failed: UID in precondition: {uid}, UID in object meta: {}",
            current.meta.uid
        )));
    }
    Ok(())
}

/// An object that is not stored, as bytes.
pub(super) fn plain_json(object: &Value) -> Result<bytes::Bytes, VerbError> {
    Ok(serde_json::to_vec(object).map_err(internal_error)?.into())
}
