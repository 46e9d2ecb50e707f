//! The writes of one pass. Teams can change what a folder has applied, so a write that the cluster
//! refuses must not hold up the others.
//!
//! Each is first tried alone, as a dry run. Those that would change something go into one transaction.
//! If that fails, it is split by namespace and then by object, so none is sent more than three times.

use super::{Folder, caller, document, options, rollback};
use crate::audit;
use crate::authenticate::administrator;
use crate::error::VerbError;
use crate::request::{Target, Verb};
use crate::tool::Tool;
use crate::verbs::apply::Action;
use crate::verbs::apply::input::Item;
use crate::verbs::apply::set::{Pruning, Set, gives_rights};
use crate::verbs::history::namespace_of;
use pontoon_api::manifest::Place;
use pontoon_objects::internal::folder::{USER, check_alone};
use pontoon_objects::{Draft, Request, Stop};
use pontoon_state::View;
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub(super) enum Task {
    /// A manifest, with the index of its entry in the inventory.
    Apply {
        item: Item,
        place: Place,
        entry: usize,
    },
    Prune {
        target: Target,
        uid: Arc<str>,
    },
}

/// What a task comes to by itself.
pub(super) struct DryRun {
    /// Whether it changes anything.
    pub(super) changes: Result<bool, Obstacle>,
    /// What is wrong with its manifest in an empty cluster.
    pub(super) mistake: Option<VerbError>,
}

/// Why a task is not done.
#[derive(Debug, thiserror::Error)]
pub(super) enum Obstacle {
    #[error(transparent)]
    Refused(VerbError),
    #[error("{0}. Delete it, or put it back into a file")]
    Kept(&'static str),
    #[error("its deletion waits for the finalizers {0}")]
    Finalizers(String),
    #[error("an object of its namespace is held up, and may still need it")]
    Neighbour,
}

/// The tasks that are not done, by namespace.
#[derive(Default)]
pub(super) struct Held<'a>(BTreeMap<String, Vec<(&'a Task, Obstacle)>>);

impl Task {
    fn target(&self) -> &Target {
        match self {
            Self::Apply { item, .. } => &item.target,
            Self::Prune { target, .. } => target,
        }
    }

    fn item(&self) -> Option<&Item> {
        match self {
            Self::Apply { item, .. } => Some(item),
            Self::Prune { .. } => None,
        }
    }

    fn namespace(&self) -> String {
        namespace_of(&self.target().key()).to_owned()
    }

    fn problem(&self, obstacle: &Obstacle) -> String {
        let key = self.target().key();
        match self {
            Self::Apply { place, .. } => format!(
                "{key} is held up by what the cluster has, and the other objects are applied: {obstacle} (its manifest is at {place})"
            ),
            Self::Prune { .. } => format!("{key} has left its file, and is not pruned: {obstacle}"),
        }
    }
}

impl<'a> Held<'a> {
    pub(super) fn add(&mut self, task: &'a Task, obstacle: Obstacle) {
        self.0
            .entry(task.namespace())
            .or_default()
            .push((task, obstacle));
    }

    /// Namespaces take turns, because only the first problems are stored.
    pub(super) fn problems(&self) -> Vec<String> {
        let mut all: Vec<_> = self
            .0
            .values()
            .flat_map(|it| it.iter().enumerate())
            .collect();
        all.sort_by_key(|(turn, _)| *turn);
        all.into_iter()
            .map(|(_, (task, obstacle))| task.problem(obstacle))
            .collect()
    }

    /// An object that is not applied may be the successor or a user of one that leaves. Rights go
    /// regardless.
    fn delays(&self, task: &Task) -> bool {
        let mut neighbours = self.0.get(&task.namespace()).into_iter().flatten();
        task.item().is_none()
            && !gives_rights(task.target())
            && neighbours.any(|(it, _)| it.item().is_some())
    }
}

impl Folder {
    /// One result for each task.
    pub(super) async fn try_each(
        &self,
        view: &View,
        tasks: &[Task],
    ) -> Result<Vec<DryRun>, VerbError> {
        let verbs = &self.server.verbs;
        let mut request = verbs.request(&caller(USER), Verb::Patch, None, true);
        for item in tasks.iter().filter_map(Task::item) {
            request.brought.insert(item.target.key(), item.sent.clone());
        }
        let writer = verbs.writer();
        let drafted = writer.draft(&mut request, view, tasks, |draft, task| {
            verbs.costly.run(verbs.world.clock(), || {
                self.dry_run(draft.view, draft.request, task)
            })
        });
        Ok(Box::pin(drafted).await?.1)
    }

    fn dry_run(&self, view: &View, request: &Request, task: &Task) -> Result<DryRun, Stop> {
        let changes = match self.draft_alone(view, request, task) {
            Err(Stop::Refused(error)) => Err(Obstacle::Refused(error)),
            other => other?,
        };
        let mistake = task
            .item()
            .and_then(|it| check_alone(request, &it.target, &it.sent).err());
        Ok(DryRun { changes, mistake })
    }

    fn draft_alone(
        &self,
        view: &View,
        request: &Request,
        task: &Task,
    ) -> Result<Result<bool, Obstacle>, Stop> {
        let (verbs, caller, set) = (&self.server.verbs, caller(USER), set_of(&[task]));
        let mut draft = Draft::new(view, request);
        if let Some(item) = task.item() {
            let applied = verbs.draft_item(&caller, &mut draft, item, Some(&set))?;
            let differs = applied.action != Action::Unchanged;
            return Ok(Ok(differs && !rollback::stands(view, request, item, &set)?));
        }
        if let Some(object) = view.get(&task.target().key())
            && object.meta.deleting
            && !object.meta.finalizers.is_empty()
        {
            return Ok(Err(Obstacle::Finalizers(object.meta.finalizers.join(", "))));
        }
        let leftover = verbs.prune(&caller, &mut draft, &set)?.pop();
        let changes = !draft.finish()?.writes.is_empty();
        let kept = leftover.and_then(|it| it.kept_because);
        Ok(kept.map_or(Ok(changes), |why| Err(Obstacle::Kept(why))))
    }

    /// Does the tasks in as few transactions as it can.
    ///
    /// # Errors
    /// When the store takes no writes.
    pub(super) async fn carry_out<'a>(
        &self,
        due: Vec<&'a Task>,
        held: &mut Held<'a>,
    ) -> Result<(), VerbError> {
        let mut queue = VecDeque::from([due]);
        while let Some(next) = queue.pop_front() {
            let (delayed, batch): (Vec<&Task>, Vec<&Task>) =
                next.into_iter().partition(|it| held.delays(it));
            for task in delayed {
                held.add(task, Obstacle::Neighbour);
            }
            if batch.is_empty() {
                continue;
            }
            let sent = Box::pin(self.send_on_record(&batch)).await;
            match sent {
                Ok(()) => {}
                Err(error @ (VerbError::Unavailable(_) | VerbError::Timeout(_))) => {
                    return Err(error);
                }
                Err(error) if batch.len() == 1 => held.add(batch[0], Obstacle::Refused(error)),
                Err(_) => queue.extend(split(batch)),
            }
        }
        Ok(())
    }

    /// Sends as a client's request would: the history and the audit log have it.
    async fn send_on_record(&self, batch: &[&Task]) -> Result<(), VerbError> {
        let request = http::Request::post("/pontoon.v1.Sets/Apply")
            .header(http::header::USER_AGENT, "pontoon")
            .extension(administrator(USER))
            .body(())
            .expect("path and header are valid");
        let work = Tool::of(&request, None).scope(Box::pin(self.send(batch)));
        match audit::Entry::open(&self.server, &request, None) {
            Some(entry) => entry.around(work, audit_status).await,
            None => work.await,
        }
    }

    async fn send(&self, batch: &[&Task]) -> Result<(), VerbError> {
        let (caller, options, set) = (caller(USER), options(false), set_of(batch));
        let documents = batch
            .iter()
            .filter_map(|it| Some(document(&it.item()?.sent)))
            .collect();
        let work = (self.server.verbs).apply_set(&caller, documents, "", &options, Some(&set));
        let (_, leftovers) = Box::pin(work).await?;
        for leftover in leftovers.iter().filter(|it| it.kept_because.is_none()) {
            let key = leftover.target.key();
            tracing::info!(%key, "an object has left its manifest, and was pruned");
        }
        Ok(())
    }
}

fn set_of(batch: &[&Task]) -> Set {
    let pruned = batch.iter().filter_map(|task| match task {
        Task::Apply { .. } => None,
        Task::Prune { target, uid } => Some((target.clone(), uid.clone())),
    });
    Set::of_folders(Pruning::Only(pruned.collect()))
}

/// One batch for each namespace, or else for each task. What is in no namespace comes first.
fn split(mut batch: Vec<&Task>) -> Vec<Vec<&Task>> {
    batch.sort_by_key(|it| it.target().is_namespaced());
    let mut groups: BTreeMap<String, Vec<&Task>> = BTreeMap::new();
    for &task in &batch {
        groups.entry(task.namespace()).or_default().push(task);
    }
    if groups.len() > 1 {
        return groups.into_values().collect();
    }
    batch.into_iter().map(|task| vec![task]).collect()
}

fn audit_status(result: &Result<(), VerbError>) -> Value {
    let code = if result.is_ok() { 200 } else { 500 };
    json!({"code": code})
}
