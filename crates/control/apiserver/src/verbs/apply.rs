//! apply: many objects created or merged in one atomic transaction, all or none. Pontoon's own
//! verb.
//!
//! Each object gets a server-side apply that takes its fields over ([`Mode::TakeOver`]).

pub(crate) mod culprit;
mod folder;
mod input;
pub(crate) mod set;

pub use folder::Folder;

use super::repeat::{Outcome, Tag};
use super::update::{check_version, plain_json};
use super::{Verbs, meta_text};
use crate::audit;
use crate::error::VerbError;
use crate::limits::{APPLY_BYTES_BESIDE_OTHERS, APPLY_OBJECTS_BESIDE_OTHERS};
use crate::planner::Forecast;
use crate::request::{Caller, Target, Verb, WriteOptions};
use crate::tool::Tool;
use bytes::Bytes;
use input::{Item, items};
use pontoon_api::decode::Document;
use pontoon_api::{Part, Revision};
use pontoon_objects::fields::{LAST_APPLIED, Mode};
use pontoon_objects::json;
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Drafted, Effect, Request, Start, Stop};
use pontoon_state::{Change, Key, Transaction, View};
use serde_json::Value;
use set::{Leftover, Set};
use std::collections::HashMap;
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

/// The result of one step of an apply.
enum Step {
    Applied(Applied),
    Pruned(Vec<Leftover>),
}

/// The index of each item, and one more for the pruning of a set.
fn steps(items: &[Item], set: Option<&Set>) -> Vec<usize> {
    (0..items.len() + usize::from(set.is_some())).collect()
}

fn sorted(results: Vec<Step>) -> (Vec<Applied>, Vec<Leftover>) {
    let (mut applied, mut leftovers) = (Vec::new(), Vec::new());
    for result in results {
        match result {
            Step::Applied(one) => applied.push(one),
            Step::Pruned(all) => leftovers = all,
        }
    }
    (applied, leftovers)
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
        let (done, _) =
            Box::pin(self.apply_set(caller, documents, default_namespace, options, None)).await?;
        Ok((done.applied, done.revision))
    }

    /// [`Verbs::apply`], with the objects as members of a set. The result has no forecast.
    pub(crate) async fn apply_set(
        &self,
        caller: &Caller,
        documents: Vec<Document>,
        default_namespace: &str,
        options: &WriteOptions,
        set: Option<&Set>,
    ) -> Result<(Planned, Vec<Leftover>), VerbError> {
        let content = caller.content(&Vec::from_iter(documents.iter().map(|it| &it.value)));
        let items = items(self, caller, documents, default_namespace, options).await?;
        let keys: Vec<String> = items
            .iter()
            .map(|item| item.target.key().to_string())
            .chain(set.map(Set::tag))
            .collect();
        let tag = caller
            .tag_of("apply", keys.iter().map(String::as_str), content)
            .filter(|_| !options.dry_run);
        if tag.is_some() {
            // What was done by an earlier copy is to be told, and would else be found as it should
            // be.
            self.replica.read().await?;
        }
        let targets: Vec<&Target> = items.iter().map(|item| &item.target).collect();
        let _turn = self.turn_to_write(targets).await;
        let work = self.apply_tagged(caller, &items, set, options, tag);
        let (applied, leftovers, revision) = match self.once(tag, work).await? {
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
                let pruned = set.map(|set| set.pruned_by(&view, &changes));
                (
                    applied.collect(),
                    pruned.unwrap_or_default(),
                    done.revision(),
                )
            }
        };
        let done = Planned {
            applied: shown(self, applied).await?,
            revision,
            forecast: Forecast::nothing(),
        };
        Ok((done, leftovers))
    }

    async fn apply_tagged(
        &self,
        caller: &Caller,
        items: &[Item],
        set: Option<&Set>,
        options: &WriteOptions,
        tag: Option<Tag>,
    ) -> Result<(Vec<Applied>, Vec<Leftover>, Revision), VerbError> {
        let request = self.apply_request(caller, items, tag, options.dry_run);
        let writer = self.writer();
        let steps = steps(items, set);
        let mut is_item_refused = false;
        let done = writer.write_all(request, Start::Newest, steps.as_slice(), |draft, index| {
            let step = self.costly.run(self.world.clock(), || {
                self.draft_step(caller, draft, (items, set), *index)
            });
            is_item_refused = *index < items.len() && matches!(step, Err(Stop::Refused(_)));
            step
        });
        let mut done = match Box::pin(done).await {
            Err(error) if !is_item_refused => return Err(too_much(error, items.len())),
            done => done?,
        };
        let (mut applied, leftovers) = sorted(std::mem::take(&mut done.result));
        for one in &mut applied {
            if let Some(json) = done.stored(&one.target.key()) {
                one.json = json;
            }
        }
        Ok((applied, leftovers, done.revision))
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
        let (planned, _) =
            Box::pin(self.plan_set(caller, documents, default_namespace, options, None)).await?;
        Ok(planned)
    }

    /// [`Verbs::plan`] for [`Verbs::apply_set`].
    pub(crate) async fn plan_set(
        &self,
        caller: &Caller,
        documents: Vec<Document>,
        default_namespace: &str,
        options: &WriteOptions,
        set: Option<&Set>,
    ) -> Result<(Planned, Vec<Leftover>), VerbError> {
        let items = items(self, caller, documents, default_namespace, options).await?;
        let view = self.replica.read().await?;
        let mut request = self.apply_request(caller, &items, None, true);
        let writer = self.writer();
        let steps = steps(&items, set);
        let drafted = writer.draft(&mut request, &view, steps.as_slice(), |draft, index| {
            self.costly.run(self.world.clock(), || {
                self.draft_step(caller, draft, (items.as_slice(), set), *index)
            })
        });
        let (transaction, results) = drafted.await?;
        let (applied, leftovers) = sorted(results);
        let revision = view.revision();
        let forecast = self.forecast(view, transaction).await?;
        let planned = Planned {
            applied: shown(self, applied).await?,
            revision,
            forecast,
        };
        Ok((planned, leftovers))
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
        tag: Option<Tag>,
        dry_run: bool,
    ) -> Request {
        let mut request = self.request(caller, Verb::Patch, tag, dry_run);
        let brought = items
            .iter()
            .map(|item| (item.target.key(), item.sent.clone()));
        request.brought = brought.collect();
        request
    }

    fn draft_step(
        &self,
        caller: &Caller,
        draft: &mut Draft<'_>,
        (items, set): (&[Item], Option<&Set>),
        index: usize,
    ) -> Result<Step, Stop> {
        if let Some(set) = set.filter(|_| index == items.len()) {
            return self.prune(caller, draft, set).map(Step::Pruned);
        }
        let drafted = self.draft_item(caller, draft, &items[index], set);
        if matches!(drafted, Err(Stop::Refused(_))) {
            culprit::note(index);
        }
        drafted.map(Step::Applied)
    }

    fn draft_item(
        &self,
        caller: &Caller,
        draft: &mut Draft<'_>,
        item: &Item,
        set: Option<&Set>,
    ) -> Result<Applied, Stop> {
        let (target, view) = (&item.target, draft.view);
        let current = view.get(&target.key());
        let verb = current.map_or(Verb::Create, |_| Verb::Patch);
        self.authorize(caller, verb, target)?;
        audit::sent(verb, target, &item.sent);
        let member = set
            .map(|set| set.admit(view, target, &item.sent))
            .transpose()?;
        let sent = member.as_ref().unwrap_or(item.sent.as_ref());
        let drafted = match current {
            Some(current) => draft_change(draft, target, sent, &draft.read(target, current)?)?,
            None if expects_stored(sent, set) => {
                let why = "the object names a uid or resourceVersion, and does not exist; to create it, remove them";
                return Err(target.conflict(why).into());
            }
            None => draft.apply(target, None, sent, Part::Main, Mode::TakeOver)?,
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

/// Whether an object names the stored version that it is to change. Sets and Pontoon's command apply
/// files, and one that was exported from a cluster creates its objects again, as with kubectl.
fn expects_stored(sent: &Value, set: Option<&Set>) -> bool {
    let names_version = !matches!(meta_text(sent, "resourceVersion"), "" | "0");
    let is_export = || {
        !meta_text(sent, "creationTimestamp").is_empty()
            && (set.is_some() || Tool::current().is_pontoon())
    };
    (names_version || !meta_text(sent, "uid").is_empty()) && !is_export()
}

fn draft_change(
    draft: &mut Draft<'_>,
    target: &Target,
    sent: &Value,
    current: &Current<'_>,
) -> Result<Drafted, Stop> {
    if current.object.meta.deleting {
        return Err(target
            .conflict("the object is being deleted; wait until it is gone, then apply again")
            .into());
    }
    check_version(draft.view, target, sent, current.object)?;
    let mut drafted = draft.apply(target, Some(current), sent, Part::Main, Mode::TakeOver)?;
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

/// Says of a transaction that is too large how it can be made smaller.
fn too_much(error: VerbError, count: usize) -> VerbError {
    match error {
        VerbError::TooLarge(why) => VerbError::TooLarge(format!(
            "{count} objects cannot be applied at once: {why}; apply them in several parts"
        )),
        other => other,
    }
}
