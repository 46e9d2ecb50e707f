//! The loop around a [`Draft`]: it has questions answered, proposes, and starts again on a newer
//! view when another writer was faster.

use crate::limits::{
    APPLY_STRETCH, LARGE_WRITE_ATTEMPTS, QUESTION_ROUNDS, QUESTIONS_AT_ONCE, WRITE_ATTEMPTS,
};
use crate::{Draft, Drafted, Question, Request, Stop, VerbError, Webhooks};
use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::BoxFuture;
use pontoon_api::Revision;
use pontoon_state::internal::quota;
use pontoon_state::{Key, Refusal, Replica, Transaction, View};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;

/// Writes drafts to a store.
#[derive(Clone)]
pub struct Writer {
    replica: Arc<dyn Replica>,
    webhooks: Arc<dyn Webhooks>,
}

/// The view of the first attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// What this replica has. It saves a creation one round trip. A refusal that may come from an
    /// old view is checked on the newest.
    Local,
    /// Everything that was acknowledged before.
    Newest,
}

/// A write that is done.
#[derive(Debug)]
pub struct Done<T> {
    /// What the last draft gave.
    pub result: T,
    /// The revision of the transaction, or of the view if nothing was written.
    pub revision: Revision,
    stored: BTreeMap<Key, Bytes>,
}

/// Drafts the item with an index. The loops take it in this form and box their futures, so they are
/// compiled once, and not for each caller.
type Step<'a> = &'a mut (dyn FnMut(&mut Draft<'_>, usize) -> Result<(), Stop> + Send);

impl Done<()> {
    fn with<T>(self, result: T) -> Done<T> {
        Done {
            result,
            revision: self.revision,
            stored: self.stored,
        }
    }
}

impl<T> Done<T> {
    /// The object that the transaction wrote or removed, as the store has it.
    #[must_use]
    pub fn stored(&self, key: &Key) -> Option<Bytes> {
        self.stored.get(key).cloned()
    }
}

impl Done<Drafted> {
    /// The object as it is stored, or as it would be.
    #[must_use]
    pub fn json(&self) -> Bytes {
        let stored = self.stored(&self.result.key);
        stored.unwrap_or_else(|| self.result.object.to_string().into())
    }
}

impl Writer {
    /// A writer for this store.
    pub fn new(replica: Arc<dyn Replica>, webhooks: Arc<dyn Webhooks>) -> Self {
        Self { replica, webhooks }
    }

    /// Writes what `step` drafts.
    ///
    /// # Errors
    /// As [`Writer::write_all`].
    pub async fn write<T: Send>(
        &self,
        request: Request,
        start: Start,
        mut step: impl FnMut(&mut Draft<'_>) -> Result<T, Stop> + Send,
    ) -> Result<Done<T>, VerbError> {
        let mut result = None;
        let mut step = |draft: &mut Draft<'_>, _| step(draft).map(|it| result = Some(it));
        let done = self.boxed_write(request, start, 1, &mut step).await?;
        Ok(done.with(result.expect("a write is done only after its step")))
    }

    /// Writes what `step` drafts for each item, in one transaction.
    ///
    /// # Errors
    /// The first refusal; 409 when other writers were faster too often; 503 and 504 of the store.
    pub async fn write_all<I: Sync, T: Send>(
        &self,
        request: Request,
        start: Start,
        items: &[I],
        step: impl FnMut(&mut Draft<'_>, &I) -> Result<T, Stop> + Send,
    ) -> Result<Done<Vec<T>>, VerbError> {
        let mut results = Vec::with_capacity(items.len());
        let done = self
            .boxed_write(
                request,
                start,
                items.len(),
                &mut collecting(items, step, &mut results),
            )
            .await?;
        Ok(done.with(results))
    }

    /// Drafts the items on one view until webhooks have answered all questions. It writes nothing.
    ///
    /// # Errors
    /// The first refusal.
    pub async fn draft<I: Sync, T: Send>(
        &self,
        request: &mut Request,
        view: &View,
        items: &[I],
        step: impl FnMut(&mut Draft<'_>, &I) -> Result<T, Stop> + Send,
    ) -> Result<(Transaction, Vec<T>), VerbError> {
        let mut results = Vec::with_capacity(items.len());
        let transaction = self
            .boxed_draft(
                request,
                view,
                items.len(),
                &mut collecting(items, step, &mut results),
            )
            .await?;
        Ok((transaction, results))
    }

    #[inline(never)]
    fn boxed_write<'a>(
        &'a self,
        request: Request,
        start: Start,
        count: usize,
        step: Step<'a>,
    ) -> BoxFuture<'a, Result<Done<()>, VerbError>> {
        Box::pin(self.write_steps(request, start, count, step))
    }

    #[inline(never)]
    fn boxed_draft<'a>(
        &'a self,
        request: &'a mut Request,
        view: &'a View,
        count: usize,
        step: Step<'a>,
    ) -> BoxFuture<'a, Result<Transaction, VerbError>> {
        Box::pin(self.draft_steps(request, view, count, step))
    }

    async fn write_steps(
        &self,
        mut request: Request,
        start: Start,
        count: usize,
        step: Step<'_>,
    ) -> Result<Done<()>, VerbError> {
        let attempts = if count > APPLY_STRETCH {
            LARGE_WRITE_ATTEMPTS
        } else {
            WRITE_ATTEMPTS
        };
        for attempt in 0..attempts {
            let is_local = attempt == 0 && start == Start::Local;
            let view = if is_local {
                self.replica.view()
            } else {
                self.replica.read().await?
            };
            let transaction = match self.draft_steps(&mut request, &view, count, step).await {
                Err(error) if is_local && depends_on_view(&error) => continue,
                drafted => drafted?,
            };
            match quota::check(&*self.replica, &transaction) {
                // This server may not have seen a deletion yet.
                Err(_) if is_local => continue,
                admitted => admitted?,
            }
            // An earlier copy of the request may be why nothing is left to do. The store says so.
            let is_repeated = request.tag.is_some_and(|tag| view.done(&tag.id).is_some());
            if request.dry_run || (transaction.writes.is_empty() && !is_repeated) {
                return Ok(Done {
                    result: (),
                    revision: view.revision(),
                    stored: BTreeMap::new(),
                });
            }
            // A view that is held makes the store copy what it changes.
            drop(view);
            match self.replica.propose(transaction).await?.committed() {
                Ok((revision, objects)) => {
                    let objects = objects.iter().flatten();
                    let stored = objects
                        .map(|object| (object.key.clone(), object.json.clone()))
                        .collect();
                    return Ok(Done {
                        result: (),
                        revision,
                        stored,
                    });
                }
                Err(Refusal::Precondition { .. }) => {}
                Err(Refusal::Malformed(detail)) => return Err(VerbError::BadRequest(detail)),
                Err(refusal) => return Err(VerbError::Unavailable(refusal.to_string())),
            }
        }
        let why = "others changed the same objects too often, and nothing was written; try again";
        Err(VerbError::with_code(409, "Conflict", why.into()))
    }

    async fn draft_steps(
        &self,
        request: &mut Request,
        view: &View,
        count: usize,
        step: Step<'_>,
    ) -> Result<Transaction, VerbError> {
        for _ in 0..QUESTION_ROUNDS {
            let mut draft = Draft::new(view, request);
            for index in 0..count {
                if index % APPLY_STRETCH == APPLY_STRETCH - 1 {
                    give_way().await;
                }
                draft.step(|draft| step(draft, index))?;
            }
            match draft.finish() {
                Ok(transaction) => return Ok(transaction),
                Err(Stop::Refused(error)) => return Err(error),
                Err(Stop::Ask(questions)) => Box::pin(self.ask(request, questions)).await,
            }
        }
        Err(VerbError::Internal(format!(
            "this write needs more than {QUESTION_ROUNDS} rounds of webhook calls"
        )))
    }

    async fn ask(&self, request: &mut Request, questions: Vec<Question>) {
        let calls = futures::stream::iter(questions).map(|question| async move {
            let answer = self.webhooks.ask(&question).await;
            (question, answer)
        });
        let answers: Vec<_> = calls.buffer_unordered(QUESTIONS_AT_ONCE).collect().await;
        request.answers.extend(answers);
    }
}

/// A [`Step`] that leaves the results of its last pass over the items in `results`.
fn collecting<I, T>(
    items: &[I],
    mut step: impl FnMut(&mut Draft<'_>, &I) -> Result<T, Stop>,
    results: &mut Vec<T>,
) -> impl FnMut(&mut Draft<'_>, usize) -> Result<(), Stop> {
    move |draft, index| {
        results.truncate(index);
        step(draft, &items[index]).map(|result| results.push(result))
    }
}

fn depends_on_view(error: &VerbError) -> bool {
    !matches!(
        error,
        VerbError::BadRequest(_) | VerbError::Invalid { .. } | VerbError::TooLarge(_)
    )
}

/// Lets the other tasks of the thread run.
pub(crate) async fn give_way() {
    let mut has_waited = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
