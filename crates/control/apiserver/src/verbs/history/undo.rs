//! undo: the inverse of a change, written as the caller.
//!
//! The journal is read up to the view that the transaction is drafted on, and the transaction
//! requires each of its objects as that view has it. So no later change goes unnoticed.

use super::reader::{Reader, namespace_of};
use super::{Verbs, change, named, not_found, object, unreadable};
use crate::error::{VerbError, status_error};
use crate::limits::{HISTORY_ANSWER_BYTES, HISTORY_OBJECTS_LISTED, UNDO_ATTEMPTS, UNDO_WAIT};
use crate::planner::Forecast;
use crate::request::{Caller, Target, Verb};
use crate::verbs::repeat::Tag;
use k8s_openapi::api::core::v1::ConfigMap;
use pontoon_objects::history::{Conflicts, Deed, Outcome, Reversal, Step, Undo};
use pontoon_objects::internal::{Difference, latest_runs};
use pontoon_objects::{Catalogue, Request};
use pontoon_state::journal::{Action, Item, Journal};
use pontoon_state::{Key, Refusal, Stored, Transaction, View};
use pontoon_types::internal::ACKNOWLEDGED;
use pontoon_volume_control::internal::operations::begin_returns;
use pontoon_wire::internal::pontoon::v1 as wire;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The ConfigMap that `ack` creates for subjects without a stored object.
const ACKNOWLEDGEMENTS: &str = "pontoon-acknowledgements";

/// An undo as it was planned on one view.
struct Plan {
    answer: wire::UndoResponse,
    awaited: BTreeSet<Key>,
    transaction: Transaction,
    /// A conflict keeps it from being written.
    is_refused: bool,
}

impl Verbs {
    /// Plans the inverse of a change. Writes it unless it is a dry run, has a conflict, or must wait.
    #[doc(hidden)]
    pub async fn undo(
        self: &Arc<Self>,
        caller: &Caller,
        asked: &wire::UndoRequest,
    ) -> Result<(wire::UndoResponse, Option<Forecast>), VerbError> {
        let conflicts = conflicts(asked)?;
        let content = caller.content(&(asked.revision, &asked.namespace, asked.conflicts));
        let tag = caller
            .tag_of("undo", [], content)
            .filter(|_| !asked.dry_run);
        let turn = self.history.turns.acquire().await;
        let (view, sent) = (self.view_with_history().await?, asked.clone());
        let mut undo = self
            .read_history(caller, view, move |reader| find(reader, &sent))
            .await?;
        for _ in 0..UNDO_ATTEMPTS {
            let view = self.view_with_history().await?;
            if let Some(done) = tag.map(|tag| tag.done(&view)).transpose()?.flatten() {
                // An earlier copy of the request did it. The next call finds what is left.
                let answer = wire::UndoResponse {
                    revision: done.revision.0,
                    more: true,
                    ..Default::default()
                };
                return Ok((answer, None));
            }
            let decide = move |reader: &Reader| {
                undo.catch_up(&reader.journal, reader.view.revision())
                    .map_err(unreadable)?;
                let sees = |key: &Key, time| reader.sees(key, reader.view.revision(), time);
                let steps = undo.steps(&reader.view, conflicts, &sees);
                Ok((undo, steps))
            };
            let steps;
            (undo, steps) = self.read_history(caller, view.clone(), decide).await?;
            let mut plan = self
                .plan_undo(caller, &view, (&undo, &steps), (asked, tag))
                .await?;
            if plan.is_refused || !plan.awaited.is_empty() || plan.transaction.writes.is_empty() {
                drop((turn, undo));
                if asked.wait && !plan.is_refused {
                    let _ =
                        tokio::time::timeout(UNDO_WAIT, self.await_all(view, plan.awaited)).await;
                }
                return Ok((plan.answer, None));
            }
            if asked.dry_run {
                let forecast = self.forecast(view, plan.transaction).await?;
                return Ok((plan.answer, Some(forecast)));
            }
            drop(view);
            pontoon_state::internal::quota::check(&*self.replica, &plan.transaction)?;
            match self.replica.propose(plan.transaction).await?.committed() {
                Ok((revision, _)) => {
                    plan.answer.revision = revision.0;
                    return Ok((plan.answer, None));
                }
                Err(Refusal::Precondition { .. } | Refusal::Repeated(_)) => {}
                Err(refusal) => return Err(VerbError::Unprocessable(refusal.to_string())),
            }
        }
        Err(conflict("others changed the same objects too often"))
    }

    async fn plan_undo(
        &self,
        caller: &Caller,
        view: &View,
        (undo, steps): (&Undo, &[Step]),
        (asked, tag): (&wire::UndoRequest, Option<Tag>),
    ) -> Result<Plan, VerbError> {
        let permit = |verb, target: &Target| self.authorize(caller, verb, target);
        let mut reversal = Reversal::new(undo, view, steps, &permit)?;
        let awaited: BTreeSet<Key> = steps.iter().filter_map(|it| it.awaits.clone()).collect();
        let refuses = conflicts(asked)? == Conflicts::Refuse;
        let is_refused = refuses && steps.iter().any(|step| step.conflict.is_some());
        let (transaction, outcomes) = if awaited.is_empty() {
            let mut request = self.undo_request(caller, undo, tag, asked.dry_run || is_refused);
            request.brought = reversal.brought();
            let writer = self.writer();
            let due = steps.iter().filter(|it| it.is_due());
            let returns =
                Vec::from_iter(due.filter_map(|it| Some((it.key.clone(), it.returns_to.clone()?))));
            let drafted = writer.draft(&mut request, view, steps, |draft, step| {
                self.costly.run(self.world.clock(), || {
                    let mut outcome = reversal.draft(draft, step)?;
                    // The PVCs of one pod return together.
                    if returns.last().is_some_and(|(last, _)| *last == step.key) {
                        outcome.warnings.extend(begin_returns(draft, &returns)?);
                    }
                    Ok(outcome)
                })
            });
            Box::pin(drafted).await?
        } else {
            let previews = steps.iter().map(|step| reversal.preview(view, step));
            (Transaction::default(), previews.collect::<Result<_, _>>()?)
        };
        let is_refused = is_refused || (refuses && outcomes.iter().any(|it| it.refusal.is_some()));
        let mut answer = answer(view, undo, steps.iter().zip(outcomes), asked.dry_run);
        let catalogue = Catalogue::of(view);
        let names = awaited
            .iter()
            .take(HISTORY_OBJECTS_LISTED)
            .map(|key| object(&catalogue, key));
        answer.awaited = names
            .map(|it| format!("{}/{}", it.r#type, it.name))
            .collect();
        if !asked.digest.is_empty() && asked.digest != answer.digest {
            return Err(conflict("the plan has changed since it was shown"));
        }
        Ok(Plan {
            answer,
            awaited,
            transaction,
            is_refused,
        })
    }

    fn undo_request(
        &self,
        caller: &Caller,
        undo: &Undo,
        tag: Option<Tag>,
        dry_run: bool,
    ) -> Request {
        let mut request = self.request(caller, Verb::Update, tag, dry_run);
        request.attribution = request.attribution.map(|it| it.undoing(undo.run()));
        request
    }

    /// Waits until the objects are gone. Of those that are not being deleted, any change is enough.
    async fn await_all(&self, view: Arc<View>, keys: BTreeSet<Key>) {
        let objects: Vec<_> = keys
            .iter()
            .filter_map(|key| view.stored(key).map(Stored::object))
            .collect();
        let mut revision = view.revision();
        drop(view);
        for object in objects {
            while let Some(view) = self.replica.reached(revision).await
                && let Some(present) = view.stored(&object.key)
                && present.meta().uid == object.meta.uid
                && (present.meta().deleting || present.revision() == object.revision)
            {
                revision = view.revision().next();
            }
        }
    }
}

fn conflicts(asked: &wire::UndoRequest) -> Result<Conflicts, VerbError> {
    use wire::undo_request::Conflicts as Sent;
    match Sent::try_from(asked.conflicts) {
        Ok(Sent::Refuse) => Ok(Conflicts::Refuse),
        Ok(Sent::Skip) => Ok(Conflicts::Skip),
        Ok(Sent::Overwrite) => Ok(Conflicts::Overwrite),
        Err(error) => Err(VerbError::BadRequest(format!("conflicts: {error}"))),
    }
}

fn conflict(why: &str) -> VerbError {
    status_error(
        409,
        "Conflict",
        format!("{why}, and nothing was written; try again"),
    )
}

/// The change that is asked for. The caller must be able to read all of it.
fn find(reader: &Reader, asked: &wire::UndoRequest) -> Result<Undo, VerbError> {
    let mut revision = asked.revision;
    if revision == 0 {
        // One item names the run, so the versions of no further one are read.
        let is_found = Cell::new(false);
        let runs = latest_runs(
            &reader.journal,
            reader.view.revision(),
            1,
            |at, author, item| {
                let is_wanted = !is_found.get()
                    && (asked.namespace.is_empty() || asked.namespace == namespace_of(&item.key))
                    && reader.sees(&item.key, at, author.time)
                    && !is_acknowledgement(&reader.journal, item);
                is_found.set(is_found.get() || is_wanted);
                is_wanted
            },
        );
        let run = runs.map_err(unreadable)?.pop();
        let run = run.ok_or_else(|| {
            not_found(
                "the history has no change that you may see, apart from any acknowledgements"
                    .into(),
            )
        })?;
        revision = run.revision().0;
    }
    let (run, is_whole) = named(reader, revision, |at, author, item| {
        reader.sees(&item.key, at, author.time)
    })?;
    if !is_whole {
        return Err(status_error(
            403,
            "Forbidden",
            format!("change {revision} has objects that you may not read, so you may not undo it"),
        ));
    }
    Undo::read(&reader.journal, run).map_err(unreadable)
}

/// Whether a write touched only acknowledgements. Not if its versions cannot be read.
fn is_acknowledgement(journal: &Journal, item: &Item) -> bool {
    if item.action == Action::Created {
        return item.key.is::<ConfigMap>() && &*item.key.name == ACKNOWLEDGEMENTS;
    }
    let versions = [item.before, item.after].map(|body| {
        let json = journal.body(body).ok()??;
        serde_json::from_slice::<Value>(&json).ok()
    });
    let [Some(before), Some(after)] = versions else {
        return false;
    };
    let fields = Difference::of(&item.key, &before, &after).fields;
    matches!(fields.as_slice(), [only] if only.path == ["metadata", "annotations", ACKNOWLEDGED])
}

/// A warning if some PVCs get former data back, and a conflict keeps another as it is.
fn split_claims(steps: &[wire::UndoStep]) -> Option<String> {
    let returning = steps.iter().find(|it| !it.volume.is_empty())?;
    let returning = returning.object.as_ref()?;
    let kept = steps
        .iter()
        .filter(|it| it.volume.is_empty() && !it.conflict.is_empty());
    let kept = kept
        .filter_map(|it| it.object.as_ref())
        .find(|it| (&it.r#type, &it.namespace) == (&returning.r#type, &returning.namespace))?;
    Some(format!(
        "PVC {} gets its former data back and PVC {} does not, so the files of a pod with both may not match",
        returning.name, kept.name
    ))
}

/// The plan as the caller reads it. Its digest covers all that the caller is told in words.
fn answer<'s>(
    view: &View,
    undo: &Undo,
    steps: impl Iterator<Item = (&'s Step, Outcome)>,
    with_objects: bool,
) -> wire::UndoResponse {
    use wire::undo_step::Deed as Sent;
    let (catalogue, mut digest, mut bytes) = (Catalogue::of(view), Sha256::new(), 0);
    let mut answer = wire::UndoResponse {
        change: Some(change(view, undo.run(), HISTORY_OBJECTS_LISTED)),
        warnings: undo.warnings(),
        ..Default::default()
    };
    let mut warnings = BTreeSet::new();
    for (step, outcome) in steps {
        let deed = match step.deed {
            Deed::Create => Sent::Create,
            Deed::Change if outcome.object.is_some() => Sent::Change,
            Deed::Delete => Sent::Delete,
            Deed::Replace => Sent::Replace,
            _ => Sent::Keep,
        };
        let refusal = outcome
            .refusal
            .map(|why| format!("it cannot have its old values: {why}"));
        let mut told = wire::UndoStep {
            object: Some(object(&catalogue, &step.key)),
            deed: deed.into(),
            conflict: refusal
                .or_else(|| step.conflict.clone())
                .unwrap_or_default(),
            notes: [step.notes.clone(), outcome.notes].concat(),
            volume: step
                .returns_to
                .clone()
                .filter(|_| step.deed == Deed::Change)
                .unwrap_or_default(),
            ..Default::default()
        };
        digest.update(prost::Message::encode_length_delimited_to_vec(&told));
        if with_objects && deed != Sent::Keep && bytes < HISTORY_ANSWER_BYTES {
            let present = view.stored(&step.key).filter(|_| deed != Sent::Create);
            told.present = present
                .map(|it| it.object().json.clone())
                .unwrap_or_default();
            told.planned = outcome
                .object
                .map(|it| it.to_string().into())
                .unwrap_or_default();
            bytes += told.present.len() + told.planned.len();
        }
        warnings.extend(outcome.warnings);
        answer.more |= deed == Sent::Replace || (deed != Sent::Keep && step.is_deferred);
        answer.steps.push(told);
    }
    answer.warnings.extend(split_claims(&answer.steps));
    answer
        .warnings
        .extend(warnings.into_iter().take(HISTORY_OBJECTS_LISTED));
    answer.digest = hex::encode(digest.finalize());
    answer
}
