//! The documents of an apply, each with its kind and with its fields checked.

use super::culprit;
use crate::error::{VerbError, bad_request};
use crate::limits::{APPLY_OBJECTS, APPLY_STRETCH};
use crate::request::{Caller, Target, Verb, WriteOptions, or_default};
use crate::verbs::{Verbs, check_fields, fit_to_target, meta_text};
use pontoon_api::decode::Document;
use pontoon_objects::Foreseen;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) struct Item {
    pub(super) target: Target,
    pub(super) sent: Arc<Value>,
    pub(super) warnings: Vec<String>,
}

pub(super) async fn items(
    verbs: &Verbs,
    caller: &Caller,
    documents: Vec<Document>,
    default_namespace: &str,
    options: &WriteOptions,
) -> Result<Vec<Item>, VerbError> {
    if documents.len() > APPLY_OBJECTS {
        return Err(VerbError::TooLarge(format!(
            "{} objects cannot be applied at once: at most {APPLY_OBJECTS} are allowed; apply them in several parts",
            documents.len()
        )));
    }
    let catalogue = kinds_for(verbs, caller, &documents).await?;
    let mut seen = BTreeSet::new();
    let mut items = Vec::with_capacity(documents.len());
    for (index, document) in documents.into_iter().enumerate() {
        let_others_on(index).await;
        let kind = document.value["kind"].as_str().unwrap_or("an object");
        let name = format!("{kind}/{}", meta_text(&document.value, "name"));
        let item = item(&catalogue, document, default_namespace, options)
            .inspect_err(|_| culprit::note(index))
            .map_err(|error| match error {
                // Others name their object themselves.
                VerbError::BadRequest(why) => bad_request(format!("{name}: {why}")),
                error => error,
            })?;
        if !seen.insert(item.target.key()) {
            culprit::note(index);
            return Err(bad_request(format!(
                "{} is in the file twice",
                item.target.key()
            )));
        }
        items.push(item);
    }
    Ok(items)
}

/// The kinds of the cluster, and those that the documents both define and use.
async fn kinds_for(
    verbs: &Verbs,
    caller: &Caller,
    documents: &[Document],
) -> Result<Foreseen, VerbError> {
    fn text(value: &Value) -> &str {
        value.as_str().unwrap_or("")
    }
    let built_in = Foreseen::default();
    let (mut used, mut definitions) = (BTreeSet::new(), Vec::new());
    for (index, Document { value, .. }) in documents.iter().enumerate() {
        let (version, name) = (text(&value["apiVersion"]), text(&value["kind"]));
        match built_in.by_kind(version, name) {
            Some(kind) if name == "CustomResourceDefinition" => {
                definitions.push((
                    index,
                    Target::new(kind, "", meta_text(value, "name")),
                    value,
                ));
            }
            Some(_) => {}
            None => _ = used.insert((version.split('/').next().unwrap_or(""), name)),
        }
    }
    if used.is_empty() {
        return Ok(built_in);
    }
    let view = verbs.replica.read().await?;
    let mut kinds = Foreseen::of(&view);
    for (index, target, sent) in definitions {
        if used.contains(&(
            text(&sent["spec"]["group"]),
            text(&sent["spec"]["names"]["kind"]),
        )) {
            let verb = view
                .get(&target.key())
                .map_or(Verb::Create, |_| Verb::Patch);
            let mut sent = sent.clone();
            verbs
                .authorize(caller, verb, &target)
                .and_then(|()| fit_to_target(&target, &mut sent))
                .and_then(|()| kinds.bring(&target, &sent))
                .inspect_err(|_| culprit::note(index))?;
            tokio::task::yield_now().await;
        }
    }
    Ok(kinds)
}

fn item(
    catalogue: &Foreseen,
    document: Document,
    default_namespace: &str,
    options: &WriteOptions,
) -> Result<Item, VerbError> {
    let mut sent = document.value;
    let text = |name: &str| sent[name].as_str().unwrap_or("").to_owned();
    let (version, name) = (text("apiVersion"), text("kind"));
    let kind = catalogue.by_kind(&version, &name).ok_or_else(|| {
        bad_request(format!(
            "no matches for kind \"{name}\" in version \"{version}\""
        ))
    })?;
    let mut target = Target::new(kind, "", meta_text(&sent, "name"));
    if target.is_namespaced() {
        let own = meta_text(&sent, "namespace");
        let default = or_default(default_namespace);
        target.namespace = String::from(if own.is_empty() { default } else { own });
    }
    if target.name.is_empty() {
        return Err(bad_request(format!(
            "an applied object needs metadata.name (generateName cannot be used with apply): {name}"
        )));
    }
    fit_to_target(&target, &mut sent)?;
    let warnings = check_fields(&target, &sent, &document.duplicates, options.validation)?;
    Ok(Item {
        target,
        sent: Arc::new(sent),
        warnings,
    })
}

/// Gives way to the thread's other tasks, every few objects of an apply.
async fn let_others_on(index: usize) {
    if index % APPLY_STRETCH == APPLY_STRETCH - 1 {
        tokio::task::yield_now().await;
    }
}
