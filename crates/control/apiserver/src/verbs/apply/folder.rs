//! Keeps the files of one server's folder applied. The caller reads them, and says when.
//!
//! All folders make one set. Each server stores an [inventory] of its files before it reads those
//! of the others. So of two servers that drop an object at once, at least one sees that nobody
//! names it, and prunes it.

mod inventory;
mod rollback;
mod tasks;

use super::culprit;
use super::input::{Item, items};
use super::set::{Pruning, Set, WITH_DATA, annotation, stored_kinds};
use crate::authenticate::administrator;
use crate::error::VerbError;
use crate::limits::{FOLDER_OBJECTS, FOLDER_PROBLEM_BYTES, FOLDER_PROBLEMS};
use crate::request::{Caller, FieldValidation, Target, Verb, WriteOptions};
use crate::server::ApiServer;
use inventory::{Entry, Inventories, Inventory, State};
use pontoon_api::decode::Document;
use pontoon_api::manifest::{self, FOLDERS, Place};
use pontoon_api::validation::clipped;
use pontoon_api::{Part, kinds};
use pontoon_objects::fields::LAST_APPLIED;
use pontoon_objects::internal::folder::USER;
use pontoon_objects::{Start, respond};
use pontoon_state::View;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tasks::{DryRun, Held, Task};

/// The folder of manifests of one server.
#[non_exhaustive]
pub struct Folder {
    server: Arc<ApiServer>,
    member: u64,
}

/// Why nothing was applied.
struct Problems(Vec<String>);

impl<E: std::error::Error> From<E> for Problems {
    fn from(error: E) -> Self {
        Self(vec![error.to_string()])
    }
}

impl Folder {
    /// The folder of the server with this member id.
    #[must_use]
    pub const fn new(server: Arc<ApiServer>, member: u64) -> Self {
        Self { server, member }
    }

    /// Applies files in one transaction if it can. `files` has their texts by path, or why they cannot
    /// be read. Gives the problems, which are also stored for `pontoon why`.
    ///
    /// # Errors
    /// When the problems cannot be stored.
    pub async fn apply(
        &self,
        files: &Result<BTreeMap<String, String>, String>,
    ) -> Result<Vec<String>, VerbError> {
        let view = self.server.verbs.replica.read().await?;
        let mut own = Inventories::of(&view).take(self.member);
        drop(view);
        let problems = match files {
            Ok(files) => match Box::pin(self.pass(files, &mut own)).await {
                Ok(problems) | Err(Problems(problems)) => problems,
            },
            Err(why) => vec![why.clone()],
        };
        own.problems = (problems.iter().take(FOLDER_PROBLEMS))
            .map(|it| clipped(it, FOLDER_PROBLEM_BYTES))
            .collect();
        self.store(&own).await?;
        Ok(own.problems)
    }

    /// Says that this server has no folder. The objects of an earlier one stay.
    ///
    /// # Errors
    /// Those of the store.
    pub async fn forget(&self) -> Result<(), VerbError> {
        self.store(&Inventory::default()).await
    }

    /// Gives the problems that did not keep the rest from being applied.
    async fn pass(
        &self,
        files: &BTreeMap<String, String>,
        own: &mut Inventory,
    ) -> Result<Vec<String>, Problems> {
        let replica = &self.server.verbs.replica;
        let objects = objects(files)?;
        let items = Box::pin(self.checked(&objects)).await?;
        let named: Vec<Entry> = items
            .iter()
            .zip(&objects)
            .map(|(item, (_, place))| Entry::new(place.file(), &item.target.key()))
            .collect();
        let existing = own.note_members(&replica.view());
        let next = own.after(files, named, &existing);
        let next = next.map_err(|why| Problems(vec![why]))?;
        self.store(&next).await?;
        *own = next;

        let view = replica.read().await?;
        let all = Inventories::of(&view);
        let (mut tasks, mut problems) = (Vec::new(), all.vanished(own));
        for (entry, (item, (_, place))) in items.into_iter().zip(objects).enumerate() {
            match all.applier(&own.entries[entry]) {
                Some((member, other)) if member != self.member => {
                    if differs(&view, &item) {
                        let (key, file) = (item.target.key(), &other.file);
                        problems.push(format!(
                            "{place}: {key} differs from {file} of server {member}, which has priority"
                        ));
                    }
                }
                _ => tasks.push(Task::Apply { item, place, entry }),
            }
        }
        let leaving = prunings(&view, own, &all.prunable(own));
        let pruned: BTreeSet<String> = leaving.keys().cloned().collect();
        tasks.extend(leaving.into_values());
        let dry_runs = Box::pin(self.try_each(&view, &tasks)).await?;
        drop(view);
        let (due, mut held) = sort_out(&tasks, dry_runs, own)?;
        Box::pin(self.carry_out(due, &mut held)).await?;
        problems.extend(held.problems());
        let pending = &own.note_members(&replica.view()) & &pruned;
        own.entries
            .retain(|it| it.state != State::Leaving || pending.contains(&it.key));
        Ok(problems)
    }

    async fn checked(&self, objects: &[(Value, Place)]) -> Result<Vec<Item>, Problems> {
        let (caller, options) = (caller(USER), options(true));
        let documents = objects.iter().map(|(value, _)| document(value)).collect();
        let work = items(&self.server.verbs, &caller, documents, "", &options);
        let (result, culprit) = culprit::of(Box::pin(work)).await;
        result.map_err(|error| match culprit.and_then(|index| objects.get(index)) {
            Some((object, place)) => placed(object, place, &error),
            None => Problems::from(error),
        })
    }

    /// Writes this server's inventory, and drops those of servers that have left.
    async fn store(&self, own: &Inventory) -> Result<(), VerbError> {
        let (verbs, (namespace, name)) = (&self.server.verbs, FOLDERS);
        let kind = kinds::by_kind("v1", "ConfigMap").expect("the kind is built in");
        let target = Target::new(kind, namespace, name);
        // The history leaves this user out.
        let request = verbs.request(&caller("system:apiserver"), Verb::Update, None, false);
        let writer = verbs.writer();
        let work = writer.write(request, Start::Newest, |draft| {
            let Some(data) = inventory::changed_data(draft.view, self.member, own) else {
                return Ok(());
            };
            let body = json!({
                "apiVersion": "v1", "kind": "ConfigMap",
                "metadata": {"namespace": namespace, "name": name}, "data": data,
            });
            if draft.view.get(&target.key()).is_none() {
                return draft.create(&target, body).map(drop);
            }
            let current = draft.current(&target)?;
            draft.update(&target, &current, body, Part::Main).map(drop)
        });
        Box::pin(work).await.map(drop)
    }
}

fn objects(files: &BTreeMap<String, String>) -> Result<Vec<(Value, Place)>, Problems> {
    let mut objects = Vec::new();
    for (path, text) in files {
        let found = manifest::objects(path, text)?;
        if found.iter().any(|(it, _)| {
            it["kind"].is_null() && (it["services"].is_object() || it["include"].is_array())
        }) {
            let why = format!(
                "{path} is a compose file, and this folder takes only manifests: move it away, and use `pontoon apply -f`"
            );
            return Err(Problems(vec![why]));
        }
        objects.extend(found);
        if objects.len() > FOLDER_OBJECTS {
            let why = format!("{path}: a folder holds at most {FOLDER_OBJECTS} objects");
            return Err(Problems(vec![why]));
        }
    }
    Ok(objects)
}

/// The tasks for the prunable entries, by key. Objects with data are only let go.
fn prunings(view: &View, own: &Inventory, prunable: &BTreeSet<String>) -> BTreeMap<String, Task> {
    let (kinds, mut tasks) = (stored_kinds(view), BTreeMap::new());
    let entries = own.entries.iter().filter(|it| prunable.contains(&it.key));
    for object in entries.filter_map(|it| it.member(view)) {
        let (key, uid) = (&object.key, object.meta.uid.clone());
        if WITH_DATA.contains(&&*key.resource) {
            tracing::warn!(%key, "an object has left its manifest, and stays because of its data");
        } else if let Some(kind) = kinds.get(&*key.resource) {
            let target = Target::new(kind.clone(), &key.namespace, &key.name);
            tasks.insert(key.to_string(), Task::Prune { target, uid });
        }
    }
    tasks
}

/// The tasks that change something, and those that are held up.
///
/// # Errors
/// For a broken file: its manifest is refused, and would be in an empty cluster too.
fn sort_out<'a>(
    tasks: &'a [Task],
    dry_runs: Vec<DryRun>,
    own: &mut Inventory,
) -> Result<(Vec<&'a Task>, Held<'a>), Problems> {
    let (mut due, mut held) = (Vec::new(), Held::default());
    for (task, DryRun { changes, mistake }) in tasks.iter().zip(dry_runs) {
        if let Task::Apply { item, place, entry } = task {
            // A team must not break a file by deleting the object that it amends.
            let is_partial = &mut own.entries[*entry].is_partial;
            match &mistake {
                Some(error) if changes.is_err() && !*is_partial => {
                    return Err(placed(&item.sent, place, error));
                }
                _ => *is_partial = mistake.is_some(),
            }
        }
        match changes {
            Ok(true) => due.push(task),
            Ok(false) => {}
            Err(obstacle) => held.add(task, obstacle),
        }
    }
    Ok((due, held))
}

/// Whether another manifest was applied to the object.
fn differs(view: &View, item: &Item) -> bool {
    let live = view.get(&item.target.key()).and_then(|it| it.value().ok());
    let wanted = Set::of_folders(Pruning::Nothing).admit(view, &item.target, &item.sent);
    live.as_ref()
        .and_then(last_applied)
        .is_some_and(|last| Some(last) != wanted.ok())
}

fn last_applied(live: &Value) -> Option<Value> {
    annotation(live, LAST_APPLIED)?.parse().ok()
}

/// Gives a refusal its file and line.
fn placed(object: &Value, place: &Place, error: &VerbError) -> Problems {
    let status = serde_json::from_value(respond::status(error)).unwrap_or_default();
    let mut mistakes = place.mistakes(object, &status);
    if mistakes.is_empty() {
        mistakes.push(format!("{place}: {error}"));
    }
    Problems(mistakes)
}

fn document(value: &Value) -> Document {
    Document {
        value: value.clone(),
        duplicates: Vec::new(),
    }
}

fn caller(user: &str) -> Caller {
    Caller {
        identity: administrator(user),
        request: None,
    }
}

const fn options(dry_run: bool) -> WriteOptions {
    WriteOptions {
        dry_run,
        validation: FieldValidation::Strict,
    }
}
