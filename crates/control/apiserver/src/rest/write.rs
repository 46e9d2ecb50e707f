//! POST, PUT, PATCH and DELETE.

use super::answer::{Answer, JSON};
use super::negotiate::{self, Encoding, Form};
use super::query::Query;
use super::read::{as_item, streamed_json, written};
use super::table::Maker;
use super::{Asked, body, exec, forward, options, reviews};
use crate::error::{VerbError, bad_request};
use crate::limits::LIST_CHUNK_BYTES;
use crate::request::{DeleteOptions, FieldValidation, PatchBody, Target, Verb, Written};
use crate::respond;
use crate::server::ApiServer;
use crate::verbs::{Deleted, managed_by, meta_text};
use http::{Method, StatusCode};
use pontoon_api::decode::{self, Document};
use pontoon_api::limits::BODY_BYTES;
use serde_json::{Value, json};
use std::sync::Arc;

/// Serves a write.
///
/// # Errors
/// What the verb says; 405 for a method that the path does not have.
pub(super) async fn answer(
    server: &Arc<ApiServer>,
    asked: Asked,
    target: Target,
) -> Result<Answer, VerbError> {
    let _permit = server.gates.request(&asked.caller.identity)?;
    let query = asked.query()?;
    let form = negotiate::form_for(&asked.parts.headers, &target)?;
    let include = query.get("includeObject");
    let maker = Maker::new(
        target.kind.clone(),
        form.shape,
        include,
        server.verbs.world.now(),
    )?;
    let manager = options::manager(&query, &asked.parts.headers);
    let work = Work {
        server,
        asked,
        target,
        query,
        form,
        maker,
    };
    match work.asked.method {
        Method::POST => managed_by(manager, Box::pin(work.post())).await,
        Method::PUT => managed_by(manager, Box::pin(work.put())).await,
        Method::PATCH => managed_by(manager, Box::pin(work.patch())).await,
        Method::DELETE => Box::pin(work.delete()).await,
        _ => Err(VerbError::MethodNotAllowed),
    }
}

struct Work<'a> {
    server: &'a Arc<ApiServer>,
    asked: Asked,
    target: Target,
    query: Query,
    form: Form,
    maker: Maker,
}

impl Work<'_> {
    /// The verb asks too. Asking first keeps the body of a caller without the right unread.
    async fn permit(&mut self, verb: Verb) -> Result<(), VerbError> {
        self.server
            .verbs
            .permit_verb(&self.asked.caller, verb, &self.target)
            .await
    }

    async fn post(mut self) -> Result<Answer, VerbError> {
        match (
            self.target.name.is_empty(),
            self.target.subresource.as_str(),
        ) {
            (true, _) => {}
            (false, "binding") => return Box::pin(self.bind()).await,
            (false, "eviction") => return Box::pin(self.evict()).await,
            (false, "token") => {
                let issued =
                    Box::pin(reviews::issue(self.server, &mut self.asked, &self.target)).await?;
                return Ok(Answer::value(&issued, self.form.encoding)?.code(StatusCode::CREATED));
            }
            (false, "exec" | "attach") => {
                return Box::pin(exec::answer(
                    self.server,
                    self.asked,
                    &self.target,
                    &self.query,
                ))
                .await;
            }
            (false, "portforward") => {
                return Box::pin(forward::answer(
                    self.server,
                    self.asked,
                    &self.target,
                    &self.query,
                ))
                .await;
            }
            (false, _) => return Err(VerbError::MethodNotAllowed),
        }
        if self.target.is_namespaced() && self.target.namespace.is_empty() {
            return Err(VerbError::MethodNotAllowed);
        }
        self.permit(Verb::Create).await?;
        let options = options::write(&self.query, "CreateOptions")?;
        let document = body::document(&mut self.asked).await?;
        let written = self
            .server
            .verbs
            .create(&self.asked.caller, &self.target, document, &options)
            .await?;
        self.done(written)
    }

    async fn put(mut self) -> Result<Answer, VerbError> {
        if self.target.name.is_empty() {
            return Err(VerbError::MethodNotAllowed);
        }
        self.permit(Verb::Update).await?;
        let options = options::write(&self.query, "UpdateOptions")?;
        let document = body::document(&mut self.asked).await?;
        if meta_text(&document.value, "name").is_empty() {
            return Err(bad_request(format!(
                "the name of the object ({} based on URL) was undeterminable: name must be provided",
                self.target.name
            )));
        }
        let written = self
            .server
            .verbs
            .update(&self.asked.caller, &self.target, document, &options)
            .await?;
        self.done(written)
    }

    async fn patch(mut self) -> Result<Answer, VerbError> {
        if self.target.name.is_empty() {
            return Err(VerbError::MethodNotAllowed);
        }
        self.permit(Verb::Patch).await?;
        let media = body::media_type(&self.asked.parts.headers);
        let make: fn(Value) -> PatchBody = match media.as_str() {
            "application/json-patch+json" => PatchBody::Json,
            "application/merge-patch+json" => PatchBody::Merge,
            "application/strategic-merge-patch+json" => PatchBody::Strategic,
            "application/apply-patch+yaml" => return Box::pin(self.apply()).await,
            _ => return Err(VerbError::UnsupportedMediaType(PATCHES.into())),
        };
        let options = options::write(&self.query, "PatchOptions")?;
        let bytes = body::read(&mut self.asked).await?;
        body::check_encoding(&bytes)?;
        let Document { value, duplicates } = decode::json(&bytes)
            .map_err(|error| bad_request(format!("the patch cannot be read: {error}")))?;
        let caller = &self.asked.caller;
        let written = self
            .server
            .verbs
            .patch(caller, &self.target, make(value), duplicates, &options)
            .await?;
        self.done(written)
    }

    async fn apply(mut self) -> Result<Answer, VerbError> {
        let (options, mode) = options::apply(&self.query)?;
        let bytes = body::read(&mut self.asked).await?;
        body::check_encoding(&bytes)?;
        // Most clients send JSON, which its own parser reads much faster.
        let sent = decode::json(&bytes).or_else(|_| decode::yaml(&bytes));
        let sent = sent.map_err(|error| bad_request(format!("error decoding YAML: {error}")))?;
        if options.validation == FieldValidation::Strict
            && !sent.duplicates.is_empty()
            && let Some(place) = decode::repeated_key(&bytes)
        {
            return Err(bad_request(format!("error strict decoding YAML: {place}")));
        }
        let verbs = &self.server.verbs;
        let written = verbs
            .apply_patch(&self.asked.caller, &self.target, sent, mode, &options)
            .await?;
        self.done(written)
    }

    async fn delete(mut self) -> Result<Answer, VerbError> {
        if !self.target.subresource.is_empty() {
            return Err(VerbError::MethodNotAllowed);
        }
        if self.target.name.is_empty() {
            return self.delete_collection().await;
        }
        self.permit(Verb::Delete).await?;
        let options = self.delete_options().await?;
        let caller = &self.asked.caller;
        let verbs = &self.server.verbs;
        let (deleted, warnings) = verbs
            .delete_with_warnings(caller, &self.target, &options)
            .await?;
        Ok(self.deleted(deleted)?.warnings(warnings))
    }

    async fn delete_collection(mut self) -> Result<Answer, VerbError> {
        let verb = Verb::DeleteCollection;
        if !self.target.descriptor().verbs.contains(&verb)
            || (self.target.is_namespaced() && self.target.namespace.is_empty())
        {
            return Err(VerbError::MethodNotAllowed);
        }
        let (verbs, selected) = (
            &self.server.verbs,
            options::list(&self.query, &self.target)?,
        );
        verbs
            .permit_selected(&self.asked.caller, verb, &self.target, &selected.selection)
            .await?;
        let options = self.delete_options().await?;
        let deleted = verbs
            .delete_collection(&self.asked.caller, &self.target, &selected, &options)
            .await?;
        self.collection(deleted)
    }

    async fn delete_options(&mut self) -> Result<DeleteOptions, VerbError> {
        let sent = body::optional(&mut self.asked, BODY_BYTES).await?;
        options::delete(&self.query, sent.as_ref().map(|document| &document.value))
    }

    async fn bind(mut self) -> Result<Answer, VerbError> {
        self.permit(Verb::Create).await?;
        let options = options::write(&self.query, "CreateOptions")?;
        let document = body::document(&mut self.asked).await?;
        self.server
            .verbs
            .bind(&self.asked.caller, &self.target, &document.value, &options)
            .await?;
        Answer::success(self.form.encoding)
    }

    async fn evict(mut self) -> Result<Answer, VerbError> {
        self.permit(Verb::Create).await?;
        let document = body::document(&mut self.asked).await?;
        let options = options::delete(&self.query, Some(&document.value["deleteOptions"]))?;
        self.server
            .verbs
            .evict(&self.asked.caller, &self.target, &document.value, options)
            .await?;
        Answer::success(self.form.encoding)
    }

    fn done(self, result: Written) -> Result<Answer, VerbError> {
        let code = if result.created {
            StatusCode::CREATED
        } else {
            StatusCode::OK
        };
        Ok(written(result.json, self.form, &self.maker)?
            .code(code)
            .warnings(result.warnings))
    }

    fn deleted(self, deleted: Deleted) -> Result<Answer, VerbError> {
        let descriptor = self.target.descriptor();
        if deleted.gone && !self.target.kind.behaviour().answers_deleted {
            let status = respond::success(
                &self.target.name,
                descriptor.group,
                descriptor.plural,
                &deleted.uid,
            );
            return Answer::value(&status, self.form.encoding);
        }
        written(deleted.json, self.form, &self.maker)
    }

    fn collection(&self, deleted: Vec<Deleted>) -> Result<Answer, VerbError> {
        let revision = self.server.verbs.replica.view().revision();
        let metadata = json!({"resourceVersion": revision.to_string()});
        // As values, a large collection would be in memory three times and more. Clients that ask
        // for protobuf also read JSON.
        let bytes: usize = deleted.iter().map(|it| it.json.len()).sum();
        if bytes > LIST_CHUNK_BYTES && self.form.encoding != Encoding::Yaml {
            let items = deleted.into_iter().map(|it| it.json).collect();
            return Ok(Answer::new(
                JSON,
                streamed_json(&self.target.kind, &metadata, items),
            ));
        }
        let descriptor = self.target.descriptor();
        let items: Vec<Value> = deleted
            .iter()
            .filter_map(|deleted| serde_json::from_slice(&deleted.json).ok())
            .map(|object| as_item(&self.target.kind, object))
            .collect();
        let list = json!({
            "kind": self.target.kind.list_kind(), "apiVersion": descriptor.api_version(),
            "metadata": metadata, "items": items,
        });
        Answer::value(&list, self.form.encoding)
    }
}

/// The media types of patches.
const PATCHES: &str = "application/json-patch+json, application/merge-patch+json, application/strategic-merge-patch+json, application/apply-patch+yaml";
