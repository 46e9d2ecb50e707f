//! delete: an object removed, or marked when something must happen first.

use super::Verbs;
use super::repeat::Outcome;
use super::update::{is_at, plain_json};
use crate::audit;
use crate::error::VerbError;
use crate::request::{Caller, DeleteOptions, ResourceName, Target, Verb};
use bytes::Bytes;
use k8s_openapi::api::core::v1::Pod;
use pontoon_api::Revision;
use pontoon_api::deletion::{self, Propagation};
use pontoon_objects::json::meta_text;
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Effect, Start, Stop};
use pontoon_state::{Object, View};
use serde_json::Value;
use std::sync::Arc;

/// What a deletion came to.
#[derive(Debug, Clone)]
pub struct Deleted {
    /// The object as it was, or as it is marked.
    pub json: Bytes,
    /// Its uid.
    pub uid: Arc<str>,
    /// Whether it is gone; else it waits for finalizers, its content or its node.
    pub gone: bool,
}

impl Verbs {
    /// Deletes an object.
    ///
    /// # Errors
    /// 403, 404, 409 when a precondition does not hold.
    pub async fn delete(
        &self,
        caller: &Caller,
        target: &Target,
        options: &DeleteOptions,
    ) -> Result<Deleted, VerbError> {
        Ok(self.delete_with_warnings(caller, target, options).await?.0)
    }

    pub(crate) async fn delete_with_warnings(
        &self,
        caller: &Caller,
        target: &Target,
        options: &DeleteOptions,
    ) -> Result<(Deleted, Vec<String>), VerbError> {
        self.permit_verb(caller, Verb::Delete, target).await?;
        let (mut deleted, warnings) = self
            .delete_unchecked(caller, target, options, |_, _| Ok(None))
            .await?;
        deleted.json = self.shown_json(target, deleted.json).await?;
        audit::answered(Verb::Delete, target, &deleted.json);
        Ok((deleted, warnings))
    }

    /// As [`Verbs::delete`], for a caller whose right was checked under another name. `before` adds
    /// to the transaction or refuses it. It may give a condition, which the object has while it
    /// stays.
    pub(super) async fn delete_unchecked(
        &self,
        caller: &Caller,
        target: &Target,
        options: &DeleteOptions,
        before: impl Fn(&mut Draft<'_>, &Current<'_>) -> Result<Option<Value>, Stop> + Send + Sync,
    ) -> Result<(Deleted, Vec<String>), VerbError> {
        let conditions = (&options.uid, &options.revision);
        let propagation = options.propagation.map(|it| it as u8);
        let content = caller.content(&(conditions, options.grace, propagation));
        let tag = caller.tag(Verb::Delete, target, &target.name, content);
        let request = self.request(caller, Verb::Delete, tag, options.dry_run);
        let (now, writer) = (request.now, self.writer());
        let tag = tag.filter(|_| !options.dry_run);
        let _turn = self.turn_to_write([target]).await;
        let work = writer.write(request, Start::Newest, |draft| {
            let current = draft.current(target)?;
            check_preconditions(draft.view, target, options, current.object)?;
            let condition = before(draft, &current)?;
            let how = deletion::Options {
                grace_seconds: options.grace,
                propagation: options
                    .propagation
                    .or_else(|| default_propagation(target, current.object)),
            };
            draft.delete(target, &current, how, condition.as_ref())
        });
        let done = match self.once(tag, Box::pin(work)).await? {
            Outcome::Now(done) => done,
            Outcome::Before(done) => return Ok((done.deleted(target)?, Vec::new())),
        };
        let gone = done.result.effect == Effect::Removed;
        // A pod that goes at once is shown with a grace period of zero.
        let json = if gone && target.is_kind::<Pod>() && !options.dry_run {
            plain_json(&deletion::ended(&done.result.object, now))?
        } else {
            done.json()
        };
        let uid = meta_text(&done.result.object, "uid").into();
        Ok((Deleted { json, uid, gone }, done.result.warnings))
    }
}

/// The kind's own policy, unless an earlier deletion or a finalizer has chosen one.
fn default_propagation(target: &Target, object: &Object) -> Option<Propagation> {
    let mut finalizers = object.meta.finalizers.iter();
    let is_chosen = object.meta.deleting || finalizers.any(|name| &**name == deletion::FOREGROUND);
    (target.kind.behaviour().orphans_by_default && !is_chosen).then_some(Propagation::Orphan)
}

fn check_preconditions(
    view: &View,
    target: &Target,
    options: &DeleteOptions,
    current: &Object,
) -> Result<(), VerbError> {
    let revision = current.revision.to_string();
    let holds = |wanted: &str| {
        wanted
            .parse()
            .is_ok_and(|it| is_at(view, current, Revision(it)))
    };
    let failed = |what: &str, wanted: &str, found: &str, why: &str| {
        let detail = format!(
            "the {what} in the precondition ({wanted}) does not match the {what} in record ({found}). The object might have been \
             {why}"
        );
        // Kubernetes names the kind here, and the resource everywhere else.
        let resource = ResourceName {
            plural: target.descriptor().kind.into(),
            ..target.resource()
        };
        Err(VerbError::conflict(&resource, &target.name, detail))
    };
    match (&options.uid, &options.revision) {
        (Some(uid), _) if **uid != *current.meta.uid => {
            failed("UID", uid, &current.meta.uid, "deleted and then recreated")
        }
        (_, Some(wanted)) if !holds(wanted) => {
            failed("ResourceVersion", wanted, &revision, "modified")
        }
        _ => Ok(()),
    }
}
