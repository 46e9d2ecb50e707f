//! Keeps the files of one server's folder applied. The caller reads them, and says when.
//!
//! All folders make one set. Each server stores an [inventory] of its files before it reads those
//! of the others. So of two servers that drop an object at once, at least one sees that nobody
//! names it, and prunes it.

mod inventory;

use super::input::{Item, items};
use super::set::{Pruning, Set, annotation};
use super::{Action, culprit};
use crate::audit;
use crate::authenticate::administrator;
use crate::error::VerbError;
use crate::limits::{FOLDER_OBJECTS, FOLDER_PROBLEM_BYTES, FOLDER_PROBLEMS};
use crate::request::{Caller, FieldValidation, Target, Verb, WriteOptions};
use crate::server::ApiServer;
use crate::tool::Tool;
use inventory::{Entry, Inventories, Inventory, State};
use pontoon_api::decode::Document;
use pontoon_api::manifest::{self, FOLDERS, Place};
use pontoon_api::rollout::ROLLED_BACK;
use pontoon_api::validation::clipped;
use pontoon_api::{Part, kinds};
use pontoon_objects::fields::LAST_APPLIED;
use pontoon_objects::{Start, respond};
use pontoon_state::View;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Under this name the history and the audit log list what folders change.
const USER: &str = "system:manifests-dir";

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

    /// Applies files in one transaction. `files` has their texts by path, or why they cannot be
    /// read. Gives the problems, which are also stored for `pontoon why`.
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
        let next = own.after(files, named, &member_keys(&replica.view()));
        let next = next.map_err(|why| Problems(vec![why]))?;
        self.store(&next).await?;
        *own = next;

        let view = replica.read().await?;
        let all = Inventories::of(&view);
        let (mut mine, mut problems) = (Vec::new(), all.vanished(own));
        let set = Set::of_folders(Pruning::Only(all.prunable(own)));
        for ((item, entry), (value, place)) in items.iter().zip(&own.entries).zip(objects) {
            let key = item.target.key();
            let live = view
                .get(&key)
                .and_then(|it| it.value().ok())
                .unwrap_or_default();
            if let Some((member, other)) = all.applier(entry).filter(|it| it.0 != self.member) {
                let wanted = set.admit(&view, &item.target, &item.sent).ok();
                if last_applied(&live).is_some_and(|last| Some(last) != wanted) {
                    let file = &other.file;
                    problems.push(format!(
                        "{place}: {key} differs from {file} of server {member}, which has priority"
                    ));
                }
            } else if !was_rolled_back(&live, &value) {
                mine.push((value, place));
            }
        }
        drop(view);
        // Most passes change nothing, and would only fill the audit log.
        if Box::pin(self.send(&mine, &set, true)).await? {
            Box::pin(self.send_on_record(&mine, &set)).await?;
        }
        own.entries.retain(|it| it.state != State::Leaving);
        Ok(problems)
    }

    async fn checked(&self, objects: &[(Value, Place)]) -> Result<Vec<Item>, Problems> {
        let (caller, options) = (caller(USER), options(true));
        let work = items(
            &self.server.verbs,
            &caller,
            documents(objects),
            "",
            &options,
        );
        placed(objects, culprit::of(Box::pin(work)).await)
    }

    /// Gives whether anything changes.
    async fn send(
        &self,
        objects: &[(Value, Place)],
        set: &Set,
        dry_run: bool,
    ) -> Result<bool, Problems> {
        let (verbs, caller, options) = (&self.server.verbs, caller(USER), options(dry_run));
        let work = verbs.apply_set(&caller, documents(objects), "", &options, Some(set));
        let (done, leftovers) = placed(objects, culprit::of(Box::pin(work)).await)?;
        for leftover in leftovers.iter().filter(|_| !dry_run) {
            let key = leftover.target.key();
            match leftover.kept_because {
                Some(why) => {
                    tracing::warn!(%key, why, "an object has left its manifest, and stays")
                }
                None => tracing::info!(%key, "an object has left its manifest, and was pruned"),
            }
        }
        Ok(!leftovers.is_empty() || done.applied.iter().any(|it| it.action != Action::Unchanged))
    }

    /// Sends as a client's request would: the history and the audit log have it.
    async fn send_on_record(
        &self,
        objects: &[(Value, Place)],
        set: &Set,
    ) -> Result<bool, Problems> {
        let request = http::Request::post("/pontoon.v1.Sets/Apply")
            .header(http::header::USER_AGENT, "pontoon")
            .extension(administrator(USER))
            .body(())?;
        let work = Tool::of(&request, None).scope(Box::pin(self.send(objects, set, false)));
        match audit::Entry::open(&self.server, &request, None) {
            Some(entry) => entry.around(work, audit_status).await,
            None => work.await,
        }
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

fn member_keys(view: &View) -> BTreeSet<String> {
    let members = Set::of_folders(Pruning::Nothing).members(view, |_| true);
    members.iter().map(|it| it.key().to_string()).collect()
}

/// Whether this very spec was applied, failed, and was taken back.
fn was_rolled_back(live: &Value, manifest: &Value) -> bool {
    annotation(live, ROLLED_BACK).is_some()
        && last_applied(live).is_none_or(|last| last["spec"] == manifest["spec"])
}

fn last_applied(live: &Value) -> Option<Value> {
    annotation(live, LAST_APPLIED)?.parse().ok()
}

/// Gives a refusal its file and line.
fn placed<T>(
    objects: &[(Value, Place)],
    (result, culprit): (Result<T, VerbError>, Option<usize>),
) -> Result<T, Problems> {
    result.map_err(|error| {
        let Some((object, place)) = culprit.and_then(|index| objects.get(index)) else {
            return Problems::from(error);
        };
        let status = serde_json::from_value(respond::status(&error)).unwrap_or_default();
        let mut mistakes = place.mistakes(object, &status);
        if mistakes.is_empty() {
            mistakes.push(format!("{place}: {error}"));
        }
        Problems(mistakes)
    })
}

fn documents(objects: &[(Value, Place)]) -> Vec<Document> {
    let documents = objects.iter().map(|(value, _)| Document {
        value: value.clone(),
        duplicates: Vec::new(),
    });
    documents.collect()
}

fn audit_status(result: &Result<bool, Problems>) -> Value {
    let code = if result.is_ok() { 200 } else { 500 };
    json!({"code": code})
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spec_that_was_rolled_back_waits_for_another_spec() {
        let [bad, mended] = [1, 2].map(|it| json!({"spec": {"template": it}}));
        let mut live = json!({"metadata": {"annotations": {LAST_APPLIED: bad.to_string()}}});
        assert!(!was_rolled_back(&live, &bad));
        live["metadata"]["annotations"][ROLLED_BACK] = "it crashed".into();
        assert!(was_rolled_back(&live, &bad));
        assert!(!was_rolled_back(&live, &mended));
    }
}
