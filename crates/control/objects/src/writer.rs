//! The loop around a [`Draft`]: it has questions answered, proposes, and starts again on a newer
//! view when another writer was faster.

use crate::limits::{
    APPLY_STRETCH, LARGE_WRITE_ATTEMPTS, QUESTION_ROUNDS, QUESTIONS_AT_ONCE, WRITE_ATTEMPTS,
};
use crate::{Draft, Drafted, Question, Request, Stop, VerbError, Webhooks};
use bytes::Bytes;
use futures::StreamExt as _;
use pontoon_api::Revision;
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
        let mut done = self
            .write_all(request, start, &[()], |draft, ()| step(draft))
            .await?;
        let result = done.result.pop().expect("one step has one result");
        Ok(Done {
            result,
            revision: done.revision,
            stored: done.stored,
        })
    }

    /// Writes what `step` drafts for each item, in one transaction.
    ///
    /// # Errors
    /// The first refusal; 409 when other writers were faster too often; 503 and 504 of the store.
    pub async fn write_all<I: Sync, T: Send>(
        &self,
        mut request: Request,
        start: Start,
        items: &[I],
        mut step: impl FnMut(&mut Draft<'_>, &I) -> Result<T, Stop> + Send,
    ) -> Result<Done<Vec<T>>, VerbError> {
        let attempts = if items.len() > APPLY_STRETCH {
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
            let (transaction, result) =
                match self.draft(&mut request, &view, items, &mut step).await {
                    Err(error) if is_local && depends_on_view(&error) => continue,
                    drafted => drafted?,
                };
            // An earlier copy of the request may be why nothing is left to do. The store says so.
            let is_repeated = request.tag.is_some_and(|tag| view.done(&tag.id).is_some());
            if request.dry_run || (transaction.writes.is_empty() && !is_repeated) {
                return Ok(Done {
                    result,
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
                        result,
                        revision,
                        stored,
                    });
                }
                Err(Refusal::Precondition { .. }) => {}
                Err(Refusal::Malformed(detail)) => return Err(VerbError::BadRequest(detail)),
                Err(refusal) => return Err(VerbError::Unavailable(refusal.to_string())),
            }
        }
        Err(VerbError::Status {
            code: 409,
            reason: "Conflict".into(),
            message:
                "others changed the same objects too often, and nothing was written; try again"
                    .into(),
            causes: Vec::new(),
        })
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
        mut step: impl FnMut(&mut Draft<'_>, &I) -> Result<T, Stop> + Send,
    ) -> Result<(Transaction, Vec<T>), VerbError> {
        for _ in 0..QUESTION_ROUNDS {
            let mut draft = Draft::new(view, request);
            let mut results = Vec::with_capacity(items.len());
            for (index, item) in items.iter().enumerate() {
                if index % APPLY_STRETCH == APPLY_STRETCH - 1 {
                    give_way().await;
                }
                results.extend(draft.step(|draft| step(draft, item))?);
            }
            match draft.finish() {
                Ok(transaction) => return Ok((transaction, results)),
                Err(Stop::Refused(error)) => return Err(error),
                Err(Stop::Ask(questions)) => self.ask(request, questions).await,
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
