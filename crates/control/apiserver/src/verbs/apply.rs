//! apply: many objects created or merged in one atomic transaction, all or none. Pontoon's own
//! verb.
//!
//! Each object gets a server-side apply that takes its fields over ([`Mode::TakeOver`]).

use super::repeat::Outcome;
use super::update::{check_revision, plain_json};
use super::{Verbs, check_fields, fit_to_target, meta_text};
use crate::audit;
use crate::error::VerbError;
use crate::limits::{
    APPLY_BYTES_BESIDE_OTHERS, APPLY_OBJECTS, APPLY_OBJECTS_BESIDE_OTHERS, APPLY_STRETCH,
};
use crate::planner::Forecast;
use crate::request::{Caller, Target, Verb, WriteOptions};
use bytes::Bytes;
use pontoon_api::decode::Document;
use pontoon_api::{Part, Revision};
use pontoon_objects::fields::{LAST_APPLIED, Mode};
use pontoon_objects::json::{self, OBJECT_TOO_LARGE};
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Drafted, Effect, Foreseen, Request, Start, Stop};
use pontoon_state::{Change, Key, RequestTag, Transaction, View};
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use tokio::sync::SemaphorePermit;

/// What became of one object of an apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// It is new.
    Created,
    /// It was changed.
    Configured,
    /// It was as it should be.
    Unchanged,
}

/// One object of an apply.
#[derive(Debug, Clone)]
pub struct Applied {
    /// What became of it.
    pub action: Action,
    /// Which it is.
    pub target: Target,
    /// As stored.
    pub json: Bytes,
    /// What its author should be told.
    pub warnings: Vec<String>,
}

/// What an apply would come to.
#[derive(Debug, Clone)]
pub struct Planned {
    /// What would become of its objects.
    pub applied: Vec<Applied>,
    /// What this was planned from.
    pub revision: Revision,
    /// What would become of pods.
    pub forecast: Forecast,
}

/// Each object in the form it was sent in.
async fn shown(verbs: &Verbs, mut applied: Vec<Applied>) -> Result<Vec<Applied>, VerbError> {
    for one in &mut applied {
        one.json = verbs.shown_json(&one.target, one.json.clone()).await?;
        let verb = match one.action {
            Action::Created => Verb::Create,
            Action::Configured | Action::Unchanged => Verb::Patch,
        };
        audit::answered(verb, &one.target, &one.json);
    }
    Ok(applied)
}

struct Item {
    target: Target,
    sent: Arc<Value>,
    warnings: Vec<String>,
}

impl Verbs {
    /// The turn of an apply of these objects, kept while it is worked on. Small ones need none.
    pub(crate) async fn turn_to_apply(&self, objects: &[Bytes]) -> Option<SemaphorePermit<'_>> {
        let bytes: usize = objects.iter().map(Bytes::len).sum();
        if objects.len() <= APPLY_OBJECTS_BESIDE_OTHERS && bytes <= APPLY_BYTES_BESIDE_OTHERS {
            return None;
        }
        self.large_applies.acquire().await.ok()
    }

    /// Applies objects in one transaction.
    ///
    /// # Errors
    /// As create and patch; nothing is changed then.
    pub async fn apply(
        &self,
        caller: &Caller,
        documents: Vec<Document>,
        default_namespace: &str,
        options: &WriteOptions,
    ) -> Result<(Vec<Applied>, Revision), VerbError> {
        let items = items(self, caller, documents, default_namespace, options).await?;
        let keys: Vec<String> = items
            .iter()
            .map(|item| item.target.key().to_string())
            .collect();
        let tag = caller
            .tag_of("apply", keys.iter().map(String::as_str))
            .filter(|_| !options.dry_run);
        if tag.is_some() {
            // What was done by an earlier copy is to be told, and would else be found as it should
            // be.
            self.replica.read().await?;
        }
        let work = self.apply_tagged(caller, &items, options, tag);
        let (applied, revision) = match self.once(tag, work).await? {
            Outcome::Now(done) => done,
            Outcome::Before(done) => {
                let view = self.replica.view();
                let changes = done.changes();
                // What the first copy did not write is read from the present, which needs a right.
                for item in items
                    .iter()
                    .filter(|item| !changes.contains_key(&item.target.key()))
                {
                    self.authorize(caller, Verb::Patch, &item.target)?;
                }
                let applied = items.iter().map(|item| reapplied(item, &changes, &view));
                (applied.collect(), done.revision())
            }
        };
        Ok((shown(self, applied).await?, revision))
    }

    async fn apply_tagged(
        &self,
        caller: &Caller,
        items: &[Item],
        options: &WriteOptions,
        tag: Option<RequestTag>,
    ) -> Result<(Vec<Applied>, Revision), VerbError> {
        let request = self.apply_request(caller, items, tag, options.dry_run);
        let writer = self.writer();
        let done = writer.write_all(request, Start::Newest, items, |draft, item| {
            self.costly
                .run(self.world.clock(), || self.draft_item(caller, draft, item))
        });
        let mut done = Box::pin(done)
            .await
            .map_err(|error| too_much(error, items.len()))?;
        let mut applied = std::mem::take(&mut done.result);
        for one in &mut applied {
            if let Some(json) = done.stored(&one.target.key()) {
                one.json = json;
            }
        }
        Ok((applied, done.revision))
    }

    /// What [`Verbs::apply`] would do, and what would become of pods because of it. Nothing is
    /// written.
    ///
    /// # Errors
    /// As apply.
    pub async fn plan(
        &self,
        caller: &Caller,
        documents: Vec<Document>,
        default_namespace: &str,
        options: &WriteOptions,
    ) -> Result<Planned, VerbError> {
        let items = items(self, caller, documents, default_namespace, options).await?;
        let view = self.replica.read().await?;
        let mut request = self.apply_request(caller, &items, None, true);
        let writer = self.writer();
        let drafted = writer.draft(&mut request, &view, &items, |draft, item| {
            self.costly
                .run(self.world.clock(), || self.draft_item(caller, draft, item))
        });
        let (transaction, applied) = drafted.await?;
        let revision = view.revision();
        let forecast = self.forecast(view, transaction).await?;
        Ok(Planned {
            applied: shown(self, applied).await?,
            revision,
            forecast,
        })
    }

    /// What would become of pods because of a transaction.
    pub(super) async fn forecast(
        &self,
        view: Arc<View>,
        transaction: Transaction,
    ) -> Result<Forecast, VerbError> {
        if transaction.writes.is_empty() {
            return Ok(Forecast::nothing());
        }
        let planner = self.planner.clone();
        let _turn = self.forecasts.acquire().await;
        let work = tokio::task::spawn_blocking(move || planner.forecast(&view, transaction)).await;
        work.map_err(|_| VerbError::Internal("the forecast of pods failed".into()))
    }

    fn apply_request(
        &self,
        caller: &Caller,
        items: &[Item],
        tag: Option<RequestTag>,
        dry_run: bool,
    ) -> Request {
        let mut request = self.request(caller, Verb::Patch, tag, dry_run);
        let brought = items
            .iter()
            .map(|item| (item.target.key(), item.sent.clone()));
        request.brought = brought.collect();
        request
    }

    fn draft_item(
        &self,
        caller: &Caller,
        draft: &mut Draft<'_>,
        item: &Item,
    ) -> Result<Applied, Stop> {
        let target = &item.target;
        let drafted = match draft.view.get(&target.key()) {
            Some(current) => {
                self.authorize(caller, Verb::Patch, target)?;
                audit::sent(Verb::Patch, target, &item.sent);
                draft_change(draft, item, &draft.read(target, current)?)?
            }
            None => {
                self.authorize(caller, Verb::Create, target)?;
                audit::sent(Verb::Create, target, &item.sent);
                draft.apply(target, None, &item.sent, Part::Main, Mode::TakeOver)?
            }
        };
        Ok(Applied {
            action: match drafted.effect {
                Effect::Created => Action::Created,
                Effect::Unchanged => Action::Unchanged,
                Effect::Changed | Effect::Removed => Action::Configured,
            },
            target: target.clone(),
            json: match draft.view.get(&drafted.key) {
                Some(stored) if drafted.effect == Effect::Unchanged => stored.json.clone(),
                _ => plain_json(&drafted.object)?,
            },
            warnings: [item.warnings.clone(), drafted.warnings].concat(),
        })
    }
}

fn draft_change(
    draft: &mut Draft<'_>,
    item: &Item,
    current: &Current<'_>,
) -> Result<Drafted, Stop> {
    let target = &item.target;
    if current.object.meta.deleting {
        return Err(target
            .conflict("the object is being deleted; wait until it is gone, then apply again")
            .into());
    }
    check_revision(target, &item.sent, current.object)?;
    let mut drafted = draft.apply(
        target,
        Some(current),
        &item.sent,
        Part::Main,
        Mode::TakeOver,
    )?;
    let metadata = &current.value["metadata"];
    let applied =
        json::items(&metadata["managedFields"]).any(|entry| entry["operation"] == "Apply");
    if !applied && metadata["annotations"][LAST_APPLIED].is_null() {
        drafted.warnings.push(format!(
            "{} was not made by apply: fields that the file leaves out stay this time. Later applies remove the fields that you take out of the file",
            drafted.key
        ));
    }
    Ok(drafted)
}

/// What an earlier copy of the apply did to an item. One that it left as it was is told as it is at
/// present.
fn reapplied(item: &Item, done: &HashMap<&Key, &Change>, view: &View) -> Applied {
    let change = done.get(&item.target.key());
    let action = match change {
        None => Action::Unchanged,
        Some(change) if change.before.is_none() => Action::Created,
        Some(_) => Action::Configured,
    };
    let object = change.map(|change| change.object());
    let object = object.or_else(|| view.get(&item.target.key()));
    Applied {
        action,
        target: item.target.clone(),
        json: object.map_or_else(
            || item.sent.to_string().into(),
            |object| object.json.clone(),
        ),
        warnings: item.warnings.clone(),
    }
}

/// Gives way to the thread's other tasks, every few objects of an apply.
async fn let_others_on(index: usize) {
    if index % APPLY_STRETCH == APPLY_STRETCH - 1 {
        tokio::task::yield_now().await;
    }
}

/// Says of a transaction that is too large how it can be made smaller.
fn too_much(error: VerbError, count: usize) -> VerbError {
    match error {
        VerbError::TooLarge(why) if !why.starts_with(OBJECT_TOO_LARGE) => {
            VerbError::TooLarge(format!(
                "{count} objects cannot be applied at once: {why}; apply them in several parts"
            ))
        }
        other => other,
    }
}

async fn items(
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
        let item =
            item(&catalogue, document, default_namespace, options).map_err(
                |error| match error {
                    // Others name their object themselves.
                    VerbError::BadRequest(why) => VerbError::BadRequest(format!("{name}: {why}")),
                    error => error,
                },
            )?;
        if !seen.insert(item.target.key()) {
            return Err(VerbError::BadRequest(format!(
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
    for Document { value, .. } in documents {
        let (version, name) = (text(&value["apiVersion"]), text(&value["kind"]));
        match built_in.by_kind(version, name) {
            Some(kind) if name == "CustomResourceDefinition" => {
                definitions.push((Target::new(kind, "", meta_text(value, "name")), value));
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
    for (target, sent) in definitions {
        if used.contains(&(
            text(&sent["spec"]["group"]),
            text(&sent["spec"]["names"]["kind"]),
        )) {
            let verb = view
                .get(&target.key())
                .map_or(Verb::Create, |_| Verb::Patch);
            verbs.authorize(caller, verb, &target)?;
            let mut sent = sent.clone();
            fit_to_target(&target, &mut sent)?;
            kinds.bring(&target, &sent)?;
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
        VerbError::BadRequest(format!(
            "no matches for kind \"{name}\" in version \"{version}\""
        ))
    })?;
    let mut target = Target::new(kind, "", meta_text(&sent, "name"));
    if target.is_namespaced() {
        let own = meta_text(&sent, "namespace");
        let default = if default_namespace.is_empty() {
            "default"
        } else {
            default_namespace
        };
        target.namespace = if own.is_empty() {
            default.to_owned()
        } else {
            own.to_owned()
        };
    }
    if target.name.is_empty() {
        return Err(VerbError::BadRequest(format!(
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
